#include "fuse/mount/caller/descriptors.h"

#include <gtest/gtest.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "proto/base/process/mount_table.h"

namespace chordfs::mount {
namespace {

TEST(Descriptors, LeadToAFileOnlyOnItsDeviceAndWhileItIsOpen) {
  const int descriptor = memfd_create("file", MFD_CLOEXEC);
  struct stat status{};
  ASSERT_EQ(ftruncate(descriptor, 7), 0);
  ASSERT_EQ(fstat(descriptor, &status), 0);
  const FileId file{device_text(major(status.st_dev), minor(status.st_dev)), status.st_ino};

  const auto path = find_descriptor(gettid(), file);
  EXPECT_EQ(kernel_size(path, file, Freshness::cached), 7U);
  EXPECT_EQ(kernel_size(path, file, Freshness::revalidated), 7U);
  EXPECT_EQ(find_descriptor(gettid(), {"0:0", file.ino}), "");
  EXPECT_EQ(find_descriptor(gettid(), {file.device, 0}), "");
  EXPECT_EQ(find_descriptor(0, file), "");

  close(descriptor);
  EXPECT_FALSE(kernel_size(path, file, Freshness::cached));
  EXPECT_FALSE(kernel_size(path, file, Freshness::revalidated));
}

}  // namespace
}  // namespace chordfs::mount
