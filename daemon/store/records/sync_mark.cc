#include "daemon/store/records/sync_mark.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/magic.h>
#include <sys/mman.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <optional>
#include <string>
#include <tuple>

#include "daemon/store/files/data_directory.h"
#include "daemon/store/files/os_error.h"
#include "proto/base/bytes.h"

namespace chordfs {

namespace {

constexpr std::size_t kFileBytes = 4096;
// Two slots in turn, in sectors of their own: a torn write of one leaves the other.
constexpr std::size_t kSlots[] = {0, 2048};
constexpr std::size_t kManifestSlot = 1024;
constexpr std::size_t kSlotBytes = 16;
constexpr std::uint32_t kMagic = 0x4368536d;  // "ChSm"

std::string encode(std::uint64_t sequence) {
  std::string slot;
  append_u32(slot, kMagic);
  append_u32(slot, static_cast<std::uint32_t>(sequence >> 32));
  append_u32(slot, static_cast<std::uint32_t>(sequence));
  append_u32(slot, crc32c(slot));
  return slot;
}

std::optional<std::uint64_t> decode(std::string_view slot) {
  if (read_u32(slot) != kMagic || read_u32(slot.substr(12)) != crc32c(slot.substr(0, 12))) return std::nullopt;
  return std::uint64_t{read_u32(slot.substr(4))} << 32 | read_u32(slot.substr(8));
}

Result<Synced> decode_page(std::string_view page, const std::string& path) {
  std::optional<std::uint64_t> newest;
  if (page.size() == kFileBytes)
    for (auto at : kSlots)
      if (auto sequence = decode(page.substr(at, kSlotBytes))) newest = std::max(newest.value_or(0), *sequence);
  if (!newest) return {Errc::corrupt, fmt::format("{} is damaged, so gaps cannot be ruled out", path)};
  const auto manifest = decode(page.substr(kManifestSlot, kSlotBytes)).value_or(0);
  return Synced{*newest, {static_cast<std::uint32_t>(manifest >> 32), static_cast<std::uint32_t>(manifest)}};
}

std::string first_page() {
  std::string page = encode(0);
  page.resize(kFileBytes, '\0');
  page.replace(kSlots[1], kSlotBytes, encode(0));
  return page;
}

/// A page that such a file has already can be written without room for a new one.
bool writes_in_place(int file) {
  struct statfs system{};
  if (::fstatfs(file, &system) != 0) return false;
  return system.f_type == EXT4_SUPER_MAGIC || system.f_type == XFS_SUPER_MAGIC || system.f_type == TMPFS_MAGIC;
}

}  // namespace

Result<Synced> SyncMark::look(const std::filesystem::path& path) {
  Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!file.valid() && errno == ENOENT) return Synced();
  if (!file.valid()) return os_error(errno, "open " + path.string());
  std::string page(kFileBytes + 1, '\0');
  auto got = ::pread(file.number(), page.data(), page.size(), 0);
  if (got < 0) return os_error(errno, "read " + path.string());
  page.resize(static_cast<std::size_t>(got));
  return decode_page(page, path.string());
}

Result<std::unique_ptr<SyncMark>> SyncMark::open(const std::filesystem::path& path) {
  std::error_code ignored;
  if (!std::filesystem::exists(path, ignored)) TRY_VOID(write_durably(path, first_page()));
  TRY(const auto synced, look(path));
  Descriptor file(::open(path.c_str(), O_RDWR | O_CLOEXEC));
  if (!file.valid()) return os_error(errno, "open " + path.string());
  std::string first(kSlotBytes, '\0');
  if (::pread(file.number(), first.data(), first.size(), kSlots[0]) < 0)
    return os_error(errno, "read " + path.string());
  std::unique_ptr<SyncMark> self(new SyncMark(std::move(file)));
  self->sequence_ = synced.sequence;
  // The slot that does not hold the newest.
  self->second_ = decode(first) == synced.sequence;
  if (!writes_in_place(self->file_.number())) return self;
  void* page = ::mmap(nullptr, kFileBytes, PROT_READ | PROT_WRITE, MAP_SHARED, self->file_.number(), 0);
  if (page == MAP_FAILED) return os_error(errno, "map " + path.string());
  self->page_ = static_cast<char*>(page);
  return self;
}

SyncMark::~SyncMark() {
  if (page_ != nullptr) ::munmap(page_, kFileBytes);
}

void SyncMark::advance(std::uint64_t sequence) {
  std::lock_guard lock(mutex_);
  if (sequence <= sequence_) return;
  sequence_ = sequence;
  write_slot(kSlots[second_ ? 1 : 0], sequence);
  second_ = !second_;
}

void SyncMark::set_manifest(ManifestEnd end) {
  std::lock_guard lock(mutex_);
  write_slot(kManifestSlot, std::uint64_t{end.number} << 32 | end.bytes);
}

void SyncMark::write_slot(std::size_t at, std::uint64_t value) {
  const auto slot = encode(value);
  if (page_ != nullptr)
    std::memcpy(page_ + at, slot.data(), kSlotBytes);
  else
    std::ignore = ::pwrite(file_.number(), slot.data(), kSlotBytes, static_cast<off_t>(at));
}

}  // namespace chordfs
