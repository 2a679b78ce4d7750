#include "tools/sim/rings/transaction_watch.h"

#include <fmt/format.h>

#include <algorithm>

#include "daemon/arc/keys.h"
#include "daemon/store/records/log_record.h"
#include "proto/tree/records/keys.h"
#include "proto/wire/tree.pb.h"
#include "tools/sim/rings/ring_world.h"

namespace chordfs {

namespace {
constexpr char kPrepared = 'P';  // As proto/tree/steps/transactions.cc writes it.

bool splits(const google::protobuf::RepeatedPtrField<wire::Step>& steps) {
  return std::ranges::any_of(steps, &wire::Step::has_split_partition);
}
}  // namespace

void TransactionWatch::committed(ArcNumber arc, std::uint64_t index, std::string_view payload) {
  wire::Operation operation;
  if (!operation.ParseFromArray(payload.data(), static_cast<int>(payload.size())))
    return ring_.violation(fmt::format("arc {}: entry {} is no operation", arc, index));
  if (operation.has_execute()) {
    splits_done_ += splits(operation.execute().steps()) ? 1 : 0;
  } else if (operation.has_prepare()) {
    const auto& prepare = operation.prepare();
    const Tx tx{prepare.tx().arc(), prepare.tx().number()};
    if (std::ranges::any_of(prepare.steps(), &wire::Step::has_dirmove)) moves_.insert(tx);
    if (splits(prepare.steps())) splits_.insert(tx);
    if (!forgotten_.contains(tx)) return;
    ++late_prepares_;
    late_.push_back({arc, index, tx});
  } else if (operation.has_decide()) {
    decides_.push_back({arc, index, {arc, operation.decide().number()}});
  } else if (operation.has_forget()) {
    for (auto number : operation.forget().numbers()) forgotten_.emplace(arc, number);
  } else if (operation.has_finish() && operation.finish().commit()) {
    const Tx tx{operation.finish().tx().arc(), operation.finish().tx().number()};
    if (arc == 0 && moving_ == tx) moving_.reset();
    if (!decisions_.contains(tx))
      ring_.violation(
          fmt::format("I14: arc {} commits transaction {}.{}, which was not decided", arc, tx.first, tx.second));
  }
}

void TransactionWatch::decided(const Tx& tx) {
  decisions_.insert(tx);
  splits_done_ += splits_.contains(tx) ? 1 : 0;
  if (!moves_.contains(tx)) return;
  if (moving_)
    ring_.violation(fmt::format("I18: transaction {}.{} moves a directory while {}.{} does", tx.first, tx.second,
                                moving_->first, moving_->second));
  // Decided in the root's arc itself, it gives the right back with the decision.
  if (tx.first != 0) moving_ = tx;
  ++directory_moves_;
}

void TransactionWatch::look() {
  std::erase_if(decides_, [this](const Entry& entry) {
    const auto record = seen(entry, tree::coordinated_key(entry.tx.second));
    if (record && !record->value.empty()) decided(entry.tx);
    return record.has_value();
  });
  std::erase_if(late_, [this](const Entry& entry) {
    const auto record = seen(entry, tree::prepared_key(entry.tx.first, entry.tx.second));
    if (record && record->value.starts_with(kPrepared))
      ring_.violation(fmt::format("I15: arc {} has prepared transaction {}.{}, which was forgotten before", entry.arc,
                                  entry.tx.first, entry.tx.second));
    return record.has_value();
  });
}

std::optional<TransactionWatch::Seen> TransactionWatch::seen(const Entry& entry, const std::string& key) const {
  for (std::size_t i = 0; i < ring_.node_count(); ++i) {
    const auto* node = ring_.node(i);
    const auto arc = node == nullptr ? nullptr : node->arcs()->find(entry.arc);
    if (!arc || !arc->raft || arc->replacing || arc->raft->passive() || arc->applied < entry.index) continue;
    const auto stored = ring_.disk(i).visible()->get(keys::record(entry.arc, key));
    if (!stored) return Seen();
    const auto value = open_record(key, *stored);
    return Seen{value ? std::string(*value) : std::string()};
  }
  return std::nullopt;
}

}  // namespace chordfs
