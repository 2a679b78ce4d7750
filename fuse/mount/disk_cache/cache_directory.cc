#include "fuse/mount/disk_cache/cache_directory.h"

#include <dirent.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <bit>
#include <cerrno>
#include <cstdlib>
#include <ctime>
#include <memory>
#include <ratio>
#include <system_error>
#include <tuple>

#include "proto/id/id.h"

namespace chordfs::mount {
namespace {

constexpr std::uint32_t kChunk = fs::DiskCache::kChunkBytes, kCrcBytes = 4;
constexpr unsigned kFolders = 256;
/// A group is large enough for many blocks, and small enough for a quick scan.
constexpr std::uint64_t kGroupBytesMin = 512U << 20, kScansPerFill = 16;
/// The cache leaves one of so many parts of its filesystem free, but no more than this.
constexpr std::uint64_t kReserveDivisor = 20, kReserveBytesMax = std::uint64_t{4} << 30;
/// The file and its folder may both be new.
constexpr std::uint64_t kInodesPerWrite = 2;
constexpr std::uint64_t kSectorBytes = 512;
/// A hit renews a file's mtime only so often, because that is a write.
constexpr std::time_t kTouchAfterSeconds = 60;

Error failed(std::string_view what, const std::filesystem::path& path) {
  const int number = errno;
  return {number == ENOSPC || number == EDQUOT ? Errc::disk_full : Errc::io_error,
          fmt::format("cannot {} {}: {}", what, path.string(), std::generic_category().message(number))};
}

std::uint32_t chunks_in(std::uint32_t bytes) {
  return (bytes + kChunk - 1) / kChunk;
}

off_t crc_offset(const fs::BlockRange& range) {
  return off_t{range.block_length} + off_t{range.from / kChunk} * kCrcBytes;
}

/// None is 0, or a hole in the file could pass for a chunk of zeros with its checksum.
std::string crcs_of(std::string_view bytes, const fs::BlockRange& range, std::uint32_t seed) {
  std::string crcs;
  for (std::uint32_t done = 0; done < range.length; done += kChunk)
    append_u32(crcs, std::max(crc32c(bytes.substr(done, kChunk), seed + range.from + done), 1U));
  return crcs;
}

bool read_at(const Descriptor& file, std::span<char> into, off_t offset) {
  return ::pread(file.number(), into.data(), into.size(), offset) == std::ssize(into);
}

/// Sets errno if it fails.
bool write_at(const Descriptor& file, std::string_view bytes, off_t offset) {
  while (!bytes.empty()) {
    const auto written = ::pwrite(file.number(), bytes.data(), bytes.size(), offset);
    if (written <= 0) return false;
    bytes.remove_prefix(static_cast<std::size_t>(written));
    offset += written;
  }
  return true;
}

std::uint64_t bytes_used(const struct stat& status) {
  return static_cast<std::uint64_t>(status.st_blocks) * kSectorBytes;
}

struct CachedFile {
  std::pair<std::time_t, long> used_at;
  std::uint64_t bytes = 0;
  std::string path;
};

/// Returns the bytes that the folder takes, with its files.
std::uint64_t list_folder(int top, unsigned folder, std::vector<CachedFile>& files) {
  const auto name = fmt::format("{:02x}", folder);
  const int opened = ::openat(top, name.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (opened < 0) return 0;
  const std::unique_ptr<DIR, decltype([](DIR* open) { ::closedir(open); })> listing(::fdopendir(opened));
  if (!listing) {
    ::close(opened);
    return 0;
  }
  struct stat status{};
  std::uint64_t bytes = ::fstat(opened, &status) == 0 ? bytes_used(status) : 0;
  // NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread has this stream.
  while (const auto* entry = ::readdir(listing.get())) {
    const auto* file = &entry->d_name[0];
    if (::fstatat(opened, file, &status, AT_SYMLINK_NOFOLLOW) != 0 || S_ISDIR(status.st_mode)) continue;
    // A filesystem with delayed allocation may not count a new file's blocks yet.
    const auto size = std::max<std::uint64_t>(bytes_used(status), kChunk);
    files.push_back({{status.st_mtim.tv_sec, status.st_mtim.tv_nsec}, size, fmt::format("{}/{}", name, file)});
    bytes += size;
  }
  return bytes;
}

std::filesystem::path parent_of(const std::filesystem::path& directory) {
  return (directory / "").parent_path().parent_path();
}

/// Each group gets its share of the free space, which must not be smaller than a block. The directory may not exist
/// yet.
std::uint64_t size_of_disk(const std::filesystem::path& path) {
  struct statvfs disk{};
  const bool is_found = ::statvfs(path.c_str(), &disk) == 0 || ::statvfs(parent_of(path).c_str(), &disk) == 0;
  return is_found && disk.f_blocks > 0 ? disk.f_blocks * disk.f_frsize : UINT64_MAX;
}

}  // namespace

CacheDirectory::CacheDirectory(std::filesystem::path parent, std::uint64_t bytes_max, std::string ring)
    : parent_(std::move(parent)),
      path_(parent_ / fmt::format("chordfs-{}", ::geteuid())),
      bytes_max_(bytes_max),
      ring_(std::move(ring)),
      allowances_(std::clamp<std::uint64_t>(std::bit_floor(std::min(bytes_max, size_of_disk(parent_)) / kGroupBytesMin),
                                            1, kFolders)) {}

CacheDirectory::Name CacheDirectory::name_of(const fs::BlockRange& range) const {
  auto key = ring_ + range.block;
  append_u32(key, range.block_length);
  append_u32(key, range.block_crc);
  const auto id = Id::hash(key);
  const auto digits = id.hex();
  return {static_cast<unsigned char>(id.bytes().front()), digits.substr(0, 2) + "/" + digits.substr(2), crc32c(key)};
}

/// It is opened for each request, so that its disk can be unmounted.
Result<Descriptor> CacheDirectory::open_private() const {
  Descriptor top(::open(path_.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  struct stat status{};
  if (!top.valid() || ::fstat(top.number(), &status) != 0) return failed("open", path_);
  if (status.st_uid != ::geteuid() || (status.st_mode & (S_IRWXG | S_IRWXO)) != 0)
    return Error{Errc::not_permitted,
                 fmt::format("{} is open to other users: remove it, or choose another cache-dir", path_.string())};
  return top;
}

void CacheDirectory::create() {
  created_ = {};
  for (const auto& path : {parent_, path_})
    if (created_ && ::mkdir(path.c_str(), S_IRWXU) != 0 && errno != EEXIST) created_ = failed("create", path);
}

Result<Descriptor> CacheDirectory::prepare() {
  auto top = open_private();
  struct stat status{};
  if (top.code() == Errc::io_error && device_) {
    const bool is_found = ::stat(parent_.c_str(), &status) == 0 || ::stat(parent_of(parent_).c_str(), &status) == 0;
    // Otherwise the cache would fill the filesystem below its disk's mount point.
    if (!is_found || status.st_dev != device_)
      return Error{Errc::io_error, fmt::format("the disk of {} is no longer mounted", parent_.string())};
    create();
    top = open_private();
  }
  if (!top && !created_) return created_.error();
  if (top && ::fstat(top->number(), &status) == 0) device_ = status.st_dev;
  return top;
}

std::optional<Bytes> CacheDirectory::read(const fs::BlockRange& range, std::int64_t now) const {
  const auto top = open_private();
  if (!top) return std::nullopt;
  const auto name = name_of(range);
  const Descriptor file(::openat(top->number(), name.path.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  if (!file.valid()) return std::nullopt;
  if (!range.is_whole()) ::posix_fadvise(file.number(), 0, 0, POSIX_FADV_RANDOM);
  Buffer buffer(range.length);
  std::string crcs(std::size_t{chunks_in(range.length)} * kCrcBytes, '\0');
  if (!read_at(file, buffer.span(), range.from) || !read_at(file, crcs, crc_offset(range))) return std::nullopt;
  auto bytes = std::move(buffer).freeze();
  if (crcs != crcs_of(bytes.view(), range, name.seed)) return std::nullopt;
  if (struct stat status{};
      ::fstat(file.number(), &status) == 0 && std::abs(now / std::nano::den - status.st_mtime) >= kTouchAfterSeconds)
    ::futimens(file.number(), nullptr);
  return bytes;
}

Result<void> CacheDirectory::write(const fs::BlockRange& range, const Bytes& bytes) {
  TRY(const auto top, prepare());
  const auto name = name_of(range);
  const auto crcs = crcs_of(bytes.view(), range, name.seed);
  // The checksums, the folder and the filesystem's own records may each take another page.
  const std::uint64_t needed = std::uint64_t{chunks_in(range.length) + 3} * kChunk;
  const auto group = static_cast<unsigned>(name.folder % allowances_.size());
  auto& allowance = allowances_[group];
  if (allowance.bytes < needed || allowance.files < kInodesPerWrite) {
    TRY(allowance, trim(top.number(), group, needed));
  }
  const Allowance left{allowance.bytes - needed, allowance.files - kInodesPerWrite};
  allowance = {};
  const auto open_file = [&] {
    return Descriptor(::openat(top.number(), name.path.c_str(),
                               O_WRONLY | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, S_IRUSR | S_IWUSR));
  };
  auto file = open_file();
  if (!file.valid()) {
    // The folder is missing, or something else is in the place of either.
    const auto folder = name.path.substr(0, 2);
    ::unlinkat(top.number(), name.path.c_str(), 0);
    ::unlinkat(top.number(), folder.c_str(), 0);
    ::mkdirat(top.number(), folder.c_str(), S_IRWXU);
    file = open_file();
  }
  if (!file.valid() || !write_at(file, bytes.view(), range.from) || !write_at(file, crcs, crc_offset(range)))
    return failed("write", path_ / name.path);
  allowance = left;
  return {};
}

Result<CacheDirectory::Allowance> CacheDirectory::trim(int top, unsigned group, std::uint64_t needed) const {
  const auto groups = static_cast<unsigned>(allowances_.size());
  std::vector<CachedFile> files;
  std::uint64_t used = 0;
  for (auto folder = group; folder < kFolders; folder += groups) used += list_folder(top, folder, files);
  Allowance share{bytes_max_ / groups, UINT64_MAX / 2};
  const auto limit = [groups](std::uint64_t& most, std::uint64_t own, std::uint64_t free, std::uint64_t reserve) {
    const auto with_free = own + free / groups;
    most = std::min(most, with_free - std::min(with_free, reserve / groups));
  };
  // A filesystem reports a total of 0 for what it does not limit.
  if (struct statvfs disk{}; ::fstatvfs(top, &disk) == 0) {
    if (disk.f_blocks > 0)
      limit(share.bytes, used, disk.f_bavail * disk.f_frsize,
            std::min<std::uint64_t>(disk.f_blocks * disk.f_frsize / kReserveDivisor, kReserveBytesMax));
    if (disk.f_files > 0) limit(share.files, files.size(), disk.f_favail, disk.f_files / kReserveDivisor);
  }
  const Allowance wanted{std::max(share.bytes / kScansPerFill, needed),
                         std::max(share.files / kScansPerFill, kInodesPerWrite)};
  std::uint64_t count = files.size();
  std::ranges::sort(files, {}, &CachedFile::used_at);
  for (const auto& file : files) {
    if (used + wanted.bytes <= share.bytes && count + wanted.files <= share.files) break;
    if (::unlinkat(top, file.path.c_str(), 0) != 0 && errno != ENOENT) continue;
    used -= file.bytes;
    --count;
  }
  if (used + needed > share.bytes || count + kInodesPerWrite > share.files)
    return Error{Errc::disk_full, fmt::format("the disk of {} is full", parent_.string())};
  return Allowance{std::min(wanted.bytes, share.bytes - used), std::min(wanted.files, share.files - count)};
}

}  // namespace chordfs::mount
