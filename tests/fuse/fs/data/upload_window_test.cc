#include "fuse/fs/data/upload_window.h"

#include <gtest/gtest.h>

#include <deque>

namespace chordfs::fs {
namespace {

class UploadWindowTest : public testing::Test {
 protected:
  /// Stores so many blocks of 1 MiB from a full queue, and returns how many are queued afterwards.
  std::size_t stream(int blocks, Duration each) {
    for (int i = 0;; ++i) {
      while (!window_.is_full() && queue_.size() < 100) queue_.push_back(window_.begin(1U << 20, now_));
      if (i == blocks) return queue_.size();
      window_.note_stored(queue_.front(), now_ += each);
      window_.end(queue_.front());
      queue_.pop_front();
    }
  }

  UploadWindow window_;
  std::deque<UploadWindow::Ticket> queue_;
  Time now_{};
};

TEST_F(UploadWindowTest, OpensWithTheFirstBlocksOnAFastLink) {
  EXPECT_EQ(stream(4, 10ms), 100U);
  EXPECT_TRUE(window_.allows_dirty(1U << 30, now_));
}

TEST_F(UploadWindowTest, FollowsTheRateDownAndUp) {
  stream(100, 10ms);
  EXPECT_LE(stream(300, 300ms), 7U);
  EXPECT_FALSE(window_.allows_dirty(32U << 20, now_));
  EXPECT_TRUE(window_.allows_dirty(32U << 20, now_ + kSlowLinkRememberedFor));
  EXPECT_EQ(stream(20, 10ms), 100U);
}

}  // namespace
}  // namespace chordfs::fs
