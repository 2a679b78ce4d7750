#pragma once
// A mount's worker with a socket in place of /dev/fuse: the test sends what a kernel would, and reads the replies.
// There is no page cache. By default callers are thread 0, which /proc does not show.

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <optional>
#include <string>
#include <vector>

#include "fuse/mount/kernel/owners.h"
#include "fuse/mount/serve/callbacks.h"
#include "tests/proto/rpc/manual_runtime.h"
#include "tools/sim/world/world.h"

namespace chordfs::mount {

/// Lays out the arguments of a request. A C string is a name, and keeps its final zero.
template <class... Arguments>
std::string packed(Arguments... arguments) {
  std::string bytes;
  [[maybe_unused]] const auto add = [&]<class T>(const T& one) {
    if constexpr (std::is_same_v<T, const char*>)
      bytes.append(one).push_back('\0');
    else if constexpr (std::is_same_v<T, std::string>)
      bytes.append(one);
    else
      bytes.append(reinterpret_cast<const char*>(&one), sizeof one);
  };
  (add(arguments), ...);
  return bytes;
}

struct FuseReply {
  int error = 0;
  std::string body;

  template <class T>
  T as(std::size_t offset = 0) const {
    T value{};
    EXPECT_EQ(error, 0);
    if (error == 0) body.copy(reinterpret_cast<char*>(&value), sizeof value, offset);
    return value;
  }
};

struct Worker {
  /// If `told` is another filesystem, `served` does not hear of answers, as if the worker had died before each.
  Worker(World& in, FileSystem& served, Kept& kept, fs::Memos& memos, Subtree subtree, FileSystem* told = nullptr)
      : world(in),
        calls(served.client().runtime()),
        inodes(served.client(), memos),
        names(served, inodes),
        operations(served, invalidator, inodes, names, memos, subtree, {}),
        buffer(memos, subtree),
        target{served.client().runtime(),        calls, operations, buffer, inodes,
               told != nullptr ? *told : served, kept,  subtree} {
    std::array<int, 2> ends{};
    EXPECT_EQ(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK, 0, ends.data()), 0);
    kernel = ends[0];
    target.device = ends[1];
    fuse_args arguments{};
    fuse_opt_add_arg(&arguments, "test");
    session = fuse_session_new(&arguments, &callbacks(), sizeof(fuse_lowlevel_ops), &target);
    fuse_opt_free_args(&arguments);
    EXPECT_EQ(fuse_session_mount(session, ("/dev/fd/" + std::to_string(target.device)).c_str()), 0);
  }
  ~Worker() {
    calls.stop();
    world.run(calls.join());
    bool is_stopped = false;
    asio::co_spawn(io, invalidator.stop(), [&](const std::exception_ptr&) { is_stopped = true; });
    while (!is_stopped) io.run_one();
    fuse_session_destroy(session);
    ::close(kernel);
  }

  /// Runs the calls until they end, or one waits for the invalidator, whose threads are heard only in reply().
  bool waits_for_kernel() {
    EXPECT_TRUE(world.run_until([this] { return calls.size() == 0 || clock.until_next_timer() > 0s; }, 5min));
    return clock.until_next_timer() > 0s;
  }
  FuseReply reply() {
    while (waits_for_kernel()) io.run_one();
    return received();
  }
  /// ENOMSG stands for no reply.
  FuseReply received() const {
    struct {
      fuse_out_header header;
      std::array<char, 4096> body;
    } out{};
    if (::read(kernel, &out, sizeof out) < 0) return {ENOMSG, ""};
    return {-out.header.error, std::string(out.body.data(), out.header.len - sizeof out.header)};
  }

  World& world;
  TaskGroup calls;
  asio::io_context io;
  asio::executor_work_guard<asio::io_context::executor_type> busy{io.get_executor()};
  ManualRuntime clock{io};
  Invalidator invalidator{clock};
  KernelInodes inodes;
  MovedNames names;
  Operations operations;
  ReceiveBuffer buffer;
  Target target;
  fuse_session* session = nullptr;
  int kernel = -1;
};

/// This must outlive the mounts, whose caches share the bytes of large writes.
class FuseKernel {
 protected:
  static constexpr std::uint32_t kDirectMappings = 1U << 4U, kToExecute = 0x20;

  fuse_init_out initialise(std::uint32_t flags2 = kDirectMappings) {
    const auto init =
        request(FUSE_INIT, 0, packed(fuse_init_in{.major = 7, .minor = 38, .flags = FUSE_INIT_EXT, .flags2 = flags2}));
    EXPECT_GT(::write(worker->kernel, init.data(), init.size()), 0);
    int error = 0;
    EXPECT_EQ(worker->buffer.serve_one(worker->session, error), ReceiveBuffer::Served::one);
    return worker->reply().as<fuse_init_out>();
  }

  std::string request(std::uint32_t opcode, Ino node, const std::string& body) {
    const auto length = static_cast<std::uint32_t>(sizeof(fuse_in_header) + body.size());
    unique += 2;
    return packed(fuse_in_header{.len = length,
                                 .opcode = opcode,
                                 .unique = unique,
                                 .nodeid = node,
                                 .uid = uid,
                                 .gid = gid,
                                 .pid = static_cast<std::uint32_t>(thread)},
                  body);
  }

  /// The request goes through a memo, because a socket has no room for a large write.
  template <class... Arguments>
  void send(std::uint32_t opcode, Ino node, Arguments... arguments) {
    memo::Head head;
    head.mutable_request();
    Unanswered one;
    one[0] = kept.memos().put(head, request(opcode, node, packed(arguments...)));
    worker->buffer.serve_again(worker->session, std::move(one));
  }
  template <class... Arguments>
  FuseReply call(std::uint32_t opcode, Ino node, Arguments... arguments) {
    send(opcode, node, arguments...);
    return worker->reply();
  }

  fuse_entry_out lookup(Ino dir, const char* name) { return call(FUSE_LOOKUP, dir, name).as<fuse_entry_out>(); }
  fuse_open_out open(Ino ino, std::uint32_t flags) {
    return call(FUSE_OPEN, ino, fuse_open_in{.flags = flags}).as<fuse_open_out>();
  }
  /// Returns the handle, which stays open.
  Handle write(Ino ino, std::uint32_t flags, const std::string& bytes = "new", std::uint32_t write_flags = 0) {
    const fuse_write_in in{.fh = open(ino, flags).fh,
                           .size = static_cast<std::uint32_t>(bytes.size()),
                           .write_flags = write_flags,
                           .flags = flags};
    EXPECT_EQ(call(FUSE_WRITE, ino, in, bytes).as<fuse_write_out>().size, bytes.size());
    return in.fh;
  }

  MemoryFile shared = MemoryFile::create(0);
  Line line;
  Kept kept{shared, line, -1, 0};
  std::optional<Worker> worker;
  std::uint32_t uid = 7, gid = 8;
  pid_t thread = 0;
  CallNumber unique = 0;
};

}  // namespace chordfs::mount
