// chordfs doctor: looks at all nodes and at this machine, and says what to do.
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <filesystem>

#include "proto/base/utf8.h"
#include "tools/cli/examination.h"
#include "tools/cli/session.h"
#include "tools/cli/text.h"

namespace chordfs::cli {

namespace {
Machine this_machine() {
  utsname names{};
  uname(&names);
  const int device = open("/dev/fuse", O_RDWR | O_CLOEXEC);
  if (device >= 0) close(device);
  const auto is_there = [](const char* path) { return access(path, X_OK) == 0; };
  return {.kernel = names.release,
          .has_fuse = device >= 0,
          .can_unmount = is_there("/usr/bin/fusermount3") || is_there("/bin/fusermount3"),
          .is_root = geteuid() == 0};
}

int show(const std::vector<Symptom>& findings, bool as_json) {
  boost::json::array rows;
  bool fine = true;
  for (const auto& one : findings) {
    fine = fine && one.fine;
    if (as_json)
      rows.push_back(boost::json::object{{"fine", one.fine}, {"what", utf8(one.what)}, {"advice", utf8(one.advice)}});
    else
      fmt::print("{}  {}\n{}", one.fine ? "ok  " : "look", one.what,
                 one.advice.empty() ? std::string() : fmt::format("      {}\n", one.advice));
  }
  if (as_json) print_json(rows);
  return fine ? kDone : kFailed;
}

awaitable<Result<int>> examine_all(RingClient& client, bool as_json) {
  CO_TRY(const auto look, co_await look_at_ring(client));
  auto findings = examine(look);
  for (auto& one : examine(this_machine())) findings.push_back(std::move(one));
  co_return show(findings, as_json);
}
}  // namespace

void add_doctor(Program& program) {
  add(program,
      {.name = "doctor",
       .what = "Looks for what needs care: disks, versions, addresses, clocks, this machine; and says what to do",
       .example = "chordfs doctor",
       .json = "an array: fine (bool), what, advice. Ends with 1 if anything is not fine"},
      [](const Shared& shared) {
        return with_client(shared, [&](RingClient& client) { return examine_all(client, shared.json); });
      });
}

}  // namespace chordfs::cli
