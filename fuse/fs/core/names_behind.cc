// Core: directories that this mount owns. What programs do in them is done here, and told to the arcs afterwards.
#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "fuse/fs/core/core.h"
#include "proto/client/whole_ring.h"
#include "proto/state/defects.h"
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

void Core::made(wire::Inode directory) {
  const auto ino = directory.attr().ino();
  if (owns_directories && !owned.owns(ino)) made_.put(ino, std::move(directory));
}

awaitable<void> Core::own(Ino dir) {
  while (owning_.contains(dir)) co_await changed_.wait();
  auto* made = made_.find(dir);
  // Its record would lack what an arc is just changing.
  if (!owns_directories || !made || changing_.contains(dir) || runtime().now() < owns_from_) co_return;
  auto inode = std::move(*made);
  made_.erase(dir);
  const Becoming becoming(*this, {dir});
  co_await keep_owned(client.arc_of_ino(dir));
  wire::Step step;
  step.mutable_own()->set_dir(dir);
  step.mutable_own()->set_version(inode.attr().version());
  const auto asked = answers.asking();
  const auto answer = co_await client.transact(transaction_of(client, dir, std::move(step)), 0);
  if (answer.code() == Errc::bad_message) {
    // The ring is not upgraded yet (README.md), and knows nothing of this.
    owns_from_ = Time::max();
    co_return;
  }
  const auto* attr = answer && answer->error() == 0 ? attr_in(*answer, dir) : nullptr;
  if (attr && !answers.forgotten_since(dir, asked)) {
    *inode.mutable_attr() = *attr;
    owned.adopt(std::move(inode), answer->lease());
    co_return;
  }
  Owned::GivenUp nothing{.steps = {}, .inodes = {dir}};
  nothing.steps[client.arc_of_ino(dir)].push_back(end_of_writing(dir, client.last_session(), inode.attr().version()));
  give_up(std::move(nothing));
}

bool Core::is_owning(const wire::Transaction& transaction) const {
  for (const auto& part : transaction.parts())
    for (const auto& step : part.steps())
      if (owning_.contains(changed_inode(step))) return true;
  return false;
}

awaitable<std::optional<Result<wire::Answer>>> Core::change_owned(const wire::Transaction& wanted, Purpose purpose) {
  while (is_owning(wanted)) co_await changed_.wait();
  if (owned.empty() || !is_alone(wanted)) co_return std::nullopt;
  const auto arc = wanted.parts(0).arc();
  co_await keep_owned(arc);
  // If the journal is lost with a commit in it, the file's handles fail. So without a lease the arc is asked first.
  if (!owned.is_leased(arc) && owned.knows(wanted.parts(0).steps(0).commit().ino())) {
    const auto sure = co_await check_owned(arc);
    if (!sure && sure.code() != Errc::overtaken) co_return sure.error();
  }
  if (auto room = co_await journal_.wait_for_room(arc); !room) co_return room.error();
  // An arc may not have heard yet that the session is over. The journal would be lost with it.
  if (!client.is_session_sure()) co_return std::nullopt;
  CO_TRY_VOID(check_replacing(wanted));
  auto transaction = wanted;
  auto answer = owned.take(transaction);
  if (!answer) co_return std::nullopt;
  const bool leased = owned.is_leased(arc),
             certain = owned.is_certain(transaction) && !planted(Defect::shared_name_behind);
  const auto code = static_cast<Errc>(answer->error());
  Journal::Position position = 0;
  if (code == Errc::ok)
    position = journal_.add(std::move(transaction), [&] { settle(purpose, memo::Outcome::IN_JOURNAL); });
  if (const auto dir = owned.superfluous()) give_up(owned.give_up(*dir, false));
  if (!leased || (certain && code == Errc::ok)) {
    // Without a lease this mount would not hear a recall, so the arc itself must confirm the delegation. If that is
    // gone, the change is sent like one in any other directory.
    const auto sure = code == Errc::ok ? co_await journal_.committed(arc, position) : co_await check_owned(arc);
    if (sure.code() == Errc::overtaken || sure.code() == Errc::session_closed) outcomes.forget(purpose.call);
    if (sure.code() == Errc::overtaken) co_return std::nullopt;
    if (!sure) co_return sure.error();
  }
  if (code != Errc::ok && code != Errc::stale) co_return Error{code, answer->context()};
  co_return *std::move(answer);
}

awaitable<Result<void>> Core::check_owned(ArcNumber arc) {
  CO_TRY_VOID(co_await journal_.flush({arc}));
  wire::Transaction check;
  *check.add_parts() = owned.still_owned(arc);
  if (check.parts(0).owned().empty()) co_return Error{Errc::overtaken, "nothing is owned any more"};
  auto answer = co_await client.transact(std::move(check), 0);
  if (answer.code() == Errc::overtaken) give_up(owned.give_up_arc(arc));
  if (!answer) co_return answer.error();
  co_return Result<void>();
}

awaitable<std::optional<Result<wire::QueryAnswer>>> Core::ask_owned(const wire::Query& query) {
  if (const auto lapsed = owned.has(query)) co_await keep_owned(*lapsed);
  const auto arc = owned.has(query);
  if (!arc) co_return std::nullopt;
  if (!owned.is_leased(*arc)) {
    const auto present = session;
    const auto sure = co_await check_owned(*arc);
    if (sure.code() == Errc::session_closed) CO_TRY_VOID(co_await replace_session(present));
    if (sure.code() == Errc::overtaken || sure.code() == Errc::session_closed) co_return std::nullopt;
    if (!sure) co_return sure.error();
  }
  const auto answer = owned.answer(query, Owned::Sure::by_arc);
  if (!answer) co_return std::nullopt;
  co_return accepted(Result<wire::QueryAnswer>(*answer));
}

awaitable<Result<void>> Core::give_up_concerned(const wire::Transaction& transaction, Owned::GivenUp& later) {
  for (auto ino : owned.concerned(transaction)) {
    const bool reserved = owned.is_reserved(ino);
    auto given_up = owned.give_up(ino, false);
    if (reserved)
      for (auto& [arc, steps] : given_up.steps) std::ranges::move(steps, std::back_inserter(later.steps[arc]));
    else
      give_up(std::move(given_up));
  }
  Journal::ArcSet needed;
  for (const auto& part : transaction.parts()) needed.insert(part.arc());
  co_return co_await journal_.flush(std::move(needed));
}

awaitable<void> Core::keep_owned(ArcNumber arc) {
  if (!owned.has_lapsed(arc)) co_return;
  auto turn = co_await keeping_.try_emplace(arc, 1).first->second.acquire();
  while (owned.has_lapsed(arc)) {
    // Others may have asked for these while this mount could not hear it.
    give_up(owned.give_up_reserved(arc));
    const auto lease = client.lease_stamp(arc);
    if (!co_await check_owned(arc)) co_return;
    owned.renewed(arc, lease);
  }
}

void Core::own_nothing_for_now() {
  owns_from_ = runtime().now() + kNothingFor;
  give_up(owned.give_up_all());
}

awaitable<Result<void>> Core::flush_for_unmount() {
  const auto losses = journal_losses_;
  const auto until = runtime().now() + kFinalFlushMax;
  give_up(owned.give_up_all());
  while (!co_await journal_.flush(journal_.dirty_arcs())) {
    const auto left = journal_.dirty_changes();
    if (left == 0) break;
    if (runtime().now() >= until)
      co_return Error{Errc::unavailable, fmt::format("the last {} changes are lost, because no node took them", left)};
  }
  if (journal_losses_ != losses) co_return Error{Errc::io_error, "the ring has refused some of the last changes"};
  co_return Result<void>();
}

bool Core::give_up(Ino ino) {
  if ((!owned.owns(ino) && !owned.is_reserved(ino)) || planted(Defect::owner_goes_on)) return false;
  if (owned.owns(ino)) removals_.put(ino, {.count = 0, .from = runtime().now() + kSharedFor});
  give_up(owned.give_up(ino, true));
  return true;
}

void Core::give_up(Owned::GivenUp given_up) {
  // Once the arc has heard of this, others change these inodes without asking this mount.
  for (auto ino : given_up.inodes) journal_.hold_until(believed.until(ino));
  for (auto& transaction : transactions_of(std::move(given_up.steps))) journal_.add(std::move(transaction));
  for (auto ino : given_up.inodes) {
    answers.forget(ino);
    // The arc does not know that this mount has anything of the file, and would not tell it of changes.
    auto inode = find_inode(ino);
    if (!inode) continue;
    inode->pages.recalled();
    inode->pages.keep_under(0);
    pages_are_old(ino);
  }
}

void Core::forget_owned() {
  give_up({.steps = {}, .inodes = owned.clear()});
}

awaitable<void> Core::end_forgotten(const wire::Transaction& transaction) {
  if (is_alone(transaction)) co_return;
  for (const auto& part : transaction.parts())
    for (const auto& step : part.steps()) {
      const auto dir = directory_of(step);
      if (dir == 0 || owned.owns(dir)) continue;
      const auto attr = co_await get_attr(dir);
      if (!attr || attr->writer() != client.last_session() || owned.owns(dir) || owning_.contains(dir)) continue;
      answers.forget(dir);
      journal_.add(transaction_of(client, dir, end_of_writing(dir, attr->writer(), attr->written_as())));
    }
}

Result<void> Core::check_replacing(const wire::Transaction& transaction) {
  if (planted(Defect::lost_contents_forgotten)) return {};
  for (const auto& part : transaction.parts())
    for (const auto& step : part.steps()) {
      const auto ino = step.insert().ino();
      if (step.insert().expected() == 0 || !incomplete_.contains(ino)) continue;
      incomplete_.erase(ino);
      return Error{Errc::io_error,
                   fmt::format("inode {:x} has lost contents: write it again before it replaces a file", ino)};
    }
  return {};
}

void Core::lose_names(const Journal::Loss& loss) {
  for (const auto ino : loss.written) incomplete_.put(ino, {});
  // The cached records contain the lost changes, so they must go.
  if (loss.arc) {
    give_up(owned.give_up_arc(*loss.arc));
  } else {
    forget_owned();
    forgot_owned_ = true;
  }
  if (loss.changed.empty()) return;
  ++journal_losses_;
  spdlog::error("changes in {} directories and files were lost: {}", loss.changed.size(), loss.error.text());
  for (const auto ino : loss.changed)
    if (auto inode = find_inode(ino)) fail_handles(*inode, session, loss.error.text());
}

}  // namespace chordfs::fs
