#include "daemon/node/sessions/leases.h"

#include <fmt/format.h>

#include "proto/base/check.h"
#include "proto/base/reached.h"
#include "proto/state/defects.h"
#include "proto/wire/steps.h"

namespace chordfs {

namespace {
constexpr std::size_t kChangedMax = 4096;
constexpr Duration kFirstLook = 10ms;
}  // namespace

std::uint64_t Leases::term_of(ArcNumber number) const {
  auto arc = arcs_.find(number);
  return arc && arc->serves() ? arc->raft->term() : 0;
}

// ---- What sessions hold ----

void Leases::let_go(Incarnation incarnation, Holder& holder, std::uint64_t ino) {
  holder.inos.erase(ino);
  auto found = held_.find(ino);
  if (found == held_.end()) return;
  found->second.erase(incarnation);
  if (found->second.empty()) held_.erase(found);
}

void Leases::end(Incarnation incarnation) {
  auto& holder = *holders_.at(incarnation);
  while (!holder.inos.empty()) let_go(incarnation, holder, holder.inos.begin()->first);
  by_session_.erase({holder.session, incarnation});
  holders_.erase(incarnation);
  let_go_.notify_all();
}

awaitable<Result<Reply>> Leases::renew(wire::RenewLeases request, Duration hold) {
  const auto came = runtime_.now();
  auto incarnation = request.incarnation();
  auto told = request.told();
  std::set<std::uint64_t> done(request.done().begin(), request.done().end());
  std::shared_ptr<Holder> holder;
  if (auto found = holders_.find(incarnation);
      found != holders_.end() && found->second->session == request.session() && runs(*found->second))
    holder = found->second;
  if (request.over()) {
    if (holder) end(incarnation);
    Reply reply;
    reply.header.mutable_leases();
    co_return reply;
  }
  if (!holder || holder->full) {
    incarnation = runtime_.random() | 1;
    told = 0;  // The mount counted the recalls of its former incarnation.
    done.clear();
    holder = std::make_shared<Holder>();
    holder->session = request.session();
    holder->generation = request.generation();
    holder->knows_unleased = request.knows_unleased();
    holder->knows_releases = request.knows_releases();
    holders_[incarnation] = holder;
    by_session_.emplace(holder->session, incarnation);
  }
  for (auto ino : request.open())
    if (holder->recalled.contains(ino)) opens_.opened(client_.arc_of_ino(ino), ino, holder->session, came);
  std::erase_if(holder->recalled, [&](const auto& one) {
    if (!done.contains(one.second.number)) return false;
    let_go(incarnation, *holder, one.first);
    note_returned(holder->session, one.second);
    return true;
  });
  holder->told = std::max(holder->told, told);
  let_go_.notify_all();
  holder->renewed = came;
  note_progress(request, came);

  struct Asked {
    ArcPtr arc;
    std::shared_ptr<Raft> raft;
    std::uint64_t term, round;
  };
  std::vector<Asked> asked;
  for (auto number : request.arcs()) {
    auto arc = arcs_.find(number);
    if (!arc || !arc->serves() || !arc->raft->lease()) continue;
    arcs_.wake(arc);
    // There is no hurry: the round goes out with the next heartbeats, and costs no frames of its own.
    asked.push_back({arc, arc->raft, arc->raft->term(), arc->raft->request_round()});
  }
  auto news = [&] {
    return holder->full ||
           std::ranges::any_of(holder->recalled, [&](const auto& one) { return one.second.number > told; });
  };
  // A mount without leases must ask for every answer. So its first renewal is answered as soon as a majority has
  // confirmed that this node leads; later ones wait for news, for as long as the mount asks.
  const bool first = incarnation != request.incarnation();
  auto is_confirmed = [](const Asked& one) { return one.raft->confirmed_round() >= one.round; };
  if (first) hold = {};
  if (hold < kLeaseRound)
    for (const auto& one : asked) arcs_.hurry(one.arc);
  while (!request.arcs().empty() && !news() && runtime_.now() < came + kLeaseRound) {
    const auto missing = std::ranges::find_if_not(asked, is_confirmed);
    const auto now = runtime_.now();
    if (now < came + hold)
      co_await holder->news.wait_for(runtime_, came + hold - now);
    else if (missing != asked.end())
      co_await missing->arc->changed.wait_for(runtime_, std::min<Duration>(kFirstLook, came + kLeaseRound - now));
    else
      break;
  }

  Reply reply;
  auto& leases = *reply.header.mutable_leases();
  leases.set_incarnation(incarnation);
  leases.set_recall(told);
  for (const auto& one : asked) {
    if (one.raft != one.arc->raft || !one.arc->serves() || one.raft->term() != one.term) continue;
    if (!is_confirmed(one)) continue;
    auto& held = *leases.add_held();
    held.set_arc(one.arc->number);
    held.set_term(one.term);
  }
  for (const auto& [subject, sent] : holder->recalled) {
    leases.add_inos(subject);
    leases.add_numbers(sent.number);
    leases.add_writing(sent.recall.flushes());
    leases.set_recall(std::max(leases.recall(), sent.number));
  }
  co_return reply;
}

bool Leases::is_leased_to_other(std::uint64_t ino, Session session) const {
  const auto found = held_.find(ino);
  return found != held_.end() && std::ranges::any_of(found->second, [&](Incarnation incarnation) {
           const auto& holder = *holders_.at(incarnation);
           return holder.session != session && runs(holder);
         });
}

// ---- Granting ----

Leases::Mark Leases::mark(ArcNumber arc, Incarnation incarnation) {
  auto state = states_.find(arc);
  auto found = arcs_.find(arc);
  const bool unknown = state != states_.end() && found && found->applied < state->second.unknown;
  const auto term = unknown ? 0 : term_of(arc);
  const bool is_leasing = term != 0 && incarnation != 0 && found->raft->lease();
  if (is_leasing) arcs_.wake(found);
  return {term, changes_, runtime_.now(), is_leasing};
}

Leases::Holder* Leases::holder_for(Incarnation incarnation, std::size_t inodes) {
  auto found = holders_.find(incarnation);
  if (found == holders_.end() || !runs(*found->second) || found->second->full) return nullptr;
  auto& holder = *found->second;
  if (holder.inos.size() + inodes <= kLeasesMax) return &holder;
  holder.full = true;
  holder.news.notify_all();
  return nullptr;
}

bool Leases::is_withheld(const Holder& holder, std::uint64_t ino, Time now) const {
  return holder.knows_unleased && shared_.contains(ino, now);
}

template <class Answer>
void Leases::grant(Holder& holder, Incarnation incarnation, const std::vector<std::uint64_t>& inos, const Mark& mark,
                   Time now, Answer& answer) {
  ++holder.grants;
  for (auto ino : inos) {
    if (is_withheld(holder, ino, now)) {
      REACHED("shared directory gets no lease");
      answer.add_unleased(ino);
      continue;
    }
    CHECK(!holder.recalled.contains(ino), "inode {:x} is leased during its recall", ino);
    holder.inos[ino] = holder.grants;
    held_[ino].insert(incarnation);
  }
  answer.set_lease(incarnation);
  answer.set_lease_term(mark.term);
  answer.set_lease_number(holder.grants);
  // If the answer took long, little is left of kLeaseFor: the mount renews the lease before it uses it.
  if (!mark.leasing || runtime_.now() > mark.at + kLeaseRound) return;
  holder.renewed = std::max(holder.renewed, mark.at);
  answer.set_lease_confirmed(true);
}

void Leases::grant(ArcNumber number, const Mark& mark, Incarnation incarnation, const std::vector<std::uint64_t>& inos,
                   wire::QueryAnswer& answer) {
  auto& state = states_[number];
  if (mark.term == 0 || mark.term != term_of(number) || mark.change < state.floor) return;
  auto* holder = holder_for(incarnation, inos.size());
  if (!holder) return;
  const auto now = runtime_.now();
  for (auto ino : inos) {
    if (is_withheld(*holder, ino, now)) continue;
    auto changed = state.changed.find(ino);
    if (changed != state.changed.end() && changed->second > mark.change) return;
    if (state.changing.contains(ino) || holder->recalled.contains(ino)) return;
  }
  grant(*holder, incarnation, inos, mark, now, answer);
}

void Leases::grant(const Change& change, const Mark& mark, Incarnation incarnation, wire::Answer& answer) {
  auto& state = states_[change.arc_];
  auto* holder = holder_for(incarnation, change.inos_.size());
  if (!holder || answer.unsettled() || answer.error() != 0 || mark.term == 0 || mark.term != term_of(change.arc_))
    return;
  const auto now = runtime_.now();
  std::vector<std::uint64_t> inos;
  for (const auto& attr : answer.attrs()) {
    inos.push_back(attr.ino());
    // A delegation needs the lease.
    if (attr.type() == wire::FILE_DIRECTORY && attr.writer() != 0) shared_.forget(attr.ino());
    if (is_withheld(*holder, attr.ino(), now)) continue;
    // No other change of this inode is under way, so the answer lacks nothing that came later.
    auto changing = state.changing.find(attr.ino());
    if (changing == state.changing.end() || changing->second != 1 || !change.inos_.contains(attr.ino())) return;
    if (holder->recalled.contains(attr.ino())) return;
    // A change of a link or an extended attribute does not wait for the file's writer, which may have dirty data.
    if (attr.writer() != 0 && attr.writer() != holder->session) return;
  }
  if (!inos.empty()) grant(*holder, incarnation, inos, mark, now, answer);
}

// ---- Changing ----

void Leases::note_change(ArcState& state, std::uint64_t ino) {
  state.changed[ino] = ++changes_;
  if (state.changed.size() <= kChangedMax) return;
  state.changed.clear();
  state.floor = changes_;
}

Leases::Change::Change(Leases& leases, ArcNumber arc, const google::protobuf::RepeatedPtrField<wire::Step>& steps)
    : leases_(leases), arc_(arc) {
  for (const auto& step : steps) {
    if (auto ino = changed_inode(step); ino != 0) inos_.insert(ino);
    if (const auto dir = directory_of(step);
        dir != 0 && std::ranges::count(directories_, dir) == 0 && directories_.size() < 2)
      directories_.push_back(dir);
    unlinks_ |= step.has_unlink() || step.has_reserve();
  }
  begin();
}

Leases::Change::Change(Leases& leases, ArcNumber arc, std::set<std::uint64_t> inos)
    : leases_(leases), arc_(arc), inos_(std::move(inos)), unlinks_(true) {
  begin();
}

void Leases::Change::begin() {
  auto& state = leases_.states_[arc_];
  for (auto ino : inos_) {
    ++state.changing[ino];
    leases_.note_change(state, ino);
  }
}

Leases::Change::~Change() {
  auto& state = leases_.states_[arc_];
  for (auto ino : inos_) {
    const auto one = state.changing.find(ino);
    CHECK(one != state.changing.end(), "the change of inode {:x} was not counted", ino);
    if (--one->second == 0) state.changing.erase(one);
    leases_.note_change(state, ino);
  }
}

awaitable<Result<void>> Leases::Change::recall(Changer changer) {
  for (const auto dir : directories_)
    if (leases_.is_leased_to_other(dir, changer.session)) leases_.shared_.note_recall(dir, leases_.runtime_.now());
  return leases_.recall_leases(arc_, inos_, changer, unlinks_, leases_.runtime_.now() + changer.within);
}

void Leases::Change::unknown() {
  if (auto arc = leases_.arcs_.find(arc_); arc && arc->raft) leases_.states_[arc_].unknown = arc->raft->log().last();
}

awaitable<Result<void>> Leases::recall_leases(ArcNumber arc, std::set<std::uint64_t> inos, Changer changer,
                                              bool unlinks, Time until) {
  for (;;) {
    // A new leader does not know which leases the last one granted, nor, until began_to_lead() is called, how long they
    // hold. It waits here until they have run out.
    const auto leading = arcs_.find(arc);
    const bool elected = leading && leading->leads() && !leading->serves();
    if (elected || runtime_.now() < states_[arc].changes_from) {
      if (runtime_.now() >= until)
        co_return Error{Errc::busy,
                        fmt::format("arc {}: waiting for the leases granted by its previous leader to expire", arc)};
      if (elected)
        co_await leading->changed.wait_for(runtime_, until - runtime_.now());
      else
        co_await runtime_.sleep(std::min(states_[arc].changes_from, until) - runtime_.now());
      continue;
    }
    if (planted(Defect::lease_not_recalled)) co_return Result<void>();
    bool held = false;
    auto wake = until;
    for (auto ino : inos) {
      auto found = held_.find(ino);
      if (found == held_.end()) continue;
      for (auto incarnation : std::vector<Incarnation>(found->second.begin(), found->second.end())) {
        auto& holder = *holders_.at(incarnation);
        if (incarnation == changer.incarnation && holder.inos[ino] <= changer.number) continue;
        if (!runs(holder)) {
          // The mount may have opened the file under its lease, and not have said so yet: it must not be purged.
          if (unlinks) opens_.opened(arc, ino, holder.session, runtime_.now());
          let_go(incarnation, holder, ino);
          holder.recalled.erase(ino);
          continue;
        }
        // The holder is a dead process of the mount that makes the change. Only other mounts have to wait for its
        // leases.
        if (holder.session == changer.session && holder.generation < changer.generation) {
          if (unlinks) opens_.opened(arc, ino, holder.session, runtime_.now());
          continue;
        }
        auto asked = holder.recalled.find(ino);
        // This holder makes the change itself and has heard the recall. The commit it owes may be this very change:
        // waiting for it would deadlock.
        if (holder.session == changer.session && !changer.must_answer && asked != holder.recalled.end() &&
            asked->second.number <= holder.told)
          continue;
        held = true;
        wake = std::min(wake, holder.renewed + kLeaseHold);
        if (asked == holder.recalled.end()) ask_back(holder, {RecallKind::lease, ino});
      }
    }
    if (!held) co_return Result<void>();
    if (runtime_.now() >= until)
      co_return Error{Errc::busy, fmt::format("arc {}: waiting for mounts to return their leases", arc)};
    co_await let_go_.wait_for(runtime_, std::max<Duration>(wake - runtime_.now(), 1ms));
  }
}

// ---- Quota grants ----

void Leases::watch_quota(Incarnation incarnation, std::uint64_t dir) {
  const auto found = holders_.find(incarnation);
  if (found == holders_.end()) return;
  auto& holder = *found->second;
  holder.quotas.insert(dir);
  holder.full = holder.full || holder.quotas.size() > kLeasesMax;
}

void Leases::recall_grants(std::uint64_t dir) {
  for (const auto& [incarnation, holder] : holders_) {
    if (holder->quotas.erase(dir) == 0) continue;
    REACHED("quota grant is recalled");
    ask_back(*holder, {RecallKind::quota_grants});
  }
}

// ---- Leadership and expiry ----

Time Leases::mounts_known_from(ArcNumber arc) const {
  const auto state = states_.find(arc);
  return state == states_.end() ? Time::min() : state->second.leads_since + kWriterGrace;
}

void Leases::began_to_lead(ArcNumber number) {
  auto arc = arcs_.find(number);
  if (!arc || !arc->raft) return;
  states_[number] = {.leads_since = runtime_.now(),
                     .changes_from = runtime_.now() + arc->raft->lease_wait() * kRaftTick,
                     .unknown = 0,
                     .floor = changes_,
                     .changed = {},
                     .changing = std::move(states_[number].changing)};
}

std::size_t Leases::granted() const {
  std::size_t sum = 0;
  for (const auto& [incarnation, holder] : holders_)
    if (runs(*holder)) sum += holder->inos.size();
  return sum;
}

void Leases::expire() {
  shared_.expire(runtime_.now());
  expire_waits();
  std::erase_if(holders_, [this](auto& one) {
    // The mount may still say which files it has opened under its leases, or have dirty data that a snapshot needs.
    if (runtime_.now() < one.second->renewed + kSessionTtl || is_flushing(one.second->session)) return false;
    while (!one.second->inos.empty()) let_go(one.first, *one.second, one.second->inos.begin()->first);
    by_session_.erase({one.second->session, one.first});
    return true;
  });
  check_invariants();
}

void Leases::check_invariants() const {
  CHECK(by_session_.size() == holders_.size(), "{} of {} holders are indexed", by_session_.size(), holders_.size());
  std::size_t leases = 0;
  for (const auto& [incarnation, holder] : holders_) {
    CHECK(by_session_.contains({holder->session, incarnation}), "session {:x}", holder->session);
    leases += holder->inos.size();
  }
  CHECK(held_.size() <= leases && held_.empty() == (leases == 0), "{} leases on {} inodes", leases, held_.size());
  for (const auto& [key, wait] : waits_)
    CHECK(wait.after + (wait.is_returned ? 1 : 0) <= recalls_, "recall {} of {}", wait.after, recalls_);
  if (!kExpensiveChecks) return;

  for (const auto& [ino, incarnations] : held_) {
    CHECK(!incarnations.empty(), "inode {:x}", ino);
    leases -= incarnations.size();
    for (const auto incarnation : incarnations)
      CHECK(holders_.contains(incarnation) && holders_.at(incarnation)->inos.contains(ino), "inode {:x}", ino);
  }
  CHECK(leases == 0, "no change would recall {} leases", leases);
  for (const auto& [incarnation, holder] : holders_)
    for (const auto& [subject, sent] : holder->recalled)
      CHECK(subject == sent.recall.subject() && sent.number <= recalls_, "recall {} of {:x}", sent.number, subject);
  for (const auto& [arc, state] : states_) {
    CHECK(state.floor <= changes_ && state.changed.size() <= kChangedMax, "arc {}", arc);
    for (const auto& [ino, count] : state.changing) CHECK(count > 0, "inode {:x}", ino);
  }
}

}  // namespace chordfs
