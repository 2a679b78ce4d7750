#include "fuse/fs/core/loss_log.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <optional>

#include "proto/base/text/printable.h"
#include "proto/client/whole_ring.h"
#include "proto/wire/limits.h"

namespace chordfs::fs {

namespace {
/// One conflict may cost a file its name, its contents and its handles, one after the other.
constexpr Duration kSameLossWithin = 1s;

/// Returns the part of the path that only this mount knows, and sets `ino` to the inode that it begins at.
std::string lost_part_of_path(Lru<Ino, LostName>& names, Ino& ino) {
  std::string below;
  for (int level = 0; level < kLevelsMax; ++level) {
    const auto* lost = names.find(ino);
    if (lost == nullptr) break;
    below.insert(0, "/" + lost->name);
    ino = lost->dir;
  }
  return below;
}

std::string joined(Ino top, const std::optional<std::string>& its_path, const std::string& below) {
  if (top == kRootIno) return below.empty() ? "/" : below;
  return its_path.value_or(fmt::format("inode {:x}", top)) + below;
}

void log_loss(const std::string& path, const std::string& why) {
  spdlog::error("{} has lost changes: {}", printable(path), printable(why));
}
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
  if (tasks_.stopping()) {
    const auto below = lost_part_of_path(names_, ino);
    return log_loss(joined(ino, std::nullopt, below), why.text());
  }
  if (lines_.size() >= kLossesLoggedMax) return;
  lines_.push_back({ino, why.text()});
  if (lines_.size() == 1) tasks_.spawn("log losses", write_lines());
}

awaitable<void> LossLog::write_lines() {
  for (; !lines_.empty(); lines_.pop_front()) {
    const auto path = co_await path_of(lines_.front().ino);
    log_loss(path, lines_.front().why);
  }
  written_.notify_all();
}

awaitable<std::string> LossLog::path_of(Ino ino) {
  const auto below = lost_part_of_path(names_, ino);
  const bool may_ask = client_.timeout() > 0s || !client_.has_outage();
  const auto path = may_ask ? co_await known_path(client_, ino) : std::nullopt;
  co_return joined(ino, path, below);
}

awaitable<void> LossLog::flush() {
  while (!lines_.empty()) co_await written_.wait();
}

}  // namespace chordfs::fs
