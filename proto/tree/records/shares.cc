#include "proto/tree/records/shares.h"

#include "proto/base/bytes.h"
#include "proto/state/defects.h"
#include "proto/tree/records/keys.h"
#include "proto/wire/posix/preallocation.h"

namespace chordfs::tree {

Share share_of(const wire::Inode& inode) {
  const auto& attr = inode.attr();
  if (!attr.has_name_hash() || attr.nlink() == 0) return {};
  return {attr.parent(), used_bytes(attr) + bytes_of(inode.below()), 1 + files_of(inode.below())};
}

void append_amount(std::string& out, const wire::Amount& amount) {
  append_u64(out, bytes_of(amount));
  append_u64(out, files_of(amount));
}

wire::Amount read_amount(std::string_view in) {
  return wire::amount_of(read_u64(in), read_u64(in.substr(8)));
}

Sum load_sum(const Records& records, std::uint64_t dir) {
  const auto value = records.get(sum_key(dir));
  if (!value) return {};
  return {read_amount(*value), read_amount(std::string_view(*value).substr(kAmountBytes))};
}

void put_sum(MutableRecords& records, std::uint64_t dir, const Sum& sum) {
  records.put(sum_news_key(dir), {});
  if (is_zero(sum.here) && is_zero(sum.others)) return records.erase(sum_key(dir));
  std::string value;
  append_amount(value, sum.here);
  append_amount(value, sum.others);
  records.put(sum_key(dir), std::move(value));
}

void SumChanges::move(const Share& before, const Share& after) {
  const bool stays = planted(Defect::moved_tree_counted_twice) && after.dir != 0 && after.dir != before.dir;
  if (before.dir != 0 && !stays)
    by_directory_[before.dir] = by_directory_[before.dir] - wire::amount_of(before.bytes, before.files);
  if (after.dir != 0) by_directory_[after.dir] = by_directory_[after.dir] + wire::amount_of(after.bytes, after.files);
}

void SumChanges::write_to(MutableRecords& records) const {
  for (const auto& [dir, change] : by_directory_) {
    if (is_zero(change)) continue;
    auto sum = load_sum(records, dir);
    sum.here = sum.here + change;
    put_sum(records, dir, sum);
  }
}

}  // namespace chordfs::tree
