#include "fuse/fs/core/delegation/policy.h"

#include <gtest/gtest.h>

namespace chordfs::fs {
namespace {

constexpr Ino kChanged = 7;

int changes_until_request(DelegationPolicy& policy, bool more_expected = false) {
  int changes = 1;
  while (policy.note_change(kChanged, more_expected) == 0) ++changes;
  return changes;
}

TEST(DelegationPolicy, RequestsWithTheSecondChangeOrTheFirstOfMany) {
  DelegationPolicy policy;
  EXPECT_EQ(changes_until_request(policy), 2);
  EXPECT_EQ(changes_until_request(policy, true), 1);
}

TEST(DelegationPolicy, BacksOffWhileDelegationsDoNotPayOff) {
  DelegationPolicy policy;
  for (const int expected : {4, 8, 16, 32, 64, 128, 256, 256}) {
    policy.note_ended(kChanged, DelegationPolicy::kChangesToPayOff - 1);
    EXPECT_EQ(changes_until_request(policy, true), expected);
    EXPECT_FALSE(policy.may_speculate(kChanged));
  }
  policy.note_ended(kChanged, DelegationPolicy::kChangesToPayOff);
  EXPECT_EQ(changes_until_request(policy), 1);
}

TEST(DelegationPolicy, AcceptsALargerDirectoryAfterMoreChanges) {
  DelegationPolicy policy;
  const auto first = policy.note_change(kChanged, true);
  policy.note_refused(kChanged);
  std::uint32_t second = 0;
  while (second == 0) second = policy.note_change(kChanged, true);
  EXPECT_EQ(second, 2 * first);
}

}  // namespace
}  // namespace chordfs::fs
