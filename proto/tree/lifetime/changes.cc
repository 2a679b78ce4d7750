#include "proto/tree/lifetime/changes.h"

#include <algorithm>
#include <limits>
#include <utility>
#include <vector>

#include "proto/base/result.h"
#include "proto/tree/names/inode_names.h"
#include "proto/tree/records/history.h"
#include "proto/tree/records/keys.h"
#include "proto/wire/epochs.h"
#include "proto/wire/limits.h"
#include "proto/wire/settings.h"

namespace chordfs::tree {

namespace {
wire::QueryAnswer unknown_changes() {
  wire::QueryAnswer answer;
  answer.set_error(static_cast<std::uint32_t>(Errc::not_supported));
  answer.set_context("the changes since this snapshot are not indexed");
  return answer;
}

/// Reading a file changes its record, and so does each change of the usage below a directory.
bool is_same_but_for_atime(wire::Attr before, const wire::Attr& after) {
  before.set_atime(after.atime());
  return before.SerializeAsString() == after.SerializeAsString();
}
}  // namespace

wire::QueryAnswer list_changes(const Records& records, const wire::ListChanges& query) {
  const auto indexed_from = load_settings(records).indexed_from();
  if (indexed_from == 0 || query.from() < indexed_from) return unknown_changes();
  const auto to = query.to() == 0 ? std::numeric_limits<std::uint64_t>::max() : query.to();

  // The trimmer only moves a pin to a later key, so one that moves between two pages is not missed.
  std::vector<std::string> pins;
  for (const std::uint64_t dir : {kUnexamined, query.dir(), kAnyDirectory}) {
    const auto from = std::max(pin_key(dir, to - 1), query.after() + '\0'), end = pin_key(dir, query.from() - 1);
    if (from < end && pins.size() < kChangesPerPage)
      records.scan(from, end, [&](std::string_view key, std::string_view) {
        pins.emplace_back(key);
        return pins.size() < kChangesPerPage;
      });
  }

  wire::QueryAnswer answer;
  const RecordsAt earlier(records, query.from()), later(records, to);
  std::size_t done = 0;
  for (; done < pins.size() && std::cmp_less(answer.names_size(), kChangesPerPage); ++done) {
    answer.set_go_on_from(pins[done]);
    const auto key = old_value_in(pin_in(pins[done]).old_key).key;
    if (key.starts_with('D')) {
      auto& name = *answer.add_names();
      name.set_dir(number_in(key));
      name.set_hash(entry_name_in(key).hash);
    }
    if (!key.starts_with('I') || number_in(key) == kRootIno) continue;
    wire::Inode before, inode;
    const bool existed = load_inode(earlier, number_in(key), before), exists = load_inode(later, number_in(key), inode);
    const auto& attr = inode.attr();
    if (existed && exists && is_same_but_for_atime(before.attr(), attr)) continue;
    // After `chordfs recover` an inode may have a further entry, through which it can lose a name whose entry stays.
    if (existed && epoch_of_cut(query.from()) > 0)
      for (auto& name : names_of(earlier, before.attr())) *answer.add_names() = std::move(name);
    if (!exists) continue;
    auto names = names_of(later, attr);
    if (names.size() < (attr.type() == wire::FILE_DIRECTORY ? std::min(attr.nlink(), 1U) : attr.nlink()))
      return unknown_changes();
    for (auto& name : names) *answer.add_names() = std::move(name);
  }
  answer.set_end(done == pins.size() && done < kChangesPerPage);
  return answer;
}

}  // namespace chordfs::tree
