#include "proto/base/text/utf8.h"

#include <gtest/gtest.h>

namespace chordfs {

TEST(Utf8, IsToldFromOtherBytes) {
  EXPECT_TRUE(is_utf8("caf\xC3\xA9 \xE2\x82\xAC \xF0\x9F\x98\x80"));
  EXPECT_FALSE(is_utf8("\xC0\x80"));          // Overlong.
  EXPECT_FALSE(is_utf8("\xED\xA0\x80"));      // A surrogate.
  EXPECT_FALSE(is_utf8("\xF4\x90\x80\x80"));  // Beyond the last character.
  EXPECT_FALSE(is_utf8("\xE2\x82"));          // Cut off.
}

TEST(Utf8, IsMadeOfOtherBytes) {
  EXPECT_EQ(utf8("a\xFF"
                 "b"),
            "a\xEF\xBF\xBD"
            "b");
}

}  // namespace chordfs
