#include "daemon/store/files/file_directory.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <cstdlib>
#include <functional>
#include <new>

#include "daemon/store/files/data_directory.h"

namespace chordfs {

namespace {

constexpr int kFolders = 256;
constexpr std::size_t kPageBytes = 4096;
constexpr std::size_t kDirectBytesMin = 256U << 10;
constexpr std::string_view kTemporaryPrefix = ".put-";

std::string folder_name(int number) {
  return fmt::format("{:02x}", number);
}

struct Free {
  void operator()(char* memory) const { std::free(memory); }
};
using AlignedMemory = std::unique_ptr<char, Free>;

/// The pieces one after the other, where the disk can fetch them.
AlignedMemory gathered(std::span<const Bytes> pieces, std::size_t size) {
  AlignedMemory memory(static_cast<char*>(std::aligned_alloc(kPageBytes, (size / kPageBytes + 1) * kPageBytes)));
  if (!memory) throw std::bad_alloc();
  char* end = memory.get();
  for (const auto& piece : pieces) end = std::copy_n(piece.data(), piece.size(), end);
  return memory;
}

/// Writes all pieces into the empty file; of a large one all whole pages past the kernel's cache. To fill the cache
/// costs as much as everything else that a node does for a block, and it may be long before anybody reads it.
Result<void> write_all(int file, std::span<const Bytes> pieces, std::size_t size, const std::string& path) {
  const auto memory = gathered(pieces, size);
  const auto direct_bytes = size < kDirectBytesMin ? 0 : size / kPageBytes * kPageBytes;
  const int flags = ::fcntl(file, F_GETFL);
  bool direct = direct_bytes > 0 && ::fcntl(file, F_SETFL, flags | O_DIRECT) == 0;
  for (std::size_t done = 0; done < size;) {
    const auto written = ::write(file, memory.get() + done, (direct ? direct_bytes : size) - done);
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
  Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!file.valid() && errno == ENOENT) return {Errc::no_block, path};
  if (!file.valid()) return os_error(errno, "open " + path);
  struct stat status{};
  if (::fstat(file.number(), &status) != 0) return os_error(errno, "stat " + path);
  auto length = static_cast<std::uint64_t>(status.st_size);
  if (offset >= length) return Bytes();
  Buffer buffer(std::min<std::uint64_t>(size, length - offset));
  std::size_t done = 0;
  while (done < buffer.size()) {
    auto got = ::pread(file.number(), buffer.data() + done, buffer.size() - done, static_cast<off_t>(offset + done));
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) return os_error(errno, "read " + path);
    if (got == 0) break;
    done += static_cast<std::size_t>(got);
  }
  if (RecentFiles::is_part(offset, size)) recent_.keep(std::string(name), std::move(file));
  return std::move(buffer).freeze(done);
}

Result<void> FileDirectory::erase(std::string_view name) {
  auto path = path_of(name);
  if (::unlink(path.c_str()) != 0 && errno != ENOENT) return os_error(errno, "remove " + path);
  recent_.forget(std::string(name));
  return {};
}

Result<FilePage> FileDirectory::list(const std::string& cursor) const {
  int number = 0;
  std::from_chars(cursor.data(), cursor.data() + cursor.size(), number, 16);
  const auto folder = root_ / folder_name(number);
  FilePage page{.names = {}, .next = number + 1 < kFolders ? folder_name(number + 1) : ""};
  std::error_code error;
  for (std::filesystem::directory_iterator entry(folder, error), end; !error && entry != end; entry.increment(error)) {
    auto name = entry->path().filename().string();
    if (!name.starts_with(kTemporaryPrefix))
      page.names.push_back(std::move(name));
    else if (!name.starts_with(temporary_prefix_))
      ::unlink(entry->path().c_str());
  }
  if (error) return os_error(error.value(), "list " + folder.string());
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
