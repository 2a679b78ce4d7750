#include "daemon/store/files/data_directory.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <fstream>
#include <optional>
#include <sstream>

#include "daemon/store/files/damaged_records.h"
#include "daemon/store/files/os_error.h"

namespace chordfs {

namespace {

namespace fs = std::filesystem;

constexpr std::string_view kMarker = "format";
constexpr std::string_view kTemporary = "format.new";
constexpr std::string_view kFirstWords = "ChordFS data directory, format ";
constexpr int kFirstFormatRequiringSyncMark = 7;
/// What a start that was cut short, or a version without markers, may have left; lost+found is a file system's own.
constexpr std::array<std::string_view, 8> kOwnNames = {kKeysFolder, "lock",       "records",  "records.synced",
                                                       "blocks",    "lost+found", kTemporary, DamagedRecords::kFolder};

std::string marker_text(int format) {
  return fmt::format("{}{}\n", kFirstWords, format);
}

/// The format by the marker; nothing if the text is no marker.
std::optional<int> format_in(std::string_view text) {
  if (!text.starts_with(kFirstWords) || !text.ends_with('\n')) return std::nullopt;
  text.remove_prefix(kFirstWords.size());
  text.remove_suffix(1);
  int format = 0;
  auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), format);
  if (error != std::errc() || end != text.data() + text.size() || format < 1) return std::nullopt;
  return format;
}

bool has_records(const fs::path& directory) {
  std::error_code ignored;
  return fs::exists(directory / "records" / "CURRENT", ignored);
}

Result<DirectoryState> check_marker(const fs::path& directory) {
  auto path = directory / kMarker;
  std::ifstream file(path);
  std::stringstream text;
  if (!file) return os_error(errno, "open " + path.string());
  text << file.rdbuf();
  auto format = format_in(text.str());
  if (!format)
    return {Errc::corrupt, fmt::format("{} is damaged, or {} is not a ChordFS data directory: name another with "
                                       "--data, or correct the file, which should read '{}{}'",
                                       path.string(), directory.string(), kFirstWords, kFormat)};
  if (*format > kFormat)
    return {Errc::wrong_version, fmt::format("data directory {} has format {}, but this chordfs-node ({}) supports "
                                             "formats up to {}: start it with the newer version that wrote it",
                                             directory.string(), *format, CHORDFS_VERSION, kFormat)};
  if (*format < kFormatMin)
    return {Errc::wrong_version, fmt::format("data directory {} has format {}, of an earlier version, and this "
                                             "chordfs-node ({}) reads formats from {} on: copy the files out with the "
                                             "version that made it",
                                             directory.string(), *format, CHORDFS_VERSION, kFormatMin)};
  std::error_code error;
  const bool has_current = fs::exists(directory / "records" / "CURRENT", error);
  if (error) return os_error(error.value(), "look into " + (directory / "records").string());
  if (has_current && *format >= kFirstFormatRequiringSyncMark && !fs::exists(directory / "records.synced", error) &&
      !error)
    return DirectoryState::without_sync_mark;
  return has_current || DamagedRecords(directory).reason() ? DirectoryState::marked : DirectoryState::without_records;
}

}  // namespace

Result<void> sync_directory(const fs::path& directory) {
  const Descriptor folder(::open(directory.empty() ? "." : directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!folder.valid()) return os_error(errno, "open " + directory.string());
  if (::fsync(folder.number()) != 0) return os_error(errno, "fsync " + directory.string());
  return {};
}

Result<void> create_directories_durably(const fs::path& directory) {
  std::error_code error;
  if (directory.empty() || fs::is_directory(directory, error)) return {};
  TRY_VOID(create_directories_durably(directory.parent_path()));
  if (fs::create_directory(directory, error); error) return os_error(error.value(), "create " + directory.string());
  // A parent that this user may write and not read cannot be synced, and must not keep a node from starting.
  if (::access(directory.parent_path().empty() ? "." : directory.parent_path().c_str(), R_OK) != 0) return {};
  return sync_directory(directory.parent_path());
}

Result<void> write_durably(const fs::path& target, std::string_view text) {
  const fs::path path = target.string() + ".new";
  Descriptor file(::open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600));
  if (!file.valid()) return os_error(errno, "create " + path.string());
  const auto written = ::write(file.number(), text.data(), text.size());
  if (written != static_cast<ssize_t>(text.size()))
    return os_error(written < 0 ? errno : ENOSPC, "write " + path.string());
  if (::fsync(file.number()) != 0) return os_error(errno, "fsync " + path.string());
  if (::rename(path.c_str(), target.c_str()) != 0) return os_error(errno, "rename " + path.string());
  return sync_directory(target.parent_path());
}

Result<DirectoryState> look_at_data_directory(const fs::path& directory) {
  std::error_code error;
  auto status = fs::status(directory, error);
  if (status.type() == fs::file_type::not_found) return DirectoryState::fresh;
  if (error) return os_error(error.value(), "data directory " + directory.string());
  if (status.type() != fs::file_type::directory)
    return {Errc::io_error,
            fmt::format("data directory {} is not a directory: name one with --data", directory.string())};
  fs::directory_iterator entry(directory, error), end;
  std::optional<std::string> foreign;
  for (; !error && entry != end; entry.increment(error)) {
    auto name = entry->path().filename().string();
    if (name == kMarker) return check_marker(directory);
    if (name == kDiskMarker)
      return {Errc::not_permitted, fmt::format("{} is an additional disk of a node: the first --data must be the "
                                               "directory that holds the node's metadata",
                                               directory.string())};
    if (std::ranges::find(kOwnNames, name) == kOwnNames.end()) foreign = name;
  }
  if (error) return os_error(error.value(), "list data directory " + directory.string());
  if (has_records(directory)) return DirectoryState::unmarked;
  if (foreign)
    return {Errc::not_permitted,
            fmt::format("{} is not a ChordFS data directory and not empty (it holds '{}'): name an "
                        "empty or a new directory with --data",
                        directory.string(), *foreign)};
  return DirectoryState::fresh;
}

Result<void> mark_data_directory(const fs::path& directory, int format) {
  // Also on a full disk: what is there already is not written again.
  std::stringstream text;
  if (std::ifstream file(directory / kMarker); file && (text << file.rdbuf()) && text.str() == marker_text(format))
    return {};
  return write_durably(directory / kMarker, marker_text(format));
}

void keep_from_others(const fs::path& directory) {
  struct stat found{};
  if (::stat(directory.c_str(), &found) != 0 || (found.st_mode & 077) == 0) return;
  if (::chmod(directory.c_str(), found.st_mode & 07700) != 0)
    spdlog::warn("other users of this machine can read the ring's data in the data directory: run chmod 700 {}",
                 directory.string());
}

std::string boot_of_the_machine() {
  std::ifstream file("/proc/sys/kernel/random/boot_id");
  std::string boot;
  std::getline(file, boot);
  return boot;
}

}  // namespace chordfs
