#include "fuse/mount/kernel/newer_protocol.h"

#include <fcntl.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <tuple>

#include "proto/base/at_end.h"

namespace chordfs::mount {

namespace {
struct StatxTime {
  std::int64_t seconds = 0;
  std::uint32_t nanoseconds = 0, reserved = 0;
};

/// This is fuse_statx_out after its header.
struct StatxReply {
  fuse_out_header header{};
  std::uint64_t valid_seconds = 0;
  std::uint32_t valid_nanoseconds = 0, flags = 0;
  std::array<std::uint64_t, 2> spare{};
  std::uint32_t mask = 0, block_size = 0;
  std::uint64_t attributes = 0;
  std::uint32_t links = 0, uid = 0, gid = 0;
  std::uint16_t mode = 0, padding = 0;
  std::uint64_t ino = 0, size = 0, blocks = 0, attributes_mask = 0;
  StatxTime atime, btime, ctime, mtime;
  std::uint32_t rdev_major = 0, rdev_minor = 0, dev_major = 0, dev_minor = 0;
  std::array<std::uint64_t, 14> more_spare{};
};
static_assert(sizeof(StatxReply) == sizeof(fuse_out_header) + 32 + sizeof(struct statx));

StatxTime statx_time(const timespec& time) {
  return {time.tv_sec, static_cast<std::uint32_t>(time.tv_nsec)};
}

StatxTime statx_time(std::chrono::nanoseconds time) {
  const auto seconds = std::chrono::floor<std::chrono::seconds>(time);
  return {seconds.count(), static_cast<std::uint32_t>((time - seconds).count())};
}
}  // namespace

bool is_statx(const fuse_in_header& header) {
  return header.opcode == kStatxOpcode ||
         (header.opcode == FUSE_GETATTR && header.len > sizeof header + sizeof(fuse_getattr_in));
}

void reply_statx(int device, std::uint64_t call, const struct stat& stat, std::int64_t born, double timeout) {
  const auto valid =
      statx_time(std::chrono::duration_cast<std::chrono::nanoseconds>(std::chrono::duration<double>(timeout)));
  const StatxReply reply{.header = {.len = sizeof reply, .error = 0, .unique = call},
                         .valid_seconds = static_cast<std::uint64_t>(valid.seconds),
                         .valid_nanoseconds = valid.nanoseconds,
                         .mask = STATX_BASIC_STATS | (born != 0 ? STATX_BTIME : 0),
                         .block_size = static_cast<std::uint32_t>(stat.st_blksize),
                         .links = static_cast<std::uint32_t>(stat.st_nlink),
                         .uid = stat.st_uid,
                         .gid = stat.st_gid,
                         .mode = static_cast<std::uint16_t>(stat.st_mode),
                         .ino = stat.st_ino,
                         .size = static_cast<std::uint64_t>(stat.st_size),
                         .blocks = static_cast<std::uint64_t>(stat.st_blocks),
                         .atime = statx_time(stat.st_atim),
                         .btime = statx_time(std::chrono::nanoseconds(born)),
                         .ctime = statx_time(stat.st_ctim),
                         .mtime = statx_time(stat.st_mtim),
                         .rdev_major = major(stat.st_rdev),
                         .rdev_minor = minor(stat.st_rdev)};
  // This fails only if the kernel has given the call up.
  std::ignore = ::write(device, &reply, sizeof reply);
}

std::uint32_t flags2_of(std::string_view request) {
  fuse_init_in init{};
  request.copy(reinterpret_cast<char*>(&init), sizeof init, sizeof(fuse_in_header));
  return (init.flags & FUSE_INIT_EXT) != 0 ? init.flags2 : 0;
}

bool initialise_with(fuse_session* session, const fuse_buf& request, std::uint32_t flags2) {
  // libfuse writes its reply into a pipe that has the device's descriptor for the moment.
  const int device = fuse_session_fd(session), saved = ::fcntl(device, F_DUPFD_CLOEXEC, 0);
  std::array<int, 2> pipe{-1, -1};
  const AtEnd closed([&] {
    for (const int one : {saved, pipe[0], pipe[1]}) ::close(one);
  });
  const bool is_diverted =
      saved >= 0 && ::pipe2(pipe.data(), O_CLOEXEC | O_NONBLOCK) == 0 && ::dup3(pipe[1], device, O_CLOEXEC) == device;
  fuse_session_process_buf(session, &request);
  if (!is_diverted) return false;
  ::dup3(saved, device, O_CLOEXEC);
  struct {
    fuse_out_header header;
    fuse_init_out init;
  } reply{};
  const auto size = ::read(pipe[0], &reply, sizeof reply);
  reply.init.flags |= FUSE_INIT_EXT;
  reply.init.flags2 |= flags2;
  return size > 0 && ::write(device, &reply, static_cast<std::size_t>(size)) == sizeof reply;
}

void prune_dentries(int device, std::uint64_t node) {
  constexpr std::int32_t kNotifyPrune = 9;
  const struct {
    fuse_out_header header;
    std::uint32_t count = 1, padding = 0;
    std::uint64_t spare = 0, node = 0;
  } message{.header = {.len = sizeof message, .error = kNotifyPrune, .unique = 0}, .node = node};
  std::ignore = ::write(device, &message, sizeof message);
}

}  // namespace chordfs::mount
