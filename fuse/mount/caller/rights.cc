#include "fuse/mount/caller/rights.h"

#include <fmt/format.h>
#include <linux/capability.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <sstream>
#include <system_error>
#include <utility>

#include "proto/wire/posix/inode_flags.h"

namespace chordfs::mount {

namespace {
/// PROC_USER_INIT_INO of Linux: /proc/PID/ns/user of whoever is in no other.
constexpr ino_t kFirstNamespace = 0xEFFFFFFD;
constexpr ino_t kFirstPidNamespace = 0xEFFFFFFC;

ino_t namespace_at(const std::string& path) {
  struct stat space{};
  return stat(path.c_str(), &space) == 0 ? space.st_ino : 0;
}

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

bool maps_owner(const Rights& rights, const wire::Attr& file) {
  return maps(rights.uid_map, file.uid()) && maps(rights.gid_map, file.gid());
}
}  // namespace

std::istringstream fields_in(std::string_view status, std::string_view line) {
  const auto at = status.find(fmt::format("\n{}:", line));
  if (at == std::string_view::npos) return {};
  status.remove_prefix(at + line.size() + 2);
  return std::istringstream(std::string(status.substr(0, status.find('\n'))));
}

std::string text_of(const std::string& path) {
  // A read fails if the thread has ended since the open. An iterator over the buffer would throw then.
  const std::ifstream file(path);
  std::ostringstream text;
  text << file.rdbuf();
  return std::move(text).str();
}

std::string proc_path(pid_t thread, std::string_view file) {
  static const bool is_own_proc = [] {
    std::error_code unknown;
    return std::filesystem::read_symlink("/proc/self", unknown) == std::to_string(getpid());
  }();
  if (thread == gettid()) return fmt::format("/proc/thread-self/{}", file);
  return fmt::format("/proc/{}/{}", is_own_proc ? thread : 0, file);
}

std::string status_of(pid_t thread) {
  return text_of(proc_path(thread, "status"));
}

std::string command_of(pid_t thread) {
  auto name = text_of(proc_path(thread, "comm"));
  if (name.ends_with('\n')) name.pop_back();
  return name;
}

std::uint32_t file_id_in(std::string_view status, std::string_view line) {
  std::uint32_t real = 0, effective = 0, saved = 0, of_files = 0;
  if (status.contains("\nKthread:\t1")) return kNoId;
  return fields_in(status, line) >> real >> effective >> saved >> of_files ? of_files : kNoId;
}

std::uint64_t capabilities_in(std::string_view status, std::uint32_t uid) {
  std::uint64_t capabilities = 0;
  // Another program may run there by now, with more rights.
  if (uid != kNoId && file_id_in(status, "Uid") == uid) fields_in(status, "CapEff") >> std::hex >> capabilities;
  return capabilities;
}

pid_t process_of(pid_t thread) {
  pid_t process = 0;
  return fields_in(status_of(thread), "Tgid") >> process ? process : thread;
}

Gateway gateway_kind_of(pid_t process) {
  const auto command = command_of(process);
  if (command == "ganesha.nfsd" || command == "nfsd") return Gateway::nfs;
  // Samba appends the client's address.
  if (command == "smbd" || command.starts_with("smbd[")) return Gateway::other;
  return command == "rclone" ? Gateway::by_arguments : Gateway::none;
}

Gateway gateway_by_arguments(pid_t process) {
  const auto arguments = text_of(proc_path(process, "cmdline"));
  return arguments.contains(fmt::format("{0}serve{0}", '\0')) ? Gateway::other : Gateway::none;
}

Rights own_rights() {
  return rights_of(gettid(), geteuid());
}

bool sees_all_processes() {
  const auto own = own_rights();
  return own.first_namespace && has(own, CAP_SYS_PTRACE) && namespace_at("/proc/self/ns/pid") == kFirstPidNamespace;
}

bool may_open_by_handle() {
  const auto own = own_rights();
  return own.first_namespace && has(own, CAP_DAC_READ_SEARCH);
}

Rights rights_of(pid_t thread, std::uint32_t uid) {
  Rights rights{.uid = uid, .uid_map = {}, .gid_map = {}};
  // 0: the kernel has no name for it that we would understand.
  if (thread <= 0) return rights;
  const auto process = proc_path(thread, "");
  const auto space = namespace_at(process + "ns/user");
  const auto status = status_of(thread);
  rights.first_namespace = space == kFirstNamespace;
  rights.shares_user_namespace = space == namespace_at("/proc/self/ns/user");
  if (uid != kNoId && file_id_in(status, "Uid") == uid) {
    rights.is_known = space != 0;
    auto numbers = fields_in(status, "NSpid");
    // A kernel without PID namespaces has no such line.
    rights.pid_namespaces = std::max(1, static_cast<int>(std::distance(std::istream_iterator<pid_t>(numbers), {})));
  }
  rights.uid_map = text_of(process + "uid_map");
  rights.gid_map = text_of(process + "gid_map");
  rights.capabilities = capabilities_in(status, uid);
  return rights;
}

bool is_capable(const Rights& rights, int capability, const wire::Attr* file) {
  if (!rights.is_known) return rights.uid == 0;
  return has(rights, capability) && (rights.shares_user_namespace || (file != nullptr && maps_owner(rights, *file)));
}

bool may_control(const Rights& caller, const Rights& mount) {
  if (caller.pid_namespaces == 0) return false;
  // Only a tracer may read a process's namespaces, but everybody its map.
  const bool shares_users = caller.is_known ? caller.shares_user_namespace : caller.uid_map == mount.uid_map;
  if (caller.uid == 0 && shares_users && has(caller, CAP_SYS_ADMIN)) return true;
  const bool is_roots_mount = mount.uid == 0 && mount.first_namespace;
  return !is_roots_mount && caller.uid == mount.uid && caller.pid_namespaces == mount.pid_namespaces;
}

bool is_hidden_root(const Rights& caller, const Rights& mount, const Rights& init) {
  return caller.uid == 0 && caller.pid_namespaces == 0 && mount.uid != 0 && init.pid_namespaces == 0 &&
         init.uid_map.empty();
}

bool overrides_permissions(const Rights& rights, const wire::Attr& file, std::uint32_t wanted) {
  return is_capable(rights, CAP_DAC_OVERRIDE, &file) ||
         (wanted == R_OK && is_capable(rights, CAP_DAC_READ_SEARCH, &file));
}

bool may_change_flags(const Rights& rights, const wire::Attr& file, std::uint32_t changed) {
  const bool over_owner = has(rights, CAP_FOWNER) && maps_owner(rights, file);
  if (rights.uid != file.uid() && !over_owner) return false;
  return !(changed & kFlagsSticking) || (rights.first_namespace && has(rights, CAP_LINUX_IMMUTABLE));
}

}  // namespace chordfs::mount
