// What was deleted still lies on the disk for a while, and a scan passes it: how many records, alive or deleted, does
// an operation or a query pass?
#include <gtest/gtest.h>

#include <algorithm>
#include <set>

#include "proto/tree/tree.h"
#include "tests/proto/tree/world.h"

namespace chordfs::tree_test {
namespace {

/// Remembers every key that was ever there, and counts those that lie in the part of a range that a scan went through.
class CountedRecords final : public MutableRecords {
 public:
  std::optional<std::string> get(std::string_view key) const override { return alive_.get(key); }
  void scan(std::string_view from, std::string_view to,
            const std::function<bool(std::string_view, std::string_view)>& visit) const override {
    std::string stop(to);
    alive_.scan(from, to, [&](std::string_view key, std::string_view value) {
      if (visit(key, value)) return true;
      stop = key;
      return false;
    });
    const auto end = stop.empty() ? ever_.end() : ever_.lower_bound(stop);
    if (to.empty() || from < to) passed_ += static_cast<std::uint64_t>(std::distance(ever_.lower_bound(from), end));
  }
  void put(std::string_view key, std::string value) override {
    ever_.emplace(key);
    alive_.put(key, std::move(value));
  }
  void erase(std::string_view key) override { alive_.erase(key); }

  std::uint64_t passed() const { return std::exchange(passed_, 0); }

 private:
  MemoryRecords alive_;
  std::set<std::string, std::less<>> ever_;
  mutable std::uint64_t passed_ = 0;
};

class Scans : public ::testing::Test {
 protected:
  Scans() { tree_.create(0, records_); }

  wire::Answer apply(wire::Operation operation) {
    operation.set_now(1000);
    wire::Answer answer;
    EXPECT_TRUE(answer.ParseFromString(tree_.apply(0, records_, ++index_, operation.SerializeAsString())));
    EXPECT_EQ(error_of(answer), Errc::ok) << answer.context();
    return answer;
  }
  void execute(StepList steps) {
    wire::Operation operation;
    *operation.mutable_execute() = part(0, std::move(steps));
    apply(std::move(operation));
  }
  wire::QueryAnswer ask(const wire::Query& query) const {
    wire::QueryAnswer answer;
    EXPECT_TRUE(answer.ParseFromString(tree_.query(0, records_, query.SerializeAsString())));
    EXPECT_EQ(error_of(answer), Errc::ok) << answer.context();
    return answer;
  }
  /// Small extents between holes, `per_commit` a commit. Returns how many records the commits passed.
  std::uint64_t write_pieces(std::uint64_t ino, std::uint64_t pieces, std::uint64_t per_commit) {
    records_.passed();
    for (std::uint64_t i = 0; i < pieces; i += per_commit) {
      std::vector<wire::Extent> extents;
      for (auto j = i; j < std::min(pieces, i + per_commit); ++j) extents.push_back(extent(j * 4096, 32, ++blocks_));
      execute({write_extents(ino, std::move(extents))});
    }
    return records_.passed();
  }
  /// And all that was cut is removed.
  void empty(std::uint64_t ino) {
    execute({resize(ino, 0)});
    wire::Query list;
    list.mutable_list_outbox();
    for (auto listed = ask(list); listed.outbox().rbegin()->orphan() == ino; listed = ask(list))
      execute({make_hole(ino, 0, 0)});
  }
  void remove_file(std::uint64_t ino, const std::string& name) {
    execute({remove(kRootIno, name, ino), unlink(ino)});
    wire::Operation purge;
    purge.mutable_purge()->add_inos(ino);
    apply(std::move(purge));
  }

  Tree tree_{ArcMap(0)};
  CountedRecords records_;
  std::uint64_t index_ = 0, blocks_ = 0;
};

constexpr std::uint64_t kPieces = 20'000;

TEST_F(Scans, AFileThatWasEmptiedIsWrittenAsANewOne) {
  execute({create(10), insert(kRootIno, "f", 10)});
  const auto first = write_pieces(10, kPieces, 100);
  empty(10);
  EXPECT_LE(write_pieces(10, kPieces, 100), first + kPieces);
}

TEST_F(Scans, AFileOfOldSizeWhosePiecesAreGonePassesThemOncePerCommit) {
  execute({create(10), insert(kRootIno, "f", 10)});
  write_pieces(10, kPieces, 1000);
  execute({resize(10, 0), resize(10, kPieces * 4096)});
  // A commit looks through its own range and a block beyond it.
  EXPECT_LE(write_pieces(10, kPieces, 1000), 3 * kPieces);
}

TEST_F(Scans, AnEmptiedFileIsReadAndEmptiedAgainAtOnce) {
  execute({create(10), insert(kRootIno, "f", 10)});
  write_pieces(10, kPieces, 1000);
  empty(10);
  execute({write_extents(10, {extent(0, 10, ++blocks_)})});
  records_.passed();
  wire::Query read;
  read.mutable_read_map()->set_ino(10);
  read.mutable_read_map()->set_length(kFileBytesMax);
  EXPECT_EQ(ask(read).extents_size(), 1);
  execute({resize(10, 0)});
  remove_file(10, "f");
  EXPECT_LE(records_.passed(), 20U);
}

TEST_F(Scans, ADirectoryWhoseFilesAreGoneIsListedAndRemovedAtOnce) {
  execute({create(10, wire::FILE_DIRECTORY), insert(kRootIno, "d", 10, wire::FILE_DIRECTORY)});
  for (std::uint64_t i = 0; i < 5000; ++i) {
    const auto name = std::to_string(i);
    execute({create(100 + i), insert(10, name, 100 + i)});
    execute({remove(10, name, 100 + i), unlink(100 + i)});
  }
  records_.passed();
  wire::Query list;
  list.mutable_read_dir()->set_dir(10);
  EXPECT_TRUE(ask(list).end());
  execute({remove(kRootIno, "d", 10), unlink(10, wire::UnlinkInode::MUST_BE_DIRECTORY)});
  EXPECT_LE(records_.passed(), 20U);
}

TEST_F(Scans, TheLastOfManyBlocksToDeleteAreFoundAtOnce) {
  execute({create(10), insert(kRootIno, "f", 10)});
  write_pieces(10, kPieces, 1000);
  empty(10);
  wire::Operation clear;
  for (std::uint64_t seq = 1; seq <= kPieces - 5; ++seq) clear.mutable_clear_outbox()->add_seqs(seq);
  apply(clear);
  records_.passed();
  wire::Query list;
  list.mutable_list_outbox()->set_entries_max(100);
  EXPECT_EQ(ask(list).outbox_size(), 5);
  EXPECT_LE(records_.passed(), 50U);
  // One that stayed behind among the first is found, too.
  wire::Operation rest;
  for (std::uint64_t seq = kPieces - 4; seq < kPieces; ++seq) rest.mutable_clear_outbox()->add_seqs(seq);
  apply(rest);
  ASSERT_EQ(ask(list).outbox_size(), 1);
  EXPECT_EQ(ask(list).outbox(0).seq(), kPieces);
}

TEST_F(Scans, ASessionThatDidMuchIsClosedAtOnce) {
  wire::Operation open;
  open.mutable_open_session()->set_name("test");
  const auto session = apply(open).session();
  execute({create(10), insert(kRootIno, "f", 10)});
  for (std::uint64_t seq = 1; seq <= 5000; ++seq) {
    wire::Operation operation;
    *operation.mutable_identity() = identity(session, seq, seq);
    *operation.mutable_execute() = part(0, {chmod(10, 0600)});
    apply(operation);
  }
  records_.passed();
  wire::Operation close;
  close.mutable_close_session()->set_session(session);
  apply(close);
  EXPECT_LE(records_.passed(), 20U);
}

class ManyLocks : public Scans {
 protected:
  ManyLocks() {
    wire::Operation open;
    open.mutable_open_session()->set_name("test");
    session_ = apply(open).session();
    execute({create(10), insert(kRootIno, "f", 10)});
  }
  /// Returns how many records that passed.
  std::uint64_t set(wire::FileLock::Type type, std::uint64_t owner, std::uint64_t at) {
    wire::Step step;
    auto& set = *step.mutable_set_lock();
    set.set_ino(10);
    set.mutable_lock()->set_type(type);
    set.mutable_lock()->set_owner(owner);
    set.mutable_lock()->set_start(at);
    set.mutable_lock()->set_end(at);
    wire::Operation operation;
    *operation.mutable_identity() = identity(session_, seq_, seq_);
    ++seq_;
    *operation.mutable_execute() = part(0, {step});
    records_.passed();
    apply(operation);
    return records_.passed();
  }
  std::uint64_t lock(std::uint64_t owner, std::uint64_t at) { return set(wire::FileLock::EXCLUSIVE, owner, at); }

  static constexpr std::uint64_t kLocks = 10'000, kPassed = 12;
  std::uint64_t session_ = 0, seq_ = 1;
};

TEST_F(ManyLocks, OfOneProgramCostEachWhatTheFirstDoes) {
  for (std::uint64_t i = 0; i < kLocks; ++i) ASSERT_LE(lock(1, 2 * i), kPassed) << i;
}

TEST_F(ManyLocks, OfManyProgramsCostEachWhatTheFirstDoes) {
  for (std::uint64_t i = 0; i < kLocks; ++i) ASSERT_LE(lock(i, 2 * (i * 7919 % kLocks)), kPassed) << i;
}

TEST_F(ManyLocks, ThatAreGoneArePassedByNobody) {
  lock(1, 0);
  for (std::uint64_t i = 1; i < kLocks; ++i) {
    ASSERT_LE(lock(2, 2 * i), kPassed) << i;
    ASSERT_LE(set(wire::FileLock::NONE, 2, 2 * i), kPassed) << i;
  }
}

TEST_F(ManyLocks, EndWithTheirSessionInFewRecords) {
  for (std::uint64_t i = 0; i < kLocks; ++i) lock(i % 10, 2 * i);
  records_.passed();
  wire::Operation close;
  close.mutable_close_session()->set_session(session_);
  apply(close);
  EXPECT_LE(records_.passed(), kLocks / 20);
}

}  // namespace
}  // namespace chordfs::tree_test
