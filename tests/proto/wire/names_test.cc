#include "proto/wire/posix/names.h"

#include <gtest/gtest.h>

#include <string>

namespace chordfs {

TEST(NameHash, IsTheSameWhateverWasHashedBefore) {
  const std::string names[] = {"", "a", "b", "ab", std::string(255, 'a')};
  for (const auto& first : names)
    for (const auto& second : names)
      for (const auto& name : {first, second, first}) EXPECT_EQ(name_hash(name), Id::hash(name).top() >> 1U) << name;
}

}  // namespace chordfs
