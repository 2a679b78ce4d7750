#include "daemon/node/cluster/lost_nodes.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "daemon/arc/keys.h"
#include "daemon/store/records/log_record.h"
#include "proto/client/position.h"

namespace chordfs {

namespace {
constexpr std::string_view kRecord = "lost";
/// How often lost nodes are looked for in the ring.
constexpr Duration kLookEvery = 60s;
}  // namespace

awaitable<Result<void>> LostNodes::load() {
  auto found = std::make_shared<std::optional<std::string>>();
  CO_TRY_VOID(co_await disk_.read([found](const RecordView& view) { *found = view.get(keys::node(kRecord)); }));
  if (!*found) co_return Result<void>();
  CO_TRY(const auto value, open_record(keys::node(kRecord), **found));
  wire::LostNodes list;
  if (!list.ParseFromArray(value.data(), static_cast<int>(value.size())))
    co_return Error{Errc::corrupt, "the list of lost nodes is damaged"};
  for (const auto& one : list.nodes())
    if (Uuid node; Uuid::parse(one.peer().node(), node)) lost_[node] = {endpoint_of(one.peer()), one.heard()};
  for (const auto& one : list.fenced())
    if (Uuid node; Uuid::parse(one, node)) fenced_.insert(node);
  co_return Result<void>();
}

void LostNodes::start() {
  tasks_.spawn("look for lost nodes", run());
}

awaitable<void> LostNodes::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

awaitable<void> LostNodes::run() {
  for (;;) {
    if (std::exchange(unsaved_, false))
      if (auto saved = co_await save(); !saved)
        spdlog::warn("cannot save the list of lost nodes: {}", saved.error().text());
    if (!unsaved_) co_await changed_.wait_for(runtime_, kLookEvery);
    std::vector<Uuid> nodes;
    for (const auto& [node, lost] : lost_) nodes.push_back(node);
    for (const auto& node : nodes) co_await find_(node);
  }
}

awaitable<Result<void>> LostNodes::save() {
  Batch batch;
  batch.put(keys::node(kRecord), seal_record(keys::node(kRecord), list().SerializeAsString()));
  return disk_.commit(std::move(batch), Sync::yes);
}

void LostNodes::add(const Uuid& node, const Endpoint& at, Duration silent_for) {
  if (forgotten_.contains(node)) return;
  const auto heard = runtime_.wall_now() - std::chrono::duration_cast<std::chrono::nanoseconds>(silent_for).count();
  lost_[node] = {at, heard};
  if (lost_.size() > kLostMax)
    lost_.erase(std::ranges::min_element(lost_, {}, [](const auto& one) { return one.second.heard; }));
  unsaved_ = true;
  changed_.notify_all();
}

void LostNodes::met(const Uuid& node, const Endpoint& at) {
  if (is_fenced(node)) return;
  if (!forgotten_.empty()) forgotten_.erase(node);
  if (lost_.empty()) return;
  const auto back = [&](const auto& one) { return one.first == node || one.second.at == at; };
  if (std::erase_if(lost_, back) == 0) return;
  unsaved_ = true;
  changed_.notify_all();
}

awaitable<Result<void>> LostNodes::forget(Uuid node) {
  forgotten_.insert(node);
  if (lost_.erase(node) == 0) co_return Result<void>();
  co_return co_await save();
}

awaitable<Result<void>> LostNodes::fence(Uuid node) {
  fenced_.insert(node);
  co_return co_await save();
}

wire::LostNodes LostNodes::list() const {
  wire::LostNodes list;
  for (const auto& node : fenced_) list.add_fenced(node.bytes());
  for (const auto& [node, lost] : lost_) {
    auto& one = *list.add_nodes();
    *one.mutable_peer() = to_peer(node, lost.at);
    one.set_heard(lost.heard);
    one.set_fenced(is_fenced(node));
  }
  return list;
}

}  // namespace chordfs
