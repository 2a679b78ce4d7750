#include "fuse/fs/data/attributes.h"

#include <fmt/format.h>

#include <algorithm>

#include "fuse/fs/data/capacity.h"
#include "proto/base/at_end.h"
#include "proto/base/reached.h"
#include "proto/client/whole_ring.h"
#include "proto/cluster/cluster_map.h"
#include "proto/tree/queries.h"
#include "proto/wire/settings.h"
#include "proto/wire/steps.h"

namespace chordfs::fs {

namespace {
/// A page that takes longer may be held up by an arc that the waiting program does not need.
constexpr Duration kPageWaitMax = 20ms;
/// Asking all nodes for their free space is slow. An older figure is enough for a small share of it.
constexpr Duration kRoughUsageAge = 60s;
constexpr std::uint64_t kSmallShareOfFree = 1000;

wire::Query page_of(Ino dir, std::uint64_t after, std::uint32_t entries, bool plus) {
  wire::Query query;
  auto& read = *query.mutable_read_dir();
  read.set_dir(dir);
  read.set_after(after);
  read.set_entries_max(entries);
  read.set_plus(plus);
  return query;
}

/// Dirty data whose delegation was revoked may lose against another mount's changes, and must not hide these.
bool has_revoked_changes(Core& core, const wire::Attr& attr) {
  const auto inode = core.dirty.bytes() > 0 ? core.inodes.find(attr.ino()) : nullptr;
  return inode && attr.writer() != core.client.last_session() && inode->writing.unsent().owes() &&
         !core.writers.may_write_behind(*inode);
}
}  // namespace

// ---- Names ----

awaitable<Result<Attributes::Entry>> Attributes::entry(EntryPlace place) {
  if (place.name.size() > kNameBytesMax) co_return Error{Errc::name_too_long, "the name is longer than 255 bytes"};
  wire::Query query;
  query.mutable_lookup()->set_dir(place.dir);
  query.mutable_lookup()->set_name(place.name);
  query.mutable_lookup()->set_contents(true);
  auto known = core_.metadata.cached(query);
  if (!known) known = co_await known_soon(place.dir, query);
  if (!known && core_.client.leases() && !core_.metadata.is_read_only(place.dir) &&
      !core_.answers.is_unleased(place.dir))
    if (const auto page = core_.lookups.unknown(place.dir, core_.metadata.parent_of(place.dir)))
      co_await fetch(place.dir, *page);
  const bool was_known = known.has_value();
  auto answer = was_known ? *std::move(known) : co_await core_.metadata.ask(place.dir, std::move(query));
  Entry entry;
  if (answer) {
    entry.found = {answer->entry().ino(), answer->entry().type()};
    if (answer->has_attr()) {
      entry.found = {answer->attr().ino(), answer->attr().type()};
      entry.attr = answer->attr();
      core_.attrs.update(*entry.attr);
    }
  } else if (answer.code() != Errc::not_found) {
    co_return answer.error();
  } else if (!was_known && core_.lookups.in_vain(place.dir) && core_.partitions.all(place.dir).empty()) {
    core_.tasks.spawn("fetch names",
                      fetch_names(place.dir, core_.answers.names_known_to(place.dir), kEntriesPerPageMax));
  }
  core_.lookups.found(place.dir, entry.found.ino, was_known);
  core_.names.put(place, entry.found);
  co_return entry;
}

/// What comes is found by the lookups that follow. If nothing comes, each asks for itself.
awaitable<void> Attributes::fetch(Ino dir, Lookups::Page page) {
  auto query = page_of(dir, page.after, page.entries, true);
  query.mutable_read_dir()->set_contents_max(
      static_cast<std::uint32_t>(std::min<std::uint64_t>(page.contents_max, core_.prefetches.available())));
  const auto answer = co_await fetch(std::move(query));
  if (!answer) co_return;
  for (const auto& entry : answer->entries())
    if (!entry.contents().empty()) core_.prefetches.note_prefetched(entry.ino(), entry.contents().size());
  const auto last = answer->entries().empty() ? page.after : answer->entries().rbegin()->cookie();
  core_.lookups.fetched(dir, static_cast<std::uint32_t>(answer->entries_size()), std::max(last, answer->go_on_after()),
                        answer->end());
}

awaitable<void> Attributes::fetch_names(Ino dir, std::uint64_t after, std::uint32_t count) {
  if (core_.delegations.holds(dir) || !core_.metadata.is_leased(dir)) co_return;
  auto query = page_of(dir, after, count, false);
  if (!core_.answers.find(query)) std::ignore = co_await fetch(std::move(query));
}

awaitable<Result<wire::QueryAnswer>> Attributes::fetch(wire::Query page) {
  const auto dir = page.read_dir().dir();
  const auto pending = std::make_shared<Fetch>();
  pending->page = page.read_dir();
  if (!fetching_.emplace(dir, pending).second)
    co_return Error{Errc::busy, "another part of the directory listing is being fetched"};
  const AtEnd end([&] {
    fetching_.erase(dir);
    pending->ended.notify_all();
  });
  co_return co_await core_.metadata.ask(dir, std::move(page));
}

awaitable<std::optional<Result<wire::QueryAnswer>>> Attributes::known_soon(Ino dir, const wire::Query& query) {
  const auto found = fetching_.find(dir);
  if (found == fetching_.end()) co_return std::nullopt;
  const auto pending = found->second;
  const auto &wanted = query.read_dir(), &coming = pending->page;
  const bool is_same_page = query.has_read_dir() && wanted.after() == coming.after() &&
                            (coming.plus() || (!wanted.plus() && wanted.entries_max() == coming.entries_max()));
  co_await pending->ended.wait_for(core_.runtime(), is_same_page ? kClientCallTimeout : kPageWaitMax);
  co_return core_.metadata.cached(query);
}

/// If the inode that this mount last saw under the name lives in another arc (most often a directory), its attributes
/// are asked for at the same time as the name, not after it. That saves a round trip.
Attributes::Guess Attributes::guess(const EntryPlace& place) {
  Guess guess;
  auto known = core_.names.find(place);
  if (!known || !known->present() || core_.tasks.stopping() || core_.metadata.is_read_only(place.dir)) return guess;
  if (core_.client.arc_of_ino(known->ino) == core_.partitions.arc_of(place)) return guess;
  guess.ino = known->ino;
  core_.tasks.spawn("guess what a name stands for", fetch(guess.ino, guess.attr));
  return guess;
}

awaitable<void> Attributes::fetch(Ino ino, OneShot<Result<wire::Attr>> attr) {
  // Does nothing if there was an answer.
  const AtEnd end([&attr] { attr.set(Error{Errc::cancelled, "this mount is stopping"}); });
  attr.set(co_await core_.metadata.get_attr(ino));
}

/// For file handles of NFS, which name an inode by its number alone: its attributes or (`parent`) those of the
/// directory that it stands in.
awaitable<Result<wire::Attr>> Attributes::by_number(Ino ino, bool parent) {
  CO_TRY(auto attr, co_await get(ino));
  if (parent && attr.type() != wire::FILE_DIRECTORY)
    co_return Error{Errc::not_directory, fmt::format("inode {:x} is not a directory", ino)};
  if (parent && attr.nlink() > 0) {
    CO_TRY(attr, co_await get(attr.parent()));
  }
  if (attr.nlink() == 0) co_return Error{Errc::bad_handle, fmt::format("inode {:x} was removed", ino)};
  co_return attr;
}

awaitable<Result<wire::Attr>> Attributes::list_of_snapshots(EntryPlace place) {
  CO_TRY(const auto dir, co_await core_.metadata.get_attr(place.dir));
  if (!dir.has_snapshots()) co_return Error{Errc::not_found, "no such entry: " + place.name};
  co_return core_.metadata.snapshots_of(place.dir);
}

awaitable<Result<wire::Attr>> Attributes::lookup(EntryPlace place) {
  if (place.name == "." || place.name == "..") co_return co_await by_number(place.dir, place.name == "..");
  // The snapshots win over an entry of their name, so that nobody can put a directory in their place.
  if (place.name == kSnapshotsName && !core_.metadata.is_read_only(place.dir))
    if (auto list = co_await list_of_snapshots(place); list.code() != Errc::not_found) co_return list;
  const auto closes = core_.attrs.closes();
  auto guessed = guess(place);
  Ino missing = 0;
  for (int attempt = 0; attempt < kPlansMax; ++attempt) {
    CO_TRY(auto there, co_await entry(place));
    if (!there.found.present()) co_return Error{Errc::not_found, "no such entry: " + place.name};
    const bool is_guessed = !there.attr && attempt == 0 && guessed.ino == there.found.ino;
    Result<wire::Attr> attr = wire::Attr();
    if (there.attr)
      attr = *std::move(there.attr);
    else if (is_guessed)
      attr = co_await guessed.attr.wait();
    else
      attr = co_await core_.metadata.get_attr(there.found.ino);
    // The guess may lack dirty data that a close has committed while the name was looked up.
    if (is_guessed && attr && core_.attrs.predates_close(*attr, closes))
      attr = co_await core_.metadata.get_attr(there.found.ino);
    if (attr && has_revoked_changes(core_, *attr)) co_return co_await get(there.found.ino);
    if (attr) co_return core_.attrs.with_dirty_data(*attr);
    // Not found: the name was removed between the two questions, and is looked up again.
    if (attr.code() != Errc::not_found && attr.code() != Errc::bad_handle) co_return attr;
    if (std::exchange(missing, there.found.ino) != there.found.ino) attempt = 0;
  }
  co_return Error{Errc::io_error, "a directory entry refers to a missing inode: " + place.name};
}

// ---- Attributes ----

awaitable<Result<wire::Attr>> Attributes::get(Ino ino) {
  CO_TRY(auto attr, co_await core_.metadata.get_attr(ino));
  if (has_revoked_changes(core_, attr)) {
    const auto stored = co_await writes_.commit(core_.inodes.find(ino), WriteBehind::After::recall);
    CO_TRY(attr, co_await core_.metadata.get_attr(ino));
    // Only the commit would have told whether the dirty data or another mount's change counts.
    if (stored.code() == Errc::unavailable && has_revoked_changes(core_, attr)) co_return stored.error();
  }
  co_return core_.attrs.with_dirty_data(attr);
}

awaitable<Result<wire::Attr>> Attributes::set(Ino ino, SetAttributes set, CallNumber call) {
  wire::SetAttr step;
  step.set_ino(ino);
  if (set.mode) step.set_mode(*set.mode & 07777);
  if (set.uid) step.set_uid(*set.uid);
  if (set.gid) step.set_gid(*set.gid);
  if (set.size) step.set_size(*set.size);
  step.set_goes_on(set.goes_on && core_.client.leases());
  if (set.atime) step.set_atime(*set.atime);
  if (set.mtime) step.set_mtime(*set.mtime);
  step.set_atime_now(set.atime_now);
  step.set_mtime_now(set.mtime_now);
  if (set.flags) step.set_flags(*set.flags);
  if (set.size && *set.size > kFileBytesMax) co_return Error{Errc::file_too_large, "the size exceeds 2^63 bytes"};

  if (core_.abandoned.contains(call)) co_return withdrawn();
  const auto truncating = core_.mapped.truncating(set.size ? ino : 0);
  const auto epoch = core_.errors.epoch();
  auto inode = core_.inodes.find(ino);
  if (inode && writes_.set(inode, step)) co_return inode->writing.shown(inode->attr);
  CO_TRY_VOID(co_await writes_.settle(ino));
  // Earlier writes are committed first. Otherwise a later commit would put their time, or their bytes, over what is set
  // here, or would come too late because the file has become immutable. That includes bytes that are cut off, because
  // the truncation may get no answer.
  if (inode && (set.flags || set.mtime || set.mtime_now || set.size)) {
    const auto stored = co_await writes_.commit(inode);
    // A full ring must not prevent a truncation. Without the write delegation the offsets of appends are not final.
    const bool cuts_all = set.size && inode->writing.unsent().begins_at_or_after(*set.size) &&
                          (*set.size == 0 || core_.writers.may_write_behind(*inode));
    if (!cuts_all || stored.code() != Errc::disk_full) CO_TRY_VOID(stored);
  }
  if (inode && set.size) co_return co_await resize(inode, std::move(step), call, epoch);
  CO_TRY(auto attr, co_await send(std::move(step), {call, ino}));
  co_return core_.attrs.with_dirty_data(attr);
}

awaitable<Result<wire::Attr>> Attributes::resize(std::shared_ptr<InodeState> inode, wire::SetAttr set, CallNumber call,
                                                 std::uint64_t epoch) {
  // No commit may run meanwhile: it would make the file longer again.
  auto turn = co_await inode->committing.acquire();
  auto size = set.size();
  const auto asked = core_.writers.begin_request(*inode);
  const auto written = inode->writing.unsent().begins_at_or_after(size) ? inode->written.last() : 0;
  auto attr = co_await send(std::move(set), {.call = call, .ino = inode->ino, .written = written, .epoch = epoch});
  inode->resize_ended(attr.code());
  if (!attr) co_return attr;
  core_.writers.note_writer(*inode, *attr, asked);
  inode->writing.truncate(size);
  // What could not be stored is cut off, so there is nothing left to report.
  if (inode->writing.unsent().empty()) inode->failures.commit_ended(inode->failures.mark(), {});
  core_.dirty.recount(*inode);
  co_return inode->writing.shown(*attr);
}

namespace {
constexpr Duration kSplitPause = 20ms;

/// The inode's arc comes first, and so coordinates the transaction.
wire::Transaction with_partition_flags(Partitions& partitions, wire::SetAttr set) {
  wire::Transaction transaction;
  const auto home = partitions.client().arc_of_ino(set.ino());
  transaction.add_parts()->set_arc(home);
  const auto all = partitions.all(set.ino());
  for (const auto& partition : all) {
    auto& flag = *step_in(transaction, partition.arc).mutable_flag_partition();
    flag.set_dir(set.ino());
    flag.set_from(partition.from);
    flag.set_end(partition.end);
    flag.set_flags(set.flags());
  }
  set.set_partitions(static_cast<std::uint32_t>(all.size()));
  *step_in(transaction, home).mutable_set_attr() = std::move(set);
  return transaction;
}
}  // namespace

awaitable<Result<wire::Attr>> Attributes::send(wire::SetAttr set, Purpose purpose) {
  auto ino = set.ino();
  const auto size = set.size();
  // Only a truncation that keeps some bytes can leave a block partly dead.
  wire::Attr before;
  if (const auto inode = core_.inodes.find(ino); inode && size > 0) {
    before = inode->attr;
  } else if (size > 0) {
    CO_TRY(before, co_await core_.metadata.get_attr(ino));
  }
  if (set.has_flags()) set.set_partitions(0);
  wire::Step step;
  *step.mutable_set_attr() = set;
  auto sent = co_await core_.metadata.transact_step(std::move(step), ino, purpose);
  // Only a ring that knows FlagPartition asks for it.
  for (int attempt = 0; sent.code() == Errc::elsewhere && attempt < kPlansMax; ++attempt) {
    REACHED("flags are set on a split directory");
    if (attempt > 0) co_await core_.runtime().sleep(attempt * kSplitPause);
    CO_TRY_VOID(co_await core_.partitions.learn(ino));
    sent = co_await core_.metadata.transact(with_partition_flags(core_.partitions, set), 0, purpose);
  }
  if (sent.code() == Errc::elsewhere)
    co_return Error{Errc::busy, "the directory is being split or repaired: list it, and try again"};
  CO_TRY(auto answer, std::move(sent));
  core_.attrs.note_change(answer);
  const auto* attr = attr_in(answer, ino);
  if (!attr) co_return co_await core_.metadata.get_attr(ino);
  writes_.compactor().note_cut(before, *attr, {size, kFileBytesMax});
  co_return *attr;
}

awaitable<Result<std::string>> Attributes::read_link(Ino ino) {
  CO_TRY(auto answer, co_await core_.metadata.get_inode(ino, GetInode::plain));
  if (answer.inode().attr().type() != wire::FILE_SYMLINK) co_return Error{Errc::invalid, "not a symbolic link"};
  co_return std::move(*answer.mutable_inode()->mutable_target());
}

// ---- Listings ----

namespace {
TUNABLE(std::size_t, kNamesPerListingPageMax, tree::kNamesPerPageMax, 2);
/// The cache must hold a few pages of the longest names.
constexpr std::size_t kCacheBytesPerListedName = 1024;
constexpr Duration kSendTakes = 50us, kWalkAgainAfter = 100ms;

/// Leaves the first `wanted` entries, and those that share the last one's cookie: the next page begins behind it.
void cut(wire::QueryAnswer& answer, int wanted) {
  auto& entries = *answer.mutable_entries();
  while (wanted < entries.size() && entries[wanted].cookie() == entries[wanted - 1].cookie()) ++wanted;
  if (wanted >= entries.size()) return;
  entries.DeleteSubrange(wanted, entries.size() - wanted);
  answer.set_end(false);
  answer.clear_go_on_after();
}
}  // namespace

awaitable<Result<std::vector<DirectoryEntry>>> Attributes::read_directory(Ino dir, std::uint64_t cookie,
                                                                          std::size_t entries_max, bool plus) {
  if (cookie == 0) {
    co_await core_.delegations.acquirer().before_listing(dir);
    co_await read_ahead_.before_listing(dir);
  }
  const auto names_max = std::min(kNamesPerListingPageMax,
                                  std::max(kEntriesPerPageMax, core_.sizes.answer_bytes / kCacheBytesPerListedName));
  const auto wanted =
      static_cast<std::uint32_t>(std::clamp<std::size_t>(entries_max, 1, plus ? kEntriesPerPageMax : names_max));
  wire::QueryAnswer answer;
  for (;;) {
    auto query = page_of(dir, cookie, wanted, plus);
    auto page = core_.metadata.cached(query);
    if (!page) page = co_await known_soon(dir, query);
    if (!page) {
      // The kernel asks for some 25 entries with attributes at a time. The rest of the page is remembered for the next.
      if (plus && core_.metadata.is_leased(dir))
        query.mutable_read_dir()->set_entries_max(
            std::max(wanted, core_.lookups.follow_listing(dir) ? kEntriesAtOnce : kEntriesFirst));
      page = co_await core_.metadata.ask(dir, std::move(query));
    }
    CO_TRY(answer, *std::move(page));
    cut(answer, static_cast<int>(wanted));
    if (answer.entries_size() > 0 || answer.go_on_after() <= cookie) break;
    REACHED("listing skips an empty partition");
    cookie = answer.go_on_after();
  }
  if (!plus && entries_max >= kEntriesPerPageMax && !answer.end() && !answer.entries().empty()) {
    core_.tasks.spawn("fetch names ahead",
                      fetch_names(dir, std::max(answer.entries().rbegin()->cookie(), answer.go_on_after()), wanted));
    // Lets that request leave, so that the node works while this page is converted.
    co_await core_.runtime().sleep(kSendTakes);
  }
  std::vector<DirectoryEntry> entries;
  entries.reserve(static_cast<std::size_t>(answer.entries_size()));
  for (auto& from : *answer.mutable_entries()) {
    auto& entry = entries.emplace_back();
    entry.ino = from.ino();
    entry.type = from.type();
    entry.cookie = from.cookie();
    // Without attributes the kernel looks the name up, and gets the snapshots if there are any.
    if (from.has_attr() && from.name() != kSnapshotsName && !has_revoked_changes(core_, from.attr())) {
      core_.attrs.update(from.attr());
      entry.attr = core_.attrs.with_dirty_data(from.attr());
    }
    if (plus) core_.names.put({dir, from.name()}, {entry.ino, entry.type});
    entry.name = std::move(*from.mutable_name());
  }
  if (!entries.empty()) entries.back().last = answer.end();
  co_return entries;
}

awaitable<Result<Usage>> Attributes::usage_of_class(ClassNumber number, SlowNodes slow) {
  auto& known = usages_[number];
  const auto began = core_.runtime().now();
  auto turn = co_await asking_usage_.acquire();
  if (core_.runtime().now() < known.at + kUsageAge && known.with >= slow) co_return known.usage;
  const auto until = began + core_.client.timeout();
  // The call that this one has queued behind has waited for both.
  if (walk_failed_at_ > began && core_.runtime().now() >= until)
    co_return Error{Errc::unavailable, "no node has reported its free space within the timeout"};
  const auto walk = [&]() -> awaitable<Result<RingSpace>> {
    if (slow == SlowNodes::left_out) co_return co_await core_.client.recent_space(number);
    CO_TRY(const auto nodes, co_await core_.client.walk());
    co_return space_of(nodes, number);
  };
  auto walked = co_await walk();
  // A walk makes one attempt. A query waits until the ring is back.
  while (!walked && walked.code() != Errc::cancelled) {
    walk_failed_at_ = core_.runtime().now();
    if (walk_failed_at_ >= until) co_return Error{Errc::unavailable, walked.error().context};
    co_await core_.runtime().sleep(kWalkAgainAfter);
    CO_TRY_VOID(co_await core_.client.level_of(0));
    walked = co_await walk();
  }
  CO_TRY(const auto space, std::move(walked));
  Usage sum{.bytes_total = space.bytes_total, .bytes_free = space.bytes_free, .inodes = space.inodes};
  known = {.usage = sum, .with = slow, .at = core_.runtime().now()};
  co_return sum;
}

awaitable<Result<void>> Attributes::check_free_space(ClassNumber number, std::uint64_t bytes) {
  if (const auto& known = usages_[number];
      core_.runtime().now() < known.at + kRoughUsageAge && bytes < known.usage.bytes_free / kSmallShareOfFree)
    co_return Result<void>();
  for (const auto slow : {SlowNodes::left_out, SlowNodes::counted}) {
    CO_TRY(const auto now, co_await usage_of_class(number, slow));
    if (bytes <= now.bytes_free) co_return Result<void>();
  }
  co_return Error{Errc::disk_full, "the ring does not have that much free space"};
}

awaitable<Result<Usage>> Attributes::usage(Ino ino) {
  std::optional<Result<wire::Attr>> found;
  if (core_.attrs.has_seen_classes()) found = co_await core_.metadata.get_attr(ino);
  const auto number = found && *found ? class_of(**found) : kDefaultClass;
  CO_TRY(auto usage, co_await usage_of_class(number, SlowNodes::left_out));
  if (!core_.client.has_quotas()) co_return usage;
  const auto attr = found ? *found : co_await core_.metadata.get_attr(ino);
  if (!attr) co_return usage;
  const auto directory = attr->type() == wire::FILE_DIRECTORY ? ino : attr->parent();
  CO_TRY(const auto dirs, co_await core_.ancestors.with_quota(directory));
  if (dirs.empty()) co_return usage;
  // Leaders add the changes of other mounts to the sums every few seconds. While an arc has no majority the sums stay
  // as they are, and `df` shows these.
  std::ignore = co_await core_.metadata.settle_own_changes();
  for (auto dir = dirs.rbegin(); dir != dirs.rend(); ++dir) {
    CO_TRY(const auto answer, co_await read_sum(core_.client, *dir));
    usage = within_quota(usage, answer.inode().attr().quota(), answer.sum());
  }
  co_return usage;
}

}  // namespace chordfs::fs
