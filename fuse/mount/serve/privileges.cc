// This part of Operations finds out who calls, and makes the checks that the kernel leaves to the mount.
#include <fcntl.h>
#include <linux/capability.h>

#include <cerrno>
#include <functional>

#include "fuse/mount/caller/caller_mounts.h"
#include "fuse/mount/caller/system_call.h"
#include "fuse/mount/kernel/attributes.h"
#include "fuse/mount/kernel/owners.h"
#include "fuse/mount/kernel/private_device.h"
#include "fuse/mount/kernel/threads.h"
#include "fuse/mount/serve/operations.h"

namespace chordfs::mount {

/// Behind an ID-mapped mount or the kernel's NFS server, /proc does not show with which IDs the caller acts.
static bool has_hidden_ids(const Request& request, const Rights& rights) {
  return request.sent_uid() == kNoId && (!rights.is_known || has_idmapped_ring(mounts_seen_by(request.process())));
}

/// Reading /proc for each call would take as long as an unlink under a delegation.
uid_t Operations::recent_uid(const Request& request) {
  constexpr Duration kUserKnownFor = 2ms;
  if (request.sent_uid() != kNoId) return request.sent_uid();
  const auto thread = request.process();
  const auto now = files_.client().runtime().now();
  if (const auto* known = users_.find(thread); known == nullptr || now >= known->second) {
    const auto status = status_of(thread);
    const auto current = file_id_in(status, "Uid");
    std::uint32_t real = kNoId;
    fields_in(status, "Uid") >> real;
    // A file server's thread acts for another user in each request.
    users_.put(thread, {current, current == real ? now + kUserKnownFor : now});
  }
  const auto uid = users_.find(thread)->first;
  return uid != kNoId ? uid : kNobody;
}

bool Operations::is_root(const Request& request) {
  // The thread may have just dropped its privileges.
  if (const auto* known = users_.find(request.process()); known != nullptr && known->first == 0)
    users_.erase(request.process());
  return owners().same() && recent_uid(request) == 0;
}

awaitable<Caller> Operations::caller_of(const Request& request) {
  auto caller = request.caller();
  caller.uid = owners().users.outside(recent_uid(request));
  auto process = calling_process(request);
  if (process.gateway == Gateway::by_arguments) {
    co_await apart(files_.client().runtime(), [&] {
      close_inherited_descriptors();
      process.gateway = gateway_by_arguments(static_cast<pid_t>(process.id));
    });
    processes_.put(request.process(), process);
  }
  caller.process = process.gateway == Gateway::none ? process.id : 0;
  co_return caller;
}

/// Reading /proc would slow each call down. The answer expires, because of execve(2) and the reuse of thread IDs.
Operations::Process Operations::calling_process(const Request& request) {
  constexpr Duration kKnownFor = 1s;
  const auto thread = request.process();
  if (thread <= 0) return {};
  const auto now = files_.client().runtime().now();
  if (const auto* known = processes_.find(thread); known == nullptr || now >= known->known_until) {
    const auto process = process_of(thread);
    const bool is_io_worker = process != thread && command_of(thread).starts_with("iou-wrk-");
    processes_.put(thread,
                   {static_cast<std::uint32_t>(process), gateway_kind_of(process), is_io_worker, now + kKnownFor});
  }
  return *processes_.find(thread);
}

bool Operations::may_have_checked_old(const Request& request, const wire::Attr& attr) const {
  const auto owner = owners().shown(attr);
  if (inodes_.owner_of(attr.ino()).value_or(owner).uid != owner.uid) return true;
  return written_modes_.may_be_outdated(attr) && !has_hidden_ids(request, request.rights());
}

/// As inode_owner_or_capable() of Linux.
static bool is_owner_or_capable(const Rights& rights, const wire::Attr& attr, int capability = CAP_FOWNER) {
  return rights.uid == owners().shown(attr).uid || is_capable(rights, capability, &attr);
}

static Error not_the_owner(const wire::Attr& attr) {
  if (!owners().know(attr)) return {Errc::not_permitted, "the file's owner does not exist in this user namespace"};
  return {Errc::not_permitted, "the file belongs to another user"};
}

awaitable<Result<void>> Operations::check_owner(const Request& request, Ino ino) {
  if (is_root(request)) co_return Result<void>();
  CO_TRY(const auto attr, co_await files_.get_attributes(ino));
  if (!owners().know(attr) || (may_have_checked_old(request, attr) && !is_owner_or_capable(request.rights(), attr)))
    co_return not_the_owner(attr);
  co_return Result<void>();
}

awaitable<bool> Operations::check_xattr_change(Request& request, Ino ino, std::string name) {
  if (name.starts_with(kUserXattrs)) co_return co_await check_access(request, ino, W_OK);
  Result<void> may;
  if (is_acl(name)) {
    may = co_await check_owner(request, ino);
  } else if (!owners().same()) {
    // The others need a capability instead, but none covers an inode with an unknown owner.
    const auto attr = co_await files_.get_attributes(ino);
    if (!attr || !owners().know(*attr)) may = attr ? not_the_owner(*attr) : attr.error();
  }
  if (!may) request.fail(may.error());
  co_return may.has_value();
}

static bool sets_times(const SetAttributes& set) {
  return set.atime || set.mtime || set.atime_now || set.mtime_now;
}

bool Operations::may_precede_write(const Request& request, const wire::Attr& attr, const SetAttributes& set) const {
  if (set.uid || set.gid || sets_times(set) || !files_.is_writable(attr.ino())) return false;
  if (const auto call = system_call_of(request.process())) return !call->is_chmod_or_chown();
  return !set.mode || *set.mode == without_set_id(attr.mode());
}

awaitable<Result<Operations::Verdict>> Operations::check_change(const Request& request, Ino ino, SetAttributes set) {
  if (is_root(request)) co_return Verdict::apply;
  CO_TRY(const auto attr, co_await files_.get_attributes(ino));
  const bool keeps_mode_and_times = !set.mode && !sets_times(set);
  // An empty request may clear the set-group-ID bit, and the kernel has not checked the owner for that.
  const bool is_empty = keeps_mode_and_times && !set.uid && !set.gid;
  const bool needs_check = is_empty ? drops_set_gid(set, attr) && foreign_set_gid(request, attr)
                                    : !owners().know(attr) || may_have_checked_old(request, attr);
  const int capability = keeps_mode_and_times && !is_empty ? CAP_CHOWN : CAP_FOWNER;
  if (!needs_check || (owners().know(attr) && is_owner_or_capable(request.rights(), attr, capability)))
    co_return Verdict::apply;
  // The write itself clears the set-id bits, so no mode has to be taken from somebody who does not own the file.
  if (may_precede_write(request, attr, set)) co_return Verdict::skip;
  const bool is_touch = set.atime_now && set.mtime_now && !set.mode && !set.uid && !set.gid;
  if (!is_touch) co_return not_the_owner(attr);
  CO_TRY(const auto may_write, co_await is_permitted(request, ino, W_OK));
  co_return may_write ? Verdict::apply : Verdict::no_access;
}

awaitable<Result<wire::Attr>> Operations::apply_change(const Request& request, Ino ino, SetAttributes set) {
  std::optional<wire::Attr> before;
  if ((set.size && set.mode) || (set.gid && !is_root(request))) {
    CO_TRY(before, co_await files_.get_attributes(ino));
    // The kernel has derived this mode from its cached one.
    if (set.size && set.mode) set.mode = without_set_id(before->mode());
  }
  const auto known = inodes_.owner_of(ino);
  CO_TRY(auto attr, co_await files_.set_attributes(ino, set, request.number()));
  if (set.size) twins_.zeroed(ino, {*set.size, kFileBytesMax});
  auto kept = attr.mode();
  // On a truncation the kernel clears the set-id bits that it knows of, but not those that another mount has just set.
  if (set.size && !set.mode && kept != without_set_id(kept) && !is_capable(request.rights(), CAP_FSETID))
    kept = without_set_id(kept);
  const bool has_checked_old_group = set.mode && !set.gid && known && known->gid != owners().shown(attr).gid;
  // For chown(2) the former group counts.
  if ((has_checked_old_group || drops_set_gid(set, attr)) &&
      foreign_set_gid(request, set.gid && before ? *before : attr,
                      has_checked_old_group ? Gain::unchecked : Gain::none))
    kept &= ~static_cast<std::uint32_t>(S_ISGID);
  if (kept == attr.mode()) co_return attr;
  co_return co_await set_mode(ino, kept);
}

awaitable<Result<Acl>> Operations::acl_of(wire::Attr attr) {
  if (!attr.acl()) co_return Acl::from_mode(attr.mode());
  CO_TRY(const auto value, co_await files_.get_xattr(attr.ino(), std::string(kAccessAcl)));
  co_return Acl::parse(value);
}

awaitable<Result<bool>> Operations::is_permitted(const Request& request, Ino ino, std::uint32_t wanted) {
  CO_TRY(const auto attr, co_await files_.get_attributes(ino));
  if (!owners().is_disguised(attr)) {
    if (!may_have_checked_old(request, attr)) co_return true;
    const auto rights = request.rights();
    if (!request.knows_groups() || has_hidden_ids(request, rights) || overrides_permissions(rights, attr, wanted))
      co_return true;
  }
  CO_TRY(const auto acl, co_await acl_of(attr));
  // No capability covers an inode with an unknown owner or group (capable_wrt_inode_uidgid).
  const auto uid = owners().users.outside(uid_of(request.process(), request.sent_uid()));
  co_return acl.permits(wanted, {attr.uid(), attr.gid()}, uid, std::bind_front(&Request::in_group, &request));
}

awaitable<bool> Operations::check_access(Request& request, Ino ino, std::uint32_t wanted) {
  if (owners().same() && !written_modes_.contains(ino)) co_return true;
  const auto permitted = co_await is_permitted(request, ino, wanted);
  if (!permitted) request.fail(permitted.error());
  if (permitted && !*permitted) request.finish(EACCES);
  co_return permitted.value_or(false);
}

/// As may_create_in_sticky() of Linux. Returns ESTALE if the sysctl cannot be read.
static int check_protected_regular(const wire::Attr& dir, const wire::Attr& file, std::uint32_t uid) {
  if (!(dir.mode() & S_ISVTX) || !(dir.mode() & (S_IWGRP | S_IWOTH)) || file.uid() == uid || file.uid() == dir.uid())
    return 0;
  const auto level = text_of("/proc/sys/fs/protected_regular");
  if (level.empty()) return ESTALE;
  return level.front() >= (dir.mode() & S_IWOTH ? '1' : '2') ? EACCES : 0;
}

/// At ESTALE the kernel walks the path again, but only once, and may lose the race again.
awaitable<Result<int>> Operations::check_existing(const Request& request, Ino dir, wire::Attr attr,
                                                  std::uint32_t wanted, int flags) {
  if (attr.type() != wire::FILE_REGULAR) co_return attr.type() == wire::FILE_DIRECTORY ? EISDIR : ESTALE;
  const auto uid = request.caller().uid;
  // The kernel applies that rule itself after the reply, which is too late for a truncation.
  if (flags & O_TRUNC) {
    CO_TRY(const auto parent, co_await files_.get_attributes(dir));
    if (const int refusal = check_protected_regular(parent, attr, uid); refusal != 0) co_return refusal;
  }
  if ((wanted & W_OK) && !owners().know(attr) && !owners().is_disguised(attr)) co_return EACCES;
  CO_TRY(const auto acl, co_await acl_of(attr));
  const auto permits = [&](const auto& in_group) {
    return acl.permits(wanted, {attr.uid(), attr.gid()}, uid, in_group);
  };
  // A group may have fewer rights than the others.
  const bool is_certain =
      uid == attr.uid() || request.knows_groups() || (!attr.acl() && permits([](std::uint32_t) { return true; }));
  if (is_certain && permits(std::bind_front(&Request::in_group, &request))) co_return 0;
  const auto rights = request.rights();
  if (!rights.is_known) co_return ESTALE;
  if (owners().know(attr) && overrides_permissions(rights, attr, wanted)) co_return 0;
  co_return is_certain ? EACCES : ESTALE;
}

awaitable<bool> Operations::is_disguised(Ino ino) {
  if (owners().same()) co_return false;
  const auto attr = co_await files_.get_attributes(ino);
  co_return !attr || owners().is_disguised(*attr);
}

awaitable<bool> Operations::check_movable(Request& request, Ino dir, std::string name) {
  if (owners().same()) co_return true;
  const auto attr = co_await files_.lookup(dir, std::move(name));
  // The rename itself reports a missing name.
  if (!attr || attr->type() != wire::FILE_DIRECTORY) co_return true;
  co_return co_await check_access(request, attr->ino(), W_OK);
}

awaitable<Result<void>> Operations::check_sticky(const Request& request, fs::EntryPlace place, Ino ino) {
  if (owners().same() && inodes_.at({place.dir, place.name}) == ino) co_return Result<void>();
  CO_TRY(const auto dir, co_await files_.get_attributes(place.dir));
  if (!(dir.mode() & S_ISVTX)) co_return Result<void>();
  const auto attr = co_await files_.get_attributes(ino);
  // The removal itself finds out that the name has changed again.
  if (!attr) co_return removed_meanwhile(attr.code()) ? Result<void>() : attr.error();
  const auto rights = request.rights();
  // At ESTALE the kernel looks the name up again, and makes the check itself.
  if (has_hidden_ids(request, rights)) co_return Error{Errc::bad_handle, "another mount has changed the name"};
  const auto uid = owners().users.outside(rights.uid);
  if (uid == attr->uid() || uid == dir.uid() || (owners().know(*attr) && is_capable(rights, CAP_FOWNER, &*attr)))
    co_return Result<void>();
  co_return Error{Errc::not_permitted, "the directory is sticky, and the file belongs to another user"};
}

bool Operations::foreign_set_gid(const Request& request, const wire::Attr& attr, Gain gain) {
  if (!(attr.mode() & S_ISGID) || request.in_group(attr.gid())) return false;
  const auto rights = request.rights();
  if (is_capable(rights, CAP_FSETID, &attr)) return false;
  const bool is_program = attr.type() == wire::FILE_REGULAR && (attr.mode() & S_IXGRP);
  return (gain == Gain::unchecked && is_program) || !has_hidden_ids(request, rights);
}

awaitable<Result<wire::Attr>> Operations::set_mode(Ino ino, std::uint32_t mode) {
  SetAttributes set;
  set.mode = mode;
  auto attr = co_await files_.set_attributes(ino, set);
  if (attr) written_modes_.changed_here(*attr);
  co_return attr;
}

awaitable<Result<void>> Operations::take_privileges(const Request& request, Ino ino) {
  CO_TRY_VOID(co_await clear_set_id(request, ino));
  auto capability = co_await files_.get_xattr(ino, kCapability);
  if (capability.code() == Errc::no_attribute) co_return Result<void>();
  if (!capability) co_return capability.error();
  auto removed = co_await files_.remove_xattr(ino, kCapability);
  if (removed.code() == Errc::no_attribute) co_return Result<void>();
  co_return removed;
}

awaitable<Result<void>> Operations::clear_set_id(const Request& request, Ino ino) {
  constexpr std::uint32_t kSetId = S_ISUID | S_ISGID;
  // Root hardly ever lacks the capability, so its writes do not wait for a fresh mode.
  if (const auto file = files_.open_state(ino); file && !(file->mode & kSetId) && recent_uid(request) == 0)
    co_return Result<void>();
  CO_TRY(auto attr, co_await files_.get_attributes(ino));
  if (!(attr.mode() & kSetId) || is_capable(request.rights(), CAP_FSETID)) co_return Result<void>();
  auto kept = without_set_id(attr.mode());
  if (foreign_set_gid(request, attr)) kept &= ~static_cast<std::uint32_t>(S_ISGID);
  if (kept != attr.mode()) CO_TRY_VOID(co_await set_mode(ino, kept));
  co_return Result<void>();
}

awaitable<Result<void>> Operations::clear_foreign_set_gid(const Request& request, Ino ino, Gain gain) {
  CO_TRY(auto attr, co_await files_.get_attributes(ino));
  written_modes_.changed_here(attr);
  if (!foreign_set_gid(request, attr, gain)) co_return Result<void>();
  CO_TRY_VOID(co_await set_mode(ino, attr.mode() & ~static_cast<std::uint32_t>(S_ISGID)));
  co_return Result<void>();
}

}  // namespace chordfs::mount
