#include "fuse/fs/core/delegation/delegations.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "fuse/fs/core/metadata_store.h"
#include "proto/client/whole_ring.h"
#include "proto/state/defects.h"
#include "proto/wire/limits.h"
#include "proto/wire/steps.h"

namespace chordfs::fs {

namespace {

/// After the nodes' disks were seen to be nearly full.
constexpr Duration kNothingFor = 30s;

/// A directory that somebody else has asked for is likely to be asked for again.
constexpr Duration kSharedFor = 10min;

/// After an unmount the journal waits so long for nodes that are being restarted. systemd allows 90 s.
constexpr Duration kFinalFlushMax = 30s;

}  // namespace

Delegations::Delegations(const Parts& parts)
    : client_(parts.client),
      outcomes_(parts.outcomes),
      owned_(parts.owned),
      answers_(parts.answers),
      believed_(parts.believed),
      inodes_(parts.inodes),
      dirty_(parts.dirty),
      session_(parts.session),
      metadata_(parts.metadata),
      journal_(parts.client, parts.tasks, parts.memos,
               {.lost = [this](const Journal::Loss& loss) { handle_loss(loss); },
                .no_room = [this] { suspend(); },
                .last_call = [this] { before_batch_(); }}) {}

void Delegations::resume() {
  has_forgotten_ = true;
  journal_.inherit();
}

Delegations::ArcChange::~ArcChange() {
  for (const auto& ino : inos_) delegations_.changing_.erase(ino);
  if (!inos_.empty()) delegations_.changed_.notify_all();
}

awaitable<std::optional<Result<wire::Answer>>> Delegations::apply(const wire::Transaction& transaction, Purpose purpose,
                                                                  ArcChange& change) {
  if (!enabled_) co_return std::nullopt;
  do {
    if (auto answer = co_await apply_locally(transaction, purpose)) co_return answer;
    CO_TRY_VOID(co_await release_concerned(transaction, change.reserved_));
    // Another program's call may have acquired a delegation meanwhile.
  } while (is_acquiring(transaction) || !owned_.concerned(transaction).empty());
  for (const auto& part : transaction.parts())
    for (const auto& step : part.steps()) change.inos_.push_back(changing_.insert(changed_inode(step)));
  co_return std::nullopt;
}

bool Delegations::is_acquiring(const wire::Transaction& transaction) const {
  for (const auto& part : transaction.parts())
    for (const auto& step : part.steps())
      if (acquiring_.contains(changed_inode(step))) return true;
  return false;
}

awaitable<std::optional<Result<wire::Answer>>> Delegations::apply_locally(const wire::Transaction& wanted,
                                                                          Purpose purpose) {
  while (is_acquiring(wanted)) co_await changed_.wait();
  if (owned_.empty() || !is_alone(wanted)) co_return std::nullopt;
  const auto arc = wanted.parts(0).arc();
  co_await revalidate(arc);
  // If the journal is lost with a commit in it, the file's handles fail. So without a lease the arc is asked first.
  if (!owned_.is_leased(arc) && owned_.knows(wanted.parts(0).steps(0).commit().ino())) {
    const auto sure = co_await confirm(arc);
    if (!sure && sure.code() != Errc::overtaken) co_return sure.error();
  }
  if (auto room = co_await journal_.wait_for_room(arc); !room) co_return room.error();
  // An arc may not have heard yet that the session is over. The journal would be lost with it.
  if (!client_.is_session_sure()) co_return std::nullopt;
  CO_TRY_VOID(dirty_.check_replacing(wanted));
  auto transaction = wanted;
  auto answer = owned_.take(transaction);
  if (!answer) co_return std::nullopt;
  const bool leased = owned_.is_leased(arc),
             certain = owned_.is_certain(transaction) && !planted(Defect::shared_name_behind);
  const auto code = static_cast<Errc>(answer->error());
  Journal::Position position = 0;
  if (code == Errc::ok)
    position = journal_.add(std::move(transaction), [&] { dirty_.settle(purpose, memo::Outcome::IN_JOURNAL); });
  if (const auto dir = owned_.superfluous()) release(owned_.give_up(*dir, false));
  if (!leased || (certain && code == Errc::ok)) {
    // Without a lease this mount would not hear a recall, so the arc itself must confirm the delegation. If that is
    // gone, the change is sent like one in any other directory.
    const auto sure = code == Errc::ok ? co_await journal_.committed(arc, position) : co_await confirm(arc);
    if (sure.code() == Errc::overtaken || sure.code() == Errc::session_closed) outcomes_.forget(purpose.call);
    if (sure.code() == Errc::overtaken) co_return std::nullopt;
    if (!sure) co_return sure.error();
  }
  if (code != Errc::ok && code != Errc::stale) co_return Error{code, answer->context()};
  co_return *std::move(answer);
}

awaitable<Result<void>> Delegations::confirm(ArcNumber arc) {
  CO_TRY_VOID(co_await journal_.flush({arc}));
  wire::Transaction check;
  *check.add_parts() = owned_.still_owned(arc);
  if (check.parts(0).owned().empty()) co_return Error{Errc::overtaken, "nothing is owned any more"};
  auto answer = co_await client_.transact(std::move(check), 0);
  if (answer.code() == Errc::overtaken) release(owned_.give_up_arc(arc));
  if (!answer) co_return answer.error();
  co_return Result<void>();
}

awaitable<std::optional<Result<wire::QueryAnswer>>> Delegations::answer(const wire::Query& query) {
  if (const auto lapsed = owned_.has(query)) co_await revalidate(*lapsed);
  const auto arc = owned_.has(query);
  if (!arc) co_return std::nullopt;
  if (!owned_.is_leased(*arc)) {
    const auto present = session_.number();
    const auto sure = co_await confirm(*arc);
    if (sure.code() == Errc::session_closed) CO_TRY_VOID(co_await session_.replace(present));
    if (sure.code() == Errc::overtaken || sure.code() == Errc::session_closed) co_return std::nullopt;
    if (!sure) co_return sure.error();
  }
  const auto answer = owned_.answer(query, Owned::Sure::by_arc);
  if (!answer) co_return std::nullopt;
  co_return accepted(Result<wire::QueryAnswer>(*answer));
}

/// The arc may not have heard yet what this mount has changed of these inodes.
bool Delegations::tells_of_change_since(const wire::QueryAnswer& answer, Journal::Position sent) const {
  const auto is_old = [&](const wire::Attr& attr) { return attr.ino() != 0 && journal_.last_about(attr.ino()) > sent; };
  return is_old(answer.attr()) || is_old(answer.inode().attr()) ||
         std::ranges::any_of(answer.entries(), [&](const auto& entry) { return is_old(entry.attr()); });
}

awaitable<Result<void>> Delegations::release_concerned(const wire::Transaction& transaction, Owned::GivenUp& later) {
  for (auto ino : owned_.concerned(transaction)) {
    const bool reserved = owned_.is_reserved(ino);
    auto given_up = owned_.give_up(ino, false);
    if (reserved)
      for (auto& [arc, steps] : given_up.steps) std::ranges::move(steps, std::back_inserter(later.steps[arc]));
    else
      release(std::move(given_up));
  }
  Journal::ArcSet needed;
  for (const auto& part : transaction.parts()) needed.insert(part.arc());
  co_return co_await journal_.flush(std::move(needed));
}

awaitable<void> Delegations::revalidate(ArcNumber arc) {
  if (!owned_.has_lapsed(arc)) co_return;
  auto turn = co_await revalidating_.try_emplace(arc, 1).first->second.acquire();
  while (owned_.has_lapsed(arc)) {
    // Others may have asked for these while this mount could not hear it.
    release(owned_.give_up_reserved(arc));
    const auto lease = client_.lease_stamp(arc);
    if (!co_await confirm(arc)) co_return;
    owned_.renewed(arc, lease);
  }
}

void Delegations::suspend() {
  suspended_until_ = client_.runtime().now() + kNothingFor;
  release(owned_.give_up_all());
}

awaitable<Result<void>> Delegations::flush_for_unmount() {
  const auto losses = journal_losses_;
  const auto until = client_.runtime().now() + kFinalFlushMax;
  release(owned_.give_up_all());
  while (!co_await journal_.flush(journal_.dirty_arcs())) {
    const auto left = journal_.dirty_changes();
    if (left == 0) break;
    if (client_.runtime().now() >= until)
      co_return Error{Errc::unavailable, fmt::format("the last {} changes are lost, because no node took them", left)};
  }
  if (journal_losses_ != losses) co_return Error{Errc::io_error, "the ring has refused some of the last changes"};
  co_return Result<void>();
}

bool Delegations::recall(Ino ino) {
  if ((!owned_.owns(ino) && !owned_.is_reserved(ino)) || planted(Defect::owner_goes_on)) return false;
  if (owned_.owns(ino)) removals_.put(ino, {.count = 0, .from = client_.runtime().now() + kSharedFor});
  release(owned_.give_up(ino, true));
  return true;
}

void Delegations::release(Owned::GivenUp given_up) {
  // Once the arc has heard of this, others change these inodes without asking this mount.
  for (auto ino : given_up.inodes) journal_.hold_until(believed_.until(ino));
  for (auto& transaction : transactions_of(std::move(given_up.steps))) journal_.add(std::move(transaction));
  for (auto ino : given_up.inodes) {
    answers_.forget(ino);
    // The arc does not know that this mount has anything of the file, and would not tell it of changes.
    auto inode = inodes_.find(ino);
    if (!inode) continue;
    inode->pages.recalled();
    inode->pages.keep_under(0);
    inodes_.invalidate_pages(ino);
  }
}

void Delegations::forget_all() {
  release({.steps = {}, .inodes = owned_.clear()});
}

awaitable<void> Delegations::end_forgotten(const wire::Transaction& transaction) {
  if (is_alone(transaction)) co_return;
  for (const auto& part : transaction.parts())
    for (const auto& step : part.steps()) {
      const auto dir = directory_of(step);
      if (dir == 0 || owned_.owns(dir)) continue;
      const auto attr = co_await metadata_.get_attr(dir);
      if (!attr || attr->writer() != client_.last_session() || owned_.owns(dir) || acquiring_.contains(dir)) continue;
      answers_.forget(dir);
      journal_.add(transaction_of(client_, dir, end_of_writing(dir, attr->writer(), attr->written_as())));
    }
}

void Delegations::handle_loss(const Journal::Loss& loss) {
  for (const auto ino : loss.written) dirty_.note_incomplete(ino);
  // The cached records contain the lost changes, so they must go.
  if (loss.arc) {
    release(owned_.give_up_arc(*loss.arc));
  } else {
    forget_all();
    has_forgotten_ = true;
  }
  if (loss.changed.empty()) return;
  ++journal_losses_;
  spdlog::error("changes in {} directories and files were lost: {}", loss.changed.size(), loss.error.text());
  for (const auto ino : loss.changed)
    if (auto inode = inodes_.find(ino)) dirty_.fail_handles(*inode, session_.number(), loss.error.text());
}

}  // namespace chordfs::fs
