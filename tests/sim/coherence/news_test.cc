// A mount that does not hear of an orphan loses an open file, and an arc that does not hear of a session keeps its
// space.
#include <string>

#include "daemon/node/sessions/leader_news.h"
#include "tests/sim/coherence/lock_bed.h"

namespace chordfs {
namespace {

class NewsOfLeaders : public BedTest {
 protected:
  LeaderNews news_at(RingWorld::Index node) {
    return {files_of(far).client(),
            arcs_at(ring, node % 3),
            {.is_on = [] { return true; },
             .post_to_others =
                 [this](const Request& post) {
                   if (!loses_posts_) other_.receive(post.header.leader_news());
                 },
             .announce_period = [this] { return period_; }}};
  }
  void tick_for(Duration time) {
    for (; time > 0s; time -= 500ms) {
      wait(500ms);
      for (auto* news : {&leader_, &other_}) news->tick();
    }
  }

  bool loses_posts_ = false;
  Duration period_ = 1s;
  RingWorld::Index leads_ = ring.index_of(*ring.leader_of(0));
  LeaderNews leader_ = news_at(leads_), other_ = news_at(leads_ + 1);
};

TEST_F(NewsOfLeaders, ReachesEachNodeAfterLostPostsAndThenEnds) {
  wire::LeaderNews led;
  led.add_orphan_arcs(0);
  const auto pass = [&](int seconds) {
    for (; seconds > 0; --seconds) {
      other_.heard_of(led.orphan_arcs());
      tick_for(1s);
    }
  };
  for (const std::string event : {"orphan", "many orphans", "session", "many sessions", "election", "nothing"}) {
    SCOPED_TRACE(event);
    for (Ino number = 1; number <= (event.starts_with("many") ? 300 : 1); ++number) {
      if (event.contains("orphan")) leader_.announce_orphan(number);
      if (event.contains("session")) leader_.announce_session(number);
    }
    if (event == "election") leader_.began_to_lead(0);
    loses_posts_ = true;
    pass(4);
    loses_posts_ = false;
    pass(7);
    for (const auto* news : {&leader_, &other_}) {
      EXPECT_EQ(!news->orphans().orphans().empty(), event.contains("orphan"));
      EXPECT_EQ(!news->orphans().orphan_arcs().empty(), event == "many orphans");
      EXPECT_EQ(news->concerns(1, Time::min()), event.contains("session") || event == "election");
      EXPECT_EQ(news->concerns(300, Time::min()), event == "many sessions" || event == "election");
      EXPECT_FALSE(news->concerns(1, Time::max()));
    }
    pass(4);
  }
}

TEST_F(NewsOfLeaders, NamesAnUnheardArcOneRenewalBeforeItsOrphansArePurged) {
  period_ = 5s;
  tick_for(leader_.orphan_grace() - 3s);
  EXPECT_EQ(other_.orphans().orphan_arcs_size(), 1);
  EXPECT_TRUE(other_.concerns(1, Time::min()));
  EXPECT_EQ(leader_.orphans().orphan_arcs_size(), 0);
}

}  // namespace
}  // namespace chordfs
