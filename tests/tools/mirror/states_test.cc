#include "tools/mirror/states.h"

#include <fmt/format.h>
#include <gmock/gmock.h>

#include <fstream>
#include <sstream>

namespace chordfs::mirror {
namespace {

TEST(MirrorStates, TheReadmeHasEveryCommandInEveryState) {
  std::stringstream readme;
  readme << std::ifstream(CHORDFS_MIRROR_README).rdbuf();
  for (std::size_t command = 0; command < kCommandNames.size(); ++command) {
    auto row = fmt::format("\n| `{}` |", kCommandNames.at(command));
    for (std::size_t state = 0; state < kStateNames.size(); ++state) {
      const auto next = transition(static_cast<State>(state), static_cast<Command>(command));
      row += next ? fmt::format(" {} |", kStateNames.at(std::to_underlying(*next))) : " |";
      if (!next) EXPECT_THAT(next.error().context, testing::ContainsRegex("chordfs mirror|read-only already"));
    }
    EXPECT_THAT(readme.str(), testing::HasSubstr(row + "\n"));
  }
}

TEST(MirrorStates, ARecordDecidesBeforeAHold) {
  wire::RingSettings settings;
  settings.add_holds()->mutable_snapshot()->set_dir(7);
  EXPECT_EQ(state_of(settings, 6), State::ordinary);
  EXPECT_EQ(state_of(settings, 7), State::primary);
  settings.add_mirrors()->set_dir(7);
  EXPECT_EQ(state_of(settings, 7), State::demoting);
  settings.mutable_mirrors(0)->set_state(wire::Mirror::SECONDARY);
  EXPECT_EQ(state_of(settings, 7), State::secondary);
}

}  // namespace
}  // namespace chordfs::mirror
