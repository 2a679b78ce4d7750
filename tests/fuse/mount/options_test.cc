#include "fuse/mount/startup/options.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/mount.h>

#include "fuse/mount/startup/mount_options.h"

namespace chordfs::mount {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

std::variant<Options, Exit> parse(std::vector<const char*> arguments) {
  arguments.insert(arguments.begin(), "chordfs-mount");
  return parse_command_line(static_cast<int>(arguments.size()), arguments.data());
}

Options parsed(std::vector<const char*> arguments) {
  auto result = parse(std::move(arguments));
  EXPECT_TRUE(std::holds_alternative<Options>(result));
  return std::holds_alternative<Options>(result) ? std::get<Options>(result) : Options();
}

Exit ended(std::vector<const char*> arguments) {
  auto result = parse(std::move(arguments));
  EXPECT_TRUE(std::holds_alternative<Exit>(result));
  return std::holds_alternative<Exit>(result) ? std::get<Exit>(result) : Exit::failed;
}

TEST(MountOptions, MountPointAndPeers) {
  auto options = parsed({"/mnt/dht", "--via", "6001,node7:6002"});
  EXPECT_EQ(options.mount_point, "/mnt/dht");
  EXPECT_THAT(options.via, ElementsAre(Endpoint{"127.0.0.1", 6001}, Endpoint{"node7", 6002}));
  EXPECT_FALSE(options.foreground);
}

TEST(MountOptions, TheTimeoutIs60SUnlessAnOptionSetsIt) {
  const auto timeout_with = [](const char* option) { return parsed({"/mnt", "--via", "6001", "-o", option}).timeout; };
  EXPECT_EQ(timeout_with("rw"), 60s);
  EXPECT_EQ(timeout_with("timeout=7"), 7s);
  EXPECT_EQ(timeout_with("soft"), 0s);
  EXPECT_EQ(timeout_with("hard,timeout=2h,wait=1"), 2h);
  EXPECT_EQ(timeout_with("timeout=7,soft"), 0s);
  EXPECT_GT(timeout_with("hard"), 365 * 24h);
}

TEST(MountOptions, TheDiskCacheNeedsAnAbsolutePathAndASensibleSize) {
  const auto options = parsed({"/mnt", "--via", "6001", "-o", R"(cache-dir=/a\,b,cache-dir-size=2GiB)"});
  EXPECT_EQ(options.cache_dir, "/a,b");
  EXPECT_EQ(options.cache_dir_bytes, std::uint64_t{2} << 30U);
  for (const auto* option : {"cache-dir", "cache-dir=", "cache-dir=here", "cache-dir-size=1G",
                             "cache-dir=/a,cache-dir-size=1M", "cache-dir=/a,cache-dir-size=much"})
    EXPECT_EQ(ended({"/mnt", "--via", "6001", "-o", option}), Exit::usage) << option;
}

TEST(MountOptions, MountPointMayComeLast) {
  EXPECT_EQ(parsed({"-o", "ro", "--via", "6001", "/mnt"}).mount_point, "/mnt");
}

TEST(MountOptions, ListsOfOptionsAreSplitAndNonemptyIsOurs) {
  auto options = parsed({"/mnt", "--via", "6001", "-o", "ro,nonempty", "-o", "noexec"});
  EXPECT_THAT(options.fuse, ElementsAre("ro", "noexec"));
  EXPECT_TRUE(options.nonempty);
}

TEST(MountOptions, WordsForMountAndForSystemdAreNotPassedOn) {
  auto options =
      parsed({"/mnt", "--via", "6001", "-o", "defaults,_netdev,nofail,x-a.b=c,X-d,user=me,relatime,ro,comment=x"});
  EXPECT_THAT(options.fuse, ElementsAre("ro"));
}

TEST(MountOptions, ACommaBehindABackslashBelongsToTheValue) {
  auto options = parsed({"/mnt", "--via", "6001", "-o", R"(fsname=a\,b\\,ro)"});
  EXPECT_THAT(options.fuse, ElementsAre(R"(fsname=a\,b\\)", "ro"));
  EXPECT_EQ(escaped("a,b\\"), R"(a\,b\\)");
}

TEST(MountOptions, UnknownOnesAreNamed) {
  testing::internal::CaptureStderr();
  EXPECT_EQ(ended({"/mnt", "--via", "6001", "-o", "ro,frob"}), Exit::usage);
  EXPECT_EQ(testing::internal::GetCapturedStderr(),
            "chordfs-mount: unknown mount option 'frob' (see chordfs-mount --help)\n");
}

TEST(MountOptions, SizesHaveUnitsAndALeast) {
  EXPECT_EQ(parsed({"/mnt", "--via", "6001"}).cache_bytes, 256U << 20);
  EXPECT_EQ(parsed({"/mnt", "--via", "6001", "--cache-size", "64M"}).cache_bytes, 64U << 20);
  EXPECT_EQ(parsed({"/mnt", "--via", "6001", "-o", "ro,cache-size=1GiB"}).cache_bytes, 1U << 30);
  EXPECT_EQ(parse_cache_size("20000000").value(), 20'000'000U);
  EXPECT_TRUE(parse_cache_size("16M"));
  for (const char* wrong : {"16777215", "-1", "64X", "99999999999999999999G", ""})
    EXPECT_FALSE(parse_cache_size(wrong)) << wrong;
}

TEST(MountOptions, ARingCanBeNamed) {
  EXPECT_EQ(parsed({"/mnt", "--via", "6001"}).ring, "");
  EXPECT_EQ(parsed({"/mnt", "--via", "6001", "--ring", "FD5045A9"}).ring, "fd5045a9");
  auto options = parsed({"/mnt", "--via", "6001", "-o", "ro,ring=fd5045a9"});
  EXPECT_EQ(options.ring, "fd5045a9");
  EXPECT_THAT(options.fuse, ElementsAre("ro"));
  testing::internal::CaptureStderr();
  EXPECT_EQ(ended({"/mnt", "--via", "6001", "-o", "ring=6000"}), Exit::usage);
  EXPECT_THAT(testing::internal::GetCapturedStderr(), HasSubstr("'6000' is not a ring ID"));
}

TEST(MountOptions, AZoneCanBeNamed) {
  EXPECT_EQ(parsed({"/mnt", "--via", "6001"}).zone, "");
  auto options = parsed({"/mnt", "--via", "6001", "-o", "ro,zone=rack1"});
  EXPECT_EQ(options.zone, "rack1");
  EXPECT_THAT(options.fuse, ElementsAre("ro"));
  for (const auto* option : {"zone", "zone="}) {
    testing::internal::CaptureStderr();
    EXPECT_EQ(ended({"/mnt", "--via", "6001", "-o", option}), Exit::usage);
    EXPECT_THAT(testing::internal::GetCapturedStderr(), HasSubstr("as in zone=rack1"));
  }
}

TEST(MountOptions, FlagsOfARemount) {
  EXPECT_EQ(mount_flags({"rw", "nosuid", "allow_other", "ro", "suid", "noatime"}), MS_RDONLY | MS_NOATIME);
}

TEST(MountOptions, CalledByMount) {
  std::vector<const char*> arguments = {
      "/sbin/mount.fuse.chordfs", "6001,node7:6002", "/mnt", "-o", "rw,noexec", "-s", "-o", "frob"};
  auto result = parse_command_line(static_cast<int>(arguments.size()), arguments.data());
  ASSERT_TRUE(std::holds_alternative<Options>(result));
  const auto& options = std::get<Options>(result);
  EXPECT_EQ(options.mount_point, "/mnt");
  EXPECT_THAT(options.via, ElementsAre(Endpoint{"127.0.0.1", 6001}, Endpoint{"node7", 6002}));
  EXPECT_THAT(libfuse_options(options, false),
              ElementsAre("default_permissions", "subtype=chordfs", R"(fsname=6001\,node7:6002)", "rw", "noexec"));
  EXPECT_EQ(exit_code(Exit::usage, options.caller), 1);
  EXPECT_EQ(exit_code(Exit::unreachable, options.caller), 32);
}

TEST(MountOptions, OursComeBeforeTheUsersSoThatHisWin) {
  auto options = parsed({"/mnt", "--via", "6001", "-o", "nosuid"});
  EXPECT_THAT(libfuse_options(options, true), ElementsAre("default_permissions", "subtype=chordfs",
                                                          "fsname=chordfs:127.0.0.1:6001", "allow_other", "nosuid"));
}

TEST(MountOptions, AllowRootTakesThePlaceOfAllowOther) {
  auto options = parsed({"/mnt", "--via", "6001", "-o", "allow_root"});
  EXPECT_THAT(libfuse_options(options, true),
              ElementsAre("default_permissions", "subtype=chordfs", "fsname=chordfs:127.0.0.1:6001", "allow_root"));
}

TEST(MountOptions, OthersSeeOnlyRootsMountsUnasked) {
  auto options = parsed({"/mnt", "--via", "6001"});
  EXPECT_THAT(libfuse_options(options, false),
              ElementsAre("default_permissions", "subtype=chordfs", "fsname=chordfs:127.0.0.1:6001"));
}

TEST(MountOptions, MistakeIsOneLineOnStandardError) {
  testing::internal::CaptureStderr();
  EXPECT_EQ(ended({"/mnt", "--via", "0"}), Exit::usage);
  EXPECT_EQ(testing::internal::GetCapturedStderr(),
            "chordfs-mount: --via: '0' is not PORT or HOST:PORT: the port must be from 1 to 65535\n");
  testing::internal::CaptureStderr();
  EXPECT_EQ(ended({"/mnt"}), Exit::usage);
  EXPECT_EQ(testing::internal::GetCapturedStderr(), "chordfs-mount: --via is required (see chordfs-mount --help)\n");
}

TEST(MountOptions, HelpSaysTheExitCodes) {
  testing::internal::CaptureStdout();
  EXPECT_EQ(ended({"--help"}), Exit::ok);
  EXPECT_THAT(testing::internal::GetCapturedStdout(), HasSubstr("5  no peer answered"));
}

TEST(MountOptions, OursAndThoseOfNfsDoNotReachTheKernel) {
  const auto options = parsed({"/mnt", "--via", "6001", "-o", "subdir=a/b/,wait=10min,plain,verbose,nodirsync", "-o",
                               "acl,user_xattr,strictatime,lazytime,intr,tcp,fg,rsize=1,wsize=1,timeo=1,retrans=1"});
  EXPECT_THAT(options.fuse, ElementsAre());
  EXPECT_EQ(options.subdir, "/a/b");
  EXPECT_EQ(options.wait, 600s);
  EXPECT_EQ(options.timeout, 60s);
  EXPECT_EQ(options.write_back, true);
  EXPECT_TRUE(options.plain);
  EXPECT_TRUE(options.verbose);
}

TEST(MountOptions, EachFlagIsSetAndClearedAndThoseOfFuseArePassedOn) {
  const auto passed = [](const std::string& list) {
    return parsed({"/mnt", "--via", "6001", "-o", list.c_str()}).fuse;
  };
  const std::string all = "ro,nosuid,nodev,noexec,sync,dirsync";
  EXPECT_EQ(mount_flags(passed(all)), MS_RDONLY | MS_NOSUID | MS_NODEV | MS_NOEXEC | MS_SYNCHRONOUS | MS_DIRSYNC);
  EXPECT_EQ(mount_flags(passed(all + ",rw,suid,dev,exec,async")), MS_DIRSYNC);
  for (const auto* option : {"allow_other", "auto_unmount", "subtype=x", "max_read=4096"})
    EXPECT_THAT(passed(option), ElementsAre(option));
}

TEST(MountOptions, TheSourceNamesTheSubdirectoryOnce) {
  for (const auto& [source, option] : {std::pair{"n:/d", "rw"}, {"n", "subdir=d"}, {"n:/d", "subdir=/d/"}}) {
    const std::vector<const char*> arguments = {"mount.chordfs", source, "/mnt", "-f", "-n", "-v", "-t",
                                                "chordfs",       "-o",   option};
    const auto options = std::get<Options>(parse_command_line(static_cast<int>(arguments.size()), arguments.data()));
    EXPECT_EQ(options.subdir, "/d");
    EXPECT_TRUE(options.nothing);
    EXPECT_THAT(libfuse_options(options, true), testing::Contains("fsname=n:/d"));
  }
}

TEST(MountOptions, FlagsAreCheckedLikeTheirOptions) {
  EXPECT_TRUE(parsed({"/mnt", "--via", "6001", "--plain"}).plain);
  EXPECT_TRUE(parsed({"/mnt", "--via", "6001", "--verbose"}).verbose);
  for (const auto* wrong : {"--cache-size=15M", "-ocache-size=15M", "-otimeout", "-ofsname=", "-osoft=0", "-oplain=0",
                            "-ononempty=0", "-onodirsync=0", "-oallow_other=0", "-osubdir", "-oring", "--replace"})
    EXPECT_EQ(ended({"/mnt", "--via", "6001", wrong}), Exit::usage) << wrong;
}

}  // namespace
}  // namespace chordfs::mount
