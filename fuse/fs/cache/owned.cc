#include "fuse/fs/cache/owned.h"

#include <algorithm>
#include <utility>

#include "proto/tree/records/keys.h"
#include "proto/tree/records/outcome.h"
#include "proto/tree/records/state.h"
#include "proto/wire/limits.h"
#include "proto/wire/steps.h"

namespace chordfs::fs {

namespace {
/// The inode that a step is about; 0 for those on entries, which are about a directory, and for locks.
Ino inode_of(const wire::Step& step) {
  if (step.has_insert() || step.has_remove()) return 0;
  if (step.has_accessed()) return step.accessed().ino();
  if (step.has_end_writing()) return step.end_writing().ino();
  return changed_inode(step);
}

bool asks_for_attributes(const wire::Query& query) {
  const auto& get = query.get_inode();
  return query.has_get_inode() && !get.open() && !get.with_xattrs();
}

/// It changes no more than the names of an inode.
bool is_about_names(const wire::Step& step) {
  return step.has_link() || step.has_unlink() || step.has_moved() || step.has_accessed() || step.has_end_writing();
}

/// A name that stands for an inode of which the record has been given up: the arc has to be asked for that.
wire::QueryAnswer entry_alone(const MemoryRecords& records, const wire::Lookup& query) {
  wire::QueryAnswer answer;
  const auto found = tree::decode_entry(*records.get(tree::entry_key(query.dir(), query.name())));
  answer.mutable_entry()->set_name(query.name());
  answer.mutable_entry()->set_ino(found.ino);
  answer.mutable_entry()->set_type(found.type);
  return answer;
}
}  // namespace

// ---- What is here ----

void Owned::adopt(wire::Inode directory, std::uint64_t lease) {
  if (!tree_) tree_.emplace(client_.arcs());
  const auto ino = directory.attr().ino();
  auto& arc = arcs_[client_.arc_of_ino(ino)];
  if (arc.records.map().empty()) {
    wire::Settings settings;
    // The arc may have a lower level. The features since delegations only count more, and refuse nothing of their
    // holder.
    settings.set_level(kLevelCurrent);
    settings.set_mirror(true);
    tree::put_settings(arc.records, settings);
  }
  arc.lease = lease;
  arc.records.put(tree::inode_key(ino), tree::serialize(directory));
  directories_[ino] = ++uses_;
}

void Owned::adopt(wire::Inode directory, const std::vector<wire::DirEntry>& entries, std::uint64_t lease) {
  const auto dir = directory.attr().ino();
  const auto arc = client_.arc_of_ino(dir);
  directory.set_entries(entries.size());
  adopt(std::move(directory), lease);
  filled_.insert(dir);
  tree::State state({client_.arcs(), arc}, arcs_.at(arc).records, 0);
  for (const auto& entry : entries) state.put_entry(dir, entry.name(), {entry.ino(), entry.type()});
  std::move(state).commit(arcs_.at(arc).records);
}

void Owned::reserved(Ino dir, const wire::Attr& attr) {
  wire::Inode inode;
  *inode.mutable_attr() = attr;
  arcs_.at(client_.arc_of_ino(dir)).records.put(tree::inode_key(attr.ino()), tree::serialize(inode));
  reserved_[attr.ino()] = attr.type();
  homes_[attr.ino()] = dir;
}

bool Owned::can_reserve(ArcNumber arc, Ino ino, wire::FileType type) const {
  return type != wire::FILE_DIRECTORY && client_.arc_of_ino(ino) == arc && !knows(ino) && !is_open_(ino);
}

std::vector<Ino> Owned::to_reserve(Ino dir, const std::string& name, std::size_t max) const {
  std::vector<Ino> wanted;
  const auto* arc = arc_of(dir);
  if (!arc || !filled_.contains(dir)) return wanted;
  const auto is_missing = [this, number = client_.arc_of_ino(dir)](const tree::Entry& entry) {
    return can_reserve(number, entry.ino, entry.type);
  };
  const auto first = arc->records.get(tree::entry_key(dir, name));
  if (!first || !is_missing(tree::decode_entry(*first))) return wanted;
  arc->records.scan(tree::entry_key(dir, name), tree::entry_keys(dir).to,
                    [&](std::string_view, std::string_view value) {
                      if (const auto entry = tree::decode_entry(value); is_missing(entry)) wanted.push_back(entry.ino);
                      return wanted.size() < max;
                    });
  return wanted;
}

const Owned::Arc* Owned::arc_of(Ino ino) const {
  const auto arc = arcs_.find(client_.arc_of_ino(ino));
  return arc == arcs_.end() ? nullptr : &arc->second;
}

bool Owned::knows(Ino ino) const {
  const auto* arc = arc_of(ino);
  return arc && arc->records.contains(tree::inode_key(ino));
}

bool Owned::holds(Ino ino, Duration ahead) const {
  const auto* arc = arc_of(ino);
  return arc && client_.holds(client_.arc_of_ino(ino), arc->lease, ahead);
}

std::optional<ArcNumber> Owned::has(const wire::Query& query) const {
  if (directories_.empty()) return std::nullopt;
  const Ino dir = query.has_lookup() ? query.lookup().dir() : query.has_read_dir() ? query.read_dir().dir() : 0;
  const Ino ino = query.has_get_inode() ? query.get_inode().ino() : query.has_read_map() ? query.read_map().ino() : 0;
  bool here = dir != 0 ? owns(dir) : ino != 0 && knows(ino);
  if (const auto one = reserved_.find(ino); one != reserved_.end())
    here = asks_for_attributes(query) && one->second != wire::FILE_SYMLINK;
  // The arc has the attributes of all that stands there.
  if (filled_.contains(dir) && query.read_dir().plus()) here = false;
  return here ? std::optional(client_.arc_of_ino(dir + ino)) : std::nullopt;
}

std::shared_ptr<const wire::QueryAnswer> Owned::answer(const wire::Query& query, Sure sure) {
  const auto number = has(query);
  if (!number) return nullptr;
  const auto& arc = arcs_.at(*number);
  const bool leased = client_.holds(*number, arc.lease);
  if (!leased && sure == Sure::by_lease) return nullptr;
  auto answer = std::make_shared<wire::QueryAnswer>(tree_->answer(*number, arc.records, query));
  if (query.has_lookup() && static_cast<Errc>(answer->error()) == Errc::bad_handle)
    *answer = entry_alone(arc.records, query.lookup());
  if (query.has_lookup()) directories_[query.lookup().dir()] = ++uses_;
  answer->clear_owner();
  answer->set_lease(leased ? arc.lease : 0);
  return answer;
}

// ---- What is done here ----

bool Owned::is_here(const wire::Step& step, const std::vector<Ino>& made) const {
  auto is_known = [&](Ino ino) { return std::ranges::count(made, ino) > 0 || knows(ino); };
  switch (step.kind_case()) {
    case wire::Step::kInsert:
      return owns(step.insert().dir()) && is_known(step.insert().ino());
    case wire::Step::kRemove:
      return owns(step.remove().dir());
    case wire::Step::kCreate:
      return true;
    case wire::Step::kLink:
    case wire::Step::kUnlink:
    case wire::Step::kMoved:
    case wire::Step::kSetAttr:
    case wire::Step::kCommit:
    case wire::Step::kAllocate:
    case wire::Step::kSetXattr:
    case wire::Step::kRemoveXattr:
    case wire::Step::kAccessed:
    case wire::Step::kEndWriting:
      return is_known(inode_of(step)) && (!is_reserved(inode_of(step)) || is_about_names(step));
    default:
      return false;
  }
}

/// The part is done only as long as this is owned, or reserved.
void Owned::add_owned(wire::Part& part, Ino ino, const MemoryRecords& records) {
  wire::Inode inode;
  if (!tree::load_inode(records, ino, inode)) return;
  auto& owned = *part.add_owned();
  owned.set_ino(ino);
  owned.set_written_as(inode.attr().written_as());
}

std::optional<wire::Answer> Owned::take(wire::Transaction& transaction) {
  if (directories_.empty() || !is_alone(transaction)) return std::nullopt;
  auto& part = *transaction.mutable_parts(0);
  const auto found = arcs_.find(part.arc());
  if (found == arcs_.end()) return std::nullopt;
  auto& records = found->second.records;
  std::vector<Ino> made, directories;
  for (const auto& step : part.steps()) {
    if (!step.has_create()) continue;
    made.push_back(step.create().inode().attr().ino());
    if (step.create().inode().attr().type() == wire::FILE_DIRECTORY) directories.push_back(made.back());
  }
  for (const auto& step : part.steps())
    if (!is_here(step, made)) return std::nullopt;
  for (auto dir : directories) {
    auto& own = *part.add_steps()->mutable_own();
    own.set_dir(dir);
    own.set_version(1);
  }
  const auto now = client_.runtime().wall_now();
  for (auto& step : *part.mutable_steps()) step.set_at(now);
  const auto rests_on = [&](Ino ino) {
    if (std::ranges::count(part.owned(), ino, &wire::Owned::ino) == 0) add_owned(part, ino, records);
  };
  for (const auto& step : part.steps()) {
    if (is_reserved(inode_of(step))) rests_on(inode_of(step));
    const auto home = homes_.find(inode_of(step));
    if (const auto dir = home == homes_.end() ? directory_of(step) : home->second; dir != 0) rests_on(dir);
  }
  auto answer = tree_->execute(part.arc(), records, part, client_.last_session(), now);
  if (answer.error() != 0) return answer;
  for (auto dir : directories) directories_[dir] = 0;
  for (const auto& step : part.steps())
    if (step.has_insert() && step.insert().type() != wire::FILE_DIRECTORY)
      homes_[step.insert().ino()] = step.insert().dir();
  for (const auto& step : part.steps())
    if (auto one = directories_.find(directory_of(step)); one != directories_.end()) one->second = ++uses_;
  for (const auto& attr : answer.attrs()) {
    if (attr.nlink() > 0) continue;
    if (attr.type() == wire::FILE_DIRECTORY || !is_open_(attr.ino()))
      forget(records, attr.ino());
    else
      nameless_.insert(attr.ino());
  }
  // Blocks that no file names any more are the arc's to delete.
  records.erase(tree::outbox_key(0), tree::outbox_key(~std::uint64_t{0}));
  part.set_quiet(true);
  return answer;
}

void Owned::forget(MemoryRecords& records, Ino ino) {
  for (const auto& range : tree::keys_of_inode(ino)) records.erase(range.from, range.to);
  directories_.erase(ino);
  filled_.erase(ino);
  reserved_.erase(ino);
  homes_.erase(ino);
  nameless_.erase(ino);
}

bool Owned::is_certain(const wire::Transaction& transaction) const {
  return std::ranges::any_of(transaction.parts(0).steps(), [this](const auto& step) {
    return step.has_insert() && step.insert().expected() == 0 && filled_.contains(step.insert().dir());
  });
}

void Owned::closed(Ino ino) {
  const auto arc = arcs_.find(client_.arc_of_ino(ino));
  wire::Inode inode;
  if (arc != arcs_.end() && tree::load_inode(arc->second.records, ino, inode) && inode.attr().nlink() == 0)
    forget(arc->second.records, ino);
}

// ---- What is given up ----

std::vector<Ino> Owned::concerned(const wire::Transaction& transaction) const {
  std::vector<Ino> dirs;
  for (const auto& part : transaction.parts())
    for (const auto& step : part.steps()) {
      if (step.has_accessed() || step.has_end_writing()) continue;
      const auto dir = directory_of(step), ino = inode_of(step);
      if (owns(dir)) dirs.push_back(dir);
      if (owns(ino)) dirs.push_back(ino);
      if (is_reserved(ino)) dirs.push_back(ino);
      if (ino == 0 || owns(ino) || !knows(ino) || is_reserved(ino)) continue;
      // A file: whoever owns a directory with a name of it must know what it is like.
      for (const auto& [one, used] : directories_)
        if (client_.arc_of_ino(one) == part.arc()) dirs.push_back(one);
    }
  return dirs;
}

void Owned::give_up_reserved(Ino ino, GivenUp& given_up) {
  auto& arc = arcs_.at(client_.arc_of_ino(ino));
  wire::Inode inode;
  tree::load_inode(arc.records, ino, inode);
  const auto& attr = inode.attr();
  given_up.steps[client_.arc_of_ino(ino)].push_back(end_of_writing(ino, attr.writer(), attr.written_as()));
  forget(arc.records, ino);
}

void Owned::give_up(Ino dir, bool below, GivenUp& given_up, std::set<ArcNumber>& linked) {
  const auto arc = arcs_.find(client_.arc_of_ino(dir));
  if (!owns(dir) || arc == arcs_.end()) return;
  auto& records = arc->second.records;
  wire::Inode inode;
  tree::load_inode(records, dir, inode);
  std::vector<tree::Entry> entries;
  const auto range = tree::entry_keys(dir);
  records.scan(range.from, range.to, [&](std::string_view, std::string_view value) {
    entries.push_back(tree::decode_entry(value));
    return true;
  });
  for (const auto ino : nameless_)
    if (const auto home = homes_.find(ino); home != homes_.end() && home->second == dir)
      entries.push_back({ino, wire::FILE_REGULAR});
  given_up.steps[arc->first].push_back(end_of_writing(dir, inode.attr().writer(), inode.attr().written_as()));
  forget(records, dir);
  given_up.inodes.push_back(dir);
  for (const auto& entry : entries) {
    if (entry.type == wire::FILE_DIRECTORY) {
      if (below) give_up(entry.ino, true, given_up, linked);
      continue;
    }
    if (is_reserved(entry.ino)) {
      give_up_reserved(entry.ino, given_up);
      continue;
    }
    wire::Inode file;
    if (tree::load_inode(records, entry.ino, file) && file.attr().nlink() > 1) linked.insert(arc->first);
    forget(records, entry.ino);
    given_up.inodes.push_back(entry.ino);
  }
}

Owned::GivenUp Owned::give_up(Ino ino, bool below) {
  GivenUp given_up;
  if (is_reserved(ino)) {
    give_up_reserved(ino, given_up);
    return given_up;
  }
  std::set<ArcNumber> linked;
  give_up(ino, below, given_up, linked);
  if (linked.empty()) return given_up;
  // Others may change such a file through this directory now: it is not known in those of its other names either.
  for (const auto& [one, used] : std::map(directories_))
    if (linked.contains(client_.arc_of_ino(one))) give_up(one, false, given_up, linked);
  return given_up;
}

Owned::GivenUp Owned::give_up_all() {
  GivenUp given_up;
  std::set<ArcNumber> linked;
  while (!directories_.empty()) give_up(directories_.begin()->first, false, given_up, linked);
  while (!reserved_.empty()) give_up_reserved(reserved_.begin()->first, given_up);
  arcs_.clear();
  homes_.clear();
  nameless_.clear();
  return given_up;
}

Owned::GivenUp Owned::give_up_arc(ArcNumber arc) {
  auto given_up = give_up_reserved(arc);
  std::set<ArcNumber> linked;
  for (const auto& [dir, used] : std::map(directories_))
    if (client_.arc_of_ino(dir) == arc) give_up(dir, false, given_up, linked);
  for (const auto ino : std::set(nameless_)) {
    if (client_.arc_of_ino(ino) != arc) continue;
    forget(arcs_.at(arc).records, ino);
    given_up.inodes.push_back(ino);
  }
  arcs_.erase(arc);
  return given_up;
}

Owned::GivenUp Owned::give_up_reserved(ArcNumber arc) {
  GivenUp given_up;
  for (const auto& [ino, type] : std::unordered_map(reserved_))
    if (client_.arc_of_ino(ino) == arc) give_up_reserved(ino, given_up);
  return given_up;
}

bool Owned::has_lapsed(ArcNumber arc) const {
  if (!arcs_.contains(arc) || is_leased(arc) || client_.lease_stamp(arc) == 0) return false;
  return !still_owned(arc).owned().empty();
}

wire::Part Owned::still_owned(ArcNumber arc) const {
  wire::Part part;
  part.set_arc(arc);
  for (const auto& [dir, used] : directories_)
    if (client_.arc_of_ino(dir) == arc) add_owned(part, dir, arcs_.at(arc).records);
  // To have been read long ago changes nothing.
  if (!part.owned().empty()) part.add_steps()->mutable_accessed()->set_ino(part.owned(0).ino());
  return part;
}

std::optional<Ino> Owned::superfluous() const {
  std::size_t bytes = 0;
  for (const auto& [number, arc] : arcs_) bytes += arc.records.bytes();
  if (bytes <= bytes_max_ || directories_.empty()) return std::nullopt;
  // To give up one with nothing in it makes no room, and a program is likely to fill it soon.
  const auto last_use = [](const auto& one) { return one.second == 0 ? ~std::uint64_t{0} : one.second; };
  return std::ranges::min_element(directories_, {}, last_use)->first;
}

std::vector<Ino> Owned::clear() {
  std::vector<Ino> known;
  for (const auto& [number, arc] : arcs_)
    arc.records.scan("I", "J", [&](std::string_view key, std::string_view) {
      known.push_back(tree::number_in(key));
      return true;
    });
  arcs_.clear();
  directories_.clear();
  filled_.clear();
  reserved_.clear();
  homes_.clear();
  nameless_.clear();
  return known;
}

}  // namespace chordfs::fs
