#include "fuse/mount/caller/kernel_file.h"

#include <gtest/gtest.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "proto/base/process/mount_table.h"

namespace chordfs::mount {
namespace {

TEST(KernelFile, IsFoundOnlyOnItsDeviceAndWhileTheThreadHasItOpen) {
  const int descriptor = memfd_create("file", MFD_CLOEXEC);
  struct stat status{};
  ASSERT_EQ(ftruncate(descriptor, 7), 0);
  ASSERT_EQ(fstat(descriptor, &status), 0);
  const FileId file{device_text(major(status.st_dev), minor(status.st_dev)), status.st_ino};

  auto found = KernelFile::by_thread(gettid(), file);
  ASSERT_TRUE(found);
  EXPECT_EQ(found->cached_size(), 7U);
  EXPECT_FALSE(KernelFile::by_thread(gettid(), {"0:0", file.ino}));
  EXPECT_FALSE(KernelFile::by_thread(gettid(), {file.device, 0}));
  EXPECT_FALSE(KernelFile::by_thread(0, file));

  close(descriptor);
  const auto path = "/proc/self/fd/" + std::to_string(found->descriptor());
  EXPECT_TRUE(KernelFile::by_path(path, file));
  found.reset();
  EXPECT_FALSE(KernelFile::by_path(path, file));
  EXPECT_FALSE(KernelFile::by_thread(gettid(), file));
}

}  // namespace
}  // namespace chordfs::mount
