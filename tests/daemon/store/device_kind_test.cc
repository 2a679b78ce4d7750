// The first tag of a disk comes from sysfs.
#include "daemon/store/files/device_kind.h"

#include <gtest/gtest.h>

#include <fstream>
#include <string>

#include "tests/daemon/store/temporary_directory.h"

namespace chordfs {
namespace {

TEST(DeviceKind, APartitionIsLikeItsDiskAndAVirtualDiskIsAGuess) {
  const TemporaryDirectory sysfs;
  const auto add_disk = [&](const std::string& name, int rotational) {
    std::filesystem::create_directories(sysfs.path() / name / "queue");
    std::filesystem::create_directories(sysfs.path() / name / "part1");
    std::ofstream(sysfs.path() / name / "queue" / "rotational") << rotational << '\n';
    std::ofstream(sysfs.path() / name / "part1" / "partition") << "1\n";
    return sysfs.path() / name / "part1";
  };
  const auto kind = [](const std::filesystem::path& device, bool is_virtual_machine = false) {
    const auto found = kind_in_sysfs(device, is_virtual_machine);
    return std::string(found.rotates ? "hdd" : "ssd") + (found.is_guess ? "?" : "");
  };
  EXPECT_EQ(kind(add_disk("nvme0n1", 0)), "ssd");
  EXPECT_EQ(kind(add_disk("sda", 1)), "hdd");
  EXPECT_EQ(kind(add_disk("sdb", 0), true), "ssd?");
  EXPECT_EQ(kind(add_disk("vda", 1)), "hdd?");
  EXPECT_EQ(kind(sysfs.path() / "absent"), "hdd?");
}

}  // namespace
}  // namespace chordfs
