#include "daemon/arc/snapshots.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <limits>

#include "daemon/arc/arc_records.h"
#include "daemon/arc/keys.h"
#include "daemon/arc/log_reader.h"
#include "daemon/arc/log_writer.h"
#include "daemon/arc/snapshot_source.h"
#include "daemon/store/commit_when_room.h"
#include "daemon/store/records/log_record.h"
#include "proto/base/at_end.h"
#include "proto/base/reached.h"
#include "proto/base/tunable.h"

namespace chordfs {

namespace {
constexpr std::size_t kOpenMax = 64;
/// A transfer that is idle for so long gives up its place if there is no other.
constexpr Duration kIdleMax = 20s;
TUNABLE(std::size_t, kPageBytesMax, 512U << 10, 2048);
constexpr std::size_t kFetchesMax = 8;
constexpr Duration kPageTimeout = 2s;
constexpr int kTriesMax = 3;
constexpr Duration kPause = 200ms;
/// Each attempt makes the members read all records of the arc.
constexpr Duration kDamagedSourcePause = 30s;
TUNABLE(int, kStableWaitMilliseconds, 1000, 10);
constexpr Duration kStablePoll = 50ms;

/// Returns how long a page may take, when it shares the link with the sender's or the receiver's other transfers.
Duration page_time_max(std::size_t transfers) {
  constexpr Duration kAlone = 10s;  // This is less than half of 1 Mbit/s.
  return kAlone * static_cast<int>(std::max(transfers, kFetchesMax));
}

void fill_page(wire::ArcPage& page, const RecordView& view, std::string_view from, std::string_view to) {
  std::size_t bytes = 0;
  page.set_last(true);
  view.scan(from, to, [&](std::string_view key, std::string_view value) {
    if (bytes >= kPageBytesMax) {
      page.set_last(false);
      return false;
    }
    key.remove_prefix(keys::kPrefixBytes);
    page.add_keys(key.data(), key.size());
    page.add_values(value.data(), value.size());
    bytes += key.size() + value.size();
    return true;
  });
}

Result<void> check_replica(const Arc& arc, const std::shared_ptr<Raft>& raft) {
  if (raft == arc.raft && !arc.replacing) return {};
  return {Errc::stale, "this node's replica of the arc was removed or re-created during the metadata transfer"};
}

bool follows(const Arc& arc, const std::shared_ptr<Raft>& raft, const Replica& leader) {
  return check_replica(arc, raft) && raft->leader() == leader;
}

/// A replica that is not passive may have campaigned during the transfer, or have been chosen by `chordfs recover`.
Result<void> check_header(const Arc& arc, const std::shared_ptr<Raft>& raft, const wire::ArcPage& header) {
  TRY_VOID(check_replica(arc, raft));
  if (!view_from(header.view()) || header.term() == 0)
    return {Errc::bad_message, "malformed metadata transfer: the Raft configuration is missing"};
  const bool has_gone_on = raft->role() != Raft::Role::follower || raft->view().voters == Replicas{raft->self()};
  if (header.index() < raft->log().base() || (!raft->passive() && has_gone_on))
    return {Errc::stale, "the fetched metadata is older than this replica's"};
  return {};
}

}  // namespace

Snapshots::Snapshots(Runtime& runtime, Disk& disk, std::shared_ptr<const StateMachine> machine, Hooks hooks)
    : runtime_(runtime),
      disk_(disk),
      machine_(std::move(machine)),
      hooks_(std::move(hooks)),
      fetching_(kFetchesMax),
      tasks_(runtime) {}

awaitable<void> Snapshots::stop() {
  tasks_.stop();
  co_await tasks_.join();
  open_.clear();
}

// ---- The node that has the records ----

void Snapshots::close_idle() {
  const auto idle_max = open_.size() >= kOpenMax ? kIdleMax : page_time_max(open_.size());
  std::erase_if(open_, [&](const auto& one) { return one.second->touched + idle_max < runtime_.now(); });
}

awaitable<Result<std::uint64_t>> Snapshots::open(ArcPtr arc) {
  close_idle();
  if (open_.size() >= kOpenMax) co_return Error{Errc::busy, "too many replicas are fetching metadata from this node"};
  auto raft = arc->raft;
  auto one = std::make_shared<Open>();
  one->arc = arc->number;
  one->records = disk_.snapshot();
  auto index = std::make_shared<std::uint64_t>(0);
  CO_TRY_VOID(co_await disk_.read_at(one->records, [index, number = arc->number](const RecordView& view) {
    if (auto applied = view.get(keys::applied(number)); applied && applied->size() == 8) *index = read_u64(*applied);
  }));
  const auto term = raft->log().term_at(*index);
  if (raft != arc->raft || !term || raft->passive())
    co_return Error{Errc::busy, "the replica on this node changed while its metadata was being read"};
  // In a relaxed ring entries that are not stable may be lost, and a replica that began with them would be useless. So
  // this waits until they are stable; but not for long, because the majority for that may need this very replica.
  const auto until = runtime_.now() + 1ms * kStableWaitMilliseconds;
  while (raft == arc->raft && raft->stable() < *index && runtime_.now() < until)
    co_await arc->changed.wait_for(runtime_, kStablePoll);
  if (raft != arc->raft || raft->passive() || !raft->log().term_at(*index))
    co_return Error{Errc::busy, "the replica on this node changed while its metadata was being read"};
  REACHED_IF(raft->stable() < *index, "snapshot has unstable entries");
  one->stable = std::min(raft->stable(), *index);
  one->index = *index;
  one->term = *term;
  one->term_ends = raft->log().term_ends_before(*term);
  one->view = raft->log().view_at(*index);
  one->view_index = raft->log().view_index_at(*index);
  one->touched = runtime_.now();
  auto id = runtime_.random() | 1;
  open_[id] = std::move(one);
  co_return id;
}

awaitable<Result<Reply>> Snapshots::page(wire::ArcPageRequest request) {
  auto arc = hooks_.find(request.arc());
  if (!arc || !arc->raft || arc->raft->passive() || arc->broken)
    co_return Error{Errc::not_owner, fmt::format("this node has no complete replica of arc {}", request.arc())};
  auto id = request.snapshot();
  if (id == 0) {
    CO_TRY(id, co_await open(arc));
  }
  auto found = open_.find(id);
  if (found == open_.end() || found->second->arc != request.arc())
    co_return Error{Errc::busy, "the metadata transfer has expired and must start again"};
  auto one = found->second;
  one->touched = runtime_.now();
  arc->keep_log_from = one->index;
  arc->keep_log_until = runtime_.now() + page_time_max(open_.size());
  Reply reply;
  auto page = std::make_shared<wire::ArcPage>();
  const auto raft = arc->raft;
  auto read = co_await disk_.read_at(
      one->records, [page, number = request.arc(), from = request.from_key()](const RecordView& view) {
        fill_page(*page, view, keys::record(number, from), keys::end_of_arc('a', number));
      });
  for (int i = 0; read && i < page->keys_size(); ++i)
    if (!open_record(page->keys(i), page->values(i))) read = ArcRecords::checksum_error();
  if (read.code() == Errc::corrupt) {
    open_.erase(id);
    if (raft == arc->raft) hooks_.damaged(arc, read.error());
  }
  CO_TRY_VOID(read);
  page->set_snapshot(id);
  page->set_index(one->index);
  page->set_term(one->term);
  page->set_stable(one->stable);
  *page->mutable_term_ends() = to_wire(one->term_ends);
  *page->mutable_view() = to_wire(one->view);
  page->set_view_index(one->view_index);
  if (page->last()) open_.erase(id);
  *reply.header.mutable_arc_page() = std::move(*page);
  co_return reply;
}

// ---- The replica that needs them ----

void Snapshots::fetch(const ArcPtr& arc, const std::optional<Replica>& from) {
  if (arc->fetching) return;
  arc->fetching = true;
  tasks_.spawn("fetch records", run(arc, from));
}

awaitable<void> Snapshots::run(ArcPtr arc, std::optional<Replica> from) {
  auto place = std::make_optional(co_await fetching_.acquire());
  auto raft = arc->raft;
  {
    const AtEnd fetched([&] {
      arc->fetching = false;
      arc->changed.notify_all();
    });
    if (raft != nullptr && !arc->replacing) {
      auto copied = from ? co_await copy(arc, raft, *from) : co_await resume_staged(arc, raft);
      if (!raft->passive())
        if (const auto erased = co_await erase_staged(arc->number); erased.code() == Errc::io_error)
          hooks_.fatal(erased.error());
      if (!copied) {
        REACHED("snapshot transfer begins again");
        spdlog::debug("arc {}: cannot fetch its metadata: {}", arc->number, copied.error().text());
        co_await runtime_.sleep(runtime_.jitter(kPause));
      }
      place.reset();
      const auto until = runtime_.now() + kDamagedSourcePause;
      while (copied.code() == Errc::corrupt && from && follows(*arc, raft, *from) && runtime_.now() < until)
        co_await runtime_.sleep(kPause);
    }
  }
  hooks_.touch(arc);  // If the copy failed, the next flush or the leader's next offer begins again.
}

awaitable<Result<wire::ArcPage>> Snapshots::ask(const Replica& from, wire::ArcPageRequest ask) {
  Error last;
  for (int i = 0; i < kTriesMax; ++i) {
    Request request;
    *request.header.mutable_arc_page() = ask;
    auto reply = answered(co_await hooks_.call(from, std::move(request), kPageTimeout));
    if (reply) co_return std::move(*reply->header.mutable_arc_page());
    last = reply.error();
    if (last.code != Errc::timed_out && last.code != Errc::unreachable) break;
    REACHED("snapshot page is requested again");
    co_await runtime_.sleep(runtime_.jitter(kPause));
  }
  co_return last;
}

awaitable<Result<void>> Snapshots::copy(ArcPtr arc, std::shared_ptr<Raft> raft, Replica from) {
  const auto is_wanted = [&] { return follows(*arc, raft, from); };
  CO_TRY_VOID(co_await ask_to_verify_source({runtime_, tasks_, hooks_.call}, arc->number, from, is_wanted));

  wire::ArcPageRequest first;
  first.set_arc(arc->number);
  CO_TRY(auto page, co_await ask(from, first));
  auto header = page;
  header.clear_keys();
  header.clear_values();
  CO_TRY_VOID(check_header(*arc, raft, header));

  if (!raft->passive() && hooks_.has_space() && !arc->lacks_space_to_stage) {
    REACHED("snapshot is staged");
    CO_TRY_VOID(co_await erase_staged(arc->number));
    const auto staged = co_await write_pages(arc, raft, from, std::move(page), Into::stage);
    arc->lacks_space_to_stage = staged.code() == Errc::disk_full;
    CO_TRY_VOID(staged);
    Batch complete;
    const auto key = keys::staged_header(arc->number);
    complete.put(key, seal_record(key, header.SerializeAsString()));
    CO_TRY_VOID(co_await commit_when_room(runtime_, disk_, std::move(complete), Sync::no, hooks_.fatal));
    co_return co_await install_staged(arc, raft, std::move(header));
  }
  arc->lacks_space_to_stage = false;
  CO_TRY_VOID(co_await erase_records(arc, raft));
  CO_TRY_VOID(co_await write_pages(arc, raft, from, std::move(page), Into::place));
  co_return co_await install(arc, raft, std::move(header));
}

awaitable<Result<void>> Snapshots::write_pages(ArcPtr arc, std::shared_ptr<Raft> raft, Replica from, wire::ArcPage page,
                                               Into into) {
  const auto number = arc->number;
  const auto index = page.index();
  for (;;) {
    if (page.keys_size() != page.values_size())
      co_return Error{Errc::bad_message, "malformed metadata transfer: the numbers of keys and values differ"};
    Batch batch;
    for (int i = 0; i < page.keys_size(); ++i) {
      auto value = open_record(page.keys(i), page.values(i));
      if (!value)
        co_return Error{Errc::corrupt, "a metadata record was corrupted in transit: " + value.error().context};
      if (!machine_->is_record(page.keys(i), *value) || page.keys(i).size() + keys::kPrefixBytes >= kKeyBytesMax)
        co_return Error{Errc::bad_message, "malformed metadata transfer: a record is of an unknown kind"};
      batch.put((into == Into::stage ? keys::staged_record : keys::record)(number, page.keys(i)), page.values(i));
    }
    if (into == Into::stage && !hooks_.has_space())
      co_return Error{Errc::disk_full, "there is no space for a second copy of the metadata"};
    CO_TRY_VOID(co_await commit_when_room(runtime_, disk_, std::move(batch), Sync::no, hooks_.fatal));
    if (page.last()) co_return Result<void>();

    if (page.keys().empty()) co_return Error{Errc::bad_message, "malformed metadata transfer: a page is empty"};
    CO_TRY_VOID(check_replica(*arc, raft));
    REACHED("snapshot has several pages");
    wire::ArcPageRequest next;
    next.set_arc(number);
    next.set_snapshot(page.snapshot());
    next.set_from_key(page.keys(page.keys_size() - 1) + '\0');
    CO_TRY(page, co_await ask(from, std::move(next)));
    if (page.index() != index)
      co_return Error{Errc::bad_message, "malformed metadata transfer: its pages are from different points in the log"};
  }
}

awaitable<Result<void>> Snapshots::resume_staged(ArcPtr arc, std::shared_ptr<Raft> raft) {
  const auto key = keys::staged_header(arc->number);
  const auto stored = std::make_shared<std::optional<std::string>>();
  CO_TRY_VOID(co_await disk_.read([key, stored](const RecordView& view) { *stored = view.get(key); }));
  if (!*stored || !raft->passive()) co_return Result<void>();
  CO_TRY(const auto text, open_record(key, **stored));
  wire::ArcPage header;
  if (!header.ParseFromArray(text.data(), static_cast<int>(text.size())))
    co_return Error{Errc::corrupt, "the header of the staged metadata is damaged"};
  REACHED("staged snapshot is installed after a restart");
  co_return co_await install_staged(arc, raft, std::move(header));
}

awaitable<Result<void>> Snapshots::install_staged(ArcPtr arc, std::shared_ptr<Raft> raft, wire::ArcPage header) {
  const auto number = arc->number;
  CO_TRY_VOID(check_header(*arc, raft, header));
  CO_TRY_VOID(co_await erase_records(arc, raft));
  REACHED("staged snapshot replaces the records");
  for (std::optional<std::string> from = ""; from;) {
    const auto page = std::make_shared<wire::ArcPage>();
    CO_TRY_VOID(co_await disk_.read([page, number, from = *from](const RecordView& view) {
      fill_page(*page, view, keys::staged_record(number, from), keys::staged_record(number + 1, ""));
    }));
    Batch batch;
    for (int i = 0; i < page->keys_size(); ++i) batch.put(keys::record(number, page->keys(i)), page->values(i));
    CO_TRY_VOID(co_await commit_when_room(runtime_, disk_, std::move(batch), Sync::no, hooks_.fatal));
    from = page->last() ? std::nullopt : std::optional(page->keys(page->keys_size() - 1) + '\0');
  }
  co_return co_await install(arc, raft, std::move(header));
}

/// From here until install(), the records on disk are incomplete. The log's base notes that.
awaitable<Result<void>> Snapshots::erase_records(ArcPtr arc, std::shared_ptr<Raft> raft) {
  raft->set_passive(true);
  while (arc->applying) co_await arc->changed.wait();
  CO_TRY_VOID(check_replica(*arc, raft));
  REACHED("records are erased for a snapshot");
  Batch batch;
  put_base(batch, arc->number, raft->log(), raft->stable(), true);
  batch.erase_range(keys::of_arc('a', arc->number), keys::end_of_arc('a', arc->number));
  batch.erase(keys::outvoted(arc->number));
  co_return co_await commit_when_room(runtime_, disk_, std::move(batch), Sync::yes, hooks_.fatal);
}

awaitable<Result<void>> Snapshots::install(ArcPtr arc, std::shared_ptr<Raft> raft, wire::ArcPage header) {
  CO_TRY_VOID(check_replica(*arc, raft));
  if (!raft->install(header.index(), header.term(), view_from(header.view()).value_or(ArcView()), header.view_index(),
                     header.stable(), term_ends_from(header.term_ends())))
    co_return Error{Errc::stale, "the fetched metadata is older than this replica's"};
  hooks_.touch(arc);
  // The log's writer writes the new base when its turn comes, and syncs it. Then the pages, which were written before,
  // are durable, too.
  while (raft == arc->raft && !arc->replacing && !raft->installed()) co_await arc->changed.wait();
  // The replica may have applied entries after the snapshot while it was fetched, and must apply them again.
  if (const LogRange again{arc->number, header.index() + 1, raft->log().evicted()}; again.first <= again.last) {
    auto entries = co_await read_log(disk_, again, std::numeric_limits<std::size_t>::max());
    if (!entries && entries.code() != Errc::cancelled) hooks_.fatal(entries.error());
    CO_TRY_VOID(entries);
    if (entries->size() != again.last - header.index() || raft->log().evicted() != again.last)
      co_return Error{Errc::stale, "the log has changed during the metadata transfer"};
    raft->restore(*std::move(entries));
  }
  CO_TRY_VOID(check_replica(*arc, raft));
  arc->applied = header.index();
  raft->set_passive(false);
  if (raft->damaged()) {
    REACHED("damaged replica is refilled");
    spdlog::info("the damaged replica of arc {} has been refilled", arc->number);
    raft->set_damaged(false);
    arc->broken.reset();
  }
  hooks_.touch(arc);
  spdlog::debug("arc {}: fetched its metadata up to log entry {}", arc->number, header.index());
  co_return Result<void>();
}

awaitable<Result<std::set<ArcNumber>>> Snapshots::find_staged(std::vector<ArcNumber> arcs) {
  const auto found = std::make_shared<std::set<ArcNumber>>();
  CO_TRY_VOID(co_await disk_.read([arcs = std::move(arcs), found](const RecordView& view) {
    for (const auto arc : arcs) {
      if (view.get(keys::staged_header(arc))) found->insert(arc);
      view.scan(keys::staged_record(arc, ""), keys::staged_record(arc + 1, ""), [&](auto, auto) {
        found->insert(arc);
        return false;
      });
    }
  }));
  co_return std::move(*found);
}

awaitable<Result<void>> Snapshots::erase_staged(ArcNumber arc) {
  CO_TRY(const auto staged, co_await find_staged(std::vector(1, arc)));
  if (staged.empty()) co_return Result<void>();
  Batch batch;
  batch.erase_range(keys::staged_record(arc, ""), keys::staged_record(arc + 1, ""));
  batch.erase(keys::staged_header(arc));
  co_return co_await commit_when_room(runtime_, disk_, std::move(batch), Sync::no, hooks_.fatal);
}

}  // namespace chordfs
