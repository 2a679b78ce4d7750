#include "daemon/node/shared/soft_state.h"

#include <gtest/gtest.h>

namespace chordfs {

TEST(Orphans, AreDueAWhileAfterTheyWereFirstSeen) {
  Orphans orphans;
  const Time seen{1h};
  EXPECT_FALSE(orphans.is_due(3, 7, seen));
  EXPECT_FALSE(orphans.is_due(3, 7, seen + kOrphanGrace - 1ms));
  EXPECT_FALSE(orphans.is_due(3, 8, seen + kOrphanGrace));
  orphans.expire(seen + kOrphanGrace);
  EXPECT_TRUE(orphans.is_due(3, 7, seen + kOrphanGrace));
  orphans.drop(3);
  EXPECT_FALSE(orphans.is_due(3, 7, seen + kOrphanGrace)) << "who leads anew has seen nothing";
}

TEST(Orphans, AllGoThoughTheirListTakesMinutesToRead) {
  Orphans orphans;
  std::set<std::uint64_t> left;
  for (std::uint64_t ino = 2; ino < 300; ++ino) left.insert(ino);
  std::uint64_t last = 0;
  for (Time now{}; now < Time(15min); now += 1s) {
    const auto next = left.upper_bound(orphans.go_on_after(3, last, now));
    last = next == left.end() ? 0 : *next;
    if (last != 0 && orphans.is_due(3, last, now)) left.erase(last);
    orphans.expire(now);
  }
  EXPECT_EQ(left.size(), 0U);
}

}  // namespace chordfs
