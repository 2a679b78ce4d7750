// The defaults and values of `chordfs-node --help` and packaging/manual/node-toml.md.
#include "daemon/main/options.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <cstdlib>
#include <fstream>

#include "daemon/main/identity_host.h"
#include "tests/proto/keys/keys_of.h"

namespace chordfs {
namespace {

std::expected<NodeOptions, int> parse_words(std::vector<std::string> words, const char* port = "6000") {
  words.insert(words.begin(), {"chordfs-node", port});
  std::vector<char*> argv;
  for (auto& word : words) argv.push_back(word.data());
  return parse_options(static_cast<int>(argv.size()), argv.data());
}

NodeOptions options_from(std::vector<std::string> words) {
  return parse_words(std::move(words)).value();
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

TEST(NodeToml, RefusesValuesJustBeyondEachLimit) {
  const std::string label(64, 'x');
  const std::vector<std::array<std::string, 3>> rows{{"--capacity=", "16M", "15M"},
                                                     {"--memory=", "256M", "255M"},
                                                     {"--zone=", label, label + "x"},
                                                     {"--host=", label, label + "x"},
                                                     {"--split-at=", "2", "1"},
                                                     {"--split-at=", "8192", "8193"},
                                                     {"--arcs=", "65536", "131072"},
                                                     {"--arcs=", "1", "3"},
                                                     {"--positions=", "16", "17"},
                                                     {"--replicas=", "7", "9"},
                                                     {"--replicas=", "1", "2"},
                                                     {"--evict-after=", "1", "0"},
                                                     {"--sweep-every=", "1", "0"},
                                                     {"--quarantine=", "0", "367d"},
                                                     {"--maintenance-on-stop=", "7d", "8d"},
                                                     {"--data=", "/other", "/other/../data/"},
                                                     {"--advertise=", "10.0.0.8", "0.0.0.0"},
                                                     {"--web-name=", "a.example", "a b"},
                                                     {"--peer=", "6001", "6000"}};
  for (const auto& [option, good, bad] : rows) {
    EXPECT_TRUE(parse_words({"--data=/data", option + good}).has_value()) << option;
    EXPECT_TRUE(parse_words({"--data=/data", option + bad}) == std::unexpected(2)) << option;
  }
  for (const auto* other : {"--peer=6001", "--ring=fd5045a9"})
    EXPECT_TRUE(parse_words({"--new-ring", other}) == std::unexpected(2));
  EXPECT_EQ(options_from({"--arcs=65536"}).arc_bits, 16);
  const auto mapped = options_from({"--advertise=203.0.113.8:7000"});
  EXPECT_EQ(mapped.listen.text(), "0.0.0.0:6000");
  EXPECT_EQ(mapped.web.value().text(), "127.0.0.1:16000");
}

TEST(NodeToml, DerivesPathsAndAddressesAsTheManualSays) {
  ::unsetenv("CHORDFS_NOTES");
  const auto usual = options_from({"--advertise=10.0.0.8:7000"});
  EXPECT_TRUE(usual.data.string().ends_with("/chordfs/6000"));
  EXPECT_EQ(usual.notes, usual.data.parent_path().string() + "-notes");
  EXPECT_EQ(usual.memory.total, 2ULL << 30U);
  EXPECT_EQ(usual.entries_max, 8192U);
  EXPECT_FALSE(usual.relaxed);
  const auto set = parse_words({"--advertise=10.0.0.8", "--listen=10.0.0.9", "--web=10.0.0.9", "--web-name=a,b",
                                "--data=a", "--data=b/", "--data=/c"},
                               "6001")
                       .value();
  EXPECT_EQ(set.self.text(), "10.0.0.8:6001");
  EXPECT_EQ(set.listen.text(), "10.0.0.9:6001");
  EXPECT_EQ(set.web.value().text(), "10.0.0.9:16001");
  EXPECT_EQ(set.web_names.size(), 2U);
  EXPECT_EQ(set.further_disks, (std::vector<std::string>{(std::filesystem::current_path() / "b").string(), "/c"}));
  EXPECT_EQ(parse_words({}, "55536").value().web.value().port, 45536);
  for (const auto* wildcard : {"--listen=0.0.0.0", "--listen=::"}) EXPECT_FALSE(parse_words({wildcard}).has_value());
  ::setenv("CHORDFS_QUARANTINE", "7", 1);
  EXPECT_EQ(options_from({}).quarantine, 7s);
  ::unsetenv("CHORDFS_QUARANTINE");
}

TEST(NodeToml, NamesTheHostAfterTheMachineAndItsId) {
  std::array<char, 256> name{};
  ::gethostname(name.data(), name.size() - 1);
  std::string id;
  std::getline(std::ifstream("/etc/machine-id"), id);
  // Nodes of different versions on one machine must agree on it.
  const auto hash = id.empty() ? "" : "-" + Id::hash("chordfs host " + id).hex().substr(0, 6);
  EXPECT_EQ(options_from({}).host, std::string(name.data()).substr(0, 57) + hash);
}

TEST(NodeToml, KeysInTheDataDirectoryStayInUseUnlessOthersAreNamed) {
  const TestDirectory data;
  ASSERT_TRUE(Keyring(data.path() / "keys").keep(TestRing(kRing).founder()));
  ::setenv("CHORDFS_KEYS", data.path().c_str(), 1);
  EXPECT_EQ(directory_of_keys(data.path()), data.path());
  ::unsetenv("CHORDFS_KEYS");
  EXPECT_EQ(directory_of_keys(data.path()), data.path() / "keys");
}

}  // namespace
}  // namespace chordfs
