#include "tools/tree/class_walk.h"

#include <algorithm>
#include <map>
#include <numeric>
#include <ratio>
#include <utility>

#include "proto/base/at_end.h"
#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/client/whole_ring.h"
#include "proto/overview/health.h"
#include "proto/snapshots/ring_time.h"
#include "tools/tree/paths.h"

namespace chordfs::cli {

namespace {
constexpr Duration kFreedWithin = 20s, kRetryFullEvery = 2s;

constexpr std::size_t kFilesAtOnce = 16;
constexpr Duration kHealthTrustedFor = 2s;
/// In a large ring the looks at its health take at most a tenth of the time.
constexpr int kRestAfterLook = 10;

/// Snapshots keep the blocks that a file has left.
enum class OldBlocks : std::uint8_t { freed, kept };

/// Returns how many bytes on disks one byte of a large block takes.
double overhead_of(const ClassHealth& one) {
  if (one.layout.is_coded()) return static_cast<double>(one.layout.width()) / static_cast<double>(one.layout.data);
  return static_cast<double>(std::max<std::size_t>(std::min(one.replicas, one.nodes), 1));
}

/// A move trades a complete block for one that only a quorum may have, so it waits while the target is degraded. A
/// full holder would not fail a put either, so the gate also keeps count of the target's free space.
class HealthGate {
 public:
  HealthGate(RingClient& client, std::function<void(const std::string&)> paused)
      : client_(client), paused_(std::move(paused)) {}

  /// A file gets its new class only if its blocks can follow, because its writers use that class at once. Returns the
  /// space that is reserved until release_file(). too_big: smaller files may still fit.
  awaitable<Result<std::uint64_t>> admit_file(ClassNumber number, BytesByClass bytes, OldBlocks old_blocks) {
    CO_TRY_VOID(co_await admit_copy(number));
    note_moved(number, 0);
    auto& space = spaces_.at(number);
    std::uint64_t needed = 0;
    for (ClassNumber from = 0; from < kClassesMax; ++from) {
      if (from == number) continue;
      // A block that leaves the same disks makes space for the next one, but only as much as it has taken.
      const bool makes_space = old_blocks == OldBlocks::freed && covers_disks(classes_, number, from);
      const auto freed = makes_space ? std::min(spaces_.at(from).overhead / space.overhead, 1.0) : 0.0;
      needed += static_cast<std::uint64_t>(static_cast<double>(bytes.at(from)) * (1 - freed));
    }
    if (needed > 0 && space.reserved + needed + kBlockBytesMax > space.free) co_return Error{Errc::too_big, {}};
    space.reserved += needed;
    co_return needed;
  }
  void release_file(ClassNumber number, std::uint64_t bytes) { spaces_.at(number).reserved -= bytes; }

  awaitable<Result<void>> admit_copy(ClassNumber number) {
    const auto turn = co_await looking_.acquire();
    auto& runtime = client_.runtime();
    auto& space = spaces_.at(number);
    for (bool has_paused = false;; co_await runtime.sleep(trusted_until_ - runtime.now())) {
      if (runtime.now() >= trusted_until_) CO_TRY_VOID(co_await look());
      if (space.is_full) co_return Error{Errc::disk_full, {}};
      if (healthy_[number] && space.free >= (space.copies + 1) * kBlockBytesMax) {
        ++space.copies;
        co_return Result<void>();
      }
      if (healthy_[number]) {
        // The copies in flight end before the next look, also those that fail.
        space.copies = space.free = 0;
        continue;
      }
      REACHED("migration waits for a degraded class");
      if (paused_ && !std::exchange(has_paused, true)) paused_(class_name(classes_, number));
    }
  }

  void note_moved(ClassNumber number, std::uint64_t bytes) {
    auto& space = spaces_.at(number);
    space.free -= std::min(space.free, bytes);
    space.copies -= std::min<std::uint64_t>(space.copies, 1);
  }

 private:
  struct Space {
    std::uint64_t free = UINT64_MAX, copies = 0;
    std::uint64_t reserved = 0;  ///< Files that are moving will need so much more.
    double overhead = 1;
    bool is_full = false;
  };

  awaitable<Result<void>> look() {
    const auto began = client_.runtime().now();
    CO_TRY(const auto health, co_await look_at_health(client_));
    const auto now = client_.runtime().now();
    classes_ = health.map.classes;
    healthy_ = ClassSet().set(kDefaultClass, health.well());
    for (std::size_t number = 0; number < health.classes.size(); ++number) {
      const auto& one = health.classes[number];
      healthy_[number] = one.arcs_degraded == 0 && (number == kDefaultClass || !one.lacks_nodes());
      auto& space = spaces_.at(number);
      space.free = one.space.bytes_free;
      space.overhead = overhead_of(one);
      // Missing nodes may bring their space back.
      space.is_full = space.free < kBlockBytesMax && (healthy_[number] || one.full_nodes > 0);
    }
    trusted_until_ =
        now + std::clamp<Duration>(kRestAfterLook * (now - began), kHealthTrustedFor, 5 * kHealthTrustedFor);
    co_return Result<void>();
  }

  RingClient& client_;
  const std::function<void(const std::string&)> paused_;
  StorageClasses classes_;
  ClassSet healthy_;
  std::array<Space, kClassesMax> spaces_;
  Time trusted_until_ = Time::min();
  Semaphore looking_{1};
};

class ClassWalk {
 public:
  ClassWalk(RingClient& client, FileSystem& files, ApplyRequest request, StorageClasses classes, std::int64_t now)
      : files_(files),
        request_(std::move(request)),
        classes_(std::move(classes)),
        now_(now),
        gate_(client, request_.paused) {}

  awaitable<Result<Applied>> run() {
    CO_TRY(auto source, co_await class_source_of(files_, request_.dir));
    pending_.push_back({.ino = request_.dir,
                        .path = request_.path,
                        .number = request_.as_if.value_or(source.number),
                        .with_snapshots = std::move(source.with_snapshots)});
    while (!pending_.empty()) {
      auto dir = std::move(pending_.back());
      pending_.pop_back();
      const auto path = dir.path;
      if (const auto done = co_await visit(std::move(dir)); !done && !removed_meanwhile(done.code()))
        co_return about(path, done.error());
    }
    co_return std::move(applied_);
  }

 private:
  using Scope = ApplyRequest::Scope;
  struct Directory {
    Ino ino = 0;
    std::string path;
    ClassNumber number = kDefaultClass;
    std::set<Ino> with_snapshots;
    bool is_repeat = false;  ///< This walk may have given its files a class that it no longer has.
  };

  awaitable<Result<void>> set_class(const wire::Attr& attr, ClassNumber number) {
    if (class_of(attr) == number || request_.is_dry_run) co_return Result<void>();
    wire::SetClass change;
    change.set_ino(attr.ino());
    change.set_storage_class(number);
    const auto done = co_await files_.set_class(std::move(change));
    is_refused_ = is_refused_ || done.code() == Errc::not_permitted;
    co_return done;
  }

  /// A dry run passes the class down, because the top may not have it yet.
  awaitable<Result<ClassNumber>> present_class(const Directory& dir) {
    if (!request_.is_dry_run) {
      CO_TRY(const auto source, co_await class_source_of(files_, dir.ino));
      co_return source.number;
    }
    CO_TRY(const auto attr, co_await files_.get_attributes(dir.ino));
    co_return attr.is_class_root() && dir.ino != request_.dir ? class_of(attr) : dir.number;
  }

  awaitable<Result<void>> visit(Directory dir) {
    CO_TRY(const auto attr, co_await files_.get_attributes(dir.ino));
    if (attr.has_snapshots()) dir.with_snapshots.insert(dir.ino);
    if (attr.read_only() && request_.scope != Scope::directories) {
      applied_.mirrors.push_back(dir.path);
      co_return Result<void>();
    }
    CO_TRY(dir.number, co_await present_class(dir));
    // Another command may give the tree a new class meanwhile, and this one must not have the last word then.
    for (const auto pending = pending_.size();; pending_.resize(pending)) {
      CO_TRY(const auto now, co_await visit_entries(dir));
      if (std::exchange(dir.number, now) == now) co_return Result<void>();
      dir.is_repeat = true;
    }
  }

  /// Stops early if the directory's class changes, and returns that class. The directory gets its class before it is
  /// listed, so that no new file is missed.
  awaitable<Result<ClassNumber>> visit_entries(const Directory& dir) {
    const bool ages_only = request_.scope == Scope::ageing && !dir.is_repeat;
    if (!ages_only) {
      CO_TRY(const auto attr, co_await files_.get_attributes(dir.ino));
      CO_TRY_VOID(co_await set_class(attr, dir.number));
    }
    const bool has_work =
        request_.scope != Scope::directories && (!ages_only || listed_class(classes_, dir.number).after_seconds() != 0);
    linked_.clear();
    for (std::uint64_t cookie = 0;;) {
      CO_TRY(auto entries, co_await files_.read_directory(dir.ino, cookie, kEntriesPerAsk, has_work));
      CO_TRY(const auto now, co_await present_class(dir));
      if (entries.empty() || now != dir.number) co_return now;
      cookie = entries.back().cookie;
      for (const auto& entry : entries)
        if (entry.type == wire::FILE_DIRECTORY)
          pending_.push_back({entry.ino, joined(dir.path, entry.name), dir.number, dir.with_snapshots});
      std::erase_if(entries,
                    [&](const DirectoryEntry& entry) { return !has_work || entry.type != wire::FILE_REGULAR; });
      CO_TRY_VOID(co_await at_once(files_.client().runtime(), entries.size(), kFilesAtOnce,
                                   [&](std::size_t i) { return visit_file(dir, entries[i]); }));
    }
  }

  /// A file in its inode stays there whatever its class, so its age does not count.
  ClassNumber wanted_class(const Directory& dir, const wire::Attr& file) const {
    if (file.size() <= kInlineBytesMax || file.mtime() >= now_) return dir.number;
    const auto age = static_cast<std::uint64_t>(now_) - static_cast<std::uint64_t>(file.mtime());
    return aged_class(classes_, dir.number, age / std::nano::den);
  }

  awaitable<Result<void>> visit_file(const Directory& dir, const DirectoryEntry& entry) {
    const auto attr = entry.attr ? Result<wire::Attr>(*entry.attr) : co_await files_.get_attributes(entry.ino);
    if (!attr) co_return removed_meanwhile(attr.code()) ? Result<void>() : attr.error();
    // A file with several names belongs to the directory in which it counts for quotas.
    if (attr->nlink() > 1 && ((attr->parent() != 0 && attr->parent() != dir.ino) || !linked_.insert(entry.ino).second))
      co_return Result<void>();
    const auto wanted = wanted_class(dir, *attr);
    const bool is_concerned = request_.scope != Scope::ageing || dir.is_repeat || wanted != dir.number ||
                              ages_into(classes_, dir.number, class_of(*attr));
    std::uint64_t moved = 0;
    auto done = is_concerned ? co_await move_file(dir, *attr, wanted, moved) : Result<void>();
    for (auto& runtime = files_.client().runtime(); done.code() == Errc::disk_full;) {
      CO_TRY_VOID(co_await keep_writable(entry.ino, wanted));
      // Where the classes share disks, the blocks that have just moved are about to leave space.
      if (runtime.now() >= retry_until_.try_emplace(wanted, moved_at_ + kFreedWithin).first->second) break;
      co_await runtime.sleep(kRetryFullEvery);
      full_.reset(wanted);
      const auto again = co_await files_.get_attributes(entry.ino);
      if (again && again->parent() != attr->parent()) co_return Result<void>();
      if (again) {
        done = co_await move_file(dir, *again, wanted, moved);
      } else {
        done = again.error();
      }
    }
    ++applied_.files;
    applied_.files_moved += moved > 0 ? 1 : 0;
    applied_.bytes_moved += moved;
    applied_.bytes_into.at(wanted) += moved;
    if (moved > 0) applied_.with_snapshots.insert(dir.with_snapshots.begin(), dir.with_snapshots.end());
    advance(attr->allocated() - std::min(attr->allocated(), request_.is_dry_run ? 0 : moved));
    co_return done ? done : note_left(joined(dir.path, entry.name), wanted, done.error());
  }

  awaitable<Result<BytesByClass>> bytes_of(const wire::Attr& file) {
    // An earlier move may have been interrupted.
    if (file.allocated() > kBlockBytesMax) co_return co_await files_.bytes_by_class(file.ino());
    BytesByClass bytes{};
    bytes.at(class_of(file)) = file.allocated();
    co_return bytes;
  }

  awaitable<Result<void>> move_file(const Directory& dir, const wire::Attr& attr, ClassNumber wanted,
                                    std::uint64_t& moved) {
    if (request_.is_dry_run) {
      CO_TRY(const auto bytes, co_await files_.bytes_by_class(attr.ino()));
      moved = std::reduce(bytes.begin(), bytes.end()) - bytes.at(wanted);
      co_return Result<void>();
    }
    if (full_[wanted] && class_of(attr) != wanted) co_return Error{Errc::disk_full, {}};
    std::uint64_t reserved = 0, unmoved = 0;
    // The reservation shrinks in step with what is left to move.
    const auto release = [&](std::uint64_t bytes) {
      const auto part = bytes >= unmoved ? 1.0 : static_cast<double>(bytes) / static_cast<double>(unmoved);
      const auto released = std::min(static_cast<std::uint64_t>(static_cast<double>(reserved) * part), reserved);
      gate_.release_file(wanted, released);
      reserved -= released;
      unmoved -= std::min(bytes, unmoved);
    };
    const AtEnd end([&] { gate_.release_file(wanted, reserved); });
    if (class_of(attr) != wanted) {
      if (attr.allocated() > 0 && !request_.ignores_health) {
        CO_TRY(const auto bytes, co_await bytes_of(attr));
        const auto old_blocks = dir.with_snapshots.empty() ? OldBlocks::freed : OldBlocks::kept;
        CO_TRY(reserved, co_await gate_.admit_file(wanted, bytes, old_blocks));
        unmoved = std::reduce(bytes.begin(), bytes.end()) - bytes.at(wanted);
      }
      CO_TRY(const auto now, co_await files_.get_attributes(attr.ino()));
      if (now.parent() != attr.parent()) co_return Error{Errc::not_found, "it has left its directory"};
    }
    CO_TRY_VOID(co_await set_class(attr, wanted));
    if (attr.allocated() == 0) {
      // The file may have got blocks of its former class since it was listed.
      CO_TRY(const auto now,
             class_of(attr) == wanted ? Result<wire::Attr>(attr) : co_await files_.get_attributes(attr.ino()));
      if (now.allocated() == 0) co_return Result<void>();
    }
    co_return co_await files_.migrate(
        attr.ino(), {.before_copy = std::bind_front(&ClassWalk::before_copy, this), .moved = [&](std::uint64_t bytes) {
                       moved += bytes;
                       moved_at_ = files_.client().runtime().now();
                       retry_until_.erase(wanted);
                       gate_.note_moved(wanted, bytes);
                       release(bytes);
                       advance(bytes);
                     }});
  }

  /// In a full class the file could not be written any more, so it gets the other class that has most of its blocks.
  awaitable<Result<void>> keep_writable(Ino ino, ClassNumber full) {
    full_.set(full);
    const auto attr = co_await files_.get_attributes(ino);
    if (!attr || class_of(*attr) != full) co_return Result<void>();
    auto bytes = (co_await files_.bytes_by_class(ino)).value_or(BytesByClass());
    bytes.at(full) = 0;
    const auto most = std::ranges::max_element(bytes);
    const auto done =
        *most == 0 ? Result<void>() : co_await set_class(*attr, static_cast<ClassNumber>(most - bytes.begin()));
    co_return removed_meanwhile(done.code()) ? Result<void>() : done;
  }

  awaitable<Result<void>> before_copy(ClassNumber number) {
    if (full_[number]) co_return Error{Errc::disk_full, {}};
    if (request_.ignores_health) co_return Result<void>();
    co_return co_await gate_.admit_copy(number);
  }

  /// Returns the error if it concerns more than this file.
  Result<void> note_left(std::string path, ClassNumber wanted, const Error& error) {
    auto why = error.context;
    if (removed_meanwhile(error.code)) return {};
    if (is_refused_) return error;
    if (error.code == Errc::disk_full) {
      why = "class " + class_name(classes_, wanted) + " is full";
    } else if (error.code == Errc::too_big) {
      why = "class " + class_name(classes_, wanted) + " has too little free space for it";
    } else if (error.code == Errc::read_only) {
      why = "it has a name in a mirror";
    } else if (error.code != Errc::would_block && error.code != Errc::not_permitted && error.code != Errc::corrupt &&
               error.code != Errc::io_error && error.code != Errc::unavailable) {
      return error;
    }
    if (++applied_.files_left <= kLeftListedMax) applied_.left.push_back({std::move(path), std::move(why)});
    return {};
  }

  void advance(std::uint64_t bytes) {
    reached_ += bytes;
    if (request_.reached) request_.reached(reached_);
  }

  FileSystem& files_;
  const ApplyRequest request_;
  const StorageClasses classes_;
  const std::int64_t now_;
  HealthGate gate_;
  std::vector<Directory> pending_;
  std::set<Ino> linked_;  ///< These files of the present directory have several names, and were visited.
  ClassSet full_;
  Time moved_at_ = Time::min();
  std::map<ClassNumber, Time> retry_until_;  ///< Only a move into a full class gives it more time.
  bool is_refused_ = false;                  ///< The key may not change classes.
  std::uint64_t reached_ = 0;
  Applied applied_;
};

}  // namespace

awaitable<Result<ClassSource>> class_source_of(FileSystem& files, Ino dir) {
  ClassSource source;
  for (std::set<Ino> seen; dir != 0 && seen.insert(dir).second;) {
    CO_TRY(const auto attr, co_await files.get_attributes(dir));
    if (attr.has_snapshots()) source.with_snapshots.insert(dir);
    if (attr.is_class_root() && source.root == 0) {
      source.root = dir;
      source.number = class_of(attr);
    }
    dir = attr.parent();
  }
  co_return source;
}

awaitable<Result<Applied>> apply_classes(RingClient& client, FileSystem& files, ApplyRequest request) {
  CO_TRY(auto classes, co_await read_classes(client));
  const bool ages = std::ranges::any_of(classes, [](const auto& one) { return one.after_seconds() != 0; });
  if (request.scope == ApplyRequest::Scope::ageing && !ages) co_return Applied();
  RingTime time;
  if (ages) {
    CO_TRY(time, co_await ring_time(client));
  }
  ClassWalk walk(client, files, std::move(request), std::move(classes), time.earliest);
  co_return co_await walk.run();
}

awaitable<Result<void>> set_directory_class(FileSystem& files, Ino dir, ClassNumber number, bool is_own) {
  wire::SetClass change;
  change.set_ino(dir);
  change.set_storage_class(number);
  change.set_is_root(is_own);
  return files.set_class(std::move(change));
}

}  // namespace chordfs::cli
