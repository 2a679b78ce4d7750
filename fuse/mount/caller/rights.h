#pragma once
// Rights: what a process may do, for the few calls that the kernel does not check before it asks us.
//
// Linux before 5.13 hands the ioctls that set flags (chattr) over as they come, and every Linux does so with the number
// that 32-bit programs use when a 64-bit program calls it. Then we check what ext4 does. A capability counts in the
// user namespace of the process: over files whose owner and group exist there, and to make a file immutable only in the
// first one. So root of a container, or of a namespace that anybody may make, is not taken for root.
//
// Pure, but for the functions that read /proc.

#include <sys/types.h>

#include <cstdint>
#include <sstream>
#include <string>
#include <string_view>

#include "proto/wire/tree.pb.h"

namespace chordfs::mount {

struct Rights {
  std::uint32_t uid = 0;
  std::uint64_t capabilities = 0;      ///< Effective ones, a bit each.
  bool first_namespace = false;        ///< Not in a user namespace that somebody made.
  std::string uid_map, gid_map;        ///< As user_namespaces(7) has them, seen from here.
  bool is_known = false;               ///< /proc shows the thread with the credentials of the call.
  bool shares_user_namespace = false;  ///< It is in the mount's own user namespace.
  /// In so many PID namespaces it has a number. This is 0 if /proc does not show it, and needs no right to trace it.
  int pid_namespaces = 0;
};

/// Once ID-mapped mounts are allowed, the kernel names the caller only in requests that create an inode.
inline constexpr std::uint32_t kNoId = 0xFFFFFFFF;

/// Returns the ID with which a thread uses files, from the line "Uid" or "Gid" of its /proc/TID/status. That of a
/// kernel thread is kNoId: the NFS server acts for its clients, which /proc does not show.
std::uint32_t file_id_in(std::string_view status, std::string_view line);
/// Returns the path of a thread's file in /proc. It does not exist if /proc belongs to another PID namespace, where the
/// number would name another process.
std::string proc_path(pid_t thread, std::string_view file);
std::string status_of(pid_t thread);
/// Returns the values of one line of such a text, other than its first.
std::istringstream fields_in(std::string_view status, std::string_view line);
std::string command_of(pid_t thread);
/// A gateway acts for many programs on other machines. `nfs` is nfs-ganesha or the kernel's NFS server.
enum class Gateway : std::uint8_t { none, nfs, other, by_arguments };
Gateway gateway_kind_of(pid_t process);
/// Decides `by_arguments`. It is not for the event loop, because it takes the process's mmap lock, whose holder may be
/// waiting for this mount.
Gateway gateway_by_arguments(pid_t process);
/// Returns the user of a request that has come with `sent`, or kNoId.
inline std::uint32_t uid_of(pid_t thread, std::uint32_t sent) {
  return sent != kNoId ? sent : file_id_in(status_of(thread), "Uid");
}
/// Returns true if /proc shows this process the credentials of every other one.
bool sees_all_processes();
/// Returns true if this process may call open_by_handle_at(2).
bool may_open_by_handle();

/// A file of /proc; empty if it cannot be read.
std::string text_of(const std::string& path);
/// Of the thread that calls as `uid` and waits for us. What cannot be found out it may not do.
Rights rights_of(pid_t thread, std::uint32_t uid);
/// The same from the text of its /proc/PID/status: its effective capabilities, if it is still who called.
std::uint64_t capabilities_in(std::string_view status, std::uint32_t uid);

/// As capable_wrt_inode_uidgid() of Linux. Without a file, the capability must be one of the mount's namespace.
bool is_capable(const Rights& rights, int capability, const wire::Attr* file = nullptr);

/// Returns true if a capability gives the process the `wanted` bits of rwx, whatever the file's mode and ACL are.
bool overrides_permissions(const Rights& rights, const wire::Attr& file, std::uint32_t wanted);

/// As inode_owner_or_capable() and vfs_ioc_setflags_prepare() of Linux: to change `changed` of the flags of a file.
bool may_change_flags(const Rights& rights, const wire::Attr& file, std::uint32_t changed);

Rights own_rights();
/// Returns true for those who may restart and trace the whole mount: root with CAP_SYS_ADMIN in the mount's user
/// namespace, and another user who has mounted it, in its PID namespace. The user's number alone would admit
/// containers.
bool may_control(const Rights& caller, const Rights& mount);
/// Returns true for a root that hidepid hides from a user's mount. Where /proc shows process 1, `init`, a caller that
/// it does not show has only ended.
bool is_hidden_root(const Rights& caller, const Rights& mount, const Rights& init);

/// Returns the process to which a thread belongs, or the thread itself if /proc does not tell.
pid_t process_of(pid_t thread);

}  // namespace chordfs::mount
