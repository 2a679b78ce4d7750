#pragma once
// Table lays out the columns of every subcommand. Cells are printed as they are, so callers escape names. Pure.

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace chordfs::cli {

class Table {
 public:
  enum class Align { left, right };
  struct Column {
    std::string_view title = {};
    Align align = Align::left;
    std::size_t width = 0;  ///< The least; it keeps a table that is redrawn or streamed from jumping.
  };
  using Cells = std::vector<std::string>;

  explicit Table(std::vector<Column> columns);

  /// Adds a row with one cell for each column. `remark` is printed on an indented line below it.
  void add(Cells cells, std::string remark = {});
  void remove_column(std::string_view title);

  /// Returns the length of the longest row, in characters.
  std::size_t width() const;
  /// Returns the heading, if any column has a title, and all rows.
  std::string text() const;

  /// These two return one line in the present widths, for rows that are printed as they come.
  std::string heading() const;
  std::string line(const Cells& cells) const;

 private:
  struct Row {
    Cells cells;
    std::string remark;
  };

  std::vector<Column> columns_;
  std::vector<Row> rows_;
};

}  // namespace chordfs::cli
