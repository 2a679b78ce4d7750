#include "fuse/mount/kernel/whole_write.h"

#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/syscall.h>

namespace chordfs::mount {
namespace {

TEST(WholeWrite, TheThreadTellsHowMuchItWrites) {
  const auto in = [](long call) { return fmt::format("{} 0x5 0x7f5d9000 0x300000 0x0 0x0 0x0 0x7ffc 0x7f5e", call); };
  EXPECT_EQ(bytes_of_write(in(SYS_write)), 3U << 20);
  EXPECT_EQ(bytes_of_write(in(SYS_pwrite64)), 3U << 20);
  EXPECT_EQ(bytes_of_write(in(SYS_writev)), 0U);
}

TEST(WholeWrite, OrItIsNotKnown) {
  for (auto text : {"", "running", "-1 0x7ffc 0x7f5e", "1 0x5"}) EXPECT_EQ(bytes_of_write(text), 0U) << text;
  EXPECT_EQ(bytes_of_write(pid_t{0}), 0U);
}

}  // namespace
}  // namespace chordfs::mount
