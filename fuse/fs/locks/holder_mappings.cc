#include "fuse/fs/locks/holder_mappings.h"

#include <algorithm>
#include <utility>
#include <vector>

namespace chordfs::fs {

bool HolderMappings::is_full(Ino locked) const {
  const auto holders = holders_.find(locked);
  return holders != holders_.end() && holders->second.size() >= kHoldersMax;
}

bool HolderMappings::has_other_writers(Ino locked) const {
  return std::ranges::any_of(core_.inodes.all(), [locked](const auto& open) {
    return open.first != locked && open.second->write_handles > 0;
  });
}

awaitable<HolderMappings::Writable> HolderMappings::mappings_of_last(const InodeState& inode, Holder holder) {
  const auto locked = inode.ino;
  if ((inode.write_handles == 0 || inode.shown_size() == 0) && !has_other_writers(locked)) co_return Writable();
  const auto holders = holders_.find(locked);
  if (!hooks_.of_processes || holders == holders_.end() || holders->second.empty())
    co_return Writable{.locked_file = true};
  const auto last = std::ranges::max_element(holders->second, {}, [](const auto& entry) { return entry.second; });
  std::vector<std::uint32_t> processes(1, last->first);
  const auto find = hooks_.of_processes;
  auto mapped = co_await find(std::move(processes), holder == Holder::waiting ? locked : 0);
  const Writable found{.locked_file = mapped.writable.erase(locked) > 0, .other_files = !mapped.writable.empty()};
  if (mapped.is_complete || !holders_.contains(locked)) co_return found;
  auto& guessed_at = guessed_at_.try_emplace(locked, Time::min()).first->second;
  if (core_.runtime().now() < guessed_at + kGuessEvery) co_return Writable();
  guessed_at = core_.runtime().now();
  co_return Writable{.locked_file = true};
}

awaitable<void> HolderMappings::probe(const InodeState& inode, std::vector<wire::FileLock> held,
                                      wire::FileLock released) {
  const auto drop = hooks_.by_drop;
  if (!drop || inode.write_handles == 0 || inode.locks.is_mapped()) co_return;
  std::uint64_t first = kLockEndMax, last = 0;
  for (const auto& lock : held) {
    const auto from = std::max(lock.start(), released.start()), to = std::min(lock.end(), released.end());
    if (lock.type() != wire::FileLock::EXCLUSIVE || from > to || from >= inode.shown_size()) continue;
    first = std::min(first, from);
    last = std::max(last, to);
  }
  if (first <= last) co_await drop(inode.ino, first, last);
}

awaitable<Result<void>> HolderMappings::write_back(Ino locked) {
  const auto holders = holders_.find(locked);
  if (holders == holders_.end()) co_return Result<void>();
  const auto last_note = notes_;
  if (hooks_.of_processes && has_other_writers(locked)) {
    std::vector<std::uint32_t> processes;
    for (const auto& [process, note] : holders->second) processes.push_back(process);
    const auto find = hooks_.of_processes;
    const auto mapped = co_await find(std::move(processes), 0);
    for (const auto ino : mapped.shared) {
      const auto file = core_.inodes.find(ino);
      if (ino == locked || !file || file->write_handles == 0) continue;
      co_await core_.write_back_pages(ino);
      if (file->writing.unsent().empty()) continue;
      // A final failure leaves nothing dirty, and is reported to those who have that file open.
      if (auto committed = co_await writes_.commit(file); !committed && !file->writing.unsent().empty())
        co_return committed;
    }
  }
  // Until now another unlock has had to find these processes too.
  if (const auto left = holders_.find(locked); left != holders_.end())
    std::erase_if(left->second, [last_note](const auto& holder) { return holder.second <= last_note; });
  co_return Result<void>();
}

}  // namespace chordfs::fs
