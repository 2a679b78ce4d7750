#include "daemon/web/page.h"

#include <gmock/gmock.h>

namespace chordfs {

TEST(Page, PolicyAllowsOnlyWhatStandsInIt) {
  // As `printf hello | openssl dgst -sha256 -binary | base64` says.
  const auto policy = policy_of("<style>hello</style><script>hello</script>");
  EXPECT_THAT(policy, testing::HasSubstr("script-src 'sha256-LPJNul+wow4m6DsqxbninhsWHlwfp0JecwQzYpOLmCQ=';"));
  EXPECT_THAT(policy, testing::HasSubstr("style-src 'sha256-LPJNul+wow4m6DsqxbninhsWHlwfp0JecwQzYpOLmCQ=';"));
  EXPECT_THAT(policy, testing::StartsWith("default-src 'none';"));
}

TEST(Page, TakesNothingFromElsewhere) {
  for (const auto* word : {"src=", "@import", "innerHTML", "insertAdjacentHTML", "document.write", "eval("})
    EXPECT_FALSE(kPage.contains(word)) << word;
}

}  // namespace chordfs
