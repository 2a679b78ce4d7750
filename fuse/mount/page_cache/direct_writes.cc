#include "fuse/mount/page_cache/direct_writes.h"

#include <algorithm>
#include <string>

namespace chordfs::mount {

Bytes DirectWrites::applied_to(Ino ino, Write pages) const {
  for (auto [at, last] = writes_.equal_range(ino); at != last; ++at) {
    const auto& write = at->second;
    const auto from = std::max(pages.offset, write.offset);
    const auto to = std::min(pages.offset + pages.bytes.size(), write.offset + write.bytes.size());
    if (from >= to) continue;
    std::string merged(pages.bytes.view());
    merged.replace(from - pages.offset, to - from, write.bytes.view().substr(from - write.offset, to - from));
    pages.bytes = Bytes::take(std::move(merged));
  }
  return std::move(pages.bytes);
}

}  // namespace chordfs::mount
