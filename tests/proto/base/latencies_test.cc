#include "proto/base/latencies.h"

#include <gmock/gmock.h>

namespace chordfs {

TEST(Latencies, FallIntoTheFirstPartThatIsLongEnough) {
  Latencies latencies;
  for (const auto took : {Duration(0), Duration(100us), Duration(100us + 1ns), Duration(3s), Duration(1h)})
    latencies.add(took);
  EXPECT_EQ(latencies.count(), 5);
  EXPECT_EQ(latencies.total(), 1h + 3s + 200us + 1ns);
  EXPECT_THAT(latencies.parts(), testing::ElementsAre(2, 1, 0, 0, 0, 0, 0, 0, 0, 1, 1));
}

}  // namespace chordfs
