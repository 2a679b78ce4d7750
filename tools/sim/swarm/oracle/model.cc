#include "tools/sim/swarm/oracle/model.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>

namespace chordfs::swarm {

namespace {
/// Patterns are windows into one cyclic string. It is longer than any file, and its length is a prime.
constexpr std::uint64_t kNoiseBytes = 1'048'573;
/// A shorter run might match a pattern by chance.
constexpr std::size_t kSignificantBytes = 8;
/// Without a fault, what a close has flushed is durable within this time, also in a relaxed ring.
constexpr Duration kWrittenBackWithin = 2s;

bool matches(History::Value value, std::uint64_t offset, std::string_view found) {
  if (value == 0) return found.find_first_not_of('\0') == std::string_view::npos;
  return value == History::kAny || pattern_bytes(value, offset, found.size()) == found;
}

std::string text_of(Moment moment) {
  return moment == kNever ? "never" : std::to_string(moment);
}
}  // namespace

std::string_view pattern_bytes(History::Value pattern, std::uint64_t offset, std::size_t length) {
  static const auto kNoise = [] {
    Rng rng(1);
    std::string noise(kNoiseBytes, '\0');
    for (auto& byte : noise) byte = static_cast<char>(1 + rng.below(255));
    return noise + noise;
  }();
  return std::string_view(kNoise).substr((pattern + offset) % kNoiseBytes, length);
}

History::Value draw_pattern(Rng& rng) {
  return 1 + rng.below(kNoiseBytes);
}

History::Value moved_pattern(History::Value pattern, std::uint64_t from, std::uint64_t to) {
  if (pattern == 0 || pattern == History::kAny) return pattern;
  return 1 + (pattern - 1 + from + kNoiseBytes - to % kNoiseBytes) % kNoiseBytes;
}

std::string record_bytes(std::size_t number, std::size_t length) {
  std::string bytes;
  append_u32(bytes, static_cast<std::uint32_t>(number + 1));
  return bytes.append(pattern_bytes(number * 7919, 0, length - bytes.size()));
}

// ---- Files and directories ----

File& Model::file(Ino ino) {
  auto& found = files_[ino];
  found.ino = ino;
  return found;
}

Directory& Model::directory(Ino ino) {
  const auto [found, is_new] = directories_.try_emplace(ino);
  auto& directory = found->second;
  if (!is_new) return directory;
  directory.ino = ino;
  for (std::size_t i = 0; i < names_; ++i) directory.entries.push_back({&directory, fmt::format("n{}", i)});
  live_.push_back(&directory);
  return directory;
}

bool Model::may_be_gone(const Inode& inode) {
  return inode.may_be_removed || inode.is_damaged || (inode.creation && !inode.creation->must_be_seen(since(now())));
}

// ---- Changes ----

ChangePtr Model::begin(std::size_t mount, std::vector<Inode*> inodes) {
  auto change = changes_.emplace_back(std::make_shared<Change>(Change{.mount = mount, .begun = now()}));
  change->is_replayed = is_directory(inodes.front()->ino);
  pending_.push_back({change, std::move(inodes), std::nullopt});
  if (disturbed_until_ == kNever) put_at_risk(pending_.back());
  return change;
}

void Model::also_changes(const ChangePtr& change, Inode& inode) {
  if (const auto found = std::ranges::find(pending_, change, &Pending::change); found != pending_.end())
    found->inodes.push_back(&inode);
}

void Model::end(const ChangePtr& change, Errc code, std::initializer_list<Errc> refusals) {
  change->ended = now();
  spdlog::debug("mount {}: the change of moment {} ends at {}: {}", change->mount, change->begun, change->ended,
                name_of(code));
  if (code == Errc::ok) return;
  const bool is_refused = code == Errc::over_quota || std::ranges::count(refusals, code) > 0;
  change->outcome = is_refused ? Change::Outcome::refused : Change::Outcome::failed;
  if (code == Errc::cancelled) change->outcome = Change::Outcome::orphaned;
  std::erase_if(pending_, [&](const Pending& one) { return one.change == change; });
}

void Model::synced(std::size_t mount, const Inode* inode, Window acknowledged) {
  std::erase_if(pending_, [&](const Pending& one) {
    auto& change = *one.change;
    if (change.mount != mount || change.begun < acknowledged.begun || change.ended > acknowledged.ended ||
        (inode != nullptr && std::ranges::count(one.inodes, inode) == 0))
      return false;
    change.durable = now();
    return true;
  });
}

void Model::closed(std::size_t mount, const Inode& inode, Moment begun) {
  for (auto& one : pending_)
    if (one.change->mount == mount && one.change->at_risk == kNever && one.change->ended < begun && !one.closed &&
        std::ranges::count(one.inodes, &inode) > 0)
      one.closed = ring_.world().now();
}

// ---- Faults ----

void Model::put_at_risk(const Pending& pending) {
  pending.change->at_risk = std::min(pending.change->at_risk, now());
  for (auto* inode : pending.inodes) inode->was_at_risk = true;
}

void Model::disturb() {
  if (std::exchange(disturbed_until_, kNever) == kNever) return;
  std::erase_if(pending_, [&](const Pending& one) {
    const bool is_durable =
        one.change->at_risk == kNever && one.closed && *one.closed + kWrittenBackWithin <= ring_.world().now();
    if (is_durable) one.change->durable = now();
    return is_durable;
  });
  for (const auto& one : pending_) put_at_risk(one);
}

void Model::calm() {
  if (disturbed_until_ == kNever) disturbed_until_ = now();
}

void Model::forget_durability() {
  was_recovered_ = true;
  pending_.clear();
  for (const auto& change : changes_) {
    change->durable = kNever;
    change->at_risk = 0;
    // Its mount is gone, so it cannot take effect any later.
    if (change->outcome != Change::Outcome::refused) change->outcome = Change::Outcome::acknowledged;
  }
  for (auto& [ino, file] : files_) file.is_damaged = true;
  for (auto& [ino, directory] : directories_) directory.is_damaged = true;
  live_.clear();
}

ChangePtr Model::durable_change() {
  auto change = std::make_shared<Change>(Change{.begun = now()});
  change->ended = change->durable = now();
  return change;
}

void Model::adopt(File& file, std::string_view contents) {
  file.is_damaged = false;
  if (file.is_log) {
    for (std::size_t i = 0; i < file.records.size(); ++i) {
      auto& record = file.records[i];
      record.change = durable_change();
      const auto bytes = record_bytes(i, record.length);
      if (!contents.contains(bytes)) record.change->outcome = Change::Outcome::refused;
      // check_log() has judged a record that is there twice. It stays so.
      if (contents.find(bytes) != contents.rfind(bytes)) record.change->at_risk = record.change->begun;
    }
    return;
  }
  const auto runs = file.bytes.possible(0, contents.size(), since(now()));
  const auto change = durable_change();
  for (const auto& run : runs) {
    const auto found = contents.substr(run.from, run.to - run.from);
    const auto same =
        std::ranges::find_if(run.versions, [&](auto& one) { return matches(one.value, run.from, found); });
    file.bytes.add(run.from, run.to, same == run.versions.end() ? History::kAny : same->value, change);
  }
  file.bytes.add(contents.size(), kNoEnd, 0, change);
  file.size.add(0, contents.size(), 1, change);
  file.size.add(contents.size(), kNoEnd, 0, change);
}

void Model::adopt(Entry& entry, Ino ino) {
  entry.ino.add(0, 1, ino, durable_change());
}

// ---- Checks ----

void Model::violation(std::string_view what, const History::Run& run, const Reader& reader) {
  std::string versions;
  for (const auto& [value, change, replaces] : run.versions)
    versions +=
        fmt::format("; {:x} by mount {} from {} to {}{}, at risk {}, durable {}", value, change->mount, change->begun,
                    text_of(change->ended), change->outcome != Change::Outcome::acknowledged ? " (failed)" : "",
                    text_of(change->at_risk), text_of(change->durable));
  ring_.violation(fmt::format("{}, for {} from moment {} to {}. Possible at {} to {}{}", what,
                              reader.mount ? fmt::format("mount {}", *reader.mount) : "a snapshot", reader.window.begun,
                              reader.window.ended, run.from, run.to, versions));
}

/// With strict durability, what another mount has seen stays.
void Model::note_seen(History& history, const History::Run& run, const History::Version& version,
                      const Reader& reader) {
  const auto& change = *version.change;
  if (ring_.options().relaxed || !reader.mount || reader.mount == change.mount || change.durable != kNever ||
      version.value == 0 || version.value == History::kAny ||
      std::ranges::count(run.versions, version.value, &History::Version::value) > 1)
    return;
  const auto seen = now();
  history.add(run.from, run.to, version.value,
              changes_.emplace_back(std::make_shared<Change>(Change{change.mount, change.begun, seen, seen})));
}

void Model::check_read(File& file, std::uint64_t offset, std::size_t asked, std::string_view found,
                       const Reader& reader) {
  bytes_checked_ += found.size();
  const auto end = offset + found.size();
  if (!found.empty() && !file.size.may_have(end - 1, 1, reader.window))
    return violation(fmt::format("W2: file {:x} has bytes up to {}", file.ino, end),
                     file.size.possible(end - 1, end, reader.window).front(), reader);
  if (found.size() < asked && !file.size.may_have(end, 0, reader.window))
    return violation(fmt::format("W2: file {:x} ends before {}", file.ino, end + 1),
                     file.size.possible(end, end + 1, reader.window).front(), reader);
  for (const auto& run : file.bytes.possible(offset, end, reader.window)) {
    const auto part = found.substr(run.from - offset, run.to - run.from);
    const auto same = std::ranges::find_if(run.versions, [&](auto& one) { return matches(one.value, run.from, part); });
    if (same != run.versions.end()) {
      if (part.size() >= kSignificantBytes) note_seen(file.bytes, run, *same, reader);
      continue;
    }
    // A write may be committed in parts, so each byte may have another of the versions.
    for (auto at = run.from; at < run.to; ++at) {
      const auto byte = found.substr(at - offset, 1);
      if (std::ranges::any_of(run.versions, [&](const auto& one) { return matches(one.value, at, byte); })) continue;
      std::string origin = "that nobody wrote there";
      const auto ever = file.bytes.possible(at, at + 1, {0, now()}).front();
      for (const auto& one : ever.versions)
        if (matches(one.value, at, part.substr(at - run.from, kSignificantBytes)))
          origin = fmt::format("of {:x}, by mount {} at {}", one.value, one.change->mount, one.change->begun);
      return violation(fmt::format("W1: file {:x} has at {} a byte {}", file.ino, at, origin), run, reader);
    }
  }
}

void Model::check_value(File& file, History File::* attribute, History::Value found, const Reader& reader) {
  if (const auto& history = file.*attribute; !history.may_have(0, found, reader.window))
    violation(
        fmt::format("W2: file {:x} has the {} {:x}", file.ino, attribute == &File::mode ? "mode" : "xattr", found),
        history.possible(0, 1, reader.window).front(), reader);
}

void Model::check_attributes(File& file, const wire::Attr& attr, const Reader& reader) {
  check_value(file, &File::mode, attr.mode() ^ kFirstMode, reader);
  const auto size = attr.size();
  const bool is_short = !file.size.may_have(size, 0, reader.window);
  if (!is_short && (size == 0 || file.size.may_have(size - 1, 1, reader.window))) return;
  const auto at = is_short ? size : size - 1;
  violation(fmt::format("W2: file {:x} has the size {}", file.ino, size),
            file.size.possible(at, at + 1, reader.window).front(), reader);
}

void Model::check_hole(const File& file, std::uint64_t from, std::uint64_t to, const Reader& reader) {
  const auto may_be_zero = [](const History::Version& one) { return one.value == 0 || one.value == History::kAny; };
  for (const auto& run : file.bytes.possible(from, to, reader.window))
    if (std::ranges::none_of(run.versions, may_be_zero))
      return violation(fmt::format("W1: file {:x} has a hole from {} to {}", file.ino, from, to), run, reader);
}

void Model::check_log(const File& file, std::string_view found, const Reader& reader) {
  bytes_checked_ += found.size();
  const auto wrong = [&](std::size_t number, std::string_view what) {
    violation(fmt::format("W1: log {:x}: record {} {}", file.ino, number, what),
              {0, 0, {{number, file.records[number].change}}}, reader);
  };
  std::set<std::size_t> seen;
  for (std::size_t at = 0; at < found.size();) {
    const std::size_t number = found.size() - at < 4 ? kNoEnd : std::size_t{read_u32(found.substr(at))} - 1;
    if (number >= file.records.size())
      return violation(fmt::format("W1: log {:x} has at {} bytes that nobody appended", file.ino, at), {}, reader);
    const auto& record = file.records[number];
    if (!record.change->may_be_seen(reader.window)) return wrong(number, "is there, and was refused");
    if (found.substr(at, record.length) != record_bytes(number, record.length)) return wrong(number, "is torn");
    const bool may_be_repeated =
        record.change->at_risk != kNever && !supports(ring_.options().level, feature::kAppendOnce);
    if (!seen.insert(number).second && !may_be_repeated) return wrong(number, "is there twice");
    at += record.length;
  }
  for (std::size_t number = 0; number < file.records.size(); ++number)
    if (!seen.contains(number) && file.records[number].change->must_be_seen(reader.window))
      return wrong(number, "is missing");
}

void Model::check_entry(Entry& entry, Ino found, const Reader& reader) {
  if (found == 0 && may_be_gone(*entry.directory)) return;
  const auto run = entry.ino.possible(0, 1, reader.window).front();
  if (const auto same = std::ranges::find(run.versions, found, &History::Version::value); same != run.versions.end())
    return note_seen(entry.ino, run, *same, reader);
  if (std::ranges::count(run.versions, History::kAny, &History::Version::value) == 0)
    violation(fmt::format("W3: {} in {:x} stands for {:x}", entry.name, entry.directory->ino, found), run, reader);
}

void Model::check_error(std::string_view call, Moment begun, const Error& error) {
  spdlog::debug("{} of moment {} fails: {}", call, begun, error.text());
  if (!was_disturbed_since(begun) && !was_recovered_)
    ring_.violation(fmt::format("W4: {} of moment {} fails without a fault: {}", call, begun, error.text()));
}

}  // namespace chordfs::swarm
