#include "daemon/main/identity_note.h"

#include <fcntl.h>
#include <fmt/chrono.h>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <fstream>
#include <map>
#include <sstream>

#include "daemon/store/files/data_directory.h"
#include "daemon/store/files/os_error.h"
#include "proto/base/text/printable.h"
#include "proto/client/introductions.h"

namespace chordfs {

namespace {

namespace fs = std::filesystem;

constexpr std::string_view kFencedFolder = "fenced";
constexpr std::string_view kFirstLine = "ChordFS: which ring was served from a data directory";

/// The same path however it was typed. Symbolic links are not followed: they may point to a disk that is not mounted.
fs::path plain(const fs::path& path) {
  std::error_code no_working_directory;
  auto whole = fs::absolute(path, no_working_directory).lexically_normal();
  return whole.has_filename() || whole == whole.root_path() ? whole : whole.parent_path();
}

/// Tells a directory from one that is made later under the same name. Both may have the same inode number, but not the
/// same time of birth.
std::string identity_of(const fs::path& directory) {
  struct statx facts{};
  if (::statx(AT_FDCWD, directory.c_str(), 0, STATX_INO | STATX_BTIME, &facts) != 0) return "none";
  return fmt::format("{}.{}.{}", facts.stx_ino, facts.stx_btime.tv_sec, facts.stx_btime.tv_nsec);
}

struct FileSystemFacts {
  std::string identity;
  bool in_memory = false;
};
FileSystemFacts file_system_of(const fs::path& root) {
  struct statfs facts{};
  if (::statfs(root.c_str(), &facts) != 0) return {"none"};
  std::uint64_t number = 0;
  static_assert(sizeof facts.f_fsid == sizeof number);
  std::copy_n(reinterpret_cast<const char*>(&facts.f_fsid), sizeof number, reinterpret_cast<char*>(&number));
  return {fmt::format("{:x}.{}", number, identity_of(root)),
          facts.f_type == TMPFS_MAGIC || facts.f_type == RAMFS_MAGIC};
}

bool same_file_system(const fs::path& a, const fs::path& b) {
  struct stat first{}, second{};
  return ::stat(a.c_str(), &first) == 0 && ::stat(b.c_str(), &second) == 0 && first.st_dev == second.st_dev;
}

fs::path mount_point_of(fs::path directory) {
  while (directory.has_relative_path() && same_file_system(directory, directory.parent_path()))
    directory = directory.parent_path();
  return directory;
}

/// Where the data directory was.
struct Surroundings {
  std::string around;  ///< Identity of the directory above it.
  std::string disk;    ///< Identity of its file system.
  std::string mount;   ///< Where that was mounted.
};

Surroundings surroundings_of(const fs::path& data) {
  auto mount = mount_point_of(data);
  // Such a path would break the note's lines.
  if (mount.string().contains('\n')) mount = mount.root_path();
  return {identity_of(data.parent_path()), file_system_of(mount).identity, mount.string()};
}

enum class Today { same, moved, not_mounted };
Today look_again(const Surroundings& noted, const fs::path& data) {
  const fs::path mount = noted.mount;
  if (mount.has_relative_path()) {
    struct stat there{};
    if (::stat(mount.c_str(), &there) != 0 || same_file_system(mount, mount.parent_path())) return Today::not_mounted;
    const auto disk = file_system_of(mount);
    // The note also counts if another disk is mounted there: the old one may be broken. But a file system in memory is
    // empty after each start of the machine, so there the place is new.
    if (disk.identity != noted.disk) return disk.in_memory ? Today::moved : Today::same;
  }
  return identity_of(data.parent_path()) == noted.around ? Today::same : Today::moved;
}

/// A line is a word, a space, and the rest.
std::multimap<std::string, std::string> lines_of(std::istream& text) {
  std::multimap<std::string, std::string> lines;
  for (std::string line; std::getline(text, line);) {
    const auto space = std::min(line.find(' '), line.size());
    lines.emplace(line.substr(0, space), line.substr(std::min(space + 1, line.size())));
  }
  return lines;
}

std::string first(const std::multimap<std::string, std::string>& lines, const std::string& word) {
  auto found = lines.find(word);
  return found == lines.end() ? "" : found->second;
}

bool parse_ring_line(const std::string& digits, Uuid& ring) {
  std::string bytes;
  for (std::size_t i = 0; i + 1 < digits.size(); i += 2) {
    const auto pair = digits.substr(i, 2);
    if (pair.find_first_not_of("0123456789abcdef") != pair.npos) return false;
    bytes.push_back(static_cast<char>(std::stoi(pair, nullptr, 16)));
  }
  return Uuid::parse(bytes, ring);
}

void make_room(const fs::path& notes) {
  std::error_code ignored;
  std::vector<std::pair<fs::file_time_type, fs::path>> all;
  for (fs::directory_iterator entry(notes, ignored), end; !ignored && entry != end; entry.increment(ignored))
    if (entry->path().filename() != kFencedFolder) all.emplace_back(entry->last_write_time(ignored), entry->path());
  if (all.size() < kNotesMax) return;
  std::ranges::sort(all);
  for (std::size_t i = 0; i <= all.size() - kNotesMax; ++i) fs::remove(all[i].second, ignored);
}

}  // namespace

IdentityNote::IdentityNote(const fs::path& notes, const fs::path& data)
    : notes_(plain(notes)), data_(plain(data)), file_(notes_ / Id::hash(data_.string()).hex()) {}

Result<std::optional<Noted>> IdentityNote::read() const {
  std::ifstream text(file_);
  if (!text) return std::optional<Noted>();
  const auto lines = lines_of(text);
  Noted noted;
  if (!parse_ring_line(first(lines, "ring"), noted.served.ring))
    return {Errc::corrupt,
            fmt::format(
                "the file {}, which records the ring of {}, is damaged: remove it if that directory is for a new node",
                file_.string(), data_.string())};
  const auto today = look_again({first(lines, "around"), first(lines, "disk"), first(lines, "mount")}, data_);
  if (today == Today::moved) return std::optional<Noted>();
  if (today == Today::not_mounted) noted.not_mounted = first(lines, "mount");
  noted.served.left = lines.contains("left");
  for (auto [peer, end] = lines.equal_range("peer"); peer != end; ++peer) {
    std::istringstream words(peer->second);
    if (Endpoint at; words >> at.host >> at.port) noted.served.peers.push_back(std::move(at));
  }
  for (auto [disk, end] = lines.equal_range("further"); disk != end; ++disk) noted.served.disks.push_back(disk->second);
  for (auto [disk, end] = lines.equal_range("lost"); disk != end; ++disk)
    noted.served.lost_disks.push_back(disk->second);
  struct stat facts{};
  if (::stat(file_.c_str(), &facts) == 0) noted.at = fmt::format("{:%F %H:%M}", fmt::localtime(facts.st_mtime));
  return std::optional(std::move(noted));
}

Result<void> IdentityNote::write(const Served& served) const {
  TRY_VOID(create_directories_durably(notes_));
  std::error_code error;
  if (!fs::exists(file_, error)) make_room(notes_);
  const auto surroundings = surroundings_of(data_);
  auto text = fmt::format("{}\ndata {}\nring {}\naround {}\ndisk {}\nmount {}\n", kFirstLine, printable(data_.string()),
                          served.ring.hex(), surroundings.around, surroundings.disk, surroundings.mount);
  if (served.left) text += "left\n";
  std::size_t peers = 0;
  for (const auto& peer : served.peers)
    if (is_plain(peer) && ++peers <= kNotedPeersMax) text += fmt::format("peer {} {}\n", peer.host, peer.port);
  for (const auto& disk : served.disks)
    if (!disk.contains('\n')) text += fmt::format("further {}\n", disk);
  for (const auto& disk : served.lost_disks)
    if (!disk.contains('\n')) text += fmt::format("lost {}\n", disk);
  return write_durably(file_, text);
}

Result<void> IdentityNote::fence(const Uuid& node) const {
  TRY_VOID(create_directories_durably(notes_ / kFencedFolder));
  return write_durably(notes_ / kFencedFolder / node.hex(), "chordfs recover has given this node up.\n");
}

Result<void> IdentityNote::check_not_fenced(const Uuid& node) const {
  const auto file = notes_ / kFencedFolder / node.hex();
  if (std::error_code unreadable; !fs::exists(file, unreadable)) return {};
  return {Errc::not_permitted,
          fmt::format("chordfs recover declared the node of {0} lost, and the ring continued without it, so writes to "
                      "this node would be lost. Empty {0}, and join as a new node. (To start it anyway, remove {1})",
                      data_.string(), file.string())};
}

}  // namespace chordfs
