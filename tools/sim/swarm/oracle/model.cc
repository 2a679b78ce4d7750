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

void Directory::add_entries_up_to(std::size_t count) {
  while (entries.size() < count) entries.push_back({this, fmt::format("n{}", entries.size())});
}

File& Model::file(Ino ino) {
  auto& found = files_[ino];
  if (std::exchange(found.ino, ino) == 0) found.creation = creations_[ino];
  return found;
}

Directory& Model::directory(Ino ino) {
  const auto [found, is_new] = directories_.try_emplace(ino);
  auto& directory = found->second;
  if (!is_new) return directory;
  directory.ino = ino;
  directory.creation = creations_[ino];
  directory.add_entries_up_to(names_);
  live_.push_back(&directory);
  return directory;
}

bool Model::may_be_gone(const Inode& inode) {
  return !inode.removers.empty() || inode.is_damaged ||
         (inode.creation && !inode.creation->must_be_seen({{}, since(now())}));
}

// ---- Faults ----

void Model::begin_incident(Cause cause, std::optional<std::size_t> mount, Duration lasts) {
  incidents_.add(cause, mount, lasts);
  changes_.update();
}

void Model::forget_durability() {
  was_recovered_ = true;
  changes_.forget_durability();
  for (auto& [ino, file] : files_) file.is_damaged = true;
  for (auto& [ino, directory] : directories_) directory.is_damaged = true;
  live_.clear();
}

void Model::adopt(File& file, std::string_view contents) {
  file.is_damaged = false;
  if (file.is_log) {
    for (std::size_t i = 0; i < file.records.size(); ++i) {
      auto& record = file.records[i];
      record.change = changes_.observed(0, now());
      const auto bytes = record_bytes(i, record.length);
      if (!contents.contains(bytes)) record.change->outcome = Change::Outcome::refused;
      // check_log() has judged a record that is there twice. It stays so.
      if (contents.find(bytes) != contents.rfind(bytes)) record.change->delayed = record.change->begun;
    }
    return;
  }
  const auto runs = file.bytes.possible(0, contents.size(), {{}, since(now())});
  const auto change = changes_.observed(0, now());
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
  entry.ino.add(0, 1, ino, changes_.observed(0, now()));
}

// ---- Checks ----

void Model::violation(std::string_view what, const History::Run& run, const Reader& reader) {
  std::string versions;
  for (const auto& [value, change, replaces] : run.versions)
    versions += fmt::format("; {:x} by mount {} from {} to {}{}, delayed {}, lost {}, durable {}", value, change->mount,
                            change->begun, text_of(change->ended),
                            change->outcome != Change::Outcome::acknowledged ? " (failed)" : "",
                            text_of(change->delayed), text_of(change->lost), text_of(change->durable));
  ring_.violation(fmt::format("{}, for {} from moment {} to {}. Possible at {} to {}{}", what,
                              reader.mount ? fmt::format("mount {}", *reader.mount) : "a snapshot", reader.window.begun,
                              reader.window.ended, run.from, run.to, versions));
}

/// With strict durability, what another mount has seen stays.
bool Model::note_seen(History& history, const History::Run& run, const History::Version& version,
                      const Reader& reader) {
  const auto& change = *version.change;
  const auto may_be_same = [&](const History::Version& one) {
    return one.value == version.value || one.value == History::kAny;
  };
  if (ring_.options().relaxed || !reader.mount || reader.mount == change.mount || change.durable != kNever ||
      version.value == 0 || version.value == History::kAny || std::ranges::count_if(run.versions, may_be_same) > 1)
    return false;
  history.add(run.from, run.to, version.value, changes_.observed(change.mount, change.begun));
  return true;
}

void Model::check_read(File& file, std::uint64_t offset, std::size_t asked, std::string_view found,
                       const Reader& reader) {
  bytes_checked_ += found.size();
  const auto end = offset + found.size();
  if (!found.empty() && !file.size.may_have(end - 1, 1, reader))
    return violation(fmt::format("W2: file {:x} has bytes up to {}", file.ino, end),
                     file.size.possible(end - 1, end, reader).front(), reader);
  if (found.size() < asked && !file.size.may_have(end, 0, reader))
    return violation(fmt::format("W2: file {:x} ends before {}", file.ino, end + 1),
                     file.size.possible(end, end + 1, reader).front(), reader);
  for (const auto& run : file.bytes.possible(offset, end, reader)) {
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
      const auto ever = file.bytes.possible(at, at + 1, {{}, {0, now()}}).front();
      for (const auto& one : ever.versions)
        if (matches(one.value, at, part.substr(at - run.from, kSignificantBytes)))
          origin = fmt::format("of {:x}, by mount {} at {}", one.value, one.change->mount, one.change->begun);
      return violation(fmt::format("W1: file {:x} has at {} a byte {}", file.ino, at, origin), run, reader);
    }
  }
}

void Model::check_value(File& file, History File::* attribute, History::Value found, const Reader& reader) {
  if (const auto& history = file.*attribute; !history.may_have(0, found, reader))
    violation(
        fmt::format("W2: file {:x} has the {} {:x}", file.ino, attribute == &File::mode ? "mode" : "xattr", found),
        history.possible(0, 1, reader).front(), reader);
}

void Model::check_attributes(File& file, const wire::Attr& attr, const Reader& reader) {
  check_value(file, &File::mode, attr.mode() ^ kFirstMode, reader);
  const auto size = attr.size();
  const bool is_short = !file.size.may_have(size, 0, reader);
  if (!is_short && (size == 0 || file.size.may_have(size - 1, 1, reader))) return;
  const auto at = is_short ? size : size - 1;
  violation(fmt::format("W2: file {:x} has the size {}", file.ino, size),
            file.size.possible(at, at + 1, reader).front(), reader);
}

void Model::check_hole(const File& file, std::uint64_t from, std::uint64_t to, const Reader& reader) {
  const auto may_be_zero = [](const History::Version& one) { return one.value == 0 || one.value == History::kAny; };
  for (const auto& run : file.bytes.possible(from, to, reader))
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
    const bool may_be_repeated = std::min(record.change->delayed, record.change->lost) != kNever &&
                                 !supports(ring_.options().level, feature::kAppendOnce);
    if (!seen.insert(number).second && !may_be_repeated) return wrong(number, "is there twice");
    at += record.length;
  }
  for (std::size_t number = 0; number < file.records.size(); ++number)
    if (!seen.contains(number) && file.records[number].change->must_be_seen(reader)) return wrong(number, "is missing");
}

void Model::check_entry(Entry& entry, Ino found, const Reader& reader) {
  if (found == 0 && may_be_gone(*entry.directory)) return;
  const auto run = entry.ino.possible(0, 1, reader).front();
  if (const auto same = std::ranges::find(run.versions, found, &History::Version::value); same != run.versions.end()) {
    if (note_seen(entry.ino, run, *same, reader) && !was_recovered_) changes_.seen(*same->change);
  } else if (const auto any = std::ranges::find(run.versions, History::kAny, &History::Version::value);
             any != run.versions.end()) {
    creations_.try_emplace(found, any->change);
  } else {
    violation(fmt::format("W3: {} in {:x} stands for {:x}", entry.name, entry.directory->ino, found), run, reader);
  }
}

void Model::check_removal(const Directory& directory) {
  const Reader reader{{}, since(now())};
  if (!directory.removal || !directory.removal->must_be_seen(reader) || was_recovered_) return;
  for (const auto& entry : directory.entries)
    if (!entry.ino.may_have(0, 0, reader))
      violation(fmt::format("W3: directory {:x} is removed with its entry {}", directory.ino, entry.name),
                entry.ino.possible(0, 1, reader).front(), reader);
}

void Model::check_command_error(std::string_view command, Moment begun, const Error& error) {
  spdlog::debug("{} of moment {} fails: {}", command, begun, error.text());
  if (incidents_.outage(kAnyMount, incidents_.time_of(begun)) == nullptr && !was_recovered_)
    ring_.violation(fmt::format("W4: {} of moment {} fails without an outage: {}", command, begun, error.text()));
}

}  // namespace chordfs::swarm
