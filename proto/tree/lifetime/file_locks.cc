#include "proto/tree/lifetime/file_locks.h"

#include <algorithm>
#include <functional>
#include <optional>
#include <set>

#include "proto/base/bytes.h"
#include "proto/base/reached.h"
#include "proto/tree/lifetime/lock_pages.h"
#include "proto/tree/lifetime/sessions.h"
#include "proto/tree/records/keys.h"
#include "proto/wire/limits.h"
#include "proto/wire/steps.h"

namespace chordfs::tree {

namespace {
// Key: F, ino, kind (1), session, owner, start. Value: end (8), type (1), pid (4).
constexpr std::size_t kKeyBytes = 1 + 8 + 1 + 8 + 8 + 8;
constexpr std::size_t kValueBytes = 8 + 1 + 4;

constexpr auto kAllKinds = {wire::FileLock::KEPT, wire::FileLock::MAPPED, wire::FileLock::RECORD,
                            wire::FileLock::FLOCK};

/// A lock of such a kind is the session's own, and excludes every lock of other sessions.
bool is_of_session(wire::FileLock::Kind kind) {
  return kind == wire::FileLock::KEPT || kind == wire::FileLock::MAPPED;
}

bool is_shared_delegation(const wire::FileLock& lock, std::uint32_t level) {
  return lock.kind() == wire::FileLock::KEPT && lock.type() == wire::FileLock::SHARED &&
         supports(level, feature::kSharedLockDelegation);
}

bool same_owner(const wire::FileLock& one, const wire::FileLock& other) {
  return one.kind() == other.kind() && one.session() == other.session() && one.owner() == other.owner();
}

wire::FileLock older_lock(std::string_view key, std::string_view value) {
  wire::FileLock lock;
  lock.set_kind(static_cast<wire::FileLock::Kind>(key[9]));
  lock.set_session(read_u64(key.substr(10)));
  lock.set_owner(read_u64(key.substr(18)));
  lock.set_start(read_u64(key.substr(26)));
  lock.set_end(read_u64(value));
  lock.set_type(static_cast<wire::FileLock::Type>(value[8]));
  lock.set_pid(read_u32(value.substr(9)));
  return lock;
}

using Visit = std::function<bool(const wire::FileLock&)>;

/// Those that have a record each; false: `visit` has ended it.
bool scan_older(const Records& records, std::uint64_t ino, wire::FileLock::Kind kind, const Visit& visit) {
  bool more = true;
  auto range = keys_with_prefix(file_locks_key(ino, kind));
  records.scan(range.from, range.to,
               [&](std::string_view key, std::string_view value) { return more = visit(older_lock(key, value)); });
  return more;
}

/// Those on pages that overlap or meet the range, or perhaps do.
bool scan_around(const Records& records, std::uint64_t ino, wire::FileLock::Kind kind, const LockRange& range,
                 const Visit& visit) {
  bool more = true;
  LockPages(ino, kind).scan(records, range.start == 0 ? 0 : range.start - 1, [&](const wire::FileLock& lock) {
    if (lock.start() <= range.end + 1) return more = visit(lock);
    // Whatever ends behind this one and begins before it would overlap it, and nothing may overlap an exclusive one.
    return lock.type() == wire::FileLock::SHARED;
  });
  return more;
}

constexpr LockRange kWholeFile{0, kLockEndMax};

/// All that may conflict with this one or that its owner has there, and some more. What a session keeps to itself
/// first.
void scan_for(const Records& records, std::uint64_t ino, const wire::FileLock& wanted, const Visit& visit) {
  const bool excludes_all = is_of_session(wanted.kind()) || (wanted.mapped() && wanted.type() != wire::FileLock::NONE);
  for (auto kind : kAllKinds) {
    const bool whole = excludes_all || is_of_session(kind);
    if (kind != wanted.kind() && !whole) continue;
    if (!scan_older(records, ino, kind, visit)) return;
    if (!scan_around(records, ino, kind, whole ? kWholeFile : range_of(wanted), visit)) return;
  }
}

void erase_below(MutableRecords& records, const std::string& prefix) {
  std::vector<std::string> keys;
  auto range = keys_with_prefix(prefix);
  records.scan(range.from, range.to, [&](std::string_view key, std::string_view) {
    keys.emplace_back(key);
    return true;
  });
  for (const auto& key : keys) records.erase(key);
}

/// Of one inode, of all sessions or of one.
void drop(MutableRecords& records, std::uint64_t ino, std::optional<std::uint64_t> session) {
  for (auto kind : kAllKinds) {
    erase_below(records, session ? file_locks_key(ino, kind, *session) : file_locks_key(ino, kind));
    LockPages(ino, kind).drop(records, session);
  }
}

void put(MutableRecords& records, std::uint64_t ino, const wire::FileLock& owner, const LockRange& range) {
  std::string value;
  append_u64(value, range.end);
  value.push_back(static_cast<char>(range.type));
  append_u32(value, range.pid);
  records.put(file_lock_key(ino, owner.kind(), owner.session(), owner.owner(), range.start), std::move(value));
}

/// How many locks the session has on pages of the inode.
std::uint64_t noted(const Records& records, std::uint64_t ino, std::uint64_t session) {
  const auto value = records.get(locking_session_key(session, ino));
  return value && !value->empty() ? read_u64(*value) : 0;
}

/// Says in G that the session has locks on the inode, or that it has none.
void note(MutableRecords& records, std::uint64_t ino, std::uint64_t session, std::uint64_t on_pages) {
  const auto key = locking_session_key(session, ino);
  const auto before = records.get(key);
  const bool holds = on_pages > 0 || std::ranges::any_of(kAllKinds, [&](auto kind) {
                       return has_any(records, file_locks_key(ino, kind, session));
                     });
  std::string value;
  if (on_pages > 0) append_u64(value, on_pages);
  if (!holds && before) records.erase(key);
  if (holds && before != value) records.put(key, std::move(value));
}

/// What stands around a lock that is asked for.
struct Around {
  bool blocked = false, kept = false;
  std::uint64_t blocker = 0;   ///< Its session.
  std::vector<LockRange> own;  ///< All that it meets, and perhaps others.
  std::size_t all = 0;         ///< Those that were looked at.
};

Around look_around(const Records& records, std::uint32_t level, std::uint64_t ino, const wire::FileLock& wanted) {
  Around around;
  scan_for(records, ino, wanted, [&](const wire::FileLock& held) {
    ++around.all;
    if (same_owner(held, wanted)) around.own.push_back(range_of(held));
    if (conflict(held, wanted, level)) {
      around.blocked = true;
      around.blocker = held.session();
    }
    // Readers are not recalled for the sake of another delegation.
    around.kept |= around.blocked && held.kind() == wire::FileLock::KEPT &&
                   !(wanted.kind() == wire::FileLock::KEPT && is_shared_delegation(held, level));
    return !around.blocked;
  });
  std::ranges::sort(around.own, {}, &LockRange::start);
  return around;
}

bool owner_has_any(const Records& records, std::uint64_t ino, const wire::FileLock& owner) {
  bool found = false;
  LockPages(ino, owner.kind()).scan(records, 0, [&](const auto& held) { return !(found = same_owner(held, owner)); });
  return found;
}

bool has(const std::vector<LockRange>& ranges, const LockRange& range) {
  const auto at = std::ranges::lower_bound(ranges, range.start, {}, &LockRange::start);
  return at != ranges.end() && *at == range;
}

wire::FileLock lock_of(const wire::FileLock& owner, const LockRange& range) {
  auto lock = owner;
  lock.set_start(range.start);
  lock.set_end(range.end);
  lock.set_type(range.type);
  lock.set_pid(range.pid);
  return lock;
}

wire::FileLock mapped_owner(std::uint64_t session) {
  wire::FileLock owner;
  owner.set_kind(wire::FileLock::MAPPED);
  owner.set_session(session);
  return owner;
}

/// Gives the session its lock of the kind MAPPED, or takes that away with its last other lock. `count` is the number of
/// its locks on pages, and the new number is returned.
std::uint64_t update_mapped_lock(MutableRecords& records, std::uint64_t ino, const wire::FileLock& asked,
                                 std::uint64_t count) {
  const auto owner = mapped_owner(asked.session());
  const auto lock = lock_of(owner, {0, kLockEndMax, wire::FileLock::EXCLUSIVE, asked.pid()});
  const LockPages pages(ino, lock.kind());
  const bool held = owner_has_any(records, ino, owner);
  if (held && count == 1) {
    pages.drop(records, asked.session());
    return 0;
  }
  if (held || !asked.mapped() || count == 0) return count;
  pages.put(records, lock);
  return count + 1;
}
}  // namespace

bool is_valid(const wire::FileLock& lock) {
  return wire::FileLock::Kind_IsValid(lock.kind()) && wire::FileLock::Type_IsValid(lock.type()) &&
         lock.start() <= lock.end() && lock.end() <= kLockEndMax;
}

bool conflict(const wire::FileLock& held, const wire::FileLock& wanted, std::uint32_t level) {
  // An unlock may create a MAPPED lock, beside which no other session can grant locks.
  if (wanted.type() == wire::FileLock::NONE)
    return wanted.mapped() && is_shared_delegation(held, level) && held.session() != wanted.session();
  if (same_owner(held, wanted)) return false;
  if ((is_shared_delegation(held, level) || is_shared_delegation(wanted, level)) &&
      held.type() == wire::FileLock::SHARED && wanted.type() == wire::FileLock::SHARED && !wanted.mapped())
    return false;
  if (is_of_session(held.kind())) return held.session() != wanted.session();
  if (wanted.kind() == wire::FileLock::KEPT || (wanted.mapped() && held.session() != wanted.session())) return true;
  return held.kind() == wanted.kind() && exclude(range_of(held), range_of(wanted));
}

bool is_file_lock(std::string_view key, std::string_view value) {
  if (key.size() != kKeyBytes || value.size() != kValueBytes) return false;
  auto lock = older_lock(key, value);
  return is_valid(lock) && lock.type() != wire::FileLock::NONE;
}

std::vector<wire::FileLock> blockers(const Records& records, std::uint64_t ino, const wire::FileLock& wanted) {
  std::vector<wire::FileLock> found;
  const auto level = level_of(records);
  scan_for(records, ino, wanted, [&](const wire::FileLock& held) {
    if (conflict(held, wanted, level) && !is_ending(records, held.session())) found.push_back(held);
    return found.size() < kBlockersToldMax;
  });
  return found;
}

Outcome set_file_lock(MutableRecords& records, std::uint32_t level, std::uint64_t session, const wire::SetLock& step) {
  auto lock = step.lock();
  lock.set_session(session);
  if (!is_valid(lock) || lock.kind() == wire::FileLock::MAPPED)
    return refusal(Errc::invalid, "malformed request: the lock's type or range is invalid");
  if (!supports(level, feature::kMappedLocks)) lock.clear_mapped();
  const auto ino = step.ino();
  // An unlock is never refused for a silent session. Nor does it wait for one whose hand-over its MAPPED lock blocks.
  auto wanted = lock;
  if (lock.type() == wire::FileLock::NONE && lock.mapped() &&
      (step.in_vain() || owner_has_any(records, ino, mapped_owner(session))))
    wanted.clear_mapped();
  auto around = look_around(records, level, ino, wanted);
  while (around.blocked && is_ending(records, around.blocker)) {
    drop(records, ino, around.blocker);
    records.erase(locking_session_key(around.blocker, ino));
    around = look_around(records, level, ino, wanted);
  }
  const auto& own = around.own;
  const bool yields = step.yield() && lock.type() != wire::FileLock::NONE;
  if (around.kept && !step.in_vain())
    return refusal(Errc::locked, "another mount holds the delegation for this file's locks");
  if (around.blocked || (yields && own.empty() && !owner_has_any(records, ino, lock))) {
    auto answer = refusal(Errc::would_block, "another process holds a conflicting lock");
    if (supports(level, feature::kCourtesy)) answer.set_blocker(around.blocker);
    return answer;
  }
  LockRanges ranges(own);
  ranges.set(range_of(lock));
  const auto& now = ranges.all();
  const bool on_pages = supports(level, feature::kLockPages);
  const auto before = noted(records, ino, session);
  const bool more = now.size() > own.size();
  if (more &&
      (on_pages ? before : around.all) + now.size() > (on_pages ? kSessionLocksMax : kOlderLocksMax) + own.size())
    return refusal(Errc::no_locks, "too many locks on one file");

  const LockPages pages(ino, lock.kind());
  LockPages::Locks gone;
  gone.reserve(own.size());
  const bool has_older = has_any(records, file_locks_key(ino, lock.kind(), session));
  for (const auto& range : own) {
    if (has(now, range)) continue;
    const auto key = file_lock_key(ino, lock.kind(), session, lock.owner(), range.start);
    if (has_older && records.get(key))
      records.erase(key);
    else
      gone.push_back(lock_of(lock, range));
  }
  pages.erase(records, gone);
  auto count = before - gone.size();
  for (const auto& range : now) {
    if (has(own, range)) continue;
    if (!on_pages) {
      put(records, ino, lock, range);
      continue;
    }
    pages.put(records, lock_of(lock, range));
    ++count;
  }
  note(records, ino, session, update_mapped_lock(records, ino, lock, count));
  return {};
}

void revoke_file_locks(MutableRecords& records, const wire::RevokeLocks& operation) {
  const auto session = operation.session(), ino = operation.ino();
  if (!records.get(locking_session_key(session, ino))) return;
  drop(records, ino, session);
  records.erase(locking_session_key(session, ino));
  const auto key = revocations_key(session, ino);
  put_number(records, key, load_number(records, key) + 1);
}

Outcome check_not_revoked(const Records& records, std::uint64_t session, const wire::Step& step) {
  const auto ino = fenced_inode(step);
  const auto count = load_number(records, revocations_key(session, ino));
  if (count <= step.revocations()) return {};
  REACHED("step under a revoked lock is fenced");
  auto answer = refusal(Errc::stale, "the mount's locks on the file were revoked");
  answer.mutable_revoked()->set_ino(ino);
  answer.mutable_revoked()->set_count(static_cast<std::uint32_t>(count));
  return answer;
}

wire::QueryAnswer list_revocations(const Records& records, std::uint64_t session) {
  wire::QueryAnswer answer;
  const auto prefix = revocations_key(session);
  const auto range = keys_with_prefix(prefix);
  records.scan(range.from, range.to, [&](std::string_view key, std::string_view value) {
    auto& one = *answer.add_revocations();
    one.set_ino(read_u64(key.substr(prefix.size())));
    one.set_count(static_cast<std::uint32_t>(read_u64(value)));
    return true;
  });
  return answer;
}

void drop_file_locks_of_session(MutableRecords& records, std::uint64_t session, std::size_t& inodes_max) {
  erase_below(records, revocations_key(session));
  for (auto ino : inodes_of_session(records, locking_session_key(session), inodes_max)) {
    drop(records, ino, session);
    records.erase(locking_session_key(session, ino));
  }
}

void drop_file_locks_of_inode(MutableRecords& records, std::uint64_t ino) {
  if (!has_any(records, file_locks_key(ino)) && !has_any(records, lock_pages_key(ino))) return;
  std::set<std::uint64_t> sessions;
  wire::FileLock any;
  any.set_kind(wire::FileLock::KEPT);
  scan_for(records, ino, any, [&](const wire::FileLock& lock) {
    sessions.insert(lock.session());
    return true;
  });
  drop(records, ino, std::nullopt);
  for (auto session : sessions) records.erase(locking_session_key(session, ino));
}

}  // namespace chordfs::tree
