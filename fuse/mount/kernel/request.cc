#include "fuse/mount/kernel/request.h"

#include <spdlog/spdlog.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <cerrno>
#include <vector>

#include "fuse/mount/kernel/newer_protocol.h"
#include "fuse/mount/kernel/owners.h"
#include "proto/rpc/os/io_threads.h"
#include "proto/wire/limits.h"

namespace chordfs::mount {

namespace {
constexpr std::uint64_t kUsageBlockBytes = 4096;
constexpr int kGroupsMax = 65536;  // NGROUPS_MAX
}  // namespace

Request::~Request() {
  if (request_) finish(EIO);
  if (answered_) answered_(number_);
}

Caller Request::caller() const {
  const auto* context = fuse_req_ctx(request_);
  return {owners().users.outside(context->uid), owners().groups.outside(context->gid), context->umask};
}

Rights Request::rights() const {
  return rights_of(process(), uid_of(process(), sent_uid()));
}

/// Through an ID-mapped mount the caller has other numbers than in /proc.
bool Request::knows_groups() const {
  const auto* context = fuse_req_ctx(request_);
  const auto status = status_of(process());
  const auto uid = file_id_in(status, "Uid");
  return uid != kNoId && (context->uid == kNoId || (context->uid == uid && context->gid == file_id_in(status, "Gid")));
}

bool Request::in_group(std::uint32_t outside) const {
  const auto gid = owners().groups.here(outside);
  if (!gid) return false;
  const auto sent = fuse_req_ctx(request_)->gid;
  if ((sent != kNoId ? sent : file_id_in(status_of(process()), "Gid")) == *gid) return true;
  if (!knows_groups()) return false;
  std::vector<gid_t> groups(kGroupsMax);
  const int found = fuse_req_getgroups(request_, kGroupsMax, groups.data());
  if (found < 0) return false;
  groups.resize(static_cast<std::size_t>(std::min(found, kGroupsMax)));
  return std::ranges::find(groups, *gid) != groups.end();
}

void Request::fail(const Error& error) {
  int number = errno_of(error.code);
  // What a program brought about itself is no news; that the ring could not serve is.
  auto level = number == EIO ? spdlog::level::warn : spdlog::level::debug;
  if (spdlog::should_log(level)) spdlog::log(level, "{}: {}", name_, error.text());
  finish(number);
}

void Request::finish(const Result<void>& result) {
  if (!result) return fail(result.error());
  finish();
}

void Request::entry(const Result<wire::Attr>& attr, Duration ttl, ShownAs as) {
  if (!attr) return fail(attr.error());
  auto entry = entry_of(*attr, ttl, as);
  // An answer that nobody waits for any more the kernel does not take.
  if (fuse_reply_entry(take(), &entry) == 0) note_entry(entry);
}

void Request::directory_entry(Ino ino, std::uint64_t generation) {
  const fuse_entry_param entry{.ino = ino, .generation = generation, .attr = {.st_ino = ino, .st_mode = S_IFDIR}};
  if (fuse_reply_entry(take(), &entry) == 0) inodes_->looked_up(ino, dir_, entry_);
}

void Request::attributes(const Result<wire::Attr>& attr, Duration ttl, ShownAs as) {
  if (!attr) return fail(attr.error());
  auto stat = stat_of(*attr, as);
  // Who asks for a file's attributes has it open, and others may write it.
  const auto timeout = attr->type() == wire::FILE_REGULAR ? 0 : std::chrono::duration<double>(ttl).count();
  if (statx_device_ < 0) return (void)fuse_reply_attr(take(), &stat, timeout);
  reply_statx(statx_device_, number_, stat, attr->born(), timeout);
  fuse_reply_none(take());
}

void Request::link_target(const Result<std::string>& target) {
  if (!target) return fail(target.error());
  fuse_reply_readlink(take(), target->c_str());
}

bool Request::created(const wire::Attr& attr, const fuse_file_info& info) {
  auto entry = entry_of(attr);
  if (fuse_reply_create(take(), &entry, &info) != 0) return false;
  note_entry(entry);
  return true;
}

void Request::note_entry(const fuse_entry_param& entry) {
  if (!inodes_) return;
  inodes_->looked_up(entry.ino, dir_, entry_, S_ISDIR(entry.attr.st_mode) ? entry.generation : 0,
                     static_cast<std::uint64_t>(entry.attr.st_size));
  inodes_->note_owner(entry.ino, {entry.attr.st_uid, entry.attr.st_gid});
}

void Request::data(std::string_view bytes) {
  if (fuse_reply_buf(take(), bytes.data(), bytes.size()) == 0 && inodes_) inodes_->listed(dir_, bytes);
}

awaitable<void> Request::data_from(asio::any_io_executor thread, Bytes bytes) {
  const auto reply = [](fuse_req_t request, std::string_view text) -> awaitable<void> {
    fuse_reply_buf(request, text.data(), text.size());
    co_return;
  };
  // Nothing may throw between take() and the reply, or the program would wait for ever.
  co_await asio::this_coro::throw_if_cancelled(false);
  co_await IoThreads::run(std::move(thread), reply(take({0, bytes.size()}), bytes.view()));
}

void Request::usage(const Usage& usage) {
  struct statvfs out{};
  out.f_bsize = out.f_frsize = kUsageBlockBytes;
  out.f_blocks = usage.bytes_total / kUsageBlockBytes;
  out.f_bavail = usage.bytes_free / kUsageBlockBytes;
  out.f_bfree = usage.bytes_unused.value_or(usage.bytes_free) / kUsageBlockBytes;
  // There is no table of inodes that could fill up: without a quota, as many more as blocks are free.
  out.f_ffree = out.f_favail = usage.inodes_free.value_or(out.f_bavail);
  out.f_files = usage.inodes + out.f_ffree;
  out.f_namemax = kNameBytesMax;
  fuse_reply_statfs(take(), &out);
}

void Request::lock(const std::optional<wire::FileLock>& lock) {
  auto out = flock_of(lock);
  fuse_reply_lock(take(), &out);
}

void Request::extended(std::string_view value, std::size_t room) {
  if (room == 0)
    fuse_reply_xattr(take(), value.size());
  else if (value.size() > room)
    finish(ERANGE);
  else
    data(value);
}

}  // namespace chordfs::mount
