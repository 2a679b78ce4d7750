#include "fuse/mount/kernel/flags.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/fs.h>

#include "proto/wire/posix/inode_flags.h"

namespace chordfs::mount {
namespace {

TEST(Flags, BothFormatsTellTheSame) {
  for (auto format : {FlagsFormat::flags, FlagsFormat::fsxattr})
    for (std::uint32_t flags : {0U, kFlagImmutable, kFlagAppend | kFlagNoDump, kFlagsAll})
      EXPECT_EQ(decode_flags(format, encode_flags(format, flags)).value(), flags);
}

TEST(Flags, WhatIsNotKeptIsNotSupported) {
  EXPECT_EQ(decode_flags(FlagsFormat::flags, encode_flags(FlagsFormat::flags, FS_COMPR_FL)).code(),
            Errc::not_supported);
  for (const auto& other : {fsxattr{.fsx_xflags = FS_XFLAG_SYNC}, fsxattr{.fsx_extsize = 1}, fsxattr{.fsx_projid = 1},
                            fsxattr{.fsx_cowextsize = 1}})
    EXPECT_EQ(decode_flags(FlagsFormat::fsxattr, {reinterpret_cast<const char*>(&other), sizeof other}).code(),
              Errc::not_supported);
  EXPECT_EQ(decode_flags(FlagsFormat::flags, "abc").code(), Errc::invalid);
}

TEST(Flags, OtherIoctlsAreNone) {
  EXPECT_TRUE(flags_ioctl(FS_IOC_GETFLAGS) && !flags_ioctl(FS_IOC_GETFLAGS)->sets);
  EXPECT_TRUE(flags_ioctl(FS_IOC_FSSETXATTR) && flags_ioctl(FS_IOC_FSSETXATTR)->sets);
  EXPECT_FALSE(flags_ioctl(FIGETBSZ));
}

TEST(Flags, HowAFileMayBeOpened) {
  EXPECT_TRUE(may_open(0, O_RDWR | O_TRUNC));
  EXPECT_TRUE(may_open(kFlagImmutable, O_RDONLY));
  EXPECT_FALSE(may_open(kFlagImmutable, O_WRONLY | O_APPEND));
  EXPECT_TRUE(may_open(kFlagAppend, O_RDONLY));
  EXPECT_TRUE(may_open(kFlagAppend, O_RDWR | O_APPEND));
  for (const auto flag : {kFlagAppend, kFlagImmutable})
    for (const int how : {O_WRONLY, O_RDWR, O_TRUNC}) EXPECT_FALSE(may_open(flag, how)) << flag << " " << how;
  EXPECT_FALSE(may_open(kFlagAppend, O_WRONLY | O_APPEND | O_TRUNC));
}

}  // namespace
}  // namespace chordfs::mount
