#include "fuse/mount/caller/rights.h"

#include <gtest/gtest.h>
#include <linux/capability.h>
#include <unistd.h>

#include <thread>

#include "proto/wire/posix/inode_flags.h"

namespace chordfs::mount {
namespace {

constexpr std::uint64_t kOverOwners = 1ULL << CAP_FOWNER, kOverFlags = 1ULL << CAP_LINUX_IMMUTABLE;
constexpr auto kAll = "         0          0 4294967295\n";

wire::Attr file_of(std::uint32_t uid, std::uint32_t gid) {
  wire::Attr attr;
  attr.set_uid(uid);
  attr.set_gid(gid);
  return attr;
}

Rights user(std::uint32_t uid, std::uint64_t capabilities = 0) {
  return {.uid = uid, .capabilities = capabilities, .first_namespace = true, .uid_map = kAll, .gid_map = kAll};
}

TEST(Rights, AnOwnerSetsFlagsButNotThoseThatHoldForRoot) {
  EXPECT_TRUE(may_change_flags(user(7), file_of(7, 7), kFlagNoDump));
  EXPECT_FALSE(may_change_flags(user(7), file_of(7, 7), kFlagImmutable));
  EXPECT_FALSE(may_change_flags(user(7), file_of(7, 7), kFlagAppend | kFlagNoDump));
  EXPECT_FALSE(may_change_flags(user(7), file_of(0, 0), 0));
  EXPECT_FALSE(may_change_flags(user(7, kOverFlags), file_of(0, 0), kFlagImmutable));
  EXPECT_TRUE(may_change_flags(user(0, kOverFlags | kOverOwners), file_of(7, 7), kFlagImmutable));
}

TEST(Rights, RootOfAContainerWithoutTheCapabilityIsRefused) {
  EXPECT_FALSE(may_change_flags(user(0, kOverOwners), file_of(0, 0), kFlagImmutable));
}

TEST(Rights, RootOfAUserNamespaceCountsForItsOwnUsersOnly) {
  Rights rights{.uid = 1000,
                .capabilities = kOverOwners | kOverFlags,
                .first_namespace = false,
                .uid_map = "0 1000 1\n1 100000 65536\n",
                .gid_map = "0 1000 1\n1 100000 65536\n"};
  EXPECT_TRUE(may_change_flags(rights, file_of(100005, 100005), kFlagNoDump));
  EXPECT_FALSE(may_change_flags(rights, file_of(100005, 5), kFlagNoDump));
  EXPECT_FALSE(may_change_flags(rights, file_of(1001, 100005), kFlagNoDump));
  EXPECT_FALSE(may_change_flags(rights, file_of(0, 0), kFlagNoDump));
  EXPECT_FALSE(may_change_flags(rights, file_of(1000, 1000), kFlagImmutable));
}

TEST(Rights, CapabilitiesAreThoseOfWhoCalled) {
  const auto status = "Name:\tUid: 5\nUid:\t1\t2\t3\t4\nCapInh:\t00\nCapEff:\t000001ffffffffff\n";
  EXPECT_EQ(capabilities_in(status, 4), 0x1ffffffffffU);
  EXPECT_EQ(capabilities_in(status, 1), 0U);
  EXPECT_EQ(capabilities_in("", 0), 0U);
}

TEST(Rights, ThisProcessIsSomebodyAndNobodyIsNot) {
  EXPECT_FALSE(rights_of(gettid(), geteuid()).uid_map.empty());
  EXPECT_EQ(rights_of(0, 0).capabilities, 0U);
}

TEST(Rights, OnlyACapabilityThatCoversTheFileOverridesPermissions) {
  wire::Attr file;
  file.set_uid(5);
  Rights rights{.uid = 7, .capabilities = 1ULL << CAP_DAC_OVERRIDE, .uid_map = {}, .gid_map = {}, .is_known = true};
  EXPECT_FALSE(overrides_permissions(rights, file, W_OK));
  rights.shares_user_namespace = true;
  EXPECT_TRUE(overrides_permissions(rights, file, W_OK));
  rights.capabilities = 1ULL << CAP_DAC_READ_SEARCH;
  EXPECT_TRUE(overrides_permissions(rights, file, R_OK));
  EXPECT_FALSE(overrides_permissions(rights, file, R_OK | W_OK));
  rights.capabilities = kOverOwners;
  EXPECT_FALSE(overrides_permissions(rights, file, R_OK));
}

Rights process(std::uint32_t uid, std::uint64_t capabilities, int pid_namespaces) {
  auto rights = user(uid, capabilities);
  rights.pid_namespaces = pid_namespaces;
  return rights;
}

TEST(Rights, RootControlsAMountOnlyWithTheCapabilityInItsUserNamespace) {
  constexpr std::uint64_t kAdmin = 1ULL << CAP_SYS_ADMIN;
  for (const auto& mount : {process(0, kAdmin, 1), process(7, 0, 1)}) {
    auto caller = process(0, kAdmin, 2);
    EXPECT_TRUE(may_control(caller, mount));
    caller.uid_map = "0 0 1\n";
    EXPECT_FALSE(may_control(caller, mount));
    EXPECT_FALSE(may_control(process(0, ~kAdmin, 1), mount));
    EXPECT_FALSE(may_control(process(0, kAdmin, 0), mount));
  }
}

TEST(Rights, AUserControlsTheirMountButNotFromAContainer) {
  EXPECT_TRUE(may_control(process(7, 0, 1), process(7, 0, 1)));
  EXPECT_FALSE(may_control(process(7, 0, 2), process(7, 0, 1)));
  EXPECT_FALSE(may_control(process(8, 0, 1), process(7, 0, 1)));
  EXPECT_TRUE(may_control(own_rights(), own_rights()) || geteuid() == 0);
}

TEST(Rights, AnUnseenRootIsAdmittedOnlyWhereProcHidesProcesses) {
  const Rights unseen{.uid = 0, .uid_map = {}, .gid_map = {}};
  const auto init = process(0, 0, 1), users_mount = process(7, 0, 1), init_of_a_user = process(0, 0, 0);
  EXPECT_TRUE(is_hidden_root(unseen, users_mount, unseen));
  EXPECT_FALSE(is_hidden_root(unseen, users_mount, init));
  EXPECT_FALSE(is_hidden_root(unseen, users_mount, init_of_a_user));
  EXPECT_FALSE(is_hidden_root(unseen, init, unseen));
  EXPECT_FALSE(is_hidden_root(process(8, 0, 0), users_mount, unseen));
}

TEST(Rights, AThreadBelongsToItsProcess) {
  std::thread([] { EXPECT_EQ(process_of(gettid()), getpid()); }).join();
}

}  // namespace
}  // namespace chordfs::mount
