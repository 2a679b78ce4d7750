// A close that does not wait for its blocks loses nothing, whatever becomes of them.
#include "tests/sim/namespace/name_bed.h"

namespace chordfs {
namespace {

class ClosedFile : public NameTest {
 protected:
  void hold_blocks(Errc error) {
    hold([](const wire::Request& request) { return request.has_put_block(); }, error);
  }
  Errc save(const std::string& name) {
    const auto made = call(far, [&](FileSystem& files) { return files.create(dir, name, {}, {}); }).value();
    return outcome(far, [&](FileSystem& files) { return write_and_close(files, made.handle, contents_); });
  }
  void save_at_once() {
    EXPECT_EQ(time_of([&] { EXPECT_EQ(save("closed"), Errc::ok); }), 0s);
  }
  void expect_whole() {
    EXPECT_GT(held, 0);
    for (auto* host : {&far, &near}) EXPECT_TRUE(read(*host, "closed") == contents_);
    EXPECT_EQ(sync(far), Errc::ok);
  }

  const std::string contents_ = std::string(100'000, 'x');
};

TEST_F(ClosedFile, IsReadWhileItsBlocksHang) {
  hold_blocks(Errc::timed_out);
  save_at_once();
  wait(1ms);
  expect_whole();
}

TEST_F(ClosedFile, OutlastsTheRefusalOfItsBlocksAndTheNextCloseGetsEnospc) {
  hold_blocks(Errc::disk_full);
  save_at_once();
  wait(1s);
  EXPECT_TRUE(read(far, "closed") == contents_);
  EXPECT_EQ(sync(far), Errc::ok);
  EXPECT_EQ(save("next"), Errc::disk_full);
  EXPECT_TRUE(read(near, "closed") == contents_);
}

TEST_F(ClosedFile, KeepsItsBlocksWhileItsCommitWaitsInTheJournal) {
  hold_journal(90s);
  save_at_once();
  wait(95s);
  expect_whole();
}

TEST_F(ClosedFile, NamesNoRefusedBlockIfTheDelegationIsRecalledDuringItsClose) {
  const auto until = ring.world().now() + 300ms;
  hold([this, until](const wire::Request& request) {
    return request.has_put_block() || (request.has_transaction() && ring.world().now() < until);
  });
  const auto made = call(far, [&](FileSystem& files) { return files.create(dir, "closed", {}, {}); }).value();
  wait(60ms);
  Errc code{};
  start(far, code, [&](FileSystem& files) { return write_and_close(files, made.handle, contents_); });
  wait(1ms);
  ASSERT_EQ(code, Errc::cancelled);
  EXPECT_TRUE(lookup(near, dir, "file"));
  far.wait();
  EXPECT_EQ(code, Errc::ok);
  expect_whole();
}

}  // namespace
}  // namespace chordfs
