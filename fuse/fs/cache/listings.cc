#include "fuse/fs/cache/listings.h"

#include <boost/container_hash/hash.hpp>

#include "proto/wire/posix/names.h"

namespace chordfs::fs {

namespace {
/// Beside the message as it was sent: its objects in memory, and two places in indexes.
constexpr std::size_t kEntryOverhead = 350;
constexpr std::size_t kPageOverhead = 300;
/// Indexes are cleaned when they have more than twice as many places as there are entries, and these.
constexpr std::size_t kStaleMax = 1000;
}  // namespace

void Listings::put(Page page) {
  const auto entries = static_cast<std::size_t>(page.answer->entries_size());
  const auto number = ++last_page_;
  starts_[{page.dir, page.after}] = {number, 0};
  for (int i = 0; i < page.answer->entries_size(); ++i) {
    const auto& entry = page.answer->entries(i);
    names_[{page.dir, entry.cookie()}] = {number, i};
    if (entry.has_attr()) inodes_[entry.ino()] = {number, i};
  }
  const auto cost = page.answer->ByteSizeLong() + entries * kEntryOverhead + kPageOverhead;
  pages_.put(number, std::move(page), cost);
  if (names_.size() < 2 * pages_.cost() / kEntryOverhead + kStaleMax) return;
  const auto is_gone = [this](const auto& one) { return !pages_.contains(one.second.page); };
  erase_if(names_, is_gone);
  erase_if(inodes_, is_gone);
  erase_if(starts_, is_gone);
}

Listings::Run Listings::after(Ino dir, std::uint64_t cookie) {
  if (auto start = starts_.find({dir, cookie}); start != starts_.end())
    if (const auto* page = pages_.find(start->second.page)) return {page, 0};
  auto last = names_.find({dir, cookie});
  const auto* page = last == names_.end() ? nullptr : pages_.find(last->second.page);
  if (!page || (last->second.entry + 1 == page->answer->entries_size() && !page->answer->end())) return {};
  return {page, last->second.entry + 1};
}

template <class Index, class Key>
Listings::Place Listings::at(Index& index, const Key& key) {
  const auto found = index.find(key);
  if (found == index.end()) return {};
  const auto* page = pages_.find(found->second.page);
  if (!page) {
    index.erase(found);
    return {};
  }
  return {page, &page->answer->entries(found->second.entry)};
}

Listings::Place Listings::find(Ino dir, std::string_view name) {
  const auto place = at(names_, std::pair(dir, cookie_of(name_hash(name))));
  // Two names may share a cookie.
  return place.entry && place.entry->name() == name ? place : Place{};
}

Listings::Place Listings::find(Ino ino) {
  return at(inodes_, ino);
}

void Listings::forget(Ino dir, std::string_view name) {
  names_.erase({dir, cookie_of(name_hash(name))});
}

}  // namespace chordfs::fs
