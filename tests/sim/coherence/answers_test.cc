// The cache of leased answers, at moments that are too brief to meet on a ring.
#include "fuse/fs/cache/answers.h"

#include <string>

#include "fuse/fs/cache/kernel_cache.h"
#include "fuse/fs/core/transactions.h"
#include "tests/fuse/fs/leased_client.h"
#include "tests/sim/coherence/lock_bed.h"

namespace chordfs {
namespace {

class LeasedAnswers : public LockBedTest {
 protected:
  wire::Query query_for(const std::string& what) const {
    wire::Query query;
    if (what == "stat" || what == "open") {
      query.mutable_get_inode()->set_ino(file);
      query.mutable_get_inode()->set_open(what == "open");
    } else if (what.starts_with("readdir")) {
      query.mutable_read_dir()->set_dir(dir);
      query.mutable_read_dir()->set_entries_max(10);
      query.mutable_read_dir()->set_plus(what.ends_with("plus"));
    } else {
      query.mutable_lookup()->set_dir(dir);
      query.mutable_lookup()->set_name(what);
      query.mutable_lookup()->set_contents(true);
    }
    return query;
  }
  wire::QueryAnswer answer_to(const wire::Query& query) {
    auto answer = call(far, [&](FileSystem& files) { return files.client().look(0, query); }).value();
    answer.set_lease(client_.lease_stamp(0));
    return answer;
  }
  fs::Answers new_cache() { return {client_, records_, 40'000}; }

  LeasedClient client_{files_of(far).client()};
  fs::DelegatedRecords records_{client_, 0, [](Ino) { return false; }};
};

TEST_F(LeasedAnswers, EndWithARecallOrTheLeaseAlsoWhileInFlight) {
  struct Case {
    const char *asked, *served;
    Ino subject;
  };
  for (const auto& one : {Case{"stat", "stat", file},
                          {"open", "open", file},
                          {"file", "file", file},
                          {"file", "file", dir},
                          {"file", "stat", file},
                          {"file", "open", file},
                          {"absent", "absent", dir},
                          {"readdir", "readdir", dir},
                          {"readdir", "absent", dir},
                          {"readdirplus", "readdir", dir},
                          {"readdirplus", "file", dir},
                          {"readdirplus", "file", file},
                          {"readdirplus", "stat", file},
                          {"readdirplus", "open", file}})
    for (const std::string event : {"nothing", "recall", "recall among many", "lapse", "own change"})
      for (const bool is_in_flight : {false, true}) {
        if (event == "own change" && one.subject == dir) continue;
        auto cache = new_cache();
        const auto happen = [&] {
          wire::Step step;
          step.mutable_set_attr()->set_ino(file);
          if (event == "own change") cache.changed(fs::transaction_of(client_, file, step));
          if (event == "lapse") client_.begin_lease();
          if (event.starts_with("recall")) cache.forget(one.subject);
          for (Ino ino = 2; event.ends_with("many") && ino < 200; ++ino) cache.forget(ino);
        };
        const auto asked = cache.asking();
        const auto answer = answer_to(query_for(one.asked));
        if (is_in_flight) happen();
        cache.keep(query_for(one.asked), answer, asked, 0);
        if (!is_in_flight) happen();
        EXPECT_EQ(cache.find(query_for(one.served)) != nullptr, event == "nothing")
            << one.served << " after " << one.asked << " and " << event << ", in flight: " << is_in_flight;
      }
}

TEST_F(LeasedAnswers, DenyNoNameThatIsBeingCreated) {
  auto cache = new_cache();
  wire::Step step;
  step.mutable_insert()->set_dir(dir);
  step.mutable_insert()->set_name("made");
  const fs::Answers::OwnChange creating(cache, fs::transaction_of(client_, dir, step));
  cache.keep(query_for("readdir"), answer_to(query_for("readdir")), cache.asking(), 0);
  ASSERT_TRUE(cache.find(query_for("absent")));
  EXPECT_FALSE(cache.find(query_for("made")));
}

TEST_F(LeasedAnswers, DenyNoNameOnAPageThatWasNotListed) {
  make(far, dir, "third");
  const auto all = answer_to(query_for("readdir"));
  ASSERT_EQ(all.entries_size(), 3);
  auto first = query_for("readdir"), last = first;
  first.mutable_read_dir()->set_entries_max(1);
  last.mutable_read_dir()->set_after(all.entries(1).cookie());
  auto cache = new_cache();
  for (const auto& page : {last, first, last}) {
    cache.keep(page, answer_to(page), cache.asking(), 0);
    ASSERT_TRUE(cache.find(page));
    EXPECT_FALSE(cache.find(query_for(all.entries(1).name())));
  }
}

TEST_F(LeasedAnswers, EndAPageNeitherBetweenNamesOfOneCookieNorAsTheLastOne) {
  make(far, dir, "third");
  for (const bool is_last : {false, true}) {
    auto query = query_for("readdirplus");
    auto page = answer_to(query);
    page.mutable_entries(1)->set_cookie(page.entries(0).cookie());
    page.set_end(is_last);
    auto cache = new_cache();
    cache.keep(query, page, cache.asking(), 0);
    query.mutable_read_dir()->set_entries_max(1);
    for (const int names : {2, 1}) {
      const auto served = cache.find(query);
      ASSERT_TRUE(served);
      ASSERT_EQ(served->entries_size(), names);
      EXPECT_EQ(served->end(), is_last && names == 1);
      query.mutable_read_dir()->set_after(served->entries(0).cookie());
    }
    if (!is_last) EXPECT_FALSE(cache.find(query));
  }
}

TEST_F(LeasedAnswers, ServeNoQueryThatAsksForMore) {
  auto parent = query_for("stat"), xattrs = parent;
  parent.mutable_get_inode()->set_parent_only(true);
  xattrs.mutable_get_inode()->set_with_xattrs(true);
  for (const auto& [less, more] : {std::pair(parent, query_for("stat")),
                                   {query_for("stat"), xattrs},
                                   {query_for("readdir"), query_for("readdirplus")}}) {
    auto cache = new_cache();
    cache.keep(less, answer_to(less), cache.asking(), 0);
    EXPECT_FALSE(cache.find(more));
  }
}

TEST_F(LeasedAnswers, HoldUpEachRecallAndEachUnleasedMoveUntilTheLastDentryHasExpired) {
  auto cache = new_cache();
  const auto found = answer_to(query_for("file"));
  cache.keep(query_for("file"), found, cache.asking(), 0);
  fs::KernelCache kernel(client_, cache);
  for (int i = 0; i < 3; ++i) {
    ASSERT_EQ(kernel.grant(found.attr(), dir, "file"), 4ms);
    wait(20ms);
    kernel.tidy();
  }
  EXPECT_TRUE(kernel.holds(file));
  EXPECT_FALSE(kernel.follow_move(file, {kRootIno, "moved"}));
  for (const auto ino : {dir, dir, file, file}) EXPECT_FALSE(kernel.recalled(ino));
  EXPECT_FALSE(kernel.holds(file));
  far.run([&](FileSystem&) { return kernel.wait_after_move(file, dir); });
  for (const auto ino : {dir, file}) EXPECT_TRUE(kernel.recalled(ino));
}

}  // namespace
}  // namespace chordfs
