#include "fuse/fs/core/loss_log.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include "proto/base/text/printable.h"
#include "proto/client/whole_ring.h"
#include "proto/wire/limits.h"

namespace chordfs::fs {

namespace {
/// One conflict may cost a file its name, its contents and its handles, one after the other.
constexpr Duration kSameLossWithin = 1s;
}  // namespace

void LossLog::add(const std::set<Ino>& changed, const std::vector<LostName>& names, const Error& why) {
  std::set<Ino> parents;
  for (const auto& name : names) {
    parents.insert(name.dir);
    names_.put(name.ino, name);
    add(name.ino, why);
  }
  for (const auto ino : changed)
    if (!parents.contains(ino)) add(ino, why);
}

void LossLog::add(Ino ino, const Error& why) {
  const auto now = client_.runtime().now();
  if (const auto* noted = noted_.find(ino); noted != nullptr && now < *noted + kSameLossWithin) return;
  noted_.put(ino, now);
  ++client_.runtime().counts().of(kLosses);
  if (lines_.size() >= kLossesLoggedMax || tasks_.stopping()) return;
  lines_.push_back({ino, why.text()});
  if (lines_.size() == 1) tasks_.spawn("log losses", write_lines());
}

awaitable<void> LossLog::write_lines() {
  for (; !lines_.empty(); lines_.pop_front()) {
    const auto path = co_await path_of(lines_.front().ino);
    spdlog::error("{} has lost changes: {}", printable(path), printable(lines_.front().why));
  }
  written_.notify_all();
}

awaitable<std::string> LossLog::path_of(Ino ino) {
  std::string below;
  for (int level = 0; level < kLevelsMax; ++level) {
    const auto* lost = names_.find(ino);
    if (lost == nullptr) break;
    below.insert(0, "/" + lost->name);
    ino = lost->dir;
  }
  if (ino == kRootIno) co_return below.empty() ? "/" : below;
  const bool may_ask = client_.timeout() > 0s || !client_.has_outage();
  const auto known = may_ask ? co_await known_path(client_, ino) : std::nullopt;
  co_return known.value_or(fmt::format("inode {:x}", ino)) + below;
}

awaitable<void> LossLog::flush() {
  while (!lines_.empty()) co_await written_.wait();
}

}  // namespace chordfs::fs
