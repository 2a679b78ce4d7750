// A store into a mapped page cannot be refused, so the page is accepted until the mount has drained for a demotion.
#include <gtest/gtest.h>

#include <string>
#include <utility>

#include "tests/sim/handoff/supervised.h"
#include "tools/mirror/roles.h"

namespace chordfs {
namespace {

class NoPrimaries final : public mirror::Primaries {
 public:
  awaitable<Result<void>> connect(wire::Mirror /*mirror*/, mirror::SourceWork /*work*/) override {
    co_return Error{Errc::unavailable, "there is no other ring"};
  }
  void delete_key(const wire::Mirror& /*mirror*/) override {}
};

/// The parameter says whether the mount's worker is restarted after each command.
class MappedPage : public testing::TestWithParam<bool>, public Supervised {
 protected:
  MappedPage() : handle_(open(file)) { files_of(near).work_for_mirror(); }

  /// Stops before the mounts are asked to drain.
  void begin_demotion(mirror::Command command = mirror::Command::demote_force) {
    administer([&](mirror::Site& site) { return mirror::begin_demotion(site, dir, "/dir", command); });
  }
  void demote(Ino which) {
    administer([&](mirror::Site& site) -> awaitable<Result<void>> {
      CO_TRY(const auto left_out, co_await mirror::demote(site, which, "/dir", mirror::Force::yes, [](const auto&) {}));
      EXPECT_TRUE(left_out.empty());
      co_return Result<void>();
    });
  }
  void demote_as_version_04() {
    begin_demotion();
    configure([](wire::RingSettings& settings) {
      settings.mutable_mirrors(0)->set_state(wire::Mirror::DEMOTED);
      settings.mutable_mirrors(0)->clear_demotion();
    });
  }
  void undo_demotion(Ino which) {
    administer([&](mirror::Site& site) -> awaitable<Result<void>> {
      mirror::Worker worker(site, which, {});
      CO_TRY_VOID(co_await mirror::promote(site, worker, which, mirror::Force::yes));
      co_return Result<void>();
    });
  }

  /// The kernel writes the page back of its own accord.
  Errc write_back(const std::string& page) {
    return syscall([&] { return files().write(handle_, 0, Bytes::copy(page), number, Source::mapping); }).code();
  }
  enum class Link : bool { sound, interrupted };
  /// The page stays dirty until the mount drops it.
  void store_into_page(std::string page, Link link = Link::sound) {
    // The write then waits until the mount is sure of its lock again.
    if (link == Link::interrupted) ASSERT_EQ(lock(handle_), Errc::ok);
    dirty_ = std::move(page);
    files().when_pages_are_old([](Ino) {}, [this, link](Ino) { return launder(link); });
  }

  /// Returns the directory of the new name.
  Ino link_elsewhere() {
    const auto other = make(near, kRootIno, "other", kNewDirectory);
    EXPECT_TRUE(syscall([&] { return files().link(file, other, "link"); }));
    EXPECT_EQ(sync(), Errc::ok);
    return other;
  }
  /// The directory stays demoted, but not all mounts have confirmed that.
  void leave_a_mount_out() {
    configure([](wire::RingSettings& settings) { settings.mutable_mirrors(0)->add_unflushed("lost"); });
  }

 private:
  template <class Command>
  void administer(Command command) {
    const auto done = call(near, [&](FileSystem& admin) -> awaitable<Result<void>> {
      NoPrimaries primaries;
      mirror::Site site{ring_client_of(admin), admin, primaries, "test"};
      co_return co_await command(site);
    });
    ASSERT_TRUE(done) << done.error().text();
    if (GetParam()) restart();
    // By then the mount knows what is read-only.
    wait(5s);
  }
  /// Like the kernel's drop, this may end before the write does.
  awaitable<void> launder(Link link) {
    const auto page = std::exchange(dirty_, {});
    if (page.empty()) co_return;
    auto& runtime = files().client().runtime();
    if (link == Link::interrupted) {
      cut_off();
      co_await runtime.sleep(kSessionSureFor);
      heal_after(10ms);
    }
    begin_request(send(page));
    co_await runtime.sleep(1us);
  }
  awaitable<void> send(std::string page) {
    network().options().refuse = [](const SimHost&, const Request& request) {
      return request.header.query().query().has_get_settings() ? Error{Errc::io_error, "refused"} : Result<void>();
    };
    std::ignore = co_await files().write(handle_, 0, Bytes::copy(page), 0, Source::mapping);
    network().options().refuse = {};
  }

  Handle handle_;
  std::string dirty_;
};
INSTANTIATE_TEST_SUITE_P(Restarts, MappedPage, testing::Bool());

TEST_P(MappedPage, IsAcceptedBeforeTheDrain) {
  begin_demotion();
  ASSERT_EQ(pwrite(open(file), "222"), Errc::read_only);
  EXPECT_EQ(write_back("MMM"), Errc::ok);
  demote(dir);
  EXPECT_EQ(read(near), "MMM");
}

TEST_P(MappedPage, IsAcceptedBeforeTheDrainOfASecondDemotion) {
  demote(dir);
  undo_demotion(dir);
  begin_demotion();
  EXPECT_EQ(write_back("MMM"), Errc::ok);
  demote(dir);
  EXPECT_EQ(read(near), "MMM");
}

TEST_P(MappedPage, IsWrittenBackByTheDrainOfEachDemotion) {
  for (const auto* page : {"MMM", "NNN"}) {
    store_into_page(page);
    demote(dir);
    EXPECT_EQ(read(near), page);
    undo_demotion(dir);
  }
}

TEST_P(MappedPage, IsAwaitedByTheDrain) {
  store_into_page("MMM", Link::interrupted);
  demote(dir);
  EXPECT_EQ(read(near), "MMM");
}

TEST_P(MappedPage, IsRefusedAfterTheDrain) {
  demote(dir);
  EXPECT_EQ(write_back("MMM"), Errc::read_only);
  leave_a_mount_out();
  EXPECT_EQ(write_back("MMM"), Errc::read_only);
}

TEST_P(MappedPage, IsRefusedOnceTheDirectoryIsASecondary) {
  demote(dir);
  configure([](wire::RingSettings& settings) {
    settings.mutable_mirrors(0)->set_state(wire::Mirror::SECONDARY);
    settings.mutable_mirrors(0)->clear_demotion();
  });
  EXPECT_EQ(write_back("MMM"), Errc::read_only);
}

TEST_P(MappedPage, IsNotLetInByTheDrainForAnotherDirectory) {
  demote(dir);
  store_into_page("MMM");
  demote(make(near, kRootIno, "other", kNewDirectory));
  EXPECT_EQ(read(near), "111");
}

TEST_P(MappedPage, IsRefusedWhileAnyOfItsNamesIsDemoted) {
  demote(link_elsewhere());
  leave_a_mount_out();
  begin_demotion();
  EXPECT_EQ(write_back("MMM"), Errc::read_only);
  demote(dir);
  undo_demotion(dir);
  EXPECT_EQ(write_back("MMM"), Errc::read_only);
}

TEST_P(MappedPage, IsWrittenBackIfADemotionByVersion04IsRepeated) {
  demote(dir);
  undo_demotion(dir);
  demote_as_version_04();
  store_into_page("MMM");
  demote(dir);
  EXPECT_EQ(read(near), "MMM");
}

TEST_P(MappedPage, IsRefusedWhileADirectoryThatVersion04HasDemotedBecomesASecondary) {
  demote_as_version_04();
  restart();
  begin_demotion(mirror::Command::add);
  EXPECT_EQ(write_back("MMM"), Errc::read_only);
}

TEST_P(MappedPage, OfAnEarlierWorkerIsRefusedInASecondaryWithoutADrain) {
  begin_demotion();
  configure([](wire::RingSettings& settings) { settings.mutable_mirrors(0)->set_state(wire::Mirror::SECONDARY); });
  restart();
  wait(5s);
  EXPECT_EQ(write_back("MMM"), Errc::read_only);
}

}  // namespace
}  // namespace chordfs
