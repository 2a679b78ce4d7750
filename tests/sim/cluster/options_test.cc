// The defaults and values of packaging/manual/node-toml.md.
#include "daemon/main/options.h"

#include <gtest/gtest.h>

#include <cstdlib>

namespace chordfs {
namespace {

NodeOptions options_from(std::vector<std::string> words) {
  words.insert(words.begin(), {"chordfs-node", "6000", "--data=/data"});
  std::vector<char*> argv;
  for (auto& word : words) argv.push_back(word.data());
  return parse_options(static_cast<int>(argv.size()), argv.data()).value();
}

TEST(NodeToml, HasTheDefaultsOfTheManualAndTakesOtherValues) {
  for (const auto* name : {"NOTIFY_SOCKET", "CHORDFS_QUARANTINE", "CHORDFS_JOIN_WAIT"}) ::unsetenv(name);
  const auto times = [](const NodeOptions& set) {
    return std::vector<Duration>{set.evict_after, set.maintenance_on_stop, set.sweep_every, set.quarantine,
                                 set.join_wait};
  };
  EXPECT_EQ(times(options_from({})), (std::vector<Duration>{60s, 0s, 10min, 7 * 24h, 30s}));
  EXPECT_EQ(times(options_from(
                {"--evict-after=1", "--maintenance-on-stop=2", "--sweep-every=3", "--quarantine=4", "--join-wait=5"})),
            (std::vector<Duration>{1s, 2s, 3s, 4s, 5s}));
  ::setenv("NOTIFY_SOCKET", "unused", 1);
  EXPECT_EQ(options_from({}).maintenance_on_stop, 15min);
  ::unsetenv("NOTIFY_SOCKET");

  EXPECT_EQ(options_from({}).listen.text(), "127.0.0.1:6000");
  const auto shared = options_from({"--listen=10.0.0.8", "--peers=10.0.0.7:6000,10.0.0.8:6000"});
  EXPECT_EQ(shared.peers.size(), 1U);
  EXPECT_EQ(shared.web.value().text(), "127.0.0.1:16000");
  for (const auto* off : {"--web=off", "--web=false"}) EXPECT_FALSE(options_from({off}).web);
}

}  // namespace
}  // namespace chordfs
