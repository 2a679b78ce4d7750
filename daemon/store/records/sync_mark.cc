#include "daemon/store/records/sync_mark.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/magic.h>
#include <sys/mman.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <csetjmp>
#include <csignal>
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
  // The MANIFEST's slot is blank in the file of a version before 0.5.
  const auto slot = newest ? page.substr(kManifestSlot, kSlotBytes) : std::string_view();
  if (!newest || (!decode(slot) && slot.find_first_not_of('\0') != std::string_view::npos))
    return {Errc::corrupt, fmt::format("{} is damaged, so gaps cannot be ruled out", path)};
  const auto manifest = decode(slot).value_or(0);
  return Synced{*newest, {static_cast<std::uint32_t>(manifest >> 32), static_cast<std::uint32_t>(manifest)}};
}

std::string page_with(std::uint64_t sequence) {
  std::string page = encode(sequence);
  page.resize(kFileBytes, '\0');
  page.replace(kSlots[1], kSlotBytes, encode(sequence));
  return page;
}

/// A page that such a file has already can be written without room for a new one.
bool writes_in_place(int file) {
  struct statfs system{};
  if (::fstatfs(file, &system) != 0) return false;
  return system.f_type == EXT4_SUPER_MAGIC || system.f_type == XFS_SUPER_MAGIC || system.f_type == TMPFS_MAGIC;
}

thread_local sigjmp_buf* volatile after_bus_error = nullptr;
struct sigaction former_bus_action;

void on_bus_error(int signal, siginfo_t* /*info*/, void* context) {
  // Saving the mask before each store would take a system call. ThreadSanitizer overrides SA_NODEFER.
  ::pthread_sigmask(SIG_SETMASK, &static_cast<ucontext_t*>(context)->uc_sigmask, nullptr);
  if (after_bus_error != nullptr) siglongjmp(*after_bus_error, 1);
  ::sigaction(signal, &former_bus_action, nullptr);
  std::ignore = std::raise(signal);
}

bool catch_bus_errors() {
  struct sigaction action{};
  action.sa_sigaction = on_bus_error;
  action.sa_flags = SA_SIGINFO;
  return ::sigaction(SIGBUS, &action, &former_bus_action) == 0;
}

/// Returns false if the page is gone: its file was truncated, or cannot be read.
bool copy_to_mapping(char* to, const char* slot) {
  sigjmp_buf back;
  if (sigsetjmp(back, 0) != 0) {
    after_bus_error = nullptr;
    return false;
  }
  after_bus_error = &back;
  std::atomic_signal_fence(std::memory_order_seq_cst);
  std::memcpy(to, slot, kSlotBytes);
  std::atomic_signal_fence(std::memory_order_seq_cst);
  after_bus_error = nullptr;
  return true;
}

/// The next start would take a truncated file for damage.
void restore_if_truncated(int file, std::uint64_t sequence) {
  if (::lseek(file, 0, SEEK_END) < static_cast<off_t>(kFileBytes))
    std::ignore = ::pwrite(file, page_with(sequence).data(), kFileBytes, 0);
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
  if (!std::filesystem::exists(path, ignored)) TRY_VOID(write_durably(path, page_with(0)));
  TRY(const auto synced, look(path));
  Descriptor file(::open(path.c_str(), O_RDWR | O_CLOEXEC));
  if (!file.valid()) return os_error(errno, "open " + path.string());
  std::string first(kSlotBytes, '\0');
  if (::pread(file.number(), first.data(), first.size(), kSlots[0]) < 0)
    return os_error(errno, "read " + path.string());
  std::unique_ptr<SyncMark> self(new SyncMark(std::move(file)));
  self->at_open_ = synced;
  self->sequence_ = synced.sequence;
  // The slot that does not hold the newest.
  self->second_ = decode(first) == synced.sequence;
  static const bool catches_bus_errors = catch_bus_errors();
  if (!catches_bus_errors || !writes_in_place(self->file_.number())) return self;
  void* page = ::mmap(nullptr, kFileBytes, PROT_READ | PROT_WRITE, MAP_SHARED, self->file_.number(), 0);
  if (page == MAP_FAILED) return os_error(errno, "map " + path.string());
  self->page_ = static_cast<char*>(page);
  return self;
}

SyncMark::~SyncMark() {
  restore_if_truncated(file_.number(), sequence_);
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
  restore_if_truncated(file_.number(), sequence_);
  write_slot(kManifestSlot, std::uint64_t{end.number} << 32 | end.bytes);
}

void SyncMark::write_slot(std::size_t at, std::uint64_t value) {
  const auto slot = encode(value);
  if (page_ != nullptr) {
    if (copy_to_mapping(page_ + at, slot.data())) return;
    restore_if_truncated(file_.number(), sequence_);
  }
  std::ignore = ::pwrite(file_.number(), slot.data(), kSlotBytes, static_cast<off_t>(at));
}

}  // namespace chordfs
