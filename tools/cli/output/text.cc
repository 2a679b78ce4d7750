#include "tools/cli/output/text.h"

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <unistd.h>

#include <boost/json/serialize.hpp>
#include <cstdio>
#include <ctime>

#include "proto/base/text/printable.h"
#include "proto/rpc/endpoint.h"

namespace chordfs::cli {

std::string human(std::uint64_t bytes) {
  static constexpr const char* kUnits[] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
  auto value = static_cast<double>(bytes);
  std::size_t unit = 0;
  for (; value >= 1024 && unit + 1 < std::size(kUnits); ++unit) value /= 1024;
  return unit == 0 ? fmt::format("{} B", bytes) : fmt::format("{:.1f} {}", value, kUnits[unit]);
}

std::string human(Duration duration) {
  auto seconds = std::chrono::duration_cast<std::chrono::seconds>(duration).count();
  if (seconds < 3600) return fmt::format("{}:{:02}", seconds / 60, seconds % 60);
  return fmt::format("{}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60);
}

std::string date(std::int64_t nanoseconds) {
  std::time_t seconds = nanoseconds / 1'000'000'000;
  std::tm local{};
  if (!localtime_r(&seconds, &local)) return "?";
  return fmt::format("{:%Y-%m-%d %H:%M}", local);
}

std::string mode_text(char type, std::uint32_t mode) {
  std::string text(1, type);
  for (int shift = 6; shift >= 0; shift -= 3) {
    auto bits = mode >> shift;
    text += (bits & 4U) != 0 ? 'r' : '-';
    text += (bits & 2U) != 0 ? 'w' : '-';
    text += (bits & 1U) != 0 ? 'x' : '-';
  }
  auto special = [&](std::uint32_t bit, std::size_t at, char with_x) {
    if ((mode & bit) != 0) text[at] = static_cast<char>(text[at] == 'x' ? with_x : with_x - 'a' + 'A');
  };
  special(04000, 3, 's');
  special(02000, 6, 's');
  special(01000, 9, 't');
  return text;
}

std::string address(const wire::Peer& peer) {
  return endpoint_of(peer).text();
}

double milliseconds(Duration duration) {
  return static_cast<double>(duration.count()) / 1e6;
}

std::string printable(std::string_view name) {
  return chordfs::printable(name, name.size());  // A path may be long, and the person who asked for it wants all of it.
}

std::string shown(std::string_view name) {
  return isatty(STDOUT_FILENO) == 1 ? printable(name) : std::string(name);
}

void print_json(const boost::json::value& value) {
  fmt::print(stdout, "{}\n", boost::json::serialize(value));
}

std::string_view base_name(std::string_view path) {
  while (path.size() > 1 && path.ends_with('/')) path.remove_suffix(1);
  auto slash = path.rfind('/');
  return slash == std::string_view::npos ? path : path.substr(slash + 1);
}

}  // namespace chordfs::cli
