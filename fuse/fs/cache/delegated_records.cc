// This part of DelegatedRecords adds, reads and drops records.
#include "fuse/fs/cache/delegated_records.h"

#include <algorithm>
#include <utility>

#include "fuse/fs/cache/no_change.h"
#include "proto/tree/records/keys.h"
#include "proto/tree/records/state.h"
#include "proto/wire/limits.h"
#include "proto/wire/steps.h"

namespace chordfs::fs {

namespace {
/// If a listing lacks the attributes of so many inodes, the arc's listing is cheaper than a lookup for each.
constexpr int kMissingAttrsMax = 4;

/// A lookup precedes every change, so it omits the arc's checks: a delegated directory has no partitions and no locks.
/// If the name's inode is not here, the caller asks the arc for its attributes.
wire::QueryAnswer look_up_entry(const MemoryRecords& records, const wire::Lookup& query) {
  wire::QueryAnswer answer;
  const auto record = records.get(tree::entry_key(query.dir(), query.name()));
  if (!record) {
    answer.set_error(static_cast<std::uint32_t>(Errc::not_found));
    return answer;
  }
  const auto found = tree::decode_entry(*record);
  answer.mutable_entry()->set_name(query.name());
  answer.mutable_entry()->set_ino(found.ino);
  answer.mutable_entry()->set_type(found.type);
  if (wire::Inode inode; tree::load_inode(records, found.ino, inode)) answer.set_allocated_attr(inode.release_attr());
  return answer;
}
}  // namespace

// ---- Adding ----

void DelegatedRecords::note_granted_level(ArcNumber arc, std::uint32_t level) {
  if (level == 0)
    old_leaders_.insert(arc);
  else
    old_leaders_.erase(arc);
  client_.note_level(arc, level);
}

void DelegatedRecords::add_directory(const wire::Inode& directory, const std::vector<wire::DirEntry>& entries,
                                     std::uint64_t lease) {
  if (!tree_) tree_.emplace(client_.arcs());
  const auto dir = directory.attr().ino();
  const auto number = client_.arc_of_ino(dir);
  auto& arc = arcs_[number];
  follow_level(number);
  // A newer lease says nothing about the delegations that were held before it.
  if (!holds_any_in(number)) arc.lease = lease;
  arc.records.put(tree::inode_key(dir), tree::serialize(directory));
  tree::State state({client_.arcs(), number}, arc.records, 0);
  for (const auto& entry : entries) state.put_entry(dir, entry.name(), {entry.ino(), entry.type()});
  std::move(state).commit(arc.records);
  directories_[dir] = {
      .session = directory.attr().writer(), .written_as = directory.attr().written_as(), .lease = lease};
  note_use(dir);
}

void DelegatedRecords::follow_level(ArcNumber number) {
  auto& arc = arcs_.at(number);
  // The highest level that an old leader knows makes the records refuse nothing too early.
  constexpr std::uint32_t kUntoldLevelMax = 8;
  const auto level = std::max(client_.known_level(number), old_leaders_.contains(number) ? kUntoldLevelMax : 0);
  if (std::exchange(arc.level, level) == level && !arc.records.map().empty()) return;
  auto settings = tree::load_settings(arc.records);
  settings.set_level(level);
  settings.set_mirror(true);
  tree::put_settings(arc.records, settings);
}

void DelegatedRecords::add_file(const wire::DelegatedPage::File& file) {
  const auto& attr = file.inode().attr();
  arcs_.at(client_.arc_of_ino(attr.ino())).records.put(tree::inode_key(attr.ino()), tree::serialize(file.inode()));
  if (attr.allocated() > file.inode().inline_data().size())
    without_contents_[attr.ino()] = {file.short_map(), file.inline_data_omitted()};
  else
    without_contents_.erase(attr.ino());
}

// ---- What is here ----

const DelegatedRecords::Arc* DelegatedRecords::arc_of(Ino ino) const {
  const auto arc = arcs_.find(client_.arc_of_ino(ino));
  return arc == arcs_.end() ? nullptr : &arc->second;
}

bool DelegatedRecords::has(Ino ino) const {
  const auto* arc = arc_of(ino);
  return arc != nullptr && arc->records.contains(tree::inode_key(ino));
}

bool DelegatedRecords::lacks_inline_data(Ino file) const {
  const auto missing = without_contents_.find(file);
  return missing != without_contents_.end() && missing->second.is_inline;
}

std::optional<wire::Attr> DelegatedRecords::attr_of(Ino ino) const {
  const auto* arc = arc_of(ino);
  wire::Inode inode;
  if (arc == nullptr || !tree::load_inode(arc->records, ino, inode)) return std::nullopt;
  return std::move(*inode.mutable_attr());
}

Ino DelegatedRecords::directory_over(Ino ino) const {
  if (holds(ino)) return ino;
  const auto attr = attr_of(ino);
  return attr && holds(attr->parent()) ? attr->parent() : 0;
}

wire::Owned DelegatedRecords::delegation_of(Ino dir) const {
  wire::Owned delegation;
  delegation.set_ino(dir);
  delegation.set_written_as(directories_.at(dir).written_as);
  return delegation;
}

std::vector<Ino> DelegatedRecords::subdirectories(Ino dir, std::uint64_t from, std::size_t max, Delegated which) const {
  // A directory of files would be scanned to its end for each of its few subdirectories.
  constexpr std::size_t kEntriesPerResultMax = 16;
  std::vector<Ino> found;
  std::size_t scanned = 0;
  const auto visit = [&](std::string_view, std::string_view value) {
    const auto entry = tree::decode_entry(value);
    if (entry.type == wire::FILE_DIRECTORY && client_.arc_of_ino(entry.ino) == client_.arc_of_ino(dir) &&
        holds(entry.ino) == (which == Delegated::yes))
      found.push_back(entry.ino);
    return found.size() < max && ++scanned < kEntriesPerResultMax * max;
  };
  if (holds(dir)) arc_of(dir)->records.scan(tree::entry_key_from(dir, from), tree::entry_keys(dir).to, visit);
  return found;
}

std::vector<Ino> DelegatedRecords::below_next_siblings(Ino dir, std::size_t max) const {
  constexpr std::size_t kSiblingsAheadMax = 16;
  const auto has_subdirectories = [](const std::optional<wire::Attr>& attr) { return attr && attr->nlink() > 2; };
  std::vector<Ino> found;
  // Most directories are leaves, and must not each pay for a scan of their siblings.
  const auto attr = attr_of(dir);
  if (!attr || !has_subdirectories(attr)) return found;
  for (const auto sibling : subdirectories(attr->parent(), attr->name_hash(), kSiblingsAheadMax, Delegated::yes)) {
    if (found.size() >= max) break;
    if (sibling == dir || !has_subdirectories(attr_of(sibling))) continue;
    const auto below = subdirectories(sibling, 0, max - found.size());
    found.insert(found.end(), below.begin(), below.end());
  }
  return found;
}

void DelegatedRecords::note_use(Ino dir) {
  const auto found = directories_.find(dir);
  if (found == directories_.end()) return;
  found->second.used = client_.runtime().now();
  found->second.use = ++uses_;
}

// ---- Leases ----

bool DelegatedRecords::is_leased(Ino ino, Duration ahead) const {
  const auto* arc = arc_of(ino);
  return arc != nullptr && client_.holds(client_.arc_of_ino(ino), arc->lease, ahead);
}

bool DelegatedRecords::is_stranded(const wire::Attr& directory) const {
  const auto found = directories_.find(directory.ino());
  return found != directories_.end() && found->second.changes == 0 && !holds(directory.parent()) &&
         !client_.holds(client_.arc_of_ino(directory.ino()), found->second.lease);
}

bool DelegatedRecords::has_lapsed(ArcNumber arc) const {
  return arcs_.contains(arc) && !is_arc_leased(arc) && client_.lease_stamp(arc) != 0 && holds_any_in(arc);
}

bool DelegatedRecords::holds_any_in(ArcNumber arc) const {
  const auto bits = client_.arcs().bits();
  const auto first = directories_.lower_bound(bits == 0 ? 0 : Ino{arc} << (64 - bits));
  return first != directories_.end() && client_.arc_of_ino(first->first) == arc;
}

wire::Part DelegatedRecords::check_for(ArcNumber arc) const {
  wire::Part part;
  part.set_arc(arc);
  for (const auto& [dir, directory] : directories_)
    if (client_.arc_of_ino(dir) == arc) *part.add_owned() = delegation_of(dir);
  if (!part.owned().empty()) *part.add_steps() = no_change(part.owned(0).ino());
  return part;
}

void DelegatedRecords::renewed(ArcNumber arc, std::uint64_t lease) {
  if (const auto found = arcs_.find(arc); found != arcs_.end()) found->second.lease = lease;
}

// ---- Queries ----

Ino DelegatedRecords::subject_of(const wire::Query& query) const {
  if (directories_.empty()) return 0;
  if (query.has_lookup()) return holds(query.lookup().dir()) ? query.lookup().dir() : 0;
  if (query.has_read_dir())
    return holds(query.read_dir().dir()) && !query.read_dir().maps() ? query.read_dir().dir() : 0;
  const Ino ino = query.has_get_inode() ? query.get_inode().ino() : query.read_map().ino();
  const bool wants_contents = query.has_read_map() || query.get_inode().open();
  return ino != 0 && (wants_contents ? has_contents(ino) : has(ino)) ? ino : 0;
}

std::shared_ptr<const wire::QueryAnswer> DelegatedRecords::answer(const wire::Query& query, Valid valid) {
  const auto ino = subject_of(query);
  if (ino == 0) return nullptr;
  const auto number = client_.arc_of_ino(ino);
  const auto& arc = arcs_.at(number);
  const bool leased = client_.holds(number, arc.lease);
  if (!tree_ || (!leased && valid == Valid::by_lease)) return nullptr;
  auto answer = std::make_shared<wire::QueryAnswer>(query.has_lookup() ? look_up_entry(arc.records, query.lookup())
                                                                       : tree_->answer(number, arc.records, query));
  const auto lacks_attr = [&](const wire::DirEntry& entry) {
    return !entry.has_attr() && client_.arc_of_ino(entry.ino()) == number;
  };
  if (query.read_dir().plus() && std::ranges::count_if(answer->entries(), lacks_attr) >= kMissingAttrsMax)
    return nullptr;
  note_use(holds(ino) ? ino : answer->inode().attr().parent());
  answer->clear_owner();
  answer->set_lease(leased ? arc.lease : 0);
  return answer;
}

// ---- Dropping ----

void DelegatedRecords::erase(MemoryRecords& records, Ino ino) {
  for (const auto& range : tree::keys_of_inode(ino)) records.erase(range.from, range.to);
  directories_.erase(ino);
  without_contents_.erase(ino);
  unlinked_.erase(ino);
}

void DelegatedRecords::note_closed(Ino ino) {
  if (unlinked_.contains(ino)) erase(arcs_.at(client_.arc_of_ino(ino)).records, ino);
}

std::vector<Ino> DelegatedRecords::drop_directory(Ino dir, Dropped& dropped) {
  const auto number = client_.arc_of_ino(dir);
  auto& records = arcs_.at(number).records;
  std::vector<Ino> files, subdirectories;
  const auto range = tree::entry_keys(dir);
  records.scan(range.from, range.to, [&](std::string_view, std::string_view value) {
    const auto entry = tree::decode_entry(value);
    (entry.type == wire::FILE_DIRECTORY ? subdirectories : files).push_back(entry.ino);
    return true;
  });
  for (const auto& [file, parent] : unlinked_)
    if (parent == dir) files.push_back(file);
  const auto directory = directories_.at(dir);
  dropped.steps[number].push_back(end_of_writing(dir, directory.session, directory.written_as));
  dropped.directories.push_back({dir, directory.changes, client_.holds(number, directory.lease)});
  erase(records, dir);
  // A file with a further name goes too, even if its parent stays: other mounts may now reach it through this name.
  for (const auto file : files) {
    if (!has(file)) continue;
    erase(records, file);
    dropped.files.push_back(file);
  }
  return subdirectories;
}

DelegatedRecords::Dropped DelegatedRecords::drop(Ino ino) {
  Dropped dropped;
  if (holds(ino)) {
    drop_directory(ino, dropped);
  } else if (has(ino)) {
    erase(arcs_.at(client_.arc_of_ino(ino)).records, ino);
    dropped.files.push_back(ino);
  }
  return dropped;
}

DelegatedRecords::Dropped DelegatedRecords::drop_tree(Ino dir, Time used_before) {
  Dropped dropped;
  if (!holds(dir)) return dropped;
  for (auto left = drop_directory(dir, dropped); !left.empty();) {
    const auto next = directories_.find(left.back());
    left.pop_back();
    if (next == directories_.end() || next->second.used >= used_before) continue;
    const auto below = drop_directory(next->first, dropped);
    left.insert(left.end(), below.begin(), below.end());
  }
  return dropped;
}

DelegatedRecords::Dropped DelegatedRecords::drop_if(const std::function<bool(Ino, const Directory&)>& is_wanted) {
  Dropped dropped;
  for (auto next = directories_.begin(); next != directories_.end();)
    if (const auto& [dir, directory] = *next++; is_wanted(dir, directory)) drop_directory(dir, dropped);
  std::erase_if(arcs_, [this](const auto& arc) { return !holds_any_in(arc.first); });
  return dropped;
}

DelegatedRecords::Dropped DelegatedRecords::drop_unused(Time used_before) {
  return drop_if([used_before](Ino, const Directory& directory) { return directory.used < used_before; });
}

DelegatedRecords::Dropped DelegatedRecords::drop_arc(ArcNumber arc) {
  return drop_if([this, arc](Ino dir, const Directory&) { return client_.arc_of_ino(dir) == arc; });
}

DelegatedRecords::Dropped DelegatedRecords::drop_all() {
  return drop_if([](Ino, const Directory&) { return true; });
}

std::optional<Ino> DelegatedRecords::least_used() const {
  std::size_t bytes = 0;
  for (const auto& [number, arc] : arcs_) bytes += arc.records.bytes();
  if (bytes <= bytes_max_ || directories_.empty()) return std::nullopt;
  // Returning a new, empty directory frees nothing, and a program is likely to fill it soon.
  const auto last_use = [](const auto& one) { return one.second.use == 0 ? ~std::uint64_t{0} : one.second.use; };
  return std::ranges::min_element(directories_, {}, last_use)->first;
}

}  // namespace chordfs::fs
