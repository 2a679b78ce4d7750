#pragma once
// A ScriptedMount has a file open in a ring in memory. Tests step in before its requests, and see through `other` what
// the ring has: nothing recalls dirty data here.

#include <spdlog/spdlog.h>

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "fuse/fs/core/transactions.h"
#include "proto/wire/limits.h"
#include "proto/wire/posix/lock_ranges.h"
#include "proto/wire/steps.h"
#include "tests/fuse/fs/leased_client.h"
#include "tests/fuse/fs/mounts.h"

namespace chordfs {

class ScriptedClient final : public ForwardingClient {
 public:
  using Hook = std::function<awaitable<Result<void>>(std::string_view request)>;
  using ForwardingClient::ForwardingClient;

  awaitable<Result<wire::Answer>> send(wire::Transaction transaction, Sending how) override {
    if (before) CO_TRY_VOID(co_await before("transact"));
    if (transaction.parts(0).arc() == arc_down) co_return Error{Errc::unavailable, "injected"};
    auto answer = co_await ForwardingClient::send(std::move(transaction), std::move(how));
    if (after) CO_TRY_VOID(co_await after("transact"));
    if (std::exchange(loses_answer, false)) co_return Error{Errc::unavailable, "the answer is lost"};
    co_return answer;
  }
  awaitable<Result<wire::QueryAnswer>> look(ArcNumber arc, wire::Query query) override {
    if (before) CO_TRY_VOID(co_await before("query"));
    if (query.has_read_map() && extents_per_page > 0) query.mutable_read_map()->set_extents_max(extents_per_page);
    auto answer = co_await ForwardingClient::look(arc, std::move(query));
    if (after) CO_TRY_VOID(co_await after("query"));
    co_return answer;
  }
  awaitable<Result<Bytes>> get_block(std::string block, std::uint32_t offset, std::uint32_t length,
                                     BlockFacts known) override {
    if (before) CO_TRY_VOID(co_await before("get_block"));
    co_return co_await ForwardingClient::get_block(std::move(block), offset, length - (reads_short ? 1 : 0), known);
  }
  awaitable<Result<std::uint32_t>> copy_block(std::string block, std::string from, std::uint32_t offset,
                                              std::uint32_t length) override {
    CO_TRY_VOID(ask_holders(block));
    if (copies_short) --length;
    co_return co_await ForwardingClient::copy_block(std::move(block), std::move(from), offset, length);
  }
  awaitable<Result<void>> put_block(std::string block, Bytes contents, KnownCrc crc) override {
    if (put_takes > 0s) co_await runtime().sleep(put_takes);
    CO_TRY_VOID(ask_holders(block));
    co_return co_await ForwardingClient::put_block(std::move(block), std::move(contents), crc);
  }
  int placement_cost(std::string_view block) override { return block == refused_block_ ? 1 : 0; }
  awaitable<Result<std::vector<wire::Status>>> walk(bool with_blocks) override {
    auto nodes = co_await ForwardingClient::walk(with_blocks);
    if (free_bytes) nodes->front().set_disk_free(*free_bytes);
    if (purges_trash) nodes->emplace_back().set_trash_gives_way(true);
    co_return nodes;
  }
  awaitable<Result<void>> sync(ArcNumber /*arc*/) override { co_return synced; }
  awaitable<Result<void>> sync_changes() override { co_return synced; }
  void lease(LeaseHolder& holder) override {
    lease_holder = &holder;
    ForwardingClient::lease(holder);
  }
  bool has_mirrors() const override { return knows_mirrors; }

  Hook before, after;  ///< The request fails with their error.
  Duration put_takes{};
  std::optional<ArcNumber> arc_down;
  bool loses_answer = false, reads_short = false, copies_short = false, knows_mirrors = false, purges_trash = false;
  std::uint32_t extents_per_page = 0;
  LeaseHolder* lease_holder = nullptr;
  Errc next_holders_error = Errc::ok;  ///< The holders of the next block keep refusing it.
  std::optional<std::uint64_t> free_bytes;
  Result<void> synced;

 private:
  Result<void> ask_holders(const std::string& block) {
    if (next_holders_error == Errc::ok || (!refused_block_.empty() && refused_block_ != block)) return {};
    refused_block_ = block;
    return Error{next_holders_error, "injected"};
  }

  std::string refused_block_;
};

class ScriptedMount {
 public:
  using Calls = std::map<std::string, std::function<Errc(ScriptedMount&)>>;
  /// So many bytes need a block, and are worth a server-side copy.
  static constexpr std::uint64_t kUnit = 1U << 16;

  explicit ScriptedMount(const std::string& contents = "old", int arc_bits = 0) : ring(ArcMap(arc_bits)) {
    spdlog::set_level(spdlog::level::off);
    EXPECT_TRUE(run(files.start("scripted")));
    file = save("file", contents);
    handle = open(file);
    source = open(save("source", unit));
  }
  ~ScriptedMount() {
    heal();
    run(files.stop());
  }
  ScriptedMount(const ScriptedMount&) = delete;

  template <class T>
  T run(awaitable<T> call) {
    return world.run(std::move(call));
  }
  /// The code is `cancelled` until the call ends.
  template <class T>
  std::shared_ptr<Errc> start(awaitable<T> call) {
    auto code = std::make_shared<Errc>(Errc::cancelled);
    world.spawn("call", [](awaitable<T> work, std::shared_ptr<Errc> to) -> awaitable<void> {
      *to = (co_await std::move(work)).code();
    }(std::move(call), code));
    return code;
  }
  Ino directory_in_other_arc() {
    for (int i = 0;; ++i)
      if (const auto ino = other.make_directory(kRootIno, std::to_string(i)).ino();
          local.arc_of_ino(ino) != local.arc_of_ino(dir))
        return ino;
  }
  Ino save(const std::string& name, const std::string& contents) {
    other.save(dir, name, contents);
    return other.ino(dir, name);
  }
  Handle open(Ino ino, Access access = Access::read_write) { return run(files.open(ino, 0, access)).value().handle; }
  /// Gets the write delegation, so that later writes stay dirty.
  void delegate() {
    const auto first = read(0, 1);
    for (int i = 0; i < 2; ++i) EXPECT_EQ(write(0, first), Errc::ok);
    EXPECT_TRUE(try_write(0, first));
    EXPECT_EQ(fsync(), Errc::ok);
  }
  void leave_dirty(std::uint64_t offset, const std::string& bytes) {
    delegate();
    const auto version = other.attr(file).version();
    EXPECT_EQ(write(offset, bytes), Errc::ok);
    EXPECT_EQ(other.attr(file).version(), version);
  }
  /// The mount does not hear of it.
  void revoke_delegation() {
    const auto step = end_of_writing(file, local.session(), other.attr(file).written_as());
    EXPECT_TRUE(run(other.client().transact(fs::transaction_of(local, file, step))));
  }
  void connect_kernel() {
    files.when_pages_are_old([this](Ino ino) { invalidations += ino == file ? 1 : 0; },
                             [](Ino) -> awaitable<void> { co_return; });
  }

  static wire::FileLock whole_file(wire::FileLock::Type type = wire::FileLock::EXCLUSIVE) {
    wire::FileLock wanted;
    wanted.set_type(type);
    wanted.set_owner(1);
    wanted.set_end(kLockEndMax);
    return wanted;
  }
  Errc lock(wire::FileLock::Type type = wire::FileLock::EXCLUSIVE) {
    return run(files.lock(handle, whole_file(type), nullptr)).code();
  }
  Errc write(std::uint64_t offset, const std::string& bytes, Source how = Source::call) {
    return run(files.write(handle, offset, Bytes::copy(bytes), 0, how)).code();
  }
  Errc append(const std::string& bytes, Source how = Source::call) {
    return run(files.append(handle, 0, Bytes::copy(bytes), 0, 0, how)).code();
  }
  bool try_write(std::uint64_t offset, const std::string& bytes, Placing placing = Placing::at_offset) {
    return files.try_write(handle, offset, Bytes::copy(bytes), placing);
  }
  Errc allocate(std::uint64_t offset, std::uint64_t length, Allocate how) {
    return run(files.allocate(handle, offset, length, how)).code();
  }
  Result<std::uint64_t> copy(std::uint64_t to = 0, std::uint64_t length = kUnit) {
    return run(files.copy(source, 0, handle, to, length));
  }
  Errc set(const SetAttributes& attributes) { return run(files.set_attributes(file, attributes)).code(); }
  Errc fsync() { return run(files.sync(handle, file)).code(); }
  /// Returns the bytes, or the name of the error.
  std::string read(std::uint64_t offset = 0, std::size_t size = 64 * kUnit) {
    const auto bytes = run(files.read(handle, offset, size));
    return std::string(bytes ? bytes->view() : name_of(bytes.code()));
  }
  std::string stored() { return other.load(file); }
  /// Expects these contents here at once, and in the ring after an fsync.
  void expect_contents(const std::string& expected) {
    EXPECT_TRUE(read() == expected) << read(0, 20);
    EXPECT_EQ(fsync(), Errc::ok);
    EXPECT_TRUE(stored() == expected) << stored().substr(0, 20);
  }
  std::uint64_t block_bytes() const {
    std::uint64_t bytes = 0;
    for (const auto& [name, block] : ring.blocks()) bytes += block.size();
    return bytes;
  }

  void fail(std::string_view request, Errc code) {
    ring.fault = [=](std::string_view name) { return name == request ? Error{code, "injected"} : Result<void>(); };
  }
  void heal() {
    ring.fault = nullptr;
    client.before = client.after = nullptr;
  }
  void delay_requests(Duration time) {
    client.before = [this, time](std::string_view) { return pause(time); };
  }
  awaitable<Result<void>> pause(Duration time) {
    co_await world.runtime().sleep(time);
    co_return Result<void>();
  }
  /// Runs `hook` once, after so many further requests have passed.
  void step_in_after(int requests, ScriptedClient::Hook hook) {
    client.before = [this, requests,
                     hook = std::move(hook)](std::string_view request) mutable -> awaitable<Result<void>> {
      if (requests-- != 0) co_return Result<void>();
      has_stepped_in = true;
      co_return co_await hook(request);
    };
  }
  /// Runs `hook` once, while the next answer is on its way.
  void cross_answer(ScriptedClient::Hook hook) {
    step_in_after(0, std::move(hook));
    client.after = std::exchange(client.before, nullptr);
  }
  awaitable<Result<void>> resize_elsewhere(std::uint64_t size) {
    CO_TRY_VOID(co_await other.files().set_attributes(file, {.size = size}));
    co_return Result<void>();
  }
  awaitable<Result<void>> write_elsewhere(std::uint64_t offset, std::string bytes) {
    CO_TRY(const auto opened, co_await other.files().open(file));
    CO_TRY_VOID(co_await other.files().write(opened.handle, offset, Bytes::take(std::move(bytes))));
    co_return co_await other.files().flush(opened.handle);
  }

  World world{1};
  LocalRing ring;
  Mount other{world, ring, "other"};
  LocalClient local{world.runtime(), ring};
  LeasedClient leased{local};
  ScriptedClient client{leased};
  FileSystem files{client, kCacheBytesMin};
  const std::string unit = pattern(kUnit, 9);
  Ino dir = other.make_directory(kRootIno, "dir").ino(), file = 0;
  Handle handle = 0, source = 0;  ///< The source of copies contains `unit`.
  bool has_stepped_in = false;
  int invalidations = 0;
};

class ScriptedTest : public testing::Test, public ScriptedMount {};

}  // namespace chordfs
