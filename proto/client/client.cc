#include "proto/client/client.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "proto/wire/limits.h"

namespace chordfs {

std::uint64_t Client::new_ino(ArcNumber arc) {
  constexpr std::uint64_t kInARow = 4096;
  // Node.js holds st_ino in a double, which drops up to 11 low bits. An odd stride also keeps the low 32 bits apart.
  constexpr std::uint64_t kStride = (1U << 11U) + 1;
  const int bits = arcs().bits();
  while (next_ino_ % kInARow == 0 || next_ino_ <= kRootIno || next_ino_ > ~std::uint64_t{0} >> bits)
    next_ino_ = runtime().random() >> bits;
  return std::exchange(next_ino_, next_ino_ + kStride) | (bits == 0 ? 0 : std::uint64_t{arc} << (64 - bits));
}

std::string Client::new_block(std::uint64_t ino, ClassNumber storage_class) {
  constexpr int kCandidatesMax = 32;
  std::string best;
  int least = std::numeric_limits<int>::max();
  for (int candidate = 0; candidate < kCandidatesMax && least > 0; ++candidate) {
    auto block = block_id(ino, last_session(), next_block_++, storage_class);
    const auto cost = placement_cost(block);
    if (cost >= least) continue;
    least = cost;
    best = std::move(block);
  }
  return best;
}

void Client::skip_block_numbers() {
  // Half of the generation's numbers are always left.
  next_block_ += runtime().random() % (first_number(1) / 2);
}

Client::BlockHold Client::hold_blocks() {
  while (!block_holds_.empty() && block_holds_.front().expired()) block_holds_.pop_front();
  auto hold = std::make_shared<const std::uint64_t>(next_block_);
  block_holds_.emplace_back(hold);
  return hold;
}

std::uint64_t Client::lowest_held_block() {
  std::erase_if(block_holds_, [](const auto& hold) { return hold.expired(); });
  return block_holds_.empty() ? next_block_ : *block_holds_.front().lock();
}

Result<wire::QueryAnswer> unwrap(Result<wire::QueryAnswer> answer) {
  if (answer && answer->error() != 0) return Error{static_cast<Errc>(answer->error()), answer->context()};
  return answer;
}

awaitable<Result<wire::QueryAnswer>> Client::query(ArcNumber arc, wire::Query query) {
  co_return unwrap(co_await look(arc, std::move(query)));
}

awaitable<Result<std::uint32_t>> Client::level_of(ArcNumber arc) {
  wire::Query usage;
  usage.mutable_arc_usage();
  CO_TRY(const auto answer, co_await query(arc, std::move(usage)));
  note_level(arc, answer.level());
  co_return answer.level();
}

std::uint32_t Client::known_level(ArcNumber arc) const {
  const auto known = levels_.find(arc);
  return known == levels_.end() ? 0 : known->second;
}

void Client::note_level(ArcNumber arc, std::uint32_t level) {
  auto& known = levels_[arc];
  known = std::max(known, level);
}

Error needs_upgrade() {
  return {Errc::not_supported, "this needs an upgraded ring: run \"chordfs upgrade\" first"};
}

static bool may_mean_unknown_request(Errc code) {
  return code == Errc::bad_message || code == Errc::not_permitted;
}

awaitable<Error> Client::explain_refusal(ArcNumber arc, Feature needed, Error error) {
  if (!may_mean_unknown_request(error.code)) co_return error;
  const auto level = co_await level_of(arc);
  if (!level) co_return level.error();
  co_return supports(*level, needed) ? error : needs_upgrade();
}

awaitable<Result<wire::QueryAnswer>> Client::query(ArcNumber arc, wire::Query query, Feature needed) {
  auto answer = co_await this->query(arc, query);
  if (!may_mean_unknown_request(answer.code())) co_return answer;
  const auto error = co_await explain_refusal(arc, needed, answer.error());
  if (!may_mean_unknown_request(error.code)) co_return error;
  // The ring may have been upgraded since the refusal.
  co_return co_await this->query(arc, std::move(query));
}

bool Client::may_name(std::string_view block) const {
  return session_of_block(block) == last_session();
}

awaitable<Result<RingSpace>> Client::recent_space(ClassNumber storage_class) {
  CO_TRY(const auto nodes, co_await walk());
  co_return space_of(nodes, storage_class);
}

}  // namespace chordfs
