#include "tools/cli/output/table.h"

#include <algorithm>
#include <utility>

#include "proto/base/check.h"

namespace chordfs::cli {

namespace {
constexpr std::string_view kColumnGap = "  ";

std::size_t characters_in(std::string_view text) {
  const auto begins_character = [](char byte) { return (static_cast<unsigned char>(byte) & 0xC0U) != 0x80U; };
  return static_cast<std::size_t>(std::ranges::count_if(text, begins_character));
}
}  // namespace

Table::Table(std::vector<Column> columns) : columns_(std::move(columns)) {
  for (auto& column : columns_) column.width = std::max(column.width, characters_in(column.title));
}

void Table::add(Cells cells, std::string remark) {
  CHECK(cells.size() == columns_.size());
  for (std::size_t i = 0; i < cells.size(); ++i)
    columns_[i].width = std::max(columns_[i].width, characters_in(cells[i]));
  rows_.push_back({std::move(cells), std::move(remark)});
}

void Table::remove_column(std::string_view title) {
  const auto column = std::ranges::find(columns_, title, &Column::title);
  CHECK(column != columns_.end());
  for (auto& row : rows_) row.cells.erase(row.cells.begin() + (column - columns_.begin()));
  columns_.erase(column);
}

std::size_t Table::width() const {
  std::size_t sum = 0;
  for (const auto& column : columns_) sum += kColumnGap.size() + column.width;
  return sum - std::min(sum, kColumnGap.size());
}

std::string Table::text() const {
  const bool has_titles = std::ranges::any_of(columns_, [](const Column& column) { return !column.title.empty(); });
  auto text = has_titles ? heading() : std::string();
  for (const auto& row : rows_) {
    text += line(row.cells);
    if (!row.remark.empty()) text.append(kColumnGap).append(row.remark).append("\n");
  }
  return text;
}

std::string Table::heading() const {
  Cells titles;
  titles.reserve(columns_.size());
  for (const auto& column : columns_) titles.emplace_back(column.title);
  return line(titles);
}

std::string Table::line(const Cells& cells) const {
  CHECK(cells.size() == columns_.size());
  std::string text;
  // Padding is written only before a cell with text: a line may end in a file name, which must not gain blanks.
  std::size_t blanks = 0;
  for (std::size_t i = 0; i < cells.size(); ++i) {
    const auto& column = columns_[i];
    const auto padding = column.width - std::min(column.width, characters_in(cells[i]));
    if (column.align == Align::right) blanks += padding;
    if (!cells[i].empty()) text.append(std::exchange(blanks, 0), ' ').append(cells[i]);
    blanks += kColumnGap.size() + (column.align == Align::left ? padding : 0);
  }
  return text + "\n";
}

}  // namespace chordfs::cli
