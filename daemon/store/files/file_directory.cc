#include "daemon/store/files/file_directory.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <functional>

#include "daemon/store/files/data_directory.h"
#include "proto/wire/block_layout.h"

namespace chordfs {

namespace {

constexpr int kFolders = 256;
constexpr std::string_view kTemporaryPrefix = ".put-";

std::string folder_name(int number) {
  return fmt::format("{:02x}", number);
}

std::size_t whole_pages(std::size_t bytes) {
  return (bytes + kPageBytes - 1) / kPageBytes * kPageBytes;
}

/// Returns the file's bytes in two runs, each of which begins with a page of the file and of memory. Only the first is
/// a copy: the last piece stays where it is if it lies at the right offset within a page.
std::array<Bytes, 2> aligned(std::span<const Bytes> pieces, std::size_t size) {
  if (pieces.empty()) return {};
  const auto& last = pieces.back();
  const auto before = size - last.size();
  const bool is_placed = (reinterpret_cast<std::uintptr_t>(last.data()) - before) % kPageBytes == 0;
  const auto copied = is_placed ? std::min(whole_pages(before), size) : size;
  auto head = Buffer::at_page_offset(copied, 0);
  char* end = head.data();
  for (const auto& piece : pieces.first(pieces.size() - 1)) end = std::copy_n(piece.data(), piece.size(), end);
  std::copy_n(last.data(), copied - before, end);
  return {std::move(head).freeze(), last.slice(copied - before, size - copied)};
}

/// Writes the bytes [from, to) of the runs at the file's position, with one system call.
ssize_t write_part(int file, const std::array<Bytes, 2>& runs, std::size_t from, std::size_t to) {
  const auto head = runs[0].slice(from, to - from);
  const auto rest = runs[1].slice(from - std::min(from, runs[0].size()), to - from - head.size());
  const std::array<iovec, 2> parts{
      {{const_cast<char*>(head.data()), head.size()}, {const_cast<char*>(rest.data()), rest.size()}}};
  return ::writev(file, &parts[head.empty() ? 1 : 0], head.empty() || rest.empty() ? 1 : 2);
}

/// Reads up to `size` bytes. With `direct` it bypasses the page cache as far as the filesystem allows that.
Result<Bytes> read_all(int file, std::uint64_t offset, std::size_t size, bool direct, const std::string& path) {
  auto buffer = direct ? Buffer::at_page_offset(whole_pages(size), 0) : Buffer(size);
  direct = direct && ::fcntl(file, F_SETFL, O_DIRECT) == 0;
  std::size_t done = 0;
  while (done < size) {
    const auto got = ::pread(file, buffer.data() + done, buffer.size() - done, static_cast<off_t>(offset + done));
    if (got == 0) break;
    if (got > 0) {
      done += static_cast<std::size_t>(got);
    } else if (errno == EINVAL && std::exchange(direct, false)) {
      ::fcntl(file, F_SETFL, 0);
    } else if (errno != EINTR) {
      return os_error(errno, "read " + path);
    }
  }
  return std::move(buffer).freeze(std::min(done, size));
}

/// Writes all pieces into the empty file; of a large one all whole pages past the kernel's cache. To fill the cache
/// costs as much as everything else that a node does for a block, and it may be long before anybody reads it.
Result<void> write_all(int file, std::span<const Bytes> pieces, std::size_t size, const std::string& path) {
  const auto runs = aligned(pieces, size);
  const auto direct_bytes = size < kDirectBytesMin ? 0 : size / kPageBytes * kPageBytes;
  const int flags = ::fcntl(file, F_GETFL);
  bool direct = direct_bytes > 0 && ::fcntl(file, F_SETFL, flags | O_DIRECT) == 0;
  for (std::size_t done = 0; done < size;) {
    const auto written = write_part(file, runs, done, direct ? direct_bytes : size);
    if (written > 0) done += static_cast<std::size_t>(written);
    // What is left is no whole page, or this disk wants more than pages.
    if (direct && (written < 0 ? errno == EINVAL : done % kPageBytes != 0 || done == direct_bytes)) {
      direct = false;
      ::fcntl(file, F_SETFL, flags);
    } else if (written < 0 && errno != EINTR) {
      return os_error(errno, "write " + path);
    }
  }
  return {};
}

std::string new_temporary_prefix() {
  static std::atomic<std::uint64_t> made = 0;
  // A process in a container has the same number after each start, but its start has another time.
  struct stat process{};
  ::stat("/proc/self", &process);
  return fmt::format("{}{}.{}.{}.{}-", kTemporaryPrefix, ::getpid(), process.st_ctim.tv_sec, process.st_ctim.tv_nsec,
                     made++);
}
}  // namespace

FileDirectory::FileDirectory(std::filesystem::path root)
    : root_(std::move(root)), temporary_prefix_(new_temporary_prefix()) {}

std::string FileDirectory::folder_of(std::string_view name) const {
  // The last digits: a block's name begins with its arc's number, which is nearly the same for all.
  return root_.string() + "/" + std::string(name.substr(name.size() - 2));
}

std::string FileDirectory::path_of(std::string_view name) const {
  return folder_of(name) + "/" + std::string(name);
}

Result<void> FileDirectory::create_folders() {
  bool created = false;
  for (int number = 0; number < kFolders; ++number) {
    auto path = root_ / folder_name(number);
    if (::mkdir(path.c_str(), 0755) == 0)
      created = true;
    else if (errno != EEXIST)
      return os_error(errno, "create " + path.string());
  }
  if (created) TRY_VOID(sync_directory(root_.string()));
  return {};
}

Result<void> FileDirectory::put(std::string_view name, std::span<const Bytes> pieces) {
  auto folder = folder_of(name), path = path_of(name);
  auto temporary = fmt::format("{}/{}{}", folder, temporary_prefix_, next_temporary_++);
  // With O_TMPFILE, btrfs of Linux 6.1 loses the contents of a file that is linked after its fdatasync(2), and ZFS
  // waits for a transaction group at each link.
  Descriptor file(::open(temporary.c_str(), O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, 0644));
  if (!file.valid()) return os_error(errno, "create " + path);
  auto done = write_and_publish(file.number(), pieces, path, temporary);
  if (!done) ::unlink(temporary.c_str());
  if (!done) return done;
  recent_.forget(std::string(name));
  return sync_directory(folder);
}

Result<void> FileDirectory::write_and_publish(int file, std::span<const Bytes> pieces, const std::string& path,
                                              const std::string& temporary) {
  std::uint64_t size = 0;
  for (const auto& piece : pieces) size += piece.size();
  TRY_VOID(write_all(file, pieces, size, path));
  // Before it has its name: a crash must never leave a name with half the contents.
  if (::fdatasync(file) != 0) return os_error(errno, "fdatasync " + path);

  if (::rename(temporary.c_str(), path.c_str()) != 0) return os_error(errno, "rename " + temporary);

  return {};
}

Result<Bytes> FileDirectory::read(std::string_view name, std::uint64_t offset, std::size_t size) const {
  auto path = path_of(name);
  const bool is_part = RecentFiles::is_part(offset, size);
  if (const auto kept = is_part ? recent_.find(std::string(name)) : nullptr)
    return read_all(kept->number(), offset, size, false, path);
  Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!file.valid() && errno == ENOENT) return {Errc::no_block, path};
  if (!file.valid()) return os_error(errno, "open " + path);
  struct stat status{};
  if (::fstat(file.number(), &status) != 0) return os_error(errno, "stat " + path);
  auto length = static_cast<std::uint64_t>(status.st_size);
  if (offset >= length) return Bytes();
  const auto wanted = std::min<std::uint64_t>(size, length - offset);
  // Mounts read ahead by whole blocks, so the kernel's read-ahead around a part would only load the disk.
  if (wanted < length) ::posix_fadvise(file.number(), 0, 0, POSIX_FADV_RANDOM);
  // Filling the page cache costs ten times as much as the read itself, so only a file that is read again goes there.
  const bool direct = offset == 0 && wanted >= kDirectBytesMin && !recent_.note_whole_read(name);
  TRY(auto bytes, read_all(file.number(), offset, wanted, direct, path));
  if (is_part) recent_.keep(std::string(name), std::move(file));
  return bytes;
}

Result<void> FileDirectory::erase(std::string_view name) {
  auto path = path_of(name);
  if (::unlink(path.c_str()) != 0 && errno != ENOENT) return os_error(errno, "remove " + path);
  recent_.forget(std::string(name));
  return {};
}

static int folder_at(const std::string& cursor) {
  int number = 0;
  std::from_chars(cursor.data(), cursor.data() + cursor.size(), number, 16);
  return number;
}

std::string FileDirectory::cursor_after(const std::string& cursor) {
  return folder_at(cursor) + 1 < kFolders ? folder_name(folder_at(cursor) + 1) : "";
}

Result<FilePage> FileDirectory::list(const std::string& cursor) const {
  const auto folder = root_ / folder_name(folder_at(cursor));
  FilePage page{.names = {}, .next = cursor_after(cursor)};
  std::error_code error;
  for (std::filesystem::directory_iterator entry(folder, error), end; !error && entry != end; entry.increment(error)) {
    auto name = entry->path().filename().string();
    if (!name.starts_with(kTemporaryPrefix))
      page.names.push_back(std::move(name));
    else if (!name.starts_with(temporary_prefix_))
      ::unlink(entry->path().c_str());
  }
  if (error) return os_error(error.value(), "list " + folder.string());
  // The index adopts what is listed, and a process that was killed may not have synced the name. A disk that has become
  // read-only must still be listed.
  if (!page.names.empty()) std::ignore = sync_directory(folder);
  return page;
}

Result<std::optional<std::uint64_t>> FileDirectory::size_of(std::string_view name) const {
  const auto path = path_of(name);
  struct stat status{};
  if (::stat(path.c_str(), &status) == 0) return std::optional(static_cast<std::uint64_t>(status.st_size));
  if (errno != ENOENT) return os_error(errno, "stat " + path);
  return std::optional<std::uint64_t>();
}

}  // namespace chordfs
