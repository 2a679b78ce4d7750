#include "tools/cli/volumes/volume_layout.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <charconv>

#include "proto/base/text/quantities.h"
#include "proto/base/text/words.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/storage_class.h"
#include "tools/cli/output/text.h"

namespace chordfs::cli {

namespace {
Result<std::uint32_t> parse_id(const std::string& option, std::string_view text, int base, std::uint32_t most) {
  std::uint32_t number = 0;
  const auto [end, error] = std::from_chars(text.begin(), text.end(), number, base);
  if (error == std::errc() && end == text.end() && number <= most) return number;
  return {Errc::invalid,
          fmt::format("{}={} is not a valid {} number", option, printable(text), base == 8 ? "octal" : "decimal")};
}
}  // namespace

Result<VolumeOptions> parse_volume_options(const std::map<std::string, std::string>& typed) {
  constexpr std::uint32_t kIdMax = 0xfffffffe, kModeMax = 07777;
  VolumeOptions options;
  for (const auto& [name, value] : typed) {
    if (name == "size") {
      TRY(options.bytes, parse_size(value));
    } else if (name == "files") {
      TRY(options.files, parse_count(value));
    } else if (name == "class") {
      TRY_VOID(check_class_name(options.storage_class = lower_case(trimmed(value))));
    } else if (name == "uid") {
      TRY(options.uid, parse_id(name, value, 10, kIdMax));
    } else if (name == "gid") {
      TRY(options.gid, parse_id(name, value, 10, kIdMax));
    } else if (name == "mode") {
      TRY(options.mode, parse_id(name, value, 8, kModeMax));
    } else {
      return {Errc::invalid,
              fmt::format("unknown volume option '{}': the options are size, files, class, uid, gid and mode",
                          printable(name))};
    }
  }
  return options;
}

Result<void> check_volume_name(const std::string& name) {
  const auto is_alphanumeric = [](char c) { return std::isalnum(static_cast<unsigned char>(c)) != 0; };
  const auto fits = [&](char c) { return is_alphanumeric(c) || c == '_' || c == '.' || c == '-'; };
  constexpr std::size_t kVolumeNameMax = 200;
  if (!name.empty() && name.size() <= kVolumeNameMax && is_alphanumeric(name.front()) &&
      std::ranges::all_of(name, fits))
    return {};
  return {Errc::invalid, fmt::format("'{}' is not a valid volume name: use up to {} letters, digits and _.-",
                                     printable(name), kVolumeNameMax)};
}

std::string unfinished_name(const std::string& volume) {
  return ".new-" + volume;
}

std::uint64_t lock_offset(const std::string& volume) {
  return name_hash(volume) >> 1U;
}

}  // namespace chordfs::cli
