// A call that is in flight when the worker dies happens once, or not at all if it has failed.
#include <map>

#include "tests/sim/handoff/supervised.h"

namespace chordfs {
namespace {

class CallInFlight : public testing::TestWithParam<Supervised::Mode>, public Supervised {
 protected:
  using Change = std::function<awaitable<Result<void>>()>;

  CallInFlight() : Supervised(GetParam()) {}

  void prepare() {
    enter_new_directory();
    const auto took =
        time_of([&] { EXPECT_TRUE(syscall([&] { return files().make(dir, "sub", kNewDirectory, {}); })); });
    EXPECT_EQ(took == 0s, mode == Mode::write_back);
    EXPECT_TRUE(syscall([&] { return files().set_xattr(file, "user.old", "", SetXattr::any); }));
    EXPECT_EQ(sync(), Errc::ok);
    handle_ = open(file);
    // Under a lease a call gets as far as sending its change.
    for (const auto* name : {"file", "new", "sub"}) EXPECT_TRUE(syscall([&] { return files().lookup(dir, name); }));
  }
  /// Describes the directory as another mount sees it.
  std::string tree() {
    std::string text;
    for (const auto* name : {"file", "new", "sub", "made", "lock"})
      if (const auto attr = lookup(near, dir, name))
        text += fmt::format("{} {:o} {} {}; ", name, attr->mode(), attr->nlink(), read(near, name));
    if (lookup(near, dir, "file").value_or(wire::Attr()).ino() != file) return text;
    const auto xattrs = call(near, [&](FileSystem& other) { return other.list_xattrs(file); });
    for (const auto& name : xattrs.value()) text += name;
    return text;
  }
  awaitable<Result<void>> with_attr(std::string name, awaitable<Result<wire::Attr>> change) {
    CO_TRY(const auto attr, co_await std::move(change));
    CO_TRY(const auto found, co_await files().lookup(dir, name));
    EXPECT_EQ(attr.ino(), found.ino());
    co_return Result<void>();
  }
  awaitable<Result<void>> create() {
    CO_TRY(const auto opened, co_await files().create(dir, "made", {}, {}, number));
    co_return co_await files().check_usable(opened.handle);
  }
  awaitable<Result<void>> move(const std::string& to, Rename how) {
    return files().rename(dir, "new", dir, to, how, {}, number);
  }
  /// These wait for the ring.
  std::vector<std::string> synchronous_changes() const {
    if (mode == Mode::write_back) return {"lock file", "link", "noreplace"};
    return {"mkdir", "unlink", "truncate", "dsync write", "dsync append"};
  }

  Handle handle_ = 0;
  const Bytes byte_ = Bytes::copy("X");
  const std::map<std::string, Change> changes_{
      {"mkdir", [this] { return with_attr("made", files().make(dir, "made", kNewDirectory, {}, number)); }},
      {"lock file", [this] { return with_attr("lock", files().make(dir, "lock", {}, {}, number)); }},
      {"create", [this] { return create(); }},
      {"link", [this] { return with_attr("made", files().link(file, dir, "made", number)); }},
      {"unlink", [this] { return files().unlink(dir, "file", number); }},
      {"rmdir", [this] { return files().remove_directory(dir, "sub", number); }},
      {"rename", [this] { return move("file", Rename::plain); }},
      {"noreplace", [this] { return move("made", Rename::no_replace); }},
      {"exchange", [this] { return move("file", Rename::exchange); }},
      {"setxattr", [this] { return files().set_xattr(file, "user.new", "", SetXattr::create, number); }},
      {"removexattr", [this] { return files().remove_xattr(file, "user.old", number); }},
      {"chmod", [this] { return with_attr("file", files().set_attributes(file, {.mode = 0400}, number)); }},
      {"truncate", [this] { return with_attr("file", files().set_attributes(file, {.size = 1}, number)); }},
      {"punch", [this] { return files().allocate(handle_, 0, 2, Allocate::hole, number); }},
      {"zero", [this] { return files().allocate(handle_, 0, 9, Allocate::zero, number); }},
      {"extend", [this] { return files().allocate(handle_, 0, 9, Allocate::extend, number); }},
      {"write", [this] { return files().write(handle_, 0, byte_, number); }},
      {"mapped write", [this] { return files().write(handle_, 0, byte_, number, Source::mapping); }},
      {"dsync write", [this] { return files().write(handle_, 0, byte_, number, Source::synchronous_call); }},
      {"append", [this] { return files().append(handle_, 3, byte_, 0, number); }},
      {"dsync append", [this] { return files().append(handle_, 3, byte_, 0, number, Source::synchronous_call); }}};
};

TEST_P(CallInFlight, HappensOnceAtWhicheverStepTheWorkerDies) {
  prepare();
  const auto unchanged = tree();
  for (const auto& [name, change] : changes_) {
    SCOPED_TRACE(name);
    prepare();
    ASSERT_TRUE(syscall(change));
    const auto expected = tree();
    ASSERT_NE(expected, unchanged);
    prepare();
    EXPECT_TRUE(repeated(change));
    EXPECT_EQ(tree(), expected);
    for (int step = 0;; ++step) {
      prepare();
      const auto before = restarts();
      kill_worker_at(step);
      EXPECT_EQ(name_of(syscall(change).code()), "ok") << step;
      EXPECT_EQ(sync(), Errc::ok) << step;
      kill_worker_at({});
      release(handle_);
      EXPECT_EQ(tree(), expected) << step;
      if (restarts() > before) continue;
      EXPECT_GT(step, 2);
      break;
    }
  }
}

TEST_P(CallInFlight, DoesNotUndoWhatAnotherMountDidAfterSeeingIt) {
  for (const auto* name : {"chmod", "truncate", "punch", "zero", "extend", "write", "mapped write", "dsync write"}) {
    SCOPED_TRACE(name);
    prepare();
    const auto result = begin(changes_.at(name));
    ASSERT_TRUE(runs_to_its_end());
    write(near, "later");
    set(near, {.mode = 0600});
    restart();
    answer();
    EXPECT_TRUE(*result);
    EXPECT_EQ(sync(), Errc::ok);
    EXPECT_EQ(read(near), "later");
    EXPECT_EQ(stat().mode(), 0600U);
  }
}

TEST_P(CallInFlight, ACopyIsAnsweredWithItsLengthAtWhicheverStepTheWorkerDies) {
  // The copy extends its own source, so a second one would find more to copy.
  constexpr std::uint64_t kBytes = 100'000;
  const auto copy = [&] { return files().copy(handle_, 0, handle_, 4 * kBytes, 2 * kBytes, number); };
  // In the first round the workers die just before they would answer.
  for (int step = -1;; ++step) {
    enter_new_directory();
    file = store("large", kBytes);
    EXPECT_EQ(sync(), Errc::ok);
    handle_ = open(file);
    const auto before = restarts();
    if (step >= 0) kill_worker_at(step);
    EXPECT_EQ((step < 0 ? repeated(copy) : syscall(copy)).value_or(0), kBytes) << step;
    EXPECT_EQ(sync(), Errc::ok) << step;
    kill_worker_at({});
    EXPECT_EQ(stat().size(), 5 * kBytes) << step;
    release(handle_);
    if (restarts() > before) continue;
    EXPECT_GT(step, 2);
    break;
  }
}

TEST_P(CallInFlight, DoesNotHappenOnceItsProgramIsKilled) {
  prepare();
  const auto unchanged = tree();
  for (const auto& name : synchronous_changes()) {
    SCOPED_TRACE(name);
    prepare();
    cut_off();
    const auto result = begin(changes_.at(name));
    ASSERT_FALSE(runs_to_its_end(100ms));
    files().abandon(number);
    kill_worker();
    network().heal();
    answer();
    EXPECT_FALSE(*result);
    EXPECT_EQ(sync(), Errc::ok);
    EXPECT_EQ(tree(), unchanged);
  }
}

TEST_P(CallInFlight, DoesNotHappenOnceTheNextWorkerHasFailedIt) {
  prepare();
  const auto unchanged = tree();
  for (const auto& name : synchronous_changes()) {
    if (name.starts_with("dsync")) continue;  // Writes have a test of their own.
    SCOPED_TRACE(name);
    prepare();
    cut_off();
    const auto result = begin(changes_.at(name));
    ASSERT_FALSE(runs_to_its_end(100ms));
    restart();
    answer();
    EXPECT_FALSE(*result);
    reconnect();
    EXPECT_EQ(sync(), Errc::ok);
    EXPECT_EQ(tree(), unchanged);
  }
}

INSTANTIATE_TEST_SUITE_P(Sim, CallInFlight, testing::Values(Supervised::Mode::write_back, Supervised::Mode::dirsync));

TEST_F(RestartWithDirsync, AWriteThatTheNextWorkerHasFailedDoesNotHappen) {
  for (const bool appends : {false, true}) {
    enter_new_directory();
    const auto handle = open_as_writer();
    cut_off();
    const auto result = begin([&] {
      return appends ? files().append(handle, 3, Bytes::copy("X"), 0, number, Source::synchronous_call)
                     : files().write(handle, 0, Bytes::copy("X"), number, Source::synchronous_call);
    });
    ASSERT_FALSE(runs_to_its_end(100ms));
    restart();
    answer();
    EXPECT_FALSE(*result);
    reconnect();
    EXPECT_EQ(read(near), "111");
  }
}

TEST_F(RestartWithDirsync, ARepeatedWriteThatWasLostInAConflictFails) {
  for (const auto source : {Source::call, Source::mapping}) {
    enter_new_directory();
    const auto handle = open_as_writer();
    ASSERT_EQ(pwrite(handle, "old"), Errc::ok);
    const auto result = begin([&] { return files().write(handle, 0, Bytes::copy("X"), number, source); });
    ASSERT_TRUE(runs_to_its_end(0s));
    kill_worker();
    write(near, "theirs");
    restart();
    wait(5s);
    answer();
    EXPECT_EQ(result->code(), Errc::io_error);
    EXPECT_EQ(read(near), "theirs");
    EXPECT_NE(sync(), Errc::ok);
  }
}

TEST_F(RestartWithDirsync, ThePagesOfARepeatedWriteDoNotOutlastTheLease) {
  const auto handle = open_as_writer();
  begin([&] { return files().write(handle, 0, Bytes::copy("X"), number); });
  ASSERT_TRUE(runs_to_its_end());
  restart();
  wait(5s);
  const auto dropped = watch_pages();
  answer();
  cut_off();
  wait(5s);
  EXPECT_TRUE(dropped->contains(file));
}

TEST_F(RestartWithDirsync, ACallIsNotMadeAgainAfterItsSessionHasExpired) {
  configure([](auto& settings) { settings.set_session_timeout_seconds(100); });
  for (const auto* name : {"file", "new"}) ASSERT_TRUE(syscall([&] { return files().lookup(dir, name); }));
  lose_replies();
  begin([&] { return files().rename(dir, "new", dir, "file", Rename::exchange, {}, number); });
  ASSERT_FALSE(runs_to_its_end(100ms));
  kill_worker();
  wait(120s);
  ASSERT_EQ(read(near), "222");
  network().heal();
  answer();
  EXPECT_EQ(read(near), "222");
}

TEST_F(RestartWithDirsync, ACallOfUnknownOutcomeFailsWithEioAndIsNotMadeAgain) {
  lose_replies();
  const auto result = begin([&] { return files().rename(dir, "new", dir, "file", Rename::exchange, {}, number); });
  ASSERT_FALSE(runs_to_its_end(100ms));
  restart();
  reconnect();
  answer();
  EXPECT_EQ(result->code(), Errc::io_error);
  EXPECT_EQ(read(near), "222");
}

TEST_F(RestartWithDirsync, ARefusedCallIsNotTakenForDone) {
  kill_worker_at(1);
  const auto result = begin([&] { return files().set_xattr(file, "user.a", "", SetXattr::replace, number); });
  answer();
  EXPECT_EQ(restarts(), 1U);
  EXPECT_EQ(result->code(), Errc::no_attribute);
}

TEST_F(RestartWithDirsync, AnUnlinkWithAnOutdatedPlanIsPlannedAgain) {
  ASSERT_EQ(rename(near, "new", "file"), Errc::ok);
  kill_worker_at(1);
  EXPECT_TRUE(syscall([&] { return files().unlink(dir, "file", number); }));
  EXPECT_EQ(restarts(), 1U);
  EXPECT_EQ(read(near), "not_found");
}

TEST_F(Restart, ALockFileThatAnotherHostHasTakenMeanwhileIsNotGranted) {
  for (const bool is_refused_before : {false, true}) {
    enter_new_directory();
    cut_off();
    const auto result = begin([&] { return files().rename(dir, "new", dir, "owner", Rename::no_replace, {}, number); });
    ASSERT_FALSE(runs_to_its_end(100ms));
    kill_worker();
    make(near, dir, "owner");
    network().heal();
    start_worker();
    if (is_refused_before) {
      wait(2s);
      restart();
    }
    answer();
    EXPECT_FALSE(*result) << is_refused_before;
    EXPECT_EQ(read(near, "owner"), "");
    sync();
  }
}

TEST_F(RestartWithDirsync, TheFastPathDoesNotTakeAnAppendAgain) {
  const auto handle = open_as_writer();
  const auto bytes = Bytes::copy("X");
  const auto append_call = number + 1;
  begin([&] { return files().append(handle, 3, bytes, 0, number); });
  ASSERT_TRUE(runs_to_its_end());
  restart();
  for (int i = 0; i < 3; ++i, wait(100ms)) ASSERT_EQ(append(handle, "a"), Errc::ok);
  EXPECT_FALSE(files().try_write(handle, 7, bytes, Placing::at_end, append_call));
  EXPECT_TRUE(files().try_write(handle, 7, Bytes::copy("b"), Placing::at_end));
  EXPECT_EQ(read(near), "111Xaaab");
}

}  // namespace
}  // namespace chordfs
