#include "fuse/fs/handoff/memos.h"

#if defined(__x86_64__)
#include <emmintrin.h>
#endif

#include <algorithm>
#include <atomic>
#include <cstring>

#include "proto/base/check.h"

namespace chordfs::fs {

namespace {
/// How a slot begins. Then come the body and the head.
struct Label {
  std::uint64_t began;  ///< 0: the slot is free.
  std::uint64_t ended;  ///< 0: not yet.
  std::uint32_t body_bytes, head_bytes;
};

Label& label_of(Slots::Slot slot) {
  return *reinterpret_cast<Label*>(slot.data());
}

/// Only a restarted process reads a large memo, so on x86-64 its bytes bypass the processor's caches. An ordinary copy
/// would first load each line of the destination from memory.
void copy_body(std::string_view body, char* to) {
  std::size_t done = 0;
#if defined(__x86_64__)
  constexpr std::size_t kUncachedBytesMin = 64U << 10, kLineBytes = 64;
  if (body.size() >= kUncachedBytesMin) {
    done = body.copy(to, -reinterpret_cast<std::uintptr_t>(to) % kLineBytes);
    for (; done + sizeof(__m128i) <= body.size(); done += sizeof(__m128i)) {
      _mm_stream_si128(reinterpret_cast<__m128i*>(to + done),
                       _mm_loadu_si128(reinterpret_cast<const __m128i*>(body.data() + done)));
    }
    // Such stores are not ordered with the one that publishes the memo.
    _mm_sfence();
  }
#endif
  body.copy(to + done, body.size() - done, done);
}
}  // namespace

// ---- One memo ----

Memo& Memo::operator=(Memo&& other) noexcept {
  Memo before(std::move(other));
  std::swap(memos_, before.memos_);
  std::swap(slot_, before.slot_);
  return *this;
}

Memo::~Memo() {
  if (memos_) memos_->end(slot_);
}

std::uint64_t Memo::number() const {
  return label_of(slot_).began;
}

std::span<char> Memo::body() const {
  return slot_.subspan(sizeof(Label), label_of(slot_).body_bytes);
}

Bytes Memo::lend() const {
  memos_->lent_.emplace(slot_.data(), false);
  const std::shared_ptr<const void> loan(slot_.data(), [memos = memos_, slot = slot_](const void*) {
    if (memos->lent_.extract(slot.data()).mapped()) memos->release(slot);
  });
  return Bytes::share(loan, body().data(), body().size());
}

memo::Head Memo::head() const {
  memo::Head head;
  CHECK(head.ParseFromArray(body().data() + body().size(), static_cast<int>(label_of(slot_).head_bytes)));
  return head;
}

// ---- All of them ----

Memos::Memos(std::span<char> memory) : top_(reinterpret_cast<Top*>(memory.data())), changes_(top_->counted) {
  publish(top_->processes, top_->processes + 1);
  slots_.emplace(memory.subspan(sizeof(Top)), [this](Slots::Slot slot) { return take_in(slot); });
  for (auto& [kind, memos] : inherited_) std::ranges::sort(memos, {}, &Memo::number);
}

bool Memos::take_in(Slots::Slot slot) {
  auto& label = label_of(slot);
  // Changes that do not count are undone, because their numbers are given again.
  if (label.began > top_->counted) publish(label.began, 0);
  if (label.ended > top_->counted) publish(label.ended, 0);
  if (label.began == 0 || label.ended != 0) return false;
  Memo memo(*this, slot);
  auto& of_its_kind = inherited_[memo.head().kind_case()];
  of_its_kind.push_back(std::move(memo));
  return true;
}

Memo Memos::begin(const memo::Head& head, std::size_t body_bytes) {
  const auto head_bytes = head.ByteSizeLong();
  const auto bytes = sizeof(Label) + body_bytes + head_bytes;
  auto slot = slots_->take(bytes);
  if (slot.empty()) {
    publish(top_->missing, top_->missing + 1);
    std::vector<char> own(bytes);
    slot = own;
    without_room_.emplace(slot.data(), std::move(own));
  }
  auto& label = label_of(slot);
  publish(label.began, ++changes_);
  label.ended = 0;
  label.body_bytes = static_cast<std::uint32_t>(body_bytes);
  label.head_bytes = static_cast<std::uint32_t>(head_bytes);
  head.SerializeWithCachedSizesToArray(reinterpret_cast<std::uint8_t*>(slot.data() + sizeof(Label) + body_bytes));
  return {*this, slot};
}

Memo Memos::put(const memo::Head& head, std::string_view body) {
  if (!kept()) return {};
  const Together together(*this);
  auto memo = begin(head, body.size());
  copy_body(body, memo.body().data());
  return memo;
}

Memo Memos::put(const memo::Head& head, const google::protobuf::MessageLite& body) {
  if (!kept()) return {};
  const Together together(*this);
  auto memo = begin(head, body.ByteSizeLong());
  body.SerializeWithCachedSizesToArray(reinterpret_cast<std::uint8_t*>(memo.body().data()));
  return memo;
}

Memo Memos::reserve(const memo::Head& head, std::size_t body_bytes) {
  if (!kept()) return {};
  const Together together(*this);
  auto memo = begin(head, body_bytes);
  std::fill_n(memo.body().data(), body_bytes, '\0');
  return memo;
}

void Memos::end(Slots::Slot slot) {
  const Together together(*this);
  publish(label_of(slot).ended, ++changes_);
  ended_.push_back(slot);
}

void Memos::commit() {
  if (!kept() || top_->counted == changes_) return;
  if (watcher_) watcher_();
  publish(top_->counted, changes_);
  for (auto slot : ended_) {
    if (const auto lent = lent_.find(slot.data()); lent != lent_.end())
      lent->second = true;
    else
      release(slot);
  }
  ended_.clear();
  if (watcher_) watcher_();
}

void Memos::release(Slots::Slot slot) {
  if (without_room_.erase(slot.data()) > 0)
    publish(top_->missing, top_->missing - 1);
  else
    slots_->give(slot);
}

}  // namespace chordfs::fs
