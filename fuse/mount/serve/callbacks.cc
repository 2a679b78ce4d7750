#include "fuse/mount/serve/callbacks.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/file.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <string>
#include <string_view>
#include <type_traits>

#include "fuse/mount/caller/caller_mounts.h"
#include "fuse/mount/kernel/attributes.h"
#include "fuse/mount/restart/replace.h"
#include "proto/base/process/flush_ioctl.h"
#include "proto/client/ring_client.h"
#include "proto/wire/posix/acl.h"

namespace chordfs::mount {

namespace {

/// From so many background requests on, the kernel reads ahead less.
constexpr unsigned kCongestionThreshold = 48;

/// What is not named here stays off. In particular: the write-back cache (incoherent between mounts), splice (gains
/// nothing), HANDLE_KILLPRIV (so that the kernel clears set-id bits with a SETATTR), AUTO_INVAL_DATA (with attribute
/// timeout 0 it costs one call for every read(2), also of cached pages; it is not needed, because the mount has the
/// kernel drop its pages when an arc recalls the file), CACHE_SYMLINKS, ATOMIC_O_TRUNC (with it the mount would empty a
/// program that is running, and only then the kernel would refuse to open it for writing).
constexpr unsigned kCapabilities = FUSE_CAP_ASYNC_READ | FUSE_CAP_ASYNC_DIO | FUSE_CAP_PARALLEL_DIROPS |
                                   FUSE_CAP_READDIRPLUS | FUSE_CAP_READDIRPLUS_AUTO | FUSE_CAP_POSIX_ACL |
                                   FUSE_CAP_DONT_MASK | FUSE_CAP_POSIX_LOCKS | FUSE_CAP_FLOCK_LOCKS |
                                   FUSE_CAP_IOCTL_DIR | FUSE_CAP_EXPORT_SUPPORT;

Target& target_of(fuse_req_t request) {
  return *static_cast<Target*>(fuse_req_userdata(request));
}

/// The first name among the arguments of a call; empty if there is none.
template <class... Arguments>
std::string name_among(const Arguments&... arguments) {
  std::string_view name;
  auto look_at = [&name](const auto& argument) {
    if constexpr (std::is_same_v<std::decay_t<decltype(argument)>, const char*>)
      if (name.empty()) name = argument;
  };
  (look_at(arguments), ...);
  return std::string(name);
}

std::shared_ptr<CallTrace::Call> observe(Target& target, Request& request, std::string name = {}) {
  auto call = std::make_shared<CallTrace::Call>(target.trace, request, target.buffer.ino(), std::move(name));
  request.set_observer(call);
  return call;
}

/// Fails a call for its arguments alone.
void reject(fuse_req_t request, const char* name, int error) {
  Request call(request, name);
  if (auto& target = target_of(request); target.trace.is_on()) observe(target, call);
  call.finish(error);
}

/// Begins `member` of Operations, with the Request first and then copies of the arguments.
template <class... Parameters, class... Arguments>
void begin(Activity::Kind kind, Target& target, Request request,
           awaitable<void> (Operations::*member)(Request, Parameters...), Arguments&&... arguments) {
  const char* name = request.name();
  // A call that waits for a lock takes as long as others keep it.
  if (kind == Activity::Kind::call) request.count_time(target.runtime);
  const auto traced = observe(target, request, name_among(arguments...));
  auto words = [traced] { return traced->words(); };
  target.buffer.answers_later();
  request.set_number(target.buffer.number(), [&target](CallNumber call) {
    target.buffer.answered(call);
    target.files.answered(call);
  });
  auto call = (target.operations.*member)(std::move(request), Parameters(std::forward<Arguments>(arguments))...);
  target.calls.spawn(kind, name, std::move(words), target.files.serve(target.buffer.number(), std::move(call)));
  traced->note_task();
}

template <class... Parameters, class... Arguments>
void begin(Target& target, Request request, awaitable<void> (Operations::*member)(Request, Parameters...),
           Arguments&&... arguments) {
  begin(Activity::Kind::call, target, std::move(request), member, std::forward<Arguments>(arguments)...);
}

template <class... Parameters, class... Arguments>
void begin(fuse_req_t request, const char* name, awaitable<void> (Operations::*member)(Request, Parameters...),
           Arguments&&... arguments) {
  begin(target_of(request), Request(request, name), member, std::forward<Arguments>(arguments)...);
}

/// A request whose answer tells the kernel which inode stands at `entry` in `dir`.
Request naming(fuse_req_t request, const char* name, fuse_ino_t dir, const char* entry) {
  return {request, name, target_of(request).inodes, dir, entry};
}

Request removing(fuse_req_t request, const char* name, fuse_ino_t dir, const char* entry) {
  auto& inodes = target_of(request).inodes;
  return {request, name, [&inodes, place = KernelInodes::KnownName{dir, entry}] { inodes.removed(place); }};
}

void init(void* userdata, fuse_conn_info* connection) {
  connection->want = connection->capable & kCapabilities;
  connection->max_write = kWriteBytesMax;
  connection->max_read = static_cast<Target*>(userdata)->max_read;
  connection->max_background = kBackgroundMax;
  connection->congestion_threshold = kCongestionThreshold;
  connection->time_gran = 1;
  // max_readahead stays what the kernel offers; session.cc raises the mount's own limit afterwards.
  static_cast<Target*>(userdata)->initialised = true;
}

void lookup(fuse_req_t request, fuse_ino_t dir, const char* name) {
  // For a file handle (open_by_handle_at(2), NFS) the kernel looks up "." or "..". The answer then tells it of an
  // inode, but not under which name that stands.
  const bool by_number = name == std::string_view(".") || name == std::string_view("..");
  begin(target_of(request), naming(request, "lookup", by_number ? 0 : dir, name), &Operations::lookup, dir, name);
}

void forget(fuse_req_t request, fuse_ino_t ino, std::uint64_t references) {
  target_of(request).inodes.forgotten(ino, references);
  fuse_reply_none(request);
}

void forget_multi(fuse_req_t request, size_t count, fuse_forget_data* forgotten) {
  for (std::size_t i = 0; i < count; ++i) target_of(request).inodes.forgotten(forgotten[i].ino, forgotten[i].nlookup);
  fuse_reply_none(request);
}

void getattr(fuse_req_t request, fuse_ino_t ino, fuse_file_info* info) {
  auto& target = target_of(request);
  Request call(request, "getattr");
  if (target.buffer.is_statx()) call.expect_statx(target.device);
  begin(target, std::move(call), &Operations::get_attributes, ino, info != nullptr ? info->fh : 0);
}

void setattr(fuse_req_t request, fuse_ino_t ino, struct stat* wanted, int to_set, fuse_file_info* info) {
  auto set = changes_of(*wanted, to_set);
  // With O_TRUNC and ftruncate(2) the program has the file open, and probably writes it next.
  set.goes_on = info && set.size;
  begin(request, "setattr", &Operations::set_attributes, ino, set, set.goes_on ? info->fh : 0);
}

void readlink(fuse_req_t request, fuse_ino_t ino) {
  begin(request, "readlink", &Operations::read_link, ino);
}

NewObject new_object(mode_t mode) {
  return {.type = type_of(mode), .mode = mode & 07777, .rdev = 0, .target = {}};
}

void mknod(fuse_req_t request, fuse_ino_t dir, const char* name, mode_t mode, dev_t rdev) {
  auto object = new_object(mode);
  object.rdev = rdev;
  if (object.type == wire::FILE_NONE) return reject(request, "mknod", EINVAL);
  begin(target_of(request), naming(request, "mknod", dir, name), &Operations::make, dir, name, std::move(object));
}

void mkdir(fuse_req_t request, fuse_ino_t dir, const char* name, mode_t mode) {
  begin(target_of(request), naming(request, "mkdir", dir, name), &Operations::make, dir, name,
        new_object(S_IFDIR | (mode & 07777)));
}

void symlink(fuse_req_t request, const char* target, fuse_ino_t dir, const char* name) {
  auto object = new_object(S_IFLNK | 0777);
  object.target = target;
  begin(target_of(request), naming(request, "symlink", dir, name), &Operations::make, dir, name, std::move(object));
}

void unlink(fuse_req_t request, fuse_ino_t dir, const char* name) {
  begin(target_of(request), removing(request, "unlink", dir, name), &Operations::unlink, dir, name);
}

void rmdir(fuse_req_t request, fuse_ino_t dir, const char* name) {
  begin(target_of(request), removing(request, "rmdir", dir, name), &Operations::remove_directory, dir, name);
}

void rename(fuse_req_t request, fuse_ino_t dir, const char* name, fuse_ino_t to_dir, const char* to_name,
            unsigned flags) {
  to_dir = target_of(request).subtree.inode_of(to_dir);
  Rename how;
  switch (flags & ~static_cast<unsigned>(RENAME_WHITEOUT)) {
    case 0:
      how = Rename::plain;
      break;
    case RENAME_NOREPLACE:
      how = Rename::no_replace;
      break;
    case RENAME_EXCHANGE:
      how = Rename::exchange;
      break;
    default:
      return reject(request, "rename", EINVAL);
  }
  const auto leaves = flags & RENAME_WHITEOUT ? Leaves::whiteout : Leaves::nothing;
  auto& inodes = target_of(request).inodes;
  auto renamed = [&inodes, how, from = KernelInodes::KnownName{dir, name},
                  to = KernelInodes::KnownName{to_dir, to_name}] {
    how == Rename::exchange ? inodes.exchanged(from, to) : inodes.renamed(from, to);
  };
  begin(target_of(request), Request(request, "rename", renamed), &Operations::rename, dir, name, to_dir, to_name, how,
        leaves);
}

void link(fuse_req_t request, fuse_ino_t ino, fuse_ino_t dir, const char* name) {
  begin(target_of(request), naming(request, "link", dir, name), &Operations::link, ino, dir, name);
}

void create(fuse_req_t request, fuse_ino_t dir, const char* name, mode_t mode, fuse_file_info* info) {
  // ReceiveBuffer passes FUSE_TMPFILE on as a create, and the kernel calls such a file "/".
  if (name == std::string_view("/"))
    return begin(target_of(request), naming(request, "tmpfile", 0, name), &Operations::create_unnamed, dir,
                 new_object(S_IFREG | (mode & 07777)), *info, target_of(request).buffer.maps_direct_files());
  begin(target_of(request), naming(request, "create", dir, name), &Operations::create, dir, name,
        new_object(S_IFREG | (mode & 07777)), *info, target_of(request).buffer.maps_direct_files());
}

void open(fuse_req_t request, fuse_ino_t ino, fuse_file_info* info) {
  begin(request, "open", &Operations::open, ino, *info, target_of(request).buffer.maps_direct_files());
}

void read(fuse_req_t request, fuse_ino_t ino, size_t size, off_t offset, fuse_file_info* info) {
  begin(request, "read", &Operations::read, ino, *info, static_cast<std::uint64_t>(offset), size);
}

void write_buf(fuse_req_t request, fuse_ino_t ino, fuse_bufvec* bytes, off_t offset, fuse_file_info* info) {
  auto& target = target_of(request);
  Request write(request, "write");
  write.count_time(target.runtime);
  if (target.trace.is_on()) observe(target, write);
  auto data = target.buffer.written(*bytes);
  const auto at = static_cast<std::uint64_t>(offset);
  const auto tried = target.operations.try_write(write, ino, *info, at, data, target.buffer.number());
  if (tried == Operations::Tried::refused)
    begin(target, std::move(write), &Operations::write, ino, *info, at, std::move(data));
  else if (tried == Operations::Tried::unanswered)
    begin(target, std::move(write), &Operations::finish_write, ino, data.size());
}

void flush(fuse_req_t request, fuse_ino_t ino, fuse_file_info* info) {
  begin(request, "flush", &Operations::flush, ino, info->fh, info->lock_owner);
}

void getlk(fuse_req_t request, fuse_ino_t, fuse_file_info* info, struct flock* lock) {
  begin(request, "getlk", &Operations::test_lock, info->fh, lock_of(*lock, info->lock_owner));
}

void setlk(fuse_req_t request, fuse_ino_t ino, fuse_file_info* info, struct flock* lock, int waits) {
  begin(waits ? Activity::Kind::long_call : Activity::Kind::call, target_of(request), Request(request, "setlk"),
        &Operations::lock, ino, info->fh, lock_of(*lock, info->lock_owner), waits != 0);
}

void flock(fuse_req_t request, fuse_ino_t ino, fuse_file_info* info, int operation) {
  const bool waits = (operation & LOCK_NB) == 0;
  begin(waits ? Activity::Kind::long_call : Activity::Kind::call, target_of(request), Request(request, "flock"),
        &Operations::lock, ino, info->fh, whole_lock_of(operation, info->lock_owner), waits);
}

void fsync(fuse_req_t request, fuse_ino_t ino, int, fuse_file_info* info) {
  begin(request, "fsync", &Operations::sync, info->fh, ino);
}

void release(fuse_req_t request, fuse_ino_t ino, fuse_file_info* info) {
  begin(request, "release", &Operations::release, ino, info->fh);
}

void opendir(fuse_req_t request, fuse_ino_t dir, fuse_file_info* info) {
  begin(request, "opendir", &Operations::open_directory, dir, *info);
}

void readdir(fuse_req_t request, fuse_ino_t dir, size_t size, off_t offset, fuse_file_info* info) {
  begin(request, "readdir", &Operations::read_directory, dir, info->fh, Listing::names,
        static_cast<std::uint64_t>(offset), size);
}

void readdirplus(fuse_req_t request, fuse_ino_t dir, size_t size, off_t offset, fuse_file_info* info) {
  begin(target_of(request), naming(request, "readdirplus", dir, ""), &Operations::read_directory, dir, info->fh,
        Listing::attributes, static_cast<std::uint64_t>(offset), size);
}

void releasedir(fuse_req_t request, fuse_ino_t, fuse_file_info* info) {
  begin(request, "releasedir", &Operations::release_directory, info->fh);
}

void fsyncdir(fuse_req_t request, fuse_ino_t ino, int, fuse_file_info*) {
  begin(request, "fsyncdir", &Operations::sync_directory, ino);
}

void statfs(fuse_req_t request, fuse_ino_t ino) {
  begin(request, "statfs", &Operations::usage, ino);
}

/// The extended attributes that Linux knows. The kernel itself checks who may read and write them.
bool kept(std::string_view xattr) {
  return xattr.starts_with("user.") || xattr.starts_with("trusted.") || xattr.starts_with("security.") || is_acl(xattr);
}

void getxattr(fuse_req_t request, fuse_ino_t ino, const char* name, size_t room) {
  // Never ENOSYS, or the kernel stops asking for any attribute.
  if (!kept(name)) return reject(request, "getxattr", EOPNOTSUPP);
  begin(request, "getxattr", &Operations::get_xattr, ino, name, room);
}

void listxattr(fuse_req_t request, fuse_ino_t ino, size_t room) {
  begin(request, "listxattr", &Operations::list_xattrs, ino, room);
}

void setxattr(fuse_req_t request, fuse_ino_t ino, const char* name, const char* value, size_t size, int flags) {
  if (!kept(name)) return reject(request, "setxattr", EOPNOTSUPP);
  if (std::string_view(name).ends_with('.')) return reject(request, "setxattr", EINVAL);
  auto how = flags & XATTR_CREATE ? SetXattr::create : flags & XATTR_REPLACE ? SetXattr::replace : SetXattr::any;
  begin(request, "setxattr", &Operations::set_xattr, ino, name, std::string_view(value, size), how);
}

void removexattr(fuse_req_t request, fuse_ino_t ino, const char* name) {
  if (!kept(name)) return reject(request, "removexattr", EOPNOTSUPP);
  begin(request, "removexattr", &Operations::remove_xattr, ino, name);
}

Rights rights_of_caller(fuse_req_t request) {
  const auto* context = fuse_req_ctx(request);
  return rights_of(context->pid, uid_of(context->pid, context->uid));
}

void replace(fuse_req_t request, fuse_ino_t ino, unsigned command) {
  auto& target = target_of(request);
  const auto caller = rights_of_caller(request), own = own_rights();
  // A mount in a container cannot tell the host's root from another container's. The top is at least in no volume.
  const bool is_admitted_unseen =
      caller.pid_namespaces == 0 && ino == target.subtree.top() && (caller.uid == 0 || caller.uid == own.uid);
  if (!may_control(caller, own) && !is_admitted_unseen) return reject(request, "ioctl", EPERM);
  ReplaceAnswer answer{};
  const auto text = command == kReplaceIoctl ? target.kept.replace(target.buffer.number()) : running_program();
  text.copy(answer.data(), answer.size());
  fuse_reply_ioctl(request, 0, answer.data(), answer.size());
}

/// The kernel passes a program's own ioctl on also through a read-only bind mount, and does not say through which.
/// Returns the errno for one that sets flags, or 0.
int refusal_of_unchecked_flags(fuse_req_t request, unsigned command, unsigned ioctl_flags) {
  const auto caller = rights_of_caller(request), own = own_rights();
  // Since Linux 5.13 this is the only such ioctl, and ext4 refuses it. A container could hide its mounts by chroot(2).
  const bool is_unusual = command == FS_IOC32_SETFLAGS && !(ioctl_flags & FUSE_IOCTL_COMPAT);
  if (is_unusual && caller.pid_namespaces != own.pid_namespaces) return ENOTTY;
  auto mounts = mounts_seen_by(fuse_req_ctx(request)->pid);
  const auto device = target_of(request).kept.control().device.get();
  std::erase_if(mounts, [&](const MountEntry& one) { return one.device != device; });
  const auto read_only = std::ranges::count_if(mounts, [](const auto& one) { return one.flags.starts_with("ro"); });
  return read_only == 0 || (read_only < std::ssize(mounts) && (!is_unusual || may_control(caller, own))) ? 0 : EROFS;
}

void ioctl(fuse_req_t request, fuse_ino_t ino, unsigned command, void* argument, fuse_file_info*, unsigned flags,
           const void* bytes, size_t size, size_t room) {
  if (command == kReplaceIoctl || command == kProgramIoctl) return replace(request, ino, command);
  if (command == kFlushIoctl) return begin(request, "ioctl", &Operations::flush_journal, ino);
  if (command == kRingIoctl)
    return Request(request, "ioctl").ioctl(dynamic_cast<RingClient&>(target_of(request).files.client()).ring().bytes());
  const auto asked = flags_ioctl(command);
  if (!asked) return reject(request, "ioctl", ENOTTY);
  if (const int error = asked->sets && argument ? refusal_of_unchecked_flags(request, command, flags) : 0)
    return reject(request, "ioctl", error);
  if (asked->sets)
    // A request with a pointer is the ioctl(2) of a program, and nobody has checked its rights. Without one it comes
    // from the kernel, which has.
    begin(request, "ioctl", &Operations::set_flags, ino, asked->format,
          std::string_view(static_cast<const char*>(bytes), size),
          argument ? FlagsChecked::not_yet : FlagsChecked::by_kernel);
  else if (room < encode_flags(asked->format, 0).size())
    reject(request, "ioctl", EINVAL);
  else
    begin(request, "ioctl", &Operations::get_flags, ino, asked->format);
}

void fallocate(fuse_req_t request, fuse_ino_t ino, int mode, off_t offset, off_t length, fuse_file_info* info) {
  auto how = allocate_of(mode);
  if (!how) return reject(request, "fallocate", EOPNOTSUPP);
  begin(request, "fallocate", &Operations::allocate, ino, info->fh, static_cast<std::uint64_t>(offset),
        static_cast<std::uint64_t>(length), *how);
}

void lseek(fuse_req_t request, fuse_ino_t ino, off_t offset, int whence, fuse_file_info* info) {
  if (whence != SEEK_DATA && whence != SEEK_HOLE) return reject(request, "lseek", EINVAL);
  begin(request, "lseek", &Operations::seek, ino, info->fh, static_cast<std::uint64_t>(offset),
        whence == SEEK_DATA ? Seek::data : Seek::hole);
}

void copy_file_range(fuse_req_t request, fuse_ino_t, off_t from_offset, fuse_file_info* from, fuse_ino_t to_ino,
                     off_t to_offset, fuse_file_info* to, size_t length, int) {
  begin(request, "copy_file_range", &Operations::copy, from->fh, static_cast<std::uint64_t>(from_offset), to_ino,
        to->fh, static_cast<std::uint64_t>(to_offset), static_cast<std::uint64_t>(length));
}

constexpr fuse_lowlevel_ops kCallbacks = {
    .init = init,
    .lookup = lookup,
    .forget = forget,
    .getattr = getattr,
    .setattr = setattr,
    .readlink = readlink,
    .mknod = mknod,
    .mkdir = mkdir,
    .unlink = unlink,
    .rmdir = rmdir,
    .symlink = symlink,
    .rename = rename,
    .link = link,
    .open = open,
    .read = read,
    .flush = flush,
    .release = release,
    .fsync = fsync,
    .opendir = opendir,
    .readdir = readdir,
    .releasedir = releasedir,
    .fsyncdir = fsyncdir,
    .statfs = statfs,
    .setxattr = setxattr,
    .getxattr = getxattr,
    .listxattr = listxattr,
    .removexattr = removexattr,
    .create = create,
    .getlk = getlk,
    .setlk = setlk,
    .ioctl = ioctl,
    .write_buf = write_buf,
    .forget_multi = forget_multi,
    .flock = flock,
    .fallocate = fallocate,
    .readdirplus = readdirplus,
    .copy_file_range = copy_file_range,
    .lseek = lseek,
};

}  // namespace

const fuse_lowlevel_ops& callbacks() {
  return kCallbacks;
}

}  // namespace chordfs::mount
