#include "proto/client/verifier/write_verifier.h"

#include <algorithm>
#include <utility>

#include "proto/base/reached.h"
#include "proto/wire/steps.h"

namespace chordfs {

namespace {
/// No program misses a compaction, and one that only reads may have caused it.
bool only_moves_data(const wire::Commit& commit) {
  return commit.copies() > 0 && std::cmp_equal(commit.copies(), commit.extents_size()) && commit.size_at_least() == 0;
}
}  // namespace

void WriteVerifier::prepare(ArcNumber arc, wire::Request& request) const {
  auto& verify = *request.mutable_verify();
  verify.clear_seen();
  const auto terms = arcs_.find(arc);
  if (terms == arcs_.end()) return;
  for (const auto& [number, term] : terms->second) {
    auto& seen = *verify.add_seen();
    seen.set_term(number);
    seen.set_index(term.seen);
  }
}

WriteVerifier::Write WriteVerifier::write_of(std::uint64_t index, const wire::Part& change) {
  Write write{.index = index, .changed = {}, .written = {}};
  for (const auto& step : change.steps()) {
    if (only_moves_data(step.commit())) continue;
    if (const auto ino = changed_inode(step); ino != 0) write.changed.push_back(ino);
    if (step.has_insert()) write.changed.push_back(step.insert().ino());
    if (step.has_commit()) write.written.push_back(step.commit().ino());
  }
  return write;
}

void WriteVerifier::add_lost(const Term& term, std::uint64_t end, Rollback& rollback) {
  for (const auto& write : term.writes) {
    if (write.index <= end) continue;
    rollback.changed.insert(write.changed.begin(), write.changed.end());
    rollback.written.insert(write.written.begin(), write.written.end());
  }
}

WriteVerifier::Outcome WriteVerifier::take(ArcNumber arc, const wire::Verified& reply, const wire::Part* change) {
  Outcome outcome;
  auto& terms = arcs_[arc];
  // What a leader has of earlier terms is stable, because its own first entry was synced.
  for (const auto& end : reply.term_ends()) {
    const auto ended = terms.extract(end.term());
    if (ended.empty()) continue;
    outcome.writes_changed |= !ended.mapped().writes.empty();
    REACHED_IF(ended.mapped().seen <= end.index(), "unstable entries survive their leader");
    if (ended.mapped().seen <= end.index()) continue;
    if (!outcome.rollback) outcome.rollback = Rollback{.arc = arc};
    add_lost(ended.mapped(), end.index(), *outcome.rollback);
  }

  const auto index = reply.commit().index();
  auto& term = terms[reply.commit().term()];
  if (!reply.refused()) term.seen = std::max(term.seen, index);
  if (change != nullptr && index > reply.stable())
    if (auto write = write_of(index, *change); !write.changed.empty()) {
      term.writes.insert(std::ranges::upper_bound(term.writes, index, {}, &Write::index), std::move(write));
      outcome.writes_changed = true;
    }
  for (; !term.writes.empty() && term.writes.front().index <= reply.stable(); term.writes.pop_front())
    outcome.writes_changed = true;
  if (term.seen <= reply.stable()) terms.erase(reply.commit().term());
  if (terms.empty()) arcs_.erase(arc);
  return outcome;
}

std::vector<ArcNumber> WriteVerifier::unstable_arcs() const {
  std::vector<ArcNumber> arcs;
  arcs.reserve(arcs_.size());
  for (const auto& [arc, terms] : arcs_) arcs.push_back(arc);
  return arcs;
}

bool WriteVerifier::has_writes(ArcNumber arc) const {
  const auto terms = arcs_.find(arc);
  return terms != arcs_.end() &&
         std::ranges::any_of(terms->second, [](const auto& term) { return !term.second.writes.empty(); });
}

std::vector<UnstableWrite> WriteVerifier::last_writes() const {
  std::vector<UnstableWrite> writes;
  for (const auto& [arc, terms] : arcs_)
    for (const auto& [number, term] : terms) {
      if (term.writes.empty()) continue;
      Rollback all;
      add_lost(term, 0, all);
      writes.push_back({arc, number, term.writes.back().index, std::move(all.changed), std::move(all.written)});
    }
  return writes;
}

void WriteVerifier::inherit(const std::vector<UnstableWrite>& writes) {
  for (const auto& write : writes)
    arcs_[write.arc][write.term] = {.seen = write.index,
                                    .writes = {{.index = write.index,
                                                .changed = {write.changed.begin(), write.changed.end()},
                                                .written = {write.written.begin(), write.written.end()}}}};
}

}  // namespace chordfs
