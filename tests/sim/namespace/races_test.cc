// Another host changes a name between a call's lookups, its transaction and its answer.
#include "tests/sim/namespace/name_bed.h"

namespace chordfs {
namespace {

class NameRaces : public NameTest {
 protected:
  NameRaces() : NameTest({.arc_bits = 1, .keep_deleted = 0s}) { wait(12s); }
  void TearDown() override { far.die(); }

  static bool is_change(const wire::Request& request) { return request.has_transaction(); }
  static bool is_lookup(const wire::Request& request) { return request.query().query().has_lookup(); }
  void start_rename(const Place& from, const Place& to, Rename how = Rename::plain) {
    start(far, code_, [=](FileSystem& files) { return files.rename(from.dir, from.name, to.dir, to.name, how); });
  }
  std::string_view result() {
    let_pass();
    far.wait();
    return name_of(code_);
  }
  /// The inode lies in arc 1, which is checked before the name in arc 0.
  Ino remote_directory(const Place& place) {
    for (;;) {
      const auto name = fresh_name();
      const auto ino = make(near, there_, name, kNewDirectory);
      if (files_of(near).client().arc_of_ino(ino) != 1) continue;
      EXPECT_EQ(move(near, {there_, name}, place), Errc::ok);
      return ino;
    }
  }

  const Ino here_ = directory_in(0), there_ = directory_in(1);
  Errc code_{};
};

TEST_F(NameRaces, ACallGoesOnHoweverOftenItIsOvertaken) {
  for (const std::string how : {"unlink", "source", "target", "passing target"}) {
    SCOPED_TRACE(how);
    const Place from{here_, fresh_name()}, to{here_, fresh_name()};
    const auto& contended = how.ends_with("target") ? to : from;
    make(near, here_, from.name);
    if (how == "unlink")
      start(far, code_, [&](FileSystem& files) { return files.unlink(from.dir, from.name); });
    else
      start_rename(from, to);
    for (int round = 0; round < 10; ++round) {
      stop_at(is_change);
      make(near, here_, "next");
      ASSERT_EQ(move(near, {here_, "next"}, contended), Errc::ok);
      stop_at(is_lookup);
      if (how == "passing target") ASSERT_EQ(remove(near, to), Errc::ok);
    }
    EXPECT_EQ(result(), "ok");
    EXPECT_EQ(ino_at(near, from), 0U);
  }
}

TEST_F(NameRaces, AFileThatMovesBetweenTheLookupsOfARenameIsNotTakenForAHardLink) {
  for (const auto how : {Rename::plain, Rename::no_replace, Rename::exchange})
    for (const bool has_other_name : {false, true}) {
      SCOPED_TRACE(testing::Message() << std::to_underlying(how) << has_other_name);
      const Place from{here_, fresh_name()}, to{directory_in(1), "to"};
      const auto ino = make(near, to.dir, to.name);
      if (has_other_name) ASSERT_EQ(link(near, ino, {here_, fresh_name()}), Errc::ok);
      // The mount remembers the file under both names.
      ASSERT_EQ(ino_at(far, to), ino);
      ASSERT_EQ(move(near, to, from), Errc::ok);
      ASSERT_EQ(ino_at(far, from), ino);
      start_rename(from, to, how);
      stop_at([dir = to.dir](const wire::Request& request) {
        const auto& query = request.query().query();
        return query.lookup().dir() == dir || query.read_dir().dir() == dir;
      });
      ASSERT_EQ(move(near, from, to), Errc::ok);
      EXPECT_EQ(result(), "not_found");
    }
}

TEST_F(NameRaces, AHardLinkThatIsRenamedInTheJournalStillCounts) {
  const auto ino = make(far, dir, "first");
  ASSERT_EQ(link(far, ino, {dir, "second"}), Errc::ok);
  ASSERT_TRUE(gets_delegation(dir));
  hold_journal(1s);
  ASSERT_EQ(move(far, {dir, "second"}, {dir, "third"}), Errc::ok);
  EXPECT_EQ(move(far, {dir, "first"}, {dir, "third"}), Errc::ok);
  EXPECT_EQ(ino_at(near, {dir, "first"}), ino);
}

TEST_F(NameRaces, ALookupThatOutlastsTheCloseOfItsFileShowsTheLastMode) {
  const Place place{here_, "moved"};
  const auto ino = make(far, there_, "file");
  ASSERT_EQ(move(far, {there_, "file"}, place), Errc::ok);
  ASSERT_EQ(ino_at(far, place), ino);
  // This recalls the name. The mount remembers its inode, and asks for that beside the next lookup.
  ASSERT_EQ(move(near, place, {here_, "away"}), Errc::ok);
  ASSERT_EQ(move(near, {here_, "away"}, place), Errc::ok);
  const auto handle = open_for_caching(ino);
  ASSERT_EQ(pwrite(far, handle, "222"), Errc::ok);
  setattr(far, ino, {.mode = 0123});
  hold(is_lookup, Errc::timed_out, &far.host());
  std::uint32_t mode = 0;
  far.begin([&](FileSystem& files) -> awaitable<void> {
    mode = (co_await files.lookup(place.dir, place.name)).value().mode();
  });
  wait(10ms);
  ASSERT_GT(held, 0);
  start(far, code_, [&](FileSystem& files) -> awaitable<Result<void>> {
    co_await files.release(handle);
    co_return Result<void>();
  });
  wait(100ms);
  EXPECT_EQ(result(), "ok");
  EXPECT_EQ(mode, 0123U);
}

TEST_F(NameRaces, NoErrorComesFromTheInodeThatANameHadBefore) {
  for (const std::string how : {"not empty", "immutable", "ancestor"}) {
    const Place place{here_, fresh_name()};
    const auto old = remote_directory(place);
    if (how == "not empty") make(near, old, "entry");
    ASSERT_EQ(ino_at(far, place), old);
    ASSERT_EQ(move(near, place, {here_, fresh_name()}), Errc::ok);
    if (how == "immutable") setattr(near, old, {.flags = kFlagImmutable});
    make(near, here_, place.name, kNewDirectory);
    EXPECT_EQ(how == "ancestor" ? move(far, place, {old, "moved"}) : rmdir(far, place), Errc::ok) << how;
  }
}

TEST_F(NameRaces, AnExchangeMakesNoLoopThroughEitherDirectory) {
  for (const bool is_source : {false, true}) {
    const Place parent{here_, fresh_name()}, outer{here_, fresh_name()}, inner{remote_directory(parent), "inner"};
    const auto above = remote_directory(outer);
    remote_directory(inner);
    start_rename(is_source ? outer : inner, is_source ? inner : outer, Rename::exchange);
    stop_at(is_change);
    ASSERT_EQ(move(near, parent, {above, "parent"}), Errc::ok);
    EXPECT_EQ(result(), "invalid") << is_source;
  }
}

TEST_F(NameRaces, ADirectoryIsNotMovedIntoARemovedOne) {
  const Place from{here_, "from"}, parent{here_, "parent"};
  const auto moved = remote_directory(from);
  start_rename(from, {remote_directory(parent), "to"});
  stop_at(is_change);
  ASSERT_EQ(rmdir(near, parent), Errc::ok);
  EXPECT_EQ(result(), "not_found");
  EXPECT_EQ(ino_at(near, from), moved);
}

TEST_F(NameRaces, ANewNameThatIsGoneBeforeTheAnswerWasMadeAllTheSame) {
  files_of(far).client().set_timeout(kNoTimeout);
  network().options().serves_refused = true;
  const auto linked = make(near, there_, "file");
  std::map<std::string, Errc> codes;
  hold([](const wire::Request& request) { return request.transaction().transaction().parts_size() > 1; },
       Errc::timed_out, &far.host());
  start(far, codes["link"], [&](FileSystem& files) { return files.link(linked, kRootIno, "link"); });
  for (const auto* name : {"a", "b", "c", "d"})
    start(far, codes[name], [name](FileSystem& files) { return files.make(kRootIno, name, kNewDirectory, {}); });
  wait(1s);
  ASSERT_GT(std::ranges::count_if(codes, [](const auto& one) { return one.second == Errc::cancelled; }), 1);
  ASSERT_EQ(remove(near, {there_, "file"}), Errc::ok);
  for (const auto& [name, code] : codes) ASSERT_EQ((name == "link" ? remove : rmdir)(near, {kRootIno, name}), Errc::ok);
  wait(60s);
  ASSERT_EQ(getattr(near, linked).code(), Errc::bad_handle);
  result();
  for (const auto& [name, code] : codes) EXPECT_EQ(code, Errc::ok) << name;
}

TEST_F(NameRaces, ADentryThatTheKernelHasMovedExpiresBeforeItsDirectoryChanges) {
  for (const ArcNumber arc : {0U, 1U})
    for (const bool is_source : {false, true}) {
      const Place cached{directory_in(0), "cached"}, other{directory_in(arc), "other"};
      for (const auto& place : {cached, other}) make(far, place.dir, place.name);
      ASSERT_TRUE(getattr(near, other.dir));
      wait(1s);
      ASSERT_EQ(files_of(far).entry_timeout(lookup(far, cached.dir, cached.name).value(), cached.dir, cached.name),
                4ms);
      const auto took = time_of([&] {
        EXPECT_EQ(move(far, is_source ? cached : other, is_source ? other : cached, Rename::exchange), Errc::ok);
        make(near, other.dir, "made");
      });
      EXPECT_GE(took, 4ms + 2 * 10ms) << arc << is_source;
    }
}

}  // namespace
}  // namespace chordfs
