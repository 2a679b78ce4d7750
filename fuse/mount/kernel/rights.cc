#include "fuse/mount/kernel/rights.h"

#include <fmt/format.h>
#include <linux/capability.h>
#include <sys/stat.h>

#include <fstream>
#include <iterator>
#include <sstream>

#include "proto/wire/posix/inode_flags.h"

namespace chordfs::mount {

namespace {
/// PROC_USER_INIT_INO of Linux: /proc/PID/ns/user of whoever is in no other.
constexpr ino_t kFirstNamespace = 0xEFFFFFFD;

bool has(const Rights& rights, int capability) {
  return rights.capabilities >> capability & 1;
}

/// Lines of: first number there, first number here, how many.
bool maps(const std::string& map, std::uint64_t id) {
  std::istringstream lines(map);
  for (std::uint64_t there = 0, here = 0, count = 0; lines >> there >> here >> count;)
    if (id >= here && id - here < count) return true;
  return false;
}
}  // namespace

std::string text_of(const std::string& path) {
  std::ifstream file(path);
  return {std::istreambuf_iterator<char>(file), {}};
}

std::uint64_t capabilities_in(std::string_view status, std::uint32_t uid) {
  std::istringstream lines{std::string(status)};
  std::uint64_t capabilities = 0;
  bool same = false;
  for (std::string line; std::getline(lines, line);) {
    std::istringstream fields(line);
    std::string name;
    fields >> name;
    if (name == "CapEff:") fields >> std::hex >> capabilities;
    if (name != "Uid:") continue;
    // The last is the one that files are used as. Another program may run there by now, with more rights.
    std::uint32_t real = 0, effective = 0, saved = 0, of_files = 0;
    same = (fields >> real >> effective >> saved >> of_files) && of_files == uid;
  }
  return same ? capabilities : 0;
}

pid_t process_of(pid_t thread) {
  constexpr std::string_view kField = "\nTgid:";
  const auto status = text_of(fmt::format("/proc/{}/status", thread));
  const auto at = status.find(kField);
  pid_t process = 0;
  return at != std::string::npos && std::istringstream(status.substr(at + kField.size())) >> process ? process : thread;
}

Rights rights_of(pid_t thread, std::uint32_t uid) {
  Rights rights{.uid = uid, .uid_map = {}, .gid_map = {}};
  // 0: the kernel has no name for it that we would understand.
  if (thread <= 0) return rights;
  const auto process = fmt::format("/proc/{}/", thread);
  struct stat space{};
  rights.first_namespace = stat((process + "ns/user").c_str(), &space) == 0 && space.st_ino == kFirstNamespace;
  rights.uid_map = text_of(process + "uid_map");
  rights.gid_map = text_of(process + "gid_map");
  rights.capabilities = capabilities_in(text_of(process + "status"), uid);
  return rights;
}

bool overrides_permissions(const Rights& rights) {
  return rights.first_namespace && (rights.capabilities >> CAP_DAC_OVERRIDE & 1U) != 0;
}

bool may_change_flags(const Rights& rights, const wire::Attr& file, std::uint32_t changed) {
  const bool over_owner =
      has(rights, CAP_FOWNER) && maps(rights.uid_map, file.uid()) && maps(rights.gid_map, file.gid());
  if (rights.uid != file.uid() && !over_owner) return false;
  return !(changed & kFlagsSticking) || (rights.first_namespace && has(rights, CAP_LINUX_IMMUTABLE));
}

}  // namespace chordfs::mount
