// This part of Operations finds out who calls, and makes the checks that the kernel leaves to the mount.
#include <linux/capability.h>

#include "fuse/mount/caller/caller_mounts.h"
#include "fuse/mount/kernel/attributes.h"
#include "fuse/mount/kernel/owners.h"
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

Caller Operations::caller_of(const Request& request) {
  auto caller = request.caller();
  caller.uid = owners().users.outside(recent_uid(request));
  const auto process = calling_process(request);
  caller.process = process.is_file_server ? 0 : process.id;
  return caller;
}

Operations::Process Operations::calling_process(const Request& request) {
  const auto thread = request.process();
  if (thread <= 0) return {};
  if (!processes_.contains(thread)) {
    const auto process = process_of(thread);
    processes_.put(thread, {static_cast<std::uint32_t>(process), is_file_server(process)});
  }
  return *processes_.find(thread);
}

Result<void> Operations::check_owner(const wire::Attr& attr) {
  if (owners().know(attr)) return {};
  return Error{Errc::not_permitted, "the file's owner does not exist in this user namespace"};
}

awaitable<Result<void>> Operations::check_owner(const Request& request, Ino ino, SetAttributes set) {
  const auto caller = recent_uid(request);
  if (owners().same() && caller == 0) co_return Result<void>();
  CO_TRY(auto attr, co_await files_.get_attributes(ino));
  CO_TRY_VOID(check_owner(attr));
  // With such a change the kernel takes the privileges from a file that anybody writes.
  const bool only_clears_set_id = set.mode && !set.uid && !set.gid && !set.atime && !set.mtime &&
                                  ((*set.mode ^ attr.mode()) & ALLPERMS & ~(attr.mode() & (S_ISUID | S_ISGID))) == 0;
  if (only_clears_set_id) co_return Result<void>();
  // For a call on a descriptor the kernel checks its cached owner, however old that is.
  const auto owner = stat_of(attr).st_uid;
  const bool is_checked = !inodes_.has_other_owner(ino, owner) &&
                          (!written_modes_.may_be_outdated(attr) || has_hidden_ids(request, request.rights()));
  if (is_checked || caller == owner || is_capable(request.rights(), CAP_FOWNER, &attr)) co_return Result<void>();
  co_return Error{Errc::not_permitted, "another mount has given the file to another owner"};
}

awaitable<Result<Acl>> Operations::acl_of(wire::Attr attr) {
  if (!attr.acl()) co_return Acl::from_mode(attr.mode());
  CO_TRY(const auto value, co_await files_.get_xattr(attr.ino(), std::string(kAccessAcl)));
  co_return Acl::parse(value);
}

awaitable<Result<bool>> Operations::is_permitted(const Request& request, Ino ino, std::uint32_t wanted) {
  CO_TRY(const auto attr, co_await files_.get_attributes(ino));
  if (!owners().is_disguised(attr)) {
    if (!written_modes_.may_be_outdated(attr)) co_return true;
    const auto rights = request.rights();
    if (!request.knows_groups() || has_hidden_ids(request, rights) || is_capable(rights, CAP_DAC_OVERRIDE, &attr) ||
        (wanted == R_OK && is_capable(rights, CAP_DAC_READ_SEARCH, &attr)))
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

bool Operations::foreign_set_gid(const Request& request, const wire::Attr& attr) {
  if (!(attr.mode() & S_ISGID) || request.in_group(attr.gid())) return false;
  const auto rights = request.rights();
  // ID-mapped mounts are made for other user namespaces, as a rule. Where IDs are hidden, the kernel decides alone.
  if ((!rights.is_known || !rights.shares_user_namespace) && has_hidden_ids(request, rights)) return false;
  return !is_capable(rights, CAP_FSETID, &attr);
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

awaitable<Result<void>> Operations::clear_foreign_set_gid(const Request& request, Ino ino) {
  CO_TRY(auto attr, co_await files_.get_attributes(ino));
  written_modes_.changed_here(attr);
  if (!foreign_set_gid(request, attr)) co_return Result<void>();
  CO_TRY_VOID(co_await set_mode(ino, attr.mode() & ~static_cast<std::uint32_t>(S_ISGID)));
  co_return Result<void>();
}

}  // namespace chordfs::mount
