#include "tools/cli/output/table.h"

#include <gtest/gtest.h>

namespace chordfs::cli {
namespace {

TEST(Table, ColumnsAreAsWideAsTheirWidestCellInCharacters) {
  Table table({{"NAME"}, {"SIZE", Table::Align::right}, {"PATH"}});
  table.add({"größer", "1", "/a"});
  table.add({"b", "123456", "/long"}, "a remark");
  EXPECT_EQ(table.text(),
            "NAME      SIZE  PATH\n"
            "größer       1  /a\n"
            "b       123456  /long\n"
            "  a remark\n");
  EXPECT_EQ(table.width(), 21U);
}

TEST(Table, ALineEndsWithItsLastTextAndKeepsTheBlanksOfAName) {
  Table table({{}, {}, {}});
  table.add({"a", "", ""});
  table.add({"bb", "", "name "});
  EXPECT_EQ(table.text(), "a\nbb    name \n");
}

TEST(Table, ARemovedColumnTakesItsCellsAlong) {
  Table table({{"A"}, {"B"}, {"C"}});
  table.add({"1", "2", "3"});
  table.remove_column("B");
  EXPECT_EQ(table.text(), "A  C\n1  3\n");
}

TEST(Table, AStreamedCellMayExceedItsColumn) {
  const Table table({{"N", Table::Align::right, 3}, {"PATH"}});
  EXPECT_EQ(table.heading() + table.line({"12345", "/a"}), "  N  PATH\n12345  /a\n");
}

}  // namespace
}  // namespace chordfs::cli
