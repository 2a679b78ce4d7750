#include "proto/tree/lifetime/lock_pages.h"

#include <algorithm>
#include <iterator>
#include <limits>
#include <tuple>
#include <utility>

#include "proto/base/bytes.h"
#include "proto/tree/lifetime/file_locks.h"
#include "proto/tree/records/keys.h"

namespace chordfs::tree {

namespace {
// Value: of each lock its end, session, owner and start (8 each), type (1), pid (4).
constexpr std::size_t kLockBytes = 4 * 8 + 1 + 4;
// Key: H, ino, kind (1), end, session, owner.
constexpr std::size_t kPageKeyBytes = 1 + 8 + 1 + 3 * 8;
constexpr std::uint64_t kLastPlace = std::numeric_limits<std::uint64_t>::max();

auto place_of(const wire::FileLock& lock) {
  return std::tuple(lock.end(), lock.session(), lock.owner());
}

std::uint64_t session_in(std::string_view value) {
  return read_u64(value.substr(8));
}

void read_lock(std::string_view value, wire::FileLock& lock) {
  lock.set_end(read_u64(value));
  lock.set_session(session_in(value));
  lock.set_owner(read_u64(value.substr(16)));
  lock.set_start(read_u64(value.substr(24)));
  lock.set_type(static_cast<wire::FileLock::Type>(value[32]));
  lock.set_pid(read_u32(value.substr(33)));
}

std::string value_of(const LockPages::Locks& locks) {
  std::string value;
  value.reserve(locks.size() * kLockBytes);
  for (const auto& lock : locks) {
    for (auto number : {lock.end(), lock.session(), lock.owner(), lock.start()}) append_u64(value, number);
    value.push_back(static_cast<char>(lock.type()));
    append_u32(value, lock.pid());
  }
  return value;
}

std::string key_after(std::uint64_t ino, const wire::FileLock& lock) {
  return lock_page_key(ino, lock.kind(), lock.end(), lock.session(), lock.owner());
}
}  // namespace

struct LockPages::Page {
  std::string key;
  Locks locks;
};

void LockPages::scan(const Records& records, std::uint64_t end,
                     const std::function<bool(const wire::FileLock&)>& visit) const {
  wire::FileLock lock;
  lock.set_kind(kind_);
  records.scan(lock_page_key(ino_, kind_, end, 0, 0), keys_with_prefix(lock_pages_key(ino_, kind_)).to,
               [&](std::string_view, std::string_view value) {
                 for (; !value.empty(); value.remove_prefix(kLockBytes)) {
                   read_lock(value, lock);
                   if (lock.end() >= end && !visit(lock)) return false;
                 }
                 return true;
               });
}

LockPages::Page LockPages::page_of(const Records& records, const wire::FileLock& lock) const {
  Page page{lock_page_key(ino_, kind_, kLastPlace, kLastPlace, kLastPlace), {}};
  records.scan(key_after(ino_, lock), keys_with_prefix(lock_pages_key(ino_, kind_)).to,
               [&](std::string_view key, std::string_view value) {
                 page.key = key;
                 page.locks.reserve(value.size() / kLockBytes + 1);
                 for (; !value.empty(); value.remove_prefix(kLockBytes)) {
                   page.locks.emplace_back().set_kind(kind_);
                   read_lock(value, page.locks.back());
                 }
                 return false;
               });
  return page;
}

void LockPages::write(MutableRecords& records, const Page& page) {
  if (page.locks.empty())
    records.erase(page.key);
  else
    records.put(page.key, value_of(page.locks));
}

void LockPages::erase(MutableRecords& records, const Locks& gone) const {
  for (auto at = gone.begin(); at != gone.end();) {
    auto page = page_of(records, *at);
    const auto first = at;
    Locks left;
    left.reserve(page.locks.size());
    for (auto& lock : page.locks) {
      if (at != gone.end() && place_of(lock) == place_of(*at))
        ++at;
      else
        left.push_back(std::move(lock));
    }
    if (at == first) ++at;  // Not there: only where another node has made up the records.
    page.locks = std::move(left);
    write(records, page);
  }
}

void LockPages::put(MutableRecords& records, const wire::FileLock& lock) const {
  auto page = page_of(records, lock);
  auto& locks = page.locks;
  locks.insert(std::ranges::lower_bound(locks, place_of(lock), {}, place_of), lock);
  if (locks.size() > kLocksPerPage) {
    const auto middle = locks.begin() + static_cast<std::ptrdiff_t>(locks.size() / 2);
    Page lower{key_after(ino_, *std::prev(middle)), {locks.begin(), middle}};
    locks.erase(locks.begin(), middle);
    write(records, lower);
  }
  write(records, page);
}

void LockPages::drop(MutableRecords& records, std::optional<std::uint64_t> session) const {
  std::vector<std::pair<std::string, std::string>> changed;
  const auto all = keys_with_prefix(lock_pages_key(ino_, kind_));
  records.scan(all.from, all.to, [&](std::string_view key, std::string_view value) {
    std::string left;
    for (auto rest = value; session && !rest.empty(); rest.remove_prefix(kLockBytes))
      if (session_in(rest) != *session) left.append(rest.substr(0, kLockBytes));
    if (left.size() != value.size()) changed.emplace_back(key, std::move(left));
    return true;
  });
  for (auto& [key, left] : changed) {
    if (left.empty())
      records.erase(key);
    else
      records.put(key, std::move(left));
  }
}

bool LockPages::is_page(std::string_view key, std::string_view value) {
  if (key.size() != kPageKeyBytes || value.empty() || value.size() % kLockBytes != 0) return false;
  if (!wire::FileLock::Kind_IsValid(key[9])) return false;
  const auto last = std::tuple(read_u64(key.substr(10)), read_u64(key.substr(18)), read_u64(key.substr(26)));
  wire::FileLock lock;
  auto before = std::tuple(std::uint64_t{0}, std::uint64_t{0}, std::uint64_t{0});
  for (bool first = true; !value.empty(); value.remove_prefix(kLockBytes), first = false) {
    read_lock(value, lock);
    if (!is_valid(lock) || lock.type() == wire::FileLock::NONE || place_of(lock) > last) return false;
    if (!first && place_of(lock) <= before) return false;
    before = place_of(lock);
  }
  return true;
}

}  // namespace chordfs::tree
