// What `chordfs verify` makes of an arc whose answers change, fail or come in pages.
#include <gmock/gmock.h>

#include "proto/fsck/paths.h"
#include "proto/fsck/record_scan.h"
#include "proto/fsck/tree_walk.h"
#include "proto/wire/block_id.h"
#include "tests/daemon/store/test_runtime.h"
#include "tests/sim/blocks/scripted_arc.h"

namespace chordfs {
namespace {

class VerifyAnswers : public testing::Test {
 protected:
  using End = wire::CheckLinkEnd;
  /// This fills in both ends of a link, for its reads from 0 on.
  using Ends = std::function<void(End& inode, End& entry, unsigned read)>;

  fsck::Report scan(const Ends& ends) {
    unsigned reads = 0;
    page.set_end(true);
    arc.script = [&](const wire::Query& query, wire::QueryAnswer& answer) {
      answer.set_walked(true);
      *answer.mutable_check() = page;
      const bool of_inode = query.check_records().inode_ends_size() > 0;
      if (!of_inode && query.check_records().entry_ends().empty()) return;
      End inode, entry;
      inode.set_nlink(2);
      inode.set_parent(7);
      entry.set_state(End::PRESENT);
      ends(inode, entry, reads++);
      *answer.mutable_check()->add_ends() = of_inode ? inode : entry;
    };
    fsck::Report report;
    EXPECT_TRUE(runtime.run(fsck::scan_records(queries, {}, nullptr, report)));
    return report;
  }

  TestRuntime runtime;
  ScriptedArc arc{runtime};
  fsck::ArcQueries queries{arc};
  wire::CheckPage page;
};

TEST_F(VerifyAnswers, ALinkIsJudgedOnlyWhileBothEndsStandStill) {
  page.add_entries()->set_ino(7);
  EXPECT_EQ(scan([](End&, End&, unsigned) {}).findings.size(), 1U);
  for (const auto& ends : std::vector<Ends>{[](End& inode, End&, unsigned) { inode.set_state(End::LOCKED); },
                                            [](End&, End& entry, unsigned) { entry.set_state(End::LOCKED); },
                                            [](End& inode, End&, unsigned read) { inode.set_version(read / 4); },
                                            [](End&, End& entry, unsigned read) { entry.set_version(read / 4); }}) {
    const auto report = scan(ends);
    EXPECT_EQ(report.findings.size(), 0U);
    EXPECT_THAT(report.unchecked, testing::ElementsAre("1 links that kept changing"));
  }
  page.Clear();
  page.set_changing_count(2);
  EXPECT_THAT(scan(nullptr).unchecked, testing::ElementsAre(testing::HasSubstr("2 large inodes")));
}

TEST_F(VerifyAnswers, ALoopIsJudgedOnlyIfTwoReadsAgree) {
  page.add_directories(7);
  page.add_parents(7);
  for (const unsigned odd_read : {0, 1, 2})
    for (const auto& change : std::vector<std::function<void(End&)>>{
             [](End& end) { end.set_state(End::LOCKED); }, [](End& end) { end.set_nlink(0); },
             [](End& end) { end.set_parent(8); }, [](End& end) { end.set_version(1); }}) {
      const auto report = scan([&](End& inode, End&, unsigned read) {
        if (read == odd_read) change(inode);
      });
      EXPECT_EQ(report.findings.empty(), odd_read < 2);
    }
}

TEST_F(VerifyAnswers, ItRepeatsAQueryBeforeItGivesTheArcUp) {
  for (const auto code : {Errc::unavailable, Errc::unreachable, Errc::timed_out, Errc::busy})
    for (const int failures : {3, 100}) {
      fsck::ArcQueries fresh(arc);
      arc.script = [code, left = failures](const wire::Query&, wire::QueryAnswer& answer) mutable {
        if (left-- > 0) answer.set_error(std::to_underlying(code));
      };
      EXPECT_EQ(runtime.run(fsck::is_in_map(fresh, block_id(7, 1, 1), {}, 0)).code(), failures == 3 ? Errc::ok : code);
      EXPECT_EQ(fresh.failed().empty(), failures == 3);
    }
}

TEST_F(VerifyAnswers, ItReadsEveryPageOfAMapAndOfADirectory) {
  arc.script = [](const wire::Query& query, wire::QueryAnswer& answer) {
    const auto number = query.has_read_map() ? query.read_map().offset() : query.read_dir().after() >> 32U;
    auto& extent = *answer.add_extents();
    extent.set_offset(number);
    extent.set_length(1);
    extent.set_block(block_id(7, 1, number));
    if (number == 1)
      answer.set_go_on_after((number + 1) << 32U);
    else
      answer.add_entries()->set_cookie((number + 1) << 32U);
    answer.set_end(number == 2);
  };
  for (const unsigned number : {0, 2, 3})
    EXPECT_EQ(runtime.run(fsck::is_in_map(queries, block_id(7, 1, number), {}, 0)).value(), number < 3);
  int entries = 0;
  EXPECT_TRUE(runtime.run(fsck::walk_tree(queries, [&](const fsck::DirectoryPage& listed) -> awaitable<Result<void>> {
    entries += listed.entries.size();
    co_return Result<void>();
  })));
  EXPECT_EQ(entries, 2);
}

TEST_F(VerifyAnswers, FindingsInTheRootHavePaths) {
  std::vector<fsck::Finding> findings(2, fsck::Finding{.kind = fsck::Finding::Kind::bad_link, .ino = kRootIno});
  findings[1].entry = "name";
  ASSERT_TRUE(runtime.run(fsck::add_places(queries, {}, findings)));
  EXPECT_EQ(file_of(findings[0]), "/");
  EXPECT_EQ(file_of(findings[1]), "/name");
}

}  // namespace
}  // namespace chordfs
