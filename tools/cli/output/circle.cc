#include "tools/cli/output/circle.h"

#include <algorithm>
#include <cmath>
#include <numbers>
#include <tuple>

namespace chordfs::cli {

namespace {
/// A character is about twice as high as it is wide.
constexpr int kColumnsPerLine = 2;

struct Cell {
  int line = 0;
  int column = 0;
  friend bool operator==(const Cell&, const Cell&) = default;
};

/// Every character on the circle once, clockwise from the top.
std::vector<Cell> places(int radius) {
  std::vector<Cell> all;
  const int steps = 64 * radius;
  for (int step = 0; step < steps; ++step) {
    double angle = 2 * std::numbers::pi * step / steps;
    Cell place{radius - static_cast<int>(std::lround(radius * std::cos(angle))),
               kColumnsPerLine * radius + static_cast<int>(std::lround(kColumnsPerLine * radius * std::sin(angle)))};
    if (std::ranges::find(all, place) == all.end()) all.push_back(place);
  }
  return all;
}

/// The letter at each place of the circle. If a mark's place is taken, it goes to the next free one.
std::string letters(const std::vector<Mark>& marks, std::size_t count) {
  std::string letters(count, '.');
  for (const auto& mark : marks) {
    constexpr double kCircle = 18446744073709551616.0;  // 2^64
    auto share = static_cast<double>(mark.at.top()) / kCircle;
    auto at = std::min(static_cast<std::size_t>(share * static_cast<double>(count)), count - 1);
    for (std::size_t tried = 0; tried < count; ++tried, at = (at + 1) % count)
      if (letters[at] == '.') {
        letters[at] = mark.letter;
        break;
      }
  }
  return letters;
}

void write_inside(std::vector<std::string>& lines, int radius, const std::vector<std::string>& inside) {
  auto count = std::min<int>(static_cast<int>(inside.size()), 2 * radius - 3);
  auto first = radius - count / 2;
  for (int i = 0; i < count; ++i) {
    auto& line = lines[static_cast<std::size_t>(first + i)];
    auto middle = line.size() / 2;
    auto left = line.find_last_not_of(' ', middle);
    auto right = line.find_first_not_of(' ', middle);
    auto room = right - left - 3;
    auto text = inside[static_cast<std::size_t>(i)].substr(0, room);
    line.replace(left + 2 + (room - text.size()) / 2, text.size(), text);
  }
}
}  // namespace

std::string draw_circle(std::vector<Mark> marks, int radius, const std::vector<std::string>& inside) {
  std::ranges::sort(marks, {}, [](const Mark& mark) { return std::tie(mark.at, mark.letter); });
  radius = std::max(radius, 3);
  auto around = places(radius);
  auto text = letters(marks, around.size());
  auto width = static_cast<std::size_t>(2 * kColumnsPerLine * radius + 1);
  std::vector<std::string> lines(static_cast<std::size_t>(2 * radius + 1), std::string(width, ' '));
  for (std::size_t i = 0; i < around.size(); ++i)
    lines[static_cast<std::size_t>(around[i].line)][static_cast<std::size_t>(around[i].column)] = text[i];
  write_inside(lines, radius, inside);
  std::string drawing;
  for (auto& line : lines) {
    line.erase(line.find_last_not_of(' ') + 1);
    drawing += line + "\n";
  }
  return drawing;
}

}  // namespace chordfs::cli
