#include "fuse/fs/locks/holder_mappings.h"

#include <algorithm>
#include <memory>
#include <tuple>
#include <utility>
#include <vector>

namespace chordfs::fs {

bool HolderMappings::is_full(Ino locked) const {
  const auto holders = holders_.find(locked);
  return holders != holders_.end() && holders->second.size() >= kHoldersMax;
}

awaitable<bool> HolderMappings::may_have_mapped(Ino locked) {
  const auto holders = holders_.find(locked);
  if (!find_ || holders == holders_.end() || holders->second.empty()) co_return true;
  const auto last = std::ranges::max_element(holders->second, {}, [](const auto& holder) { return holder.second; });
  std::vector<std::uint32_t> processes(1, last->first);
  const auto find = find_;
  const auto mapped = co_await find(std::move(processes));
  co_return !mapped.is_complete || mapped.inodes.contains(locked);
}

awaitable<void> HolderMappings::write_back(Ino locked) {
  const auto holders = holders_.find(locked);
  if (holders == holders_.end()) co_return;
  const auto last_note = notes_;
  const auto may_be_dirty = [locked](const auto& open) {
    return open.first != locked && open.second->write_handles > 0;
  };
  if (find_ && std::ranges::any_of(core_.inodes.all(), may_be_dirty)) {
    std::vector<std::uint32_t> processes;
    for (const auto& [process, note] : holders->second) processes.push_back(process);
    const auto find = find_;
    const auto mapped = co_await find(std::move(processes));
    std::vector<std::shared_ptr<InodeState>> files;
    for (const auto& open : core_.inodes.all())
      if (may_be_dirty(open) &&
          (mapped.inodes.contains(open.first) || (!mapped.is_complete && open.second->locks.is_mapped())))
        files.push_back(open.second);
    for (const auto& file : files) {
      co_await core_.drop_pages(file->ino);
      co_await core_.mapped.wait_for(file->ino);
      // A failure is reported to those who have that file open.
      if (!file->writing.unsent().empty()) std::ignore = co_await writes_.commit(file);
    }
  }
  // Until now another unlock has had to find these processes too.
  if (const auto left = holders_.find(locked); left != holders_.end())
    std::erase_if(left->second, [last_note](const auto& holder) { return holder.second <= last_note; });
}

}  // namespace chordfs::fs
