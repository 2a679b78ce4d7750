// chordfs doctor: looks at all nodes and at this machine, and says what to do.
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <filesystem>

#include "proto/base/text/utf8.h"
#include "proto/rpc/endpoint.h"
#include "proto/rpc/stream/reach.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/output/text.h"
#include "tools/cli/reports/examination.h"

namespace chordfs::cli {

namespace {
Machine this_machine(const RingLook& look) {
  std::set<std::string> unknown_hosts;
  for (const auto& node : look.health.nodes)
    if (address_towards(node.at.host).empty()) unknown_hosts.insert(node.at.host);
  utsname names{};
  uname(&names);
  const int device = open("/dev/fuse", O_RDWR | O_CLOEXEC);
  if (device >= 0) close(device);
  const auto is_there = [](const char* path) { return access(path, X_OK) == 0; };
  return {.kernel = names.release,
          .has_fuse = device >= 0,
          .can_unmount = is_there("/usr/bin/fusermount3") || is_there("/bin/fusermount3"),
          .is_root = geteuid() == 0,
          .unknown_hosts = std::move(unknown_hosts)};
}

std::string_view label_of(const Symptom& symptom) {
  if (!symptom.fine) return "WARN";
  return symptom.advice.empty() ? "OK  " : "NOTE";
}

int show(const std::vector<Symptom>& findings, bool as_json) {
  boost::json::array rows;
  bool fine = true;
  for (const auto& one : findings) {
    fine = fine && one.fine;
    if (as_json)
      rows.push_back(boost::json::object{{"fine", one.fine}, {"what", utf8(one.what)}, {"advice", utf8(one.advice)}});
    else
      fmt::print("{}  {}\n{}", label_of(one), one.what,
                 one.advice.empty() ? std::string() : fmt::format("      {}\n", one.advice));
  }
  if (as_json) print_json(rows);
  return fine ? kDone : kFailed;
}

awaitable<Result<int>> examine_all(RingClient& client, bool as_json) {
  CO_TRY(const auto look, co_await look_at_ring(client));
  auto findings = examine(look);
  Request request;
  request.header.mutable_ring_info();
  const auto node = endpoint_of(look.statuses.front().peer());
  if (const auto reply = answered(co_await client.call(node, std::move(request), kClientDeadline)))
    findings.push_back(examine(reply->header.ring_info().admission()));
  for (auto& one : examine(this_machine(look))) findings.push_back(std::move(one));
  co_return show(findings, as_json);
}
}  // namespace

void add_doctor(Program& program) {
  add(program,
      {.name = "doctor",
       .what = "Checks disks, versions, host names, clocks, limits and keys, and gives advice",
       .example = "chordfs doctor",
       .json = "an array: fine (bool), what, advice. Exits with 1 if anything is not fine"},
      [](const Shared& shared) {
        return with_client(shared, [&](RingClient& client) { return examine_all(client, shared.json); });
      });
}

}  // namespace chordfs::cli
