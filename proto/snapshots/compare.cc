#include "proto/snapshots/compare.h"

#include <algorithm>
#include <utility>

#include "proto/base/at_once.h"
#include "proto/snapshots/map_cursor.h"
#include "proto/wire/posix/amount.h"

namespace chordfs {

namespace {
constexpr std::size_t kRunsComparedAtOnce = 32;

awaitable<Result<Bytes>> read_run(Client& client, const wire::Extent& run) {
  if (run.block().empty()) co_return Bytes::take(std::string(run.data()));
  co_return co_await client.get_block(run.block(), run.block_offset(), static_cast<std::uint32_t>(run.length()),
                                      {run.block_length(), run.block_crc()});
}

awaitable<Result<bool>> compare_deeply(ViewedInode a, ViewedInode b) {
  CO_TRY(const auto of_a, co_await read_details(a));
  CO_TRY(const auto of_b, co_await read_details(b));
  if (of_a != of_b || a.attr.type() != wire::FILE_REGULAR) co_return of_a == of_b;
  auto& client = a.view.client();
  const auto compare = [&](const wire::Extent& left, const wire::Extent& right) -> awaitable<Result<bool>> {
    CO_TRY(const auto of_left, co_await read_run(client, left));
    CO_TRY(const auto of_right, co_await read_run(client, right));
    co_return are_same_bytes(of_left, of_right);
  };
  CO_TRY(const auto difference, co_await differing_contents(a, b, compare));
  const bool is_equal = difference.empty();
  co_return is_equal;
}
}  // namespace

std::vector<std::string_view> differing_attributes(const wire::Attr& a, const wire::Attr& b) {
  if (a.type() != b.type() || a.rdev() != b.rdev()) return {"type"};
  std::vector<std::string_view> words;
  if (a.mode() != b.mode()) words.emplace_back("mode");
  if (a.uid() != b.uid() || a.gid() != b.gid()) words.emplace_back("owner");
  if (a.mtime() != b.mtime()) words.emplace_back("mtime");
  if (a.flags() != b.flags()) words.emplace_back("flags");
  if (a.quota() != b.quota()) words.emplace_back("quota");
  if (a.type() == wire::FILE_REGULAR && a.size() != b.size()) words.emplace_back("size");
  return words;
}

bool is_untouched(const wire::Attr& older, const wire::Attr& newer) {
  return older.ino() == newer.ino() && older.version() == newer.version() && older.ctime() == newer.ctime() &&
         differing_attributes(older, newer).empty();
}

awaitable<Result<Details>> read_details(ViewedInode inode) {
  Details details;
  if (inode.attr.no_xattrs() && inode.attr.type() != wire::FILE_SYMLINK) co_return details;
  wire::Query query;
  query.mutable_get_inode()->set_ino(inode.attr.ino());
  query.mutable_get_inode()->set_with_xattrs(true);
  CO_TRY(const auto answer, co_await inode.view.ask_existing(inode.attr.ino(), std::move(query)));
  details.target = answer.inode().target();
  for (const auto& xattr : answer.inode().xattrs()) details.xattrs[xattr.name()] = xattr.value();
  co_return details;
}

bool are_same_bytes(const Bytes& a, const Bytes& b) {
  const auto is_zeros = [](const Bytes& bytes) {
    return bytes.view().find_first_not_of('\0') == std::string_view::npos;
  };
  return a.view() == b.view() || (is_zeros(a) && is_zeros(b));
}

awaitable<Result<std::string_view>> differing_contents(ViewedInode a, ViewedInode b, CompareBytes compare) {
  MapCursor of_a(a.view, a.attr), of_b(b.view, b.attr);
  const bool is_one_ring = &a.view.client() == &b.view.client();
  bool is_equal = true;
  for (std::uint64_t offset = 0, size = a.attr.size(); offset < size && is_equal;) {
    std::vector<std::pair<wire::Extent, wire::Extent>> runs;
    while (offset < size && runs.size() < kRunsComparedAtOnce) {
      CO_TRY(const auto left, co_await of_a.at(offset));
      CO_TRY(const auto right, co_await of_b.at(offset));
      auto length = std::min({left.length(), right.length(), size - offset});
      // Inline data has no holes.
      if (is_hole(left) != is_hole(right) && offset + length > kInlineBytesMax) co_return std::string_view("holes");
      const bool is_shared = is_one_ring && !is_hole(right) && shares_bytes(left, head_of(right, length));
      if (!is_shared && !(is_hole(left) && is_hole(right))) {
        length = std::min(length, kComparedBytesMax);
        runs.emplace_back(head_of(left, length), head_of(right, length));
      }
      offset += length;
    }
    CO_TRY_VOID(co_await at_once(a.view.client().runtime(), runs.size(), runs.size(),
                                 [&](std::size_t i) -> awaitable<Result<void>> {
                                   CO_TRY(const bool is_same, co_await compare(runs[i].first, runs[i].second));
                                   is_equal = is_equal && is_same;
                                   co_return Result<void>();
                                 }));
  }
  co_return std::string_view(is_equal ? "" : "contents");
}

awaitable<Result<bool>> are_equal(ViewedInode a, ViewedInode b) {
  if (is_untouched(a.attr, b.attr)) co_return true;
  if (!differing_attributes(a.attr, b.attr).empty()) co_return false;
  auto is_equal = co_await compare_deeply(a, b);
  // Programs may remove or overwrite a live file while it is read.
  const bool is_live = a.view.cut() == 0 || b.view.cut() == 0;
  co_return is_live && (is_equal.code() == Errc::bad_handle || is_equal.code() == Errc::no_block) ? false
                                                                                                  : std::move(is_equal);
}

}  // namespace chordfs
