#include "tools/mirror/history.h"

#include <fmt/chrono.h>

#include <algorithm>
#include <cctype>
#include <iterator>

namespace chordfs::mirror {

namespace {
constexpr std::string_view kNamePattern = "-####-##-##T##.##.##Z-######";
constexpr std::size_t kDigits = 3;
constexpr std::uint64_t kValuesOfDigits = 0x1000;

std::int64_t interval_of(const wire::Mirror& mirror, std::int64_t at) {
  return at / std::nano::den / static_cast<std::int64_t>(std::max<std::uint64_t>(mirror.every_seconds(), 1));
}

bool has_name_of(std::string_view kind, std::string_view name) {
  return name.starts_with(kind) &&
         std::ranges::equal(name.substr(kind.size()), kNamePattern, [](char letter, char wanted) {
           return wanted == '#' ? std::isxdigit(static_cast<unsigned char>(letter)) != 0 : letter == wanted;
         });
}

bool is_commit(const wire::Snapshot& snapshot) {
  // The snapshots from before the first commit have the time 0.
  return has_name_of(kMirrored, snapshot.name()) && !snapshot.name().starts_with("mirror-1970-01-01T00.00.00Z");
}

/// Returns true if the interval has changed between two commits by the clocks of both rings.
bool are_intervals_apart(const wire::Mirror& mirror, const wire::Snapshot& a, const wire::Snapshot& b) {
  const auto digits = [](const std::string& name) { return name.substr(name.size() - (2 * kDigits), kDigits); };
  return interval_of(mirror, a.at()) != interval_of(mirror, b.at()) && digits(a.name()) != digits(b.name());
}
}  // namespace

bool is_due(const wire::Mirror& mirror, std::int64_t now) {
  if (mirror.state() != wire::Mirror::SECONDARY || mirror.paused()) return false;
  const bool is_new = mirror.committed().at() < mirror.added() && mirror.added() <= now;
  const bool is_unfinished = mirror.dirty() || !mirror.error().empty() || is_new;
  return is_unfinished || interval_of(mirror, now) != interval_of(mirror, mirror.committed().at());
}

std::string name_stem(std::string_view kind, const wire::Mirror& mirror, std::int64_t at, std::int64_t at_other_ring) {
  return fmt::format("{}-{:%Y-%m-%dT%H.%M.%SZ}-{:03x}", kind,
                     fmt::gmtime(static_cast<std::time_t>(at / std::nano::den)),
                     static_cast<std::uint64_t>(interval_of(mirror, at_other_ring)) % kValuesOfDigits);
}

std::string stem_of(const wire::Snapshot& snapshot) {
  return snapshot.name().substr(0, snapshot.name().size() - std::min(kDigits, snapshot.name().size()));
}

std::string complete_name(const std::string& stem, std::uint64_t random) {
  return fmt::format("{}{:03x}", stem, random % kValuesOfDigits);
}

bool is_removable(const wire::Mirror& mirror, const wire::Snapshot& snapshot) {
  return (has_name_of(kMirrored, snapshot.name()) || has_name_of(kUnfinished, snapshot.name())) &&
         std::ranges::count(mirror.kept(), snapshot.id(), &wire::Snapshot::id) == 0;
}

std::vector<wire::Snapshot> expired_snapshots(const wire::Mirror& mirror, const std::vector<wire::Snapshot>& all) {
  // Many commits in a short time must not push out the older ones, and neither must a clock that jumps.
  std::vector<std::uint64_t> commits, firsts_of_intervals;
  const wire::Snapshot* first = nullptr;
  for (const auto& one : all) {
    if (!is_commit(one) || one.cut() > mirror.base().cut() || one.id() == mirror.superseded()) continue;
    if (first == nullptr || are_intervals_apart(mirror, *first, one)) {
      first = &one;
      firsts_of_intervals.push_back(one.id());
    }
    commits.push_back(one.id());
  }
  const auto is_among_last = [&](const std::vector<std::uint64_t>& ids, std::uint64_t id) {
    return std::find(ids.end() - std::min<std::ptrdiff_t>(std::ssize(ids), mirror.keep()), ids.end(), id) != ids.end();
  };
  std::vector<wire::Snapshot> expired;
  for (const auto& one : all)
    if (one.cut() < mirror.base().cut() && is_removable(mirror, one) && !is_among_last(commits, one.id()) &&
        !is_among_last(firsts_of_intervals, one.id()))
      expired.push_back(one);
  return expired;
}

std::size_t count_commits(const std::vector<wire::Snapshot>& all) {
  return static_cast<std::size_t>(std::ranges::count_if(all, is_commit));
}

}  // namespace chordfs::mirror
