#include "proto/base/process/config_file.h"

#include <gmock/gmock.h>

namespace chordfs {
namespace {

/// Returns the options as "NAME=VALUE;", or the error.
std::string options_in(std::string_view text) {
  const auto config = parse_config(text);
  if (!config) return config.error().context;
  std::string all;
  for (const auto& option : config->options) all += option.name + "=" + option.value + ";";
  return all;
}

TEST(ConfigFile, ReadsTheSameHoweverItWasSaved) {
  for (const auto* text : {
           "port = 6000\nzone = \"München #4\"\n",
           "\xef\xbb\xbfport = 6000\r\nzone = \"München #4\"\r\n",
           "port=6000\rzone='München #4' # The \"rack\".",
           "# Gr\xfc\xdf\n\tport\u00a0=\u00a06000  \nzone = “München #4”\n",
           "\"port\" = 6000 # six\nzone = \"M\\u00fcnchen #4\"",
           "port = 6000\nzone = \"\"\"\nMünchen #4\"\"\"\n",
       })
    EXPECT_EQ(options_in(text), "port=6000;zone=München #4;") << text;
}

TEST(ConfigFile, JoinsTheElementsOfLists) {
  EXPECT_EQ(options_in("peer = [\n  \"a\", # first\n  6001,\n]\nport = 1"), "peer=a,6001;port=1;");
  EXPECT_EQ(options_in("peer = [a:1,\n 'b:2']"), "peer=a:1,b:2;");
  EXPECT_EQ(options_in("peer = [fd00::7]:6000"), "peer=[fd00::7]:6000;");
}

TEST(ConfigFile, KeepsWhatEarlierReleasesAccepted) {
  EXPECT_EQ(options_in("[default]\n; old\nx\nlisten = 10.0.0.8 # bare\nverbose\nzone = `a b`\ndata = \"/a\\q\""),
            "listen=10.0.0.8;verbose=true;zone=a b;data=/a\\q;");
  for (const std::string id : {"00123456", "1234e567", "1.10"})
    EXPECT_EQ(options_in("ring = " + id), "ring=" + id + ";");
}

TEST(ConfigFile, NamesTheLineOfWhatIsAmbiguous) {
  EXPECT_EQ(options_in("\nport = 1\nport = 2"), "3: port is already set in line 2: remove one of the two");
  EXPECT_THAT(options_in("port = 1\n[node]"), testing::StartsWith("2: [node] begins a section"));
  EXPECT_THAT(options_in("peer = [\"a\",\nport = 1"), testing::StartsWith("1: the ] of this list is missing"));
  EXPECT_THAT(options_in(std::string("\xff\xfep\0o\0", 6)), testing::HasSubstr("UTF-16"));
  const auto config = parse_config("port = 1\nzone = \"open\nport = 2").value();
  EXPECT_EQ(config.value_of("port"), "1");
  EXPECT_THAT(config.warnings,
              testing::ElementsAre(testing::StartsWith("2: a quote"), testing::StartsWith("3: port is")));
}

}  // namespace
}  // namespace chordfs
