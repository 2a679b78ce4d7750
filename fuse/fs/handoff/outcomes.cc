#include "fuse/fs/handoff/outcomes.h"

namespace chordfs::fs {

void Outcomes::inherit(const std::set<CallNumber>& waiting) {
  for (auto& memo : memos_.inherit(memo::Head::kOutcome))
    if (const auto call = memo.head().call(); waiting.contains(call)) calls_[call] = std::move(memo);
}

void Outcomes::note(CallNumber call, memo::Outcome::Kind kind, Ino ino, std::uint64_t copied) {
  if (call == 0 || !memos_.kept()) return;
  memo::Head head;
  head.set_call(call);
  head.mutable_outcome()->set_kind(kind);
  head.mutable_outcome()->set_ino(ino);
  head.mutable_outcome()->set_copied(copied);
  memos_.replace(calls_[call], head);
}

void Outcomes::note_awaited(CallNumber call, std::uint32_t arc, std::uint64_t position) {
  if (!has(call)) return;
  auto head = calls_[call].head();
  head.mutable_outcome()->set_arc(arc);
  head.mutable_outcome()->set_awaited(position);
  memos_.replace(calls_[call], head);
}

}  // namespace chordfs::fs
