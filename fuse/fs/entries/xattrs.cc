#include "fuse/fs/entries/xattrs.h"

#include <algorithm>

#include "proto/wire/posix/acl.h"
#include "proto/wire/posix/xattrs.h"

namespace chordfs::fs {

namespace {
const std::string kLabel = "security.selinux";

Result<void> check_name(std::string_view name) {
  if (name.empty() || name.size() > kXattrNameBytesMax)
    return Error{Errc::out_of_range, "the name of the extended attribute is empty or too long"};
  if (name.starts_with("system.") && !is_acl(name)) return Error{Errc::not_supported, std::string(name)};
  return {};
}

Result<void> check_change(std::string_view name) {
  TRY_VOID(check_name(name));
  if (name.starts_with(kOwnXattrs))
    return Error{Errc::not_permitted,
                 std::string(name) + " cannot be set or removed: this attribute name is reserved for ChordFS"};
  return {};
}

wire::SetXattr::Mode mode_of(SetXattr how) {
  switch (how) {
    case SetXattr::any:
      return wire::SetXattr::ANY;
    case SetXattr::create:
      return wire::SetXattr::CREATE;
    case SetXattr::replace:
      return wire::SetXattr::REPLACE;
  }
  return wire::SetXattr::ANY;
}
}  // namespace

awaitable<Result<std::string>> Xattrs::get(Ino ino, std::string name) {
  CO_TRY_VOID(check_name(name));
  if (name == kLocationXattr) co_return co_await describe_location(core_, ino);
  if (name == kReadOnlyXattr) {
    const auto writable = co_await core_.ancestors.check_writable(ino);
    if (writable.code() != Errc::read_only) CO_TRY_VOID(writable);
    co_return std::string(writable ? "0" : "1");
  }
  // ls asks for every file's label, unless it hears once that there are none here.
  const bool no_labels = name == kLabel && !labels_seen_;
  Error absent{no_labels ? Errc::not_supported : Errc::no_attribute, name};
  if (name == kAccessAcl && core_.attrs.has_no_acl(ino)) co_return absent;
  if (is_known_absent(ino, name)) co_return absent;
  auto inode = core_.inodes.find(ino);
  CO_TRY(auto answer, co_await core_.metadata.get_inode(ino, GetInode::with_xattrs));
  const auto& xattrs = answer.inode().xattrs();
  labels_seen_ = labels_seen_ || find_xattr(xattrs, kLabel) != xattrs.end();
  if (auto found = find_xattr(xattrs, name); found != xattrs.end()) co_return found->value();
  const bool is_recalled_on_change = answer.lease() != 0 || !core_.client.leases();
  if (inode && is_recalled_on_change && answer.inode().attr().version() == inode->attr.version())
    inode->contents.note_absent_xattr(name);
  co_return absent;
}

bool Xattrs::is_known_absent(Ino ino, const std::string& name) {
  const auto inode = core_.inodes.find(ino);
  const auto known = core_.answers.about(ino);
  if (inode && known) inode->saw(known->inode().attr());
  if (known && known->inode().attr().no_xattrs()) return true;
  // The kernel asks for security.capability before every write. So the mount remembers which attributes an open file
  // lacks, as long as it hears of changes.
  return inode && (known || core_.writers.may_write_behind(*inode)) && inode->contents.lacks_xattr(name);
}

bool Xattrs::has_none(Ino ino) {
  const auto known = core_.answers.about(ino);
  return known && known->inode().attr().no_xattrs();
}

awaitable<Result<std::vector<std::string>>> Xattrs::list(Ino ino) {
  if (has_none(ino)) co_return std::vector<std::string>();
  CO_TRY(auto answer, co_await core_.metadata.get_inode(ino, GetInode::with_xattrs));
  std::vector<std::string> names;
  for (const auto& one : answer.inode().xattrs()) names.push_back(one.name());
  co_return names;
}

awaitable<Result<void>> Xattrs::set(Ino ino, std::string name, std::string value, SetXattr how, CallNumber call) {
  CO_TRY_VOID(check_change(name));
  labels_seen_ = labels_seen_ || name == kLabel;
  if (value.size() > kXattrValueBytesMax)
    co_return Error{Errc::too_big, "the value of the extended attribute exceeds 64 KiB"};
  wire::Step step;
  auto& set = *step.mutable_set_xattr();
  set.set_ino(ino);
  set.set_name(name);
  set.set_value(std::move(value));
  set.set_mode(mode_of(how));
  auto done = co_await send(std::move(step), ino, call);
  // The value alone would fit, so it is the sum that does not: ENOSPC, as on a disk.
  if (done.code() == Errc::too_big)
    co_return Error{Errc::disk_full, "the inode has no space for more extended attributes"};
  co_return done;
}

awaitable<Result<void>> Xattrs::remove(Ino ino, std::string name, CallNumber call) {
  CO_TRY_VOID(check_change(name));
  wire::Step step;
  step.mutable_remove_xattr()->set_ino(ino);
  step.mutable_remove_xattr()->set_name(name);
  co_return co_await send(std::move(step), ino, call);
}

awaitable<Result<void>> Xattrs::send(wire::Step step, Ino ino, CallNumber call) {
  auto answer = co_await core_.metadata.transact_step(std::move(step), ino, {call});
  if (auto inode = core_.inodes.find(ino)) inode->contents.forget_xattrs();
  if (!answer) co_return answer.error();
  core_.attrs.note_change(*answer);
  co_return Result<void>();
}

}  // namespace chordfs::fs
