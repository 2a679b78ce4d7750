#include "tools/sim/world/disk.h"

#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <map>
#include <optional>

#include "daemon/store/file_name.h"
#include "proto/base/task.h"
#include "tools/sim/world/platter.h"

namespace chordfs {

namespace {

std::uint64_t bytes_put(const Batch& batch) {
  std::uint64_t bytes = 0;
  for (const auto& change : batch.changes)
    if (change.value) bytes += change.key.size() + change.value->size();
  return bytes;
}

Error dead() {
  return {Errc::cancelled, "the disk is closing"};
}

template <class T>
awaitable<Result<T>> finish(OneShot<Result<T>> done) {
  co_return co_await done.wait();
}

}  // namespace

// ---- Further disks ----

struct SimDisk::Further {
  Further(Runtime& world, const Options& options) : disk(world, options), filesystem(world.random()) {}

  SimDisk disk;
  std::uint64_t filesystem;
  std::optional<std::string> marker;
  std::string owner;
  DeviceKind kind;
  VolumeState state = VolumeState::mounted;
  std::shared_ptr<Disk> handle;  ///< It lasts until the node crashes.
};

class SimDisk::VolumeHandle final : public ExtraVolume {
 public:
  VolumeHandle(std::shared_ptr<Furthers> all, std::string path, Runtime& runtime, std::shared_ptr<Platter> first)
      : all_(std::move(all)),
        path_(std::move(path)),
        runtime_(runtime),
        first_(std::move(first)),
        owner_(first_->handle) {}

  awaitable<Result<VolumeProbe>> probe() override {
    const auto found = co_await reach();
    if (found.code() == Errc::no_block) co_return VolumeProbe{.marker = {}, .is_empty = true, .filesystem = 0};
    if (!found) co_return found.error();
    co_return VolumeProbe{.marker = (*found)->marker,
                          .is_empty = !(*found)->marker,
                          .filesystem = (*found)->filesystem,
                          .owner = (*found)->owner,
                          .kind = (*found)->kind};
  }
  awaitable<Result<void>> open(std::string marker) override {
    CO_TRY(const auto found, co_await reach());
    if (found->marker.value_or(marker) != marker) co_return Error{Errc::not_permitted, path_ + " is another disk"};
    found->marker = marker_ = marker;
    co_return Result<void>();
  }
  awaitable<Result<void>> set_owner(std::string owner) override {
    CO_TRY_VOID(co_await writable());
    all_->at(path_)->owner = std::move(owner);
    co_return Result<void>();
  }

  std::string cursor_after(const std::string&) const override { return {}; }
  void close_files() override {}

  awaitable<Result<void>> put_file(std::string name, std::vector<Bytes> pieces, Room purpose) override {
    CO_TRY(const auto disk, co_await writable());
    co_return co_await disk->put_file(std::move(name), std::move(pieces), purpose);
  }
  awaitable<Result<Bytes>> read_file(std::string name, std::uint64_t offset, std::size_t size) override {
    CO_TRY(const auto disk, co_await opened());
    co_return co_await disk->read_file(std::move(name), offset, size);
  }
  awaitable<Result<void>> erase_file(std::string name) override {
    CO_TRY(const auto disk, co_await writable());
    co_return co_await disk->erase_file(std::move(name));
  }
  awaitable<Result<FilePage>> list_files(std::string cursor) override {
    CO_TRY(const auto disk, co_await opened());
    co_return co_await disk->list_files(std::move(cursor));
  }
  awaitable<Result<Sizes>> sizes_of(std::vector<std::string> names) override {
    CO_TRY(const auto disk, co_await opened());
    co_return co_await disk->sizes_of(std::move(names));
  }
  awaitable<Result<DiskSpace>> space() override {
    CO_TRY(const auto disk, co_await opened());
    co_return co_await disk->space();
  }

 private:
  /// no_block: the disk is not mounted.
  awaitable<Result<std::shared_ptr<Further>>> reach() {
    if (first_->handle != owner_) co_return dead();
    const auto found = all_->find(path_);
    if (found == all_->end()) co_return Error{Errc::not_found, path_ + " is no directory"};
    const auto further = found->second;
    while (further->state == VolumeState::hung) co_await runtime_.sleep(200ms);
    if (first_->handle != owner_) co_return dead();
    if (further->state == VolumeState::broken) co_return Error{Errc::io_error, path_ + " is broken"};
    if (further->state == VolumeState::unmounted) co_return Error{Errc::no_block, path_};
    co_return further;
  }
  awaitable<Result<std::shared_ptr<Disk>>> opened() {
    const auto found = co_await reach();
    if (found.code() == Errc::cancelled) co_return found.error();
    if (!found || (*found)->marker != marker_) co_return Error{Errc::io_error, path_ + " has no marker"};
    if (!(*found)->handle) (*found)->handle = (*found)->disk.open(runtime_);
    co_return (*found)->handle;
  }

  awaitable<Result<std::shared_ptr<Disk>>> writable() {
    CO_TRY(auto disk, co_await opened());
    if (all_->at(path_)->state == VolumeState::read_only) co_return Error{Errc::io_error, path_ + " is read-only"};
    co_return disk;
  }

  const std::shared_ptr<Furthers> all_;
  const std::string path_;
  Runtime& runtime_;
  const std::shared_ptr<Platter> first_;
  const Disk* const owner_;
  std::string marker_;
};

// ---- One incarnation's handle ----

class SimDisk::Handle final : public Disk {
 public:
  Handle(std::shared_ptr<Platter> platter, std::shared_ptr<Furthers> further, Runtime& runtime)
      : platter_(std::move(platter)), further_(std::move(further)), runtime_(runtime) {}
  ~Handle() override { crash(Crash::process_kill); }

  void crash(Crash kind) {
    if (platter_->handle != this) return;
    std::vector<Batch> running;
    for (auto& commit : group_) running.push_back(std::move(commit.batch));
    std::vector<std::pair<std::string, Bytes>> puts;
    for (auto& [number, operation] : operations_)
      if (operation.put) puts.push_back(std::move(*operation.put));
    platter_->handle = nullptr;
    platter_->crash(kind, std::move(running), std::move(puts));
    for (const auto& [path, further] : *further_) {
      further->disk.crash(kind);
      further->handle.reset();
    }
    cancel_all();
  }

  awaitable<Result<void>> commit(Batch batch, Sync sync) override {
    OneShot<Result<void>> done;
    if (!alive()) return refused(std::move(done));
    commits_.push_back({std::move(batch), sync, done});
    if (group_.empty()) start_group();
    return finish(std::move(done));
  }

  awaitable<Result<void>> update(std::move_only_function<Batch(const RecordView&)> plan) override {
    // One after the other: the next begins when this has taken effect.
    auto when = std::max(after(platter_->options.latency.update), last_update_);
    last_update_ = when;
    return start<void>(when, [this, plan = std::move(plan)]() mutable -> Result<void> {
      std::vector<Batch> batches;
      TRY_VOID(
          look_at(MapView(platter_->current.share()), [&](const RecordView& view) { batches.push_back(plan(view)); }));
      return write(DiskOperation::update, std::move(batches));
    });
  }

  awaitable<Result<void>> read(std::move_only_function<void(const RecordView&)> look) override {
    return start<void>(after(platter_->options.latency.read), [this, look = std::move(look)]() mutable -> Result<void> {
      if (auto error = platter_->fault(DiskOperation::read)) return *error;
      return look_at(MapView(platter_->current.share()), look);
    });
  }

  bool try_read(const std::function<void(const RecordView&)>& look) override {
    if (!alive() || platter_->rot) return false;
    const MapView whole(platter_->current.share());
    const PartialView cached(whole, [this] { return platter_->world.random(); });
    look(cached);
    return cached.complete();
  }

  std::shared_ptr<const RecordView> snapshot() override { return std::make_shared<MapView>(platter_->current.share()); }

  awaitable<Result<void>> read_at(std::shared_ptr<const RecordView> view,
                                  std::move_only_function<void(const RecordView&)> look) override {
    return start<void>(after(platter_->options.latency.read),
                       [this, view = std::move(view), look = std::move(look)]() mutable -> Result<void> {
                         if (auto error = platter_->fault(DiskOperation::read)) return *error;
                         return look_at(*view, look);
                       });
  }

  awaitable<Result<void>> put_file(std::string name, std::vector<Bytes> pieces, Room purpose = Room::blocks) override {
    check_file_name(name);
    std::string whole;
    std::size_t bytes = 0;
    for (const auto& piece : pieces) bytes += piece.size();
    whole.reserve(bytes);
    for (const auto& piece : pieces) whole += piece.view();
    auto contents = Bytes::take(std::move(whole));
    auto when = after(platter_->options.latency.put_file, name);
    return start<void>(
        when,
        [this, name, contents, purpose]() -> Result<void> {
          if (auto error = platter_->fault(DiskOperation::put_file)) return *error;
          if (auto error = platter_->refuse(contents.size(), purpose)) return *error;
          platter_->put(name, contents);
          return {};
        },
        std::pair(name, contents));
  }

  awaitable<Result<Bytes>> read_file(std::string name, std::uint64_t offset, std::size_t size) override {
    check_file_name(name);
    return start<Bytes>(after(platter_->options.latency.read_file), [this, name, offset, size]() -> Result<Bytes> {
      if (auto error = platter_->fault(DiskOperation::read_file)) return *error;
      auto at = platter_->files.find(name);
      if (at == platter_->files.end()) return {Errc::no_block, name};
      if (platter_->unreadable_files.contains(name)) return {Errc::io_error, name};
      return at->second.slice(offset, size);
    });
  }

  awaitable<Result<void>> erase_file(std::string name) override {
    check_file_name(name);
    auto when = after(platter_->options.latency.erase_file, name);
    return start<void>(when, [this, name]() -> Result<void> {
      if (auto error = platter_->fault(DiskOperation::erase_file)) return *error;
      platter_->erase(name);
      return {};
    });
  }

  awaitable<Result<FilePage>> list_files(std::string cursor) override {
    return start<FilePage>(after(platter_->options.latency.list_files),
                           [this, cursor = std::move(cursor)]() -> Result<FilePage> {
                             constexpr std::size_t kFilesPerPage = 16;
                             if (auto error = platter_->fault(DiskOperation::list_files)) return *error;
                             FilePage page;
                             for (auto at = platter_->files.upper_bound(cursor);
                                  at != platter_->files.end() && page.names.size() < kFilesPerPage; ++at)
                               page.names.push_back(at->first);
                             if (page.names.size() == kFilesPerPage) page.next = page.names.back();
                             return page;
                           });
  }

  awaitable<Result<Sizes>> sizes_of(std::vector<std::string> names) override {
    return start<Sizes>(after(platter_->options.latency.read), [this, names = std::move(names)]() -> Result<Sizes> {
      Sizes sizes;
      for (const auto& name : names) {
        const auto at = platter_->files.find(name);
        sizes.push_back(at == platter_->files.end() ? std::nullopt : std::optional<std::uint64_t>(at->second.size()));
      }
      return sizes;
    });
  }

  std::optional<Error> damage() const override { return damage_; }
  std::string path() const override { return "/data"; }
  std::uint64_t filesystem() const override { return 0; }
  std::unique_ptr<ExtraVolume> extra_volume(std::string path) override {
    return std::make_unique<VolumeHandle>(further_, std::move(path), runtime_, platter_);
  }

  awaitable<Result<DiskSpace>> space() override {
    return start<DiskSpace>(after(platter_->options.latency.read), [this]() -> Result<DiskSpace> {
      const auto disk = platter_->space();
      return DiskSpace{disk.total, free_for_blocks(disk), platter_->current.bytes(), room_in(disk)};
    });
  }

 private:
  struct Commit {
    Batch batch;
    Sync sync;
    OneShot<Result<void>> done;
  };
  struct Operation {
    Runtime::TimerId timer = 0;
    std::move_only_function<void()> cancel;
    std::optional<std::pair<std::string, Bytes>> put;  ///< A file that is being written.
  };

  bool alive() const { return platter_->handle == this; }

  template <class Look>
  Result<void> look_at(const RecordView& view, Look&& look) {
    if (!platter_->rot) {
      look(view);
      return {};
    }
    const RottenView rotten(view, *platter_->rot);
    look(rotten);
    if (!rotten.has_failed()) return {};
    return damage_.emplace(Errc::corrupt, "a table of the simulated database is damaged");
  }

  template <class T>
  awaitable<Result<T>> refused(OneShot<Result<T>> done) {
    done.set(dead());
    return finish(std::move(done));
  }

  Time after(Duration latency) { return runtime_.now() + platter_->world.jitter(latency, 0.5); }
  /// Changes of one file keep their order: equal times fire in order of scheduling.
  Time after(Duration latency, const std::string& name) {
    auto& last = last_change_[name];
    last = std::max(last, after(latency));
    return last;
  }

  /// `effect` happens at `when`; its result is handed over a little later.
  template <class T>
  awaitable<Result<T>> start(Time when, std::move_only_function<Result<T>()> effect,
                             std::optional<std::pair<std::string, Bytes>> put = std::nullopt) {
    OneShot<Result<T>> done;
    if (!alive()) return refused(std::move(done));
    auto number = next_operation_++;
    auto& operation = operations_[number];
    operation.put = std::move(put);
    operation.cancel = [done] { done.set(dead()); };
    operation.timer = runtime_.schedule(when, [this, number, done, effect = std::move(effect)]() mutable {
      auto result = effect();
      acknowledge(number, [done, result = std::move(result)]() mutable { done.set(std::move(result)); });
    });
    return finish(std::move(done));
  }

  void acknowledge(std::uint64_t number, std::move_only_function<void()> set) {
    auto& operation = operations_[number];
    if (operation.put) forget_change(operation.put->first);
    operation.put.reset();
    operation.timer = runtime_.schedule(runtime_.now() + platter_->options.latency.acknowledge,
                                        [this, number, set = std::move(set)]() mutable {
                                          operations_.erase(number);
                                          set();
                                        });
  }
  void forget_change(const std::string& name) {
    if (auto at = last_change_.find(name); at != last_change_.end() && at->second <= runtime_.now())
      last_change_.erase(at);
  }

  /// Applies the batches, or none and says why not; an io_error is final for this handle.
  Result<void> write(DiskOperation operation, std::vector<Batch> batches) {
    if (failure_) return *failure_;
    std::uint64_t more = 0;
    for (const auto& batch : batches) more += bytes_put(batch);
    auto error = platter_->fault(operation);
    if (!error) error = platter_->refuse(more, Room::upkeep);
    for (auto& batch : batches) {
      if (!error)
        platter_->apply(std::move(batch));
      else if (error->code == Errc::io_error)
        platter_->doubt(std::move(batch));
    }
    if (!error) return {};
    if (error->code == Errc::io_error) failure_ = *error;
    return *error;
  }

  void start_group() {
    group_.assign(std::move_iterator(commits_.begin()), std::move_iterator(commits_.end()));
    commits_.clear();
    if (group_.empty()) return;
    bool sync = std::ranges::any_of(group_, [](const Commit& commit) { return commit.sync == Sync::yes; });
    const auto& latency = platter_->options.latency;
    auto number = next_operation_++;
    operations_[number].timer = runtime_.schedule(after(sync ? latency.sync : latency.commit),
                                                  [this, number, sync] { end_group(number, sync); });
  }

  void end_group(std::uint64_t number, bool sync) {
    auto group = std::exchange(group_, {});
    std::vector<Batch> batches;
    for (auto& commit : group) batches.push_back(std::move(commit.batch));
    auto result = write(DiskOperation::commit, std::move(batches));
    if (result && sync) platter_->sync();
    auto& operation = operations_[number];
    operation.cancel = [group] {
      for (const auto& commit : group) commit.done.set(dead());
    };
    acknowledge(number, [group = std::move(group), result] {
      for (const auto& commit : group) commit.done.set(result);
    });
    start_group();
  }

  void cancel_all() {
    for (const auto& commit : std::exchange(group_, {})) commit.done.set(dead());
    for (const auto& commit : std::exchange(commits_, {})) commit.done.set(dead());
    for (auto& [number, operation] : std::exchange(operations_, {})) {
      runtime_.cancel(operation.timer);
      if (operation.cancel) operation.cancel();
    }
  }

  std::shared_ptr<Platter> platter_;
  std::shared_ptr<Furthers> further_;
  Runtime& runtime_;
  std::vector<Commit> group_;   ///< Being written.
  std::deque<Commit> commits_;  ///< Waiting for the next group.
  std::map<std::uint64_t, Operation> operations_;
  std::uint64_t next_operation_ = 0;
  Time last_update_{};
  std::map<std::string, Time> last_change_;  ///< Of files: when the change called last takes effect.
  std::optional<Error> failure_, damage_;
};

// ---- SimDisk ----

SimDisk::SimDisk(Runtime& world, Options options) : platter_(std::make_shared<Platter>(world, options)) {}
SimDisk::~SimDisk() = default;

std::unique_ptr<Disk> SimDisk::open(Runtime& runtime) {
  crash(Crash::process_kill);
  platter_->sync();  // As RocksDB does: what recovery finds goes into synced tables.
  auto handle = std::make_unique<Handle>(platter_, further_, runtime);
  handle_ = handle.get();
  platter_->handle = handle_;
  return handle;
}

void SimDisk::crash(Crash kind) {
  if (platter_->handle)
    handle_->crash(kind);
  else
    platter_->crash(kind, {}, {});
}

void SimDisk::wipe_first() {
  crash(Crash::process_kill);
  platter_ = std::make_shared<Platter>(platter_->world, platter_->options);
}

void SimDisk::wipe_records() {
  crash(Crash::process_kill);
  const auto files = platter_->files;
  wipe_first();
  for (const auto& [name, contents] : files)
    if (contents.size() > Disk::kSmallFileBytesMax) platter_->put(name, contents);
}

void SimDisk::rot(RecordRot damage) {
  platter_->rot = std::move(damage);
}

bool SimDisk::has_rot() const {
  return platter_->rot.has_value();
}

std::function<void()> SimDisk::save_first() {
  return [this, records = platter_->durable, files = platter_->files] {
    wipe_first();
    platter_->current = platter_->durable = records;
    for (const auto& [name, contents] : files) platter_->put(name, contents);
  };
}

void SimDisk::wipe() {
  wipe_first();
  for (const auto& [path, further] : Furthers(*further_))
    attach(path, further->disk.options().capacity_bytes, further->kind);
}

void SimDisk::attach(const std::string& path, std::uint64_t capacity_bytes, DeviceKind kind) {
  auto options = platter_->options;
  options.capacity_bytes = capacity_bytes;
  auto& further = (*further_)[path];
  if (further) further->disk.crash(Crash::process_kill);
  further = std::make_shared<Further>(platter_->world, options);
  further->kind = kind;
}

void SimDisk::set_state(const std::string& path, VolumeState state) {
  further_->at(path)->state = state;
}

VolumeState SimDisk::state_of(const std::string& path) const {
  return further_->at(path)->state;
}

std::vector<Platter*> SimDisk::platters() const {
  std::vector<Platter*> all{platter_.get()};
  for (const auto& [path, further] : *further_)
    if (further->state != VolumeState::broken) all.push_back(further->disk.platter_.get());
  return all;
}

Platter& SimDisk::platter_with(const std::string& name) const {
  for (const auto& [path, further] : *further_)
    if (further->state != VolumeState::broken && further->disk.platter_->files.contains(name))
      return *further->disk.platter_;
  return *platter_;
}

void SimDisk::wipe_all_but(const std::string& from, const std::string& to) {
  Batch kept;
  durable()->scan(from, to, [&](std::string_view key, std::string_view value) {
    kept.put(std::string(key), std::string(value));
    return true;
  });
  wipe();
  platter_->apply(std::move(kept));
  platter_->sync();
}

SimDisk::Options& SimDisk::options() {
  return platter_->options;
}

void SimDisk::fill(Room purpose, std::uint64_t free_bytes) {
  unfill();
  for (auto* platter : platters()) {
    const auto space = platter->space();
    platter->foreign_bytes = space.free - std::min(space.free, kept_free(purpose, space) + free_bytes);
  }
}

void SimDisk::unfill() {
  for (auto* platter : platters()) platter->foreign_bytes = 0;
}

void SimDisk::fail_next(DiskOperation operation, Errc code) {
  platter_->next_fault[static_cast<std::size_t>(operation)] = code;
}

bool SimDisk::flip_record(const std::string& key) {
  auto chance = platter_->world.random();
  platter_->durable.flip(key, chance);
  return platter_->current.flip(key, chance);
}

void SimDisk::set_records(Batch batch) {
  platter_->apply(std::move(batch));
  platter_->sync();
}

bool SimDisk::flip_any_record() {
  auto records = platter_->current.share();
  if (records->empty()) return false;
  auto at = records->begin();
  std::advance(at, platter_->world.below(records->size()));
  auto key = at->first;
  records.reset();
  return flip_record(key);
}

bool SimDisk::flip_file(const std::string& name, std::uint64_t offset) {
  auto& files = platter_with(name).files;
  auto at = files.find(name);
  if (at == files.end() || offset >= at->second.size()) return false;
  std::string contents(at->second.view());
  contents[offset] ^= static_cast<char>(1 << platter_->world.below(8));
  at->second = Bytes::take(std::move(contents));
  return true;
}

void SimDisk::fail_reads(const std::string& path, const std::string& name) {
  further_->at(path)->disk.platter_->unreadable_files.insert(name);
}

bool SimDisk::flip_any_file() {
  if (platter_->files.empty()) return false;
  auto at = platter_->files.begin();
  std::advance(at, platter_->world.below(platter_->files.size()));
  if (at->second.empty()) return false;
  return flip_file(std::string(at->first), platter_->world.below(at->second.size()));
}

void SimDisk::set_file(const std::string& name, Bytes contents) {
  platter_with(name).put(name, std::move(contents));
}

std::uint64_t SimDisk::syncs() const {
  return platter_->syncs();
}

std::shared_ptr<const RecordView> SimDisk::durable() const {
  return std::make_shared<MapView>(platter_->durable.share());
}

std::shared_ptr<const RecordView> SimDisk::visible() const {
  return std::make_shared<MapView>(platter_->current.share());
}

std::vector<FileInfo> SimDisk::files() const {
  std::vector<FileInfo> files;
  for (const auto* platter : platters())
    for (const auto& [name, contents] : platter->files) files.push_back({name, contents.size()});
  return files;
}

bool SimDisk::has_file(const std::string& name) const {
  return platter_with(name).files.contains(name);
}

Bytes SimDisk::file(const std::string& name) const {
  const auto& files = platter_with(name).files;
  auto at = files.find(name);
  return at == files.end() ? Bytes() : at->second;
}

}  // namespace chordfs
