#include "proto/base/text/quantities.h"

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <rapidcheck/gtest.h>

#include "proto/base/text/printable.h"
#include "proto/base/text/words.h"

namespace chordfs {
namespace {

using ::testing::HasSubstr;

template <class T>
std::string why_refused(const Result<T>& result) {
  return result ? "it was accepted" : result.error().context;
}

TEST(Size, IsReadAsPeopleTypeIt) {
  constexpr std::uint64_t kGibibyte = 1U << 30U;
  for (const auto* text :
       {"1.5G", "1.50 GiB", "1.5gb", " 1536M\r\n", "01536M", "+1.5Gi", "1610612736 bytes", "0x60000000"})
    EXPECT_EQ(parse_size(text).value_or(0), kGibibyte * 3 / 2) << text;
  EXPECT_EQ(parse_size("0500G").value_or(0), 500 * kGibibyte);
  EXPECT_EQ(parse_size("0.0001K").value_or(0), 1U) << "0 would mean no limit";
  EXPECT_EQ(parse_count("1.5M").value_or(0), 1'500'000U);
  EXPECT_EQ(parse_count("2Ki").value_or(0), 2048U);
}

TEST(Size, RefusalNamesItsCause) {
  EXPECT_THAT(why_refused(parse_size("1,5T")), HasSubstr("comma"));
  EXPECT_THAT(why_refused(parse_size("-1")), HasSubstr("negative"));
  EXPECT_THAT(why_refused(parse_size("1.5")), HasSubstr("needs a unit"));
  EXPECT_THAT(why_refused(parse_size("16E")), HasSubstr("too large"));
  EXPECT_THAT(why_refused(parse_size("")), HasSubstr("number is missing"));
  for (const auto* text : {"5X", "1G1M", "1e3", "10%"})
    EXPECT_THAT(why_refused(parse_size(text)), HasSubstr("units")) << text;
}

RC_GTEST_PROP(Size, IsTheNumberTimesItsUnit, (std::uint16_t number)) {
  const auto power = *rc::gen::inRange(1U, 5U);
  const auto text =
      fmt::format("{:0{}}.25{}{}{}", number, *rc::gen::inRange(1, 9), *rc::gen::element<std::string>("", " "),
                  *rc::gen::element<std::string>(std::string(1, std::string("?kmgt")[power]),
                                                 std::string(1, std::string("?KMGT")[power])),
                  *rc::gen::element<std::string>("", "B", "iB", "b"));
  RC_ASSERT(parse_size(text).value() == ((4 * std::uint64_t{number}) + 1) << ((10 * power) - 2));
}

TEST(Duration, IsReadAsPeopleTypeIt) {
  for (const auto* text : {"1h30m", "90min", "1.5H", "1 hour 30 minutes", "5400 s", "090m"})
    EXPECT_EQ(parse_duration(text).value_or(std::chrono::seconds()).count(), 5400) << text;
  for (const auto* text : {"7 days", "1w", "weekly", "168H"})
    EXPECT_EQ(parse_duration(text).value_or(std::chrono::seconds()).count(), 7 * 86400) << text;
  EXPECT_EQ(parse_duration("060", BareNumber::seconds).value().count(), 60);
  EXPECT_EQ(parse_duration("0").value().count(), 0);
}

TEST(Duration, RefusalNamesItsCause) {
  for (const auto* text : {"30", "1h30"}) EXPECT_THAT(why_refused(parse_duration(text)), HasSubstr("unit is missing"));
  EXPECT_THAT(why_refused(parse_duration("1h30", BareNumber::seconds)), HasSubstr("unit is missing"));
  for (const auto* text : {"6M", "1 month", "monthly"})
    EXPECT_THAT(why_refused(parse_duration(text)), HasSubstr("months"));
  EXPECT_THAT(why_refused(parse_duration("0.1s")), HasSubstr("less than a second"));
  EXPECT_THAT(why_refused(parse_duration("99y2y")), HasSubstr("too long"));
}

RC_GTEST_PROP(Duration, IsTheSumOfItsTerms, (std::uint8_t days, std::uint8_t hours, std::uint16_t minutes)) {
  const auto blank = *rc::gen::element<std::string>("", " ");
  const auto text = fmt::format(
      "{1}{0}{2}{0}{3}{0}{4}{0}{5}{0}{6}", blank, days, *rc::gen::element<std::string>("d", "D", "days"), hours,
      *rc::gen::element<std::string>("h", "H", "hrs"), minutes, *rc::gen::element<std::string>("m", "MIN"));
  RC_ASSERT(parse_duration(text).value().count() == (((days * 24L) + hours) * 3600) + (minutes * 60L));
}

RC_GTEST_PROP(Quantities, RefusalOfAnyTextIsPrintable, (const std::string& text)) {
  for (const auto& why :
       {why_refused(parse_size(text)), why_refused(parse_count(text)), why_refused(parse_duration(text))})
    RC_ASSERT(printable(why, why.size()) == why);
}

TEST(ShellWord, QuotesOnlyWhatNeedsIt) {
  EXPECT_EQ(shell_word("/mnt/dht"), "/mnt/dht");
  EXPECT_EQ(shell_word(""), "''");
  EXPECT_EQ(shell_word("it's $HOME"), R"('it'\''s $HOME')");
  EXPECT_EQ(shell_word("a\n'b"), R"($'a\x0a\x27b')");
}

}  // namespace
}  // namespace chordfs
