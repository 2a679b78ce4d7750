#include "tools/mirror/verify.h"

#include <algorithm>
#include <map>
#include <utility>

#include "proto/snapshots/compare.h"
#include "tools/mirror/record.h"
#include "tools/mirror/sync/tree_walk.h"

namespace chordfs::mirror {

namespace {
bool is_unreadable(Errc code) {
  return code == Errc::corrupt || code == Errc::no_block;
}

/// The copy is the left side, and the source the right one.
class Comparison {
 public:
  Comparison(Client& client, Client& source, const wire::Mirror& mirror, Transfer& transfer, OnDifference report)
      : client_(client),
        source_(source),
        transfer_(transfer),
        report_(std::move(report)),
        copy_(client, mirror.dir(), mirror.base().cut()),
        original_(source, mirror.source().dir(), mirror.committed().snapshot().cut(), transfer.meter()),
        walk_(copy_, original_, transfer, {.copy = mirror.dir(), .source = mirror.source().dir()}),
        checks_links_(!has_broken_source(mirror)) {}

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
    const auto &copy = pair.left, &original = pair.right;
    const auto& path = pair.path;
    const auto expect = [&](bool is_equal, std::string_view what) {
      if (!is_equal) report_(path.empty() ? "." : path, what);
      return is_equal;
    };
    transfer_.count_inode();
    if (!expect(copy.ino() != 0, "missing") || !expect(original.ino() != 0, "extra")) co_return Result<void>();
    for (const auto word : differing_attributes(copy, original)) expect(false, word);
    if (copy.type() != original.type()) co_return Result<void>();
    CO_TRY(const auto of_copy, co_await read_details({copy_, copy}));
    CO_TRY(const auto of_original, co_await read_details({original_, original}));
    expect(of_copy.target == of_original.target, "target");
    expect(of_copy.xattrs == of_original.xattrs, "xattrs");
    if (is_directory(original))
      co_return co_await walk_.for_each_name(pair, nullptr, std::bind_front(&Comparison::compare, this));
    // Link counts may differ, because a file may have names outside of the mirror.
    if (checks_links_ && (copy.nlink() > 1 || original.nlink() > 1)) {
      const auto [known, is_first] = copies_.try_emplace(original.ino(), copy.ino());
      const auto back = originals_.try_emplace(copy.ino(), original.ino()).first;
      if (expect(known->second == copy.ino() && back->second == original.ino(), "links") && !is_first)
        co_return Result<void>();
    }
    if (original.type() != wire::FILE_REGULAR || copy.size() != original.size()) co_return Result<void>();
    bool is_copy_unreadable = false;
    const auto difference = co_await differing_contents({copy_, copy}, {original_, original},
                                                        [&](const wire::Extent& ours, const wire::Extent& theirs) {
                                                          return compare_bytes(ours, theirs, is_copy_unreadable);
                                                        });
    if (!expect(!is_unreadable(difference.code()), is_copy_unreadable ? "unreadable" : kUnreadableAtPrimary))
      co_return Result<void>();
    CO_TRY_VOID(difference);
    expect(difference->empty(), *difference);
    co_return Result<void>();
  }

  awaitable<Result<bool>> compare_bytes(const wire::Extent& copy, const wire::Extent& original,
                                        bool& is_copy_unreadable) {
    const auto reservation = co_await transfer_.reserve(2 * copy.length());
    const auto left = co_await local_.read(client_, copy);
    is_copy_unreadable = is_copy_unreadable || is_unreadable(left.code());
    CO_TRY_VOID(left);
    CO_TRY(const auto right, co_await transfer_.read(source_, original));
    co_return are_same_bytes(*left, right);
  }

  Client &client_, &source_;
  Transfer& transfer_;
  Transfer local_{client_.runtime(), 0};
  const OnDifference report_;
  TreeView copy_, original_;
  TreeWalk walk_;
  const bool checks_links_;  ///< Below a broken name, each name has a copy of its own.
  std::map<Ino, Ino> copies_, originals_;
};
}  // namespace

awaitable<Result<wire::Snapshot>> verify(RingClient& client, Client& source, std::uint64_t dir, Transfer& transfer,
                                         OnDifference on_difference) {
  CO_TRY(const auto record,
         co_await change_mirror(client, dir, Command::verify, [&](wire::Mirror& mirror) -> Result<void> {
           if (!mirror.committed().has_snapshot())
             return {Errc::not_found, "a full copy is not complete yet: see chordfs mirror status"};
           auto& verifier = *mirror.mutable_verifier();
           verifier.set_session(client.last_session());
           verifier.set_local(mirror.base().id());
           verifier.set_source(mirror.committed().snapshot().id());
           return {};
         }));
  const auto is_usable = co_await is_usable_base(source, record.committed().snapshot());
  if (!is_usable) co_return at_primary(record, is_usable.error());
  if (!*is_usable)
    co_return at_primary(
        record, {Errc::not_found, "the common snapshot is gone, or older than a recovery: run chordfs mirror sync"});

  wire::Mirror::Verdict verdict;
  verdict.set_cut(record.base().cut());
  Comparison comparison(client, source, record, transfer, [&](const std::string& path, std::string_view what) {
    if (what != kUnreadableAtPrimary) verdict.set_differences(verdict.differences() + 1);
    on_difference(path, what);
  });
  const auto compared = co_await comparison.run();
  // What was found counts also if the rest could not be compared, unless a snapshot has gone under the comparison.
  const bool has_base = verdict.differences() > 0 && (co_await still_exists(client, record.base())).value_or(false);
  const bool has_found = has_base && (co_await still_exists(source, record.committed().snapshot())).value_or(false);
  if (compared || has_found)
    CO_TRY_VOID(co_await change_mirror(client, dir, Command::verify, [&](wire::Mirror& mirror) {
      if (verdict.cut() >= mirror.verdict().cut()) *mirror.mutable_verdict() = verdict;
      return Result<void>();
    }));
  CO_TRY_VOID(compared);
  co_return record.base();
}

}  // namespace chordfs::mirror
