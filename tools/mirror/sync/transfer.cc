#include "tools/mirror/sync/transfer.h"

#include <algorithm>
#include <utility>

#include "fuse/fs/cache/block_cache.h"

namespace chordfs::mirror {

namespace {
constexpr Duration kQueueingMax = kClientCallTimeout / 4;
/// Time in which the link was idle is made up for up to this.
constexpr Duration kBurst = 1s;
}  // namespace

awaitable<Transfer::Reservation> Transfer::Window::take(std::uint64_t bytes) {
  const auto turn = co_await queue.acquire();
  while (used > 0 && used + bytes > limit) co_await returned.wait();
  used += bytes;
  co_return Reservation(nullptr, [this, bytes](void*) {
    used -= bytes;
    returned.notify_all();
  });
}

void Transfer::abort(Error why) {
  if (state_) state_ = std::move(why);
  changed_.notify_all();
}

void Transfer::set_rate(std::uint64_t rate) {
  if (std::exchange(rate_, rate) == rate) return;
  paid_until_ = runtime_.now();
  changed_.notify_all();
}

awaitable<Result<void>> Transfer::charge(std::uint64_t bytes) {
  if (rate_ != 0 && state_) {
    const auto now = runtime_.now();
    paid_until_ = std::max(paid_until_, now - kBurst) + Duration(bytes * std::nano::den / rate_);
    if (paid_until_ > now) co_await changed_.wait_for(runtime_, paid_until_ - now);
  }
  if (state_) progress_.set_bytes(progress_.bytes() + bytes);
  co_return state_;
}

awaitable<Result<Bytes>> Transfer::read(Client& source, const wire::Extent& extent) {
  if (extent.block().empty()) co_return Bytes::take(std::string(extent.data()));
  std::string whole;
  while (whole.size() < extent.length()) {
    CO_TRY(auto part, co_await read_part(source, extent, whole.size()));
    if (part.size() == extent.length()) co_return part;
    whole += part.view();
  }
  co_return Bytes::take(std::move(whole));
}

awaitable<Result<Bytes>> Transfer::read_part(Client& source, const wire::Extent& extent, std::uint64_t offset) {
  const auto length = static_cast<std::uint32_t>(std::min(extent.length() - offset, in_flight_.limit));
  const auto from = static_cast<std::uint32_t>(extent.block_offset() + offset);
  const auto place = co_await in_flight_.take(length);
  CO_TRY_VOID(co_await charge(length));
  const auto begun = runtime_.now();
  CO_TRY(auto bytes, co_await source.get_block(extent.block(), from, length, fs::block_facts(extent)));
  if (bytes.size() != length) co_return Error{Errc::corrupt, "a node returned fewer bytes than requested"};
  const auto took = runtime_.now() - begun;
  fastest_read_ = std::min(fastest_read_, took);
  if (took > fastest_read_ + kQueueingMax)
    in_flight_.limit = std::max(in_flight_.limit, kMirrorWindowMin + (length / 2)) - (length / 2);
  else if (2 * in_flight_.used >= in_flight_.limit && (rate_ == 0 || in_flight_.limit < rate_))
    in_flight_.limit += length;
  co_return bytes;
}

}  // namespace chordfs::mirror
