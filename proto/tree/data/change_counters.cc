#include "proto/tree/data/change_counters.h"

#include <algorithm>
#include <utility>

#include "proto/wire/posix/acl.h"

namespace chordfs::tree {

namespace {
std::uint64_t last_change_by_others(const wire::Inode& inode, std::uint64_t session, int index) {
  std::uint64_t last = 0;
  for (const auto& counters : inode.counters())
    if (counters.session() != session && index < counters.versions_size())
      last = std::max(last, counters.versions(index));
  return last;
}

/// Compaction copies what the file has already.
bool writes_data(const wire::Commit& commit) {
  return commit.size_at_least() > 0 || commit.pieces_size() > 0 ||
         std::cmp_greater(commit.extents_size(), commit.copies());
}
}  // namespace

Fields fields_set_by(const wire::Step& step, const wire::Attr& before) {
  const auto& set = step.set_attr();
  const auto& commit = step.commit();
  const auto& range = step.allocate();
  Fields fields;
  fields[field::kContents] =
      set.has_size() || writes_data(commit) || (range.length() > 0 && (range.hole() || !range.keep_size()));
  // Every commit has an mtime, and a change of the contents implies a new one.
  fields[field::kMtime] = !fields[field::kContents] && (set.has_mtime() || set.mtime_now() ||
                                                        (commit.has_mtime() && commit.mtime() != before.mtime()));
  fields[field::kMode] = set.has_mode() || commit.has_mode() || step.set_xattr().name() == kAccessAcl;
  fields[field::kUid] = set.has_uid() || commit.has_uid();
  fields[field::kGid] = set.has_gid() || commit.has_gid();
  fields[field::kFlags] = set.has_flags();
  return fields;
}

void count_change(wire::Inode& inode, std::uint64_t session, Fields fields) {
  auto& all = *inode.mutable_counters();
  if (std::ranges::count(all, session, &wire::ChangeCounters::session) == 0) all.Add()->set_session(session);
  for (int index = 0; index < field::kCount; ++index) {
    if (!fields[index]) continue;
    const auto last = last_change_by_others(inode, session, index);
    for (auto& counters : all) {
      auto& versions = *counters.mutable_versions();
      if (counters.session() == session) {
        versions.Resize(std::max(versions.size(), index + 1), 0);
        versions[index] = inode.attr().version();
      } else if (index < versions.size() && versions[index] < last) {
        versions[index] = 0;
      }
    }
  }
  const auto is_unused = [](const auto& one) { return std::ranges::count(one.versions(), 0U) == one.versions_size(); };
  all.erase(std::remove_if(all.begin(), all.end(), is_unused), all.end());
}

std::uint64_t counted_from(const wire::Inode& inode) {
  return inode.counted_from() != 0 ? inode.counted_from() : inode.attr().version();
}

std::uint64_t base_version(const wire::Inode& inode, std::uint64_t session) {
  auto version = counted_from(inode);
  for (int index = 0; index < field::kCount; ++index)
    version = std::max(version, last_change_by_others(inode, session, index));
  return version;
}

Fields changed_by_others(const wire::Inode& inode, std::uint64_t session, std::uint64_t version) {
  Fields fields;
  for (int index = 0; index < field::kCount; ++index)
    fields[index] = last_change_by_others(inode, session, index) > version;
  return fields;
}

}  // namespace chordfs::tree
