#include "tools/mirror/verify.h"

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "proto/base/at_once.h"
#include "proto/wire/posix/amount.h"
#include "tools/mirror/map_cursor.h"
#include "tools/mirror/record.h"
#include "tools/mirror/tree_walk.h"

namespace chordfs::mirror {

namespace {
constexpr std::size_t kRunsComparedAtOnce = 32;

/// The copy is the left side, and the source the right one.
class Comparison {
 public:
  Comparison(Client& client, Client& source, const wire::Mirror& mirror, Transfer& transfer, OnDifference report)
      : client_(client),
        source_(source),
        transfer_(transfer),
        report_(std::move(report)),
        copy_(client, mirror.dir(), mirror.base().cut()),
        original_(source, mirror.source().dir(), mirror.committed().snapshot().cut()) {}

  awaitable<Result<void>> run() {
    TreeWalk::Pair top;
    CO_TRY(top.left, co_await copy_.top());
    CO_TRY(top.right, co_await original_.top());
    CO_TRY_VOID(co_await compare(top));
    for (auto* view : {&copy_, &original_}) CO_TRY_VOID(co_await view->top());
    co_return Result<void>();
  }

 private:
  awaitable<Result<void>> compare(const TreeWalk::Pair& pair) {
    const auto& [name, path, copy, original] = pair;
    const auto expect = [&](bool is_equal, std::string_view what) {
      if (!is_equal) report_(path.empty() ? "." : path, what);
      return is_equal;
    };
    transfer_.count_inode();
    if (!expect(copy.ino() != 0, "missing") || !expect(original.ino() != 0, "extra") ||
        !expect(copy.type() == original.type() && copy.rdev() == original.rdev(), "type"))
      co_return Result<void>();
    expect(copy.mode() == original.mode(), "mode");
    expect(copy.uid() == original.uid() && copy.gid() == original.gid(), "owner");
    expect(copy.mtime() == original.mtime(), "mtime");
    expect(copy.flags() == original.flags(), "flags");
    expect(copy.quota() == original.quota(), "quota");
    CO_TRY(const auto of_copy, co_await read_details(copy_, copy, local_));
    CO_TRY(const auto of_original, co_await read_details(original_, original, transfer_));
    expect(of_copy.target == of_original.target, "target");
    expect(of_copy.xattrs == of_original.xattrs, "xattrs");
    if (is_directory(original))
      co_return co_await walk_.for_each_name(pair, nullptr, std::bind_front(&Comparison::compare, this));
    // Link counts may differ, because a file may have names outside of the mirror.
    if (copy.nlink() > 1 || original.nlink() > 1) {
      const auto [known, is_first] = copies_.try_emplace(original.ino(), copy.ino());
      const auto back = originals_.try_emplace(copy.ino(), original.ino()).first;
      if (expect(known->second == copy.ino() && back->second == original.ino(), "links") && !is_first)
        co_return Result<void>();
    }
    if (original.type() != wire::FILE_REGULAR || !expect(copy.size() == original.size(), "size"))
      co_return Result<void>();
    const auto difference = co_await compare_contents(pair);
    if (!expect(difference.code() != Errc::corrupt && difference.code() != Errc::no_block, "unreadable"))
      co_return Result<void>();
    CO_TRY_VOID(difference);
    expect(difference->empty(), *difference);
    co_return Result<void>();
  }

  /// Returns what differs, or nothing.
  awaitable<Result<std::string_view>> compare_contents(const TreeWalk::Pair& pair) {
    MapCursor copy(copy_, pair.left, local_), original(original_, pair.right, transfer_);
    bool is_equal = true;
    for (std::uint64_t offset = 0, size = pair.right.size(); offset < size && is_equal;) {
      std::vector<std::pair<wire::Extent, wire::Extent>> runs;
      while (offset < size && runs.size() < kRunsComparedAtOnce) {
        CO_TRY(const auto left, co_await copy.at(offset));
        CO_TRY(const auto right, co_await original.at(offset));
        const bool has_data = !is_hole(left) || !is_hole(right);
        const auto length =
            std::min({left.length(), right.length(), has_data ? kMirrorReadBytes : size, size - offset});
        // Inline data has no holes.
        if (is_hole(left) != is_hole(right) && offset + length > kInlineBytesMax) co_return std::string_view("holes");
        if (has_data) runs.emplace_back(head_of(left, length), head_of(right, length));
        offset += length;
      }
      CO_TRY_VOID(
          co_await at_once(client_.runtime(), runs.size(), runs.size(), [&](std::size_t i) -> awaitable<Result<void>> {
            const auto reservation = co_await transfer_.reserve(2 * runs[i].first.length());
            CO_TRY(const auto right, co_await transfer_.read(source_, runs[i].second));
            CO_TRY(const auto left, co_await local_.read(client_, runs[i].first));
            const auto is_zeros = [](const Bytes& bytes) {
              return bytes.view().find_first_not_of('\0') == std::string_view::npos;
            };
            is_equal = is_equal && (left.view() == right.view() || (is_zeros(left) && is_zeros(right)));
            co_return Result<void>();
          }));
    }
    co_return std::string_view(is_equal ? "" : "contents");
  }

  Client &client_, &source_;
  Transfer& transfer_;
  Transfer local_{client_.runtime(), 0};
  const OnDifference report_;
  TreeView copy_, original_;
  TreeWalk walk_{client_.runtime(), copy_, original_, transfer_};
  std::map<Ino, Ino> copies_, originals_;
};
}  // namespace

awaitable<Result<wire::Snapshot>> verify(RingClient& client, Client& source, std::uint64_t dir, Transfer& transfer,
                                         OnDifference on_difference) {
  CO_TRY(const auto record, co_await change_mirror(client, dir, [&](wire::Mirror& mirror) -> Result<void> {
           if (!mirror.committed().has_snapshot())
             return {Errc::not_found, "a full copy is not complete yet: see chordfs mirror status"};
           auto& verifier = *mirror.mutable_verifier();
           verifier.set_session(client.last_session());
           verifier.set_local(mirror.base().id());
           verifier.set_source(mirror.committed().snapshot().id());
           return {};
         }));
  const auto is_there = co_await still_exists(source, record.committed().snapshot());
  if (!is_there) co_return at_primary(record, is_there.error());
  if (!*is_there)
    co_return at_primary(record, {Errc::not_found, "the common snapshot is gone: run chordfs mirror sync"});
  Comparison comparison(client, source, record, transfer, std::move(on_difference));
  CO_TRY_VOID(co_await comparison.run());
  co_return record.base();
}

}  // namespace chordfs::mirror
