#include "fuse/fs/cache/answers.h"

#include <algorithm>

#include "proto/base/at_end.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/steps.h"

namespace chordfs::fs {

namespace {
constexpr std::size_t kOverhead = 300;
constexpr std::size_t kHashCost = 16;

const std::shared_ptr<const wire::QueryAnswer>& no_such_entry() {
  static const auto answer = [] {
    auto absent = std::make_shared<wire::QueryAnswer>();
    absent->set_error(static_cast<std::uint32_t>(Errc::not_found));
    absent->set_context("no such entry");
    return std::shared_ptr<const wire::QueryAnswer>(std::move(absent));
  }();
  return answer;
}

struct Subject {
  Ino ino = 0;
  std::string what;
};

std::string lookup_key(const std::string& name) {
  return "n" + name;
}

/// Under which inode, and as what, an answer is kept. Nothing if answers to such a question are not leased.
std::optional<Subject> subject_of(const wire::Query& query) {
  switch (query.kind_case()) {
    case wire::Query::kLookup:
      return Subject{query.lookup().dir(), lookup_key(query.lookup().name())};
    case wire::Query::kGetInode:
      if (query.get_inode().parent_only()) return std::nullopt;
      return Subject{query.get_inode().ino(), query.get_inode().open()          ? "o"
                                              : query.get_inode().with_xattrs() ? "x"
                                                                                : "i"};
    case wire::Query::kReadDir: {
      const auto& read = query.read_dir();
      return Subject{read.dir(), "d" + std::to_string(read.after()) + "/" + std::to_string(read.entries_max()) +
                                     (read.plus() ? "+" : "")};
    }
    default:
      return std::nullopt;
  }
}
}  // namespace

Answers::Times Answers::times_of(Ino ino) const {
  auto found = times_.find(ino);
  return found == times_.end() ? floor_ : found->second;
}

std::shared_ptr<const wire::QueryAnswer> Answers::find(const wire::Query& query) {
  if (auto local = delegated_.answer(query)) return local;
  auto subject = subject_of(query);
  if (!subject) return nullptr;
  // An open may get the contents as well. If they are not here, any answer with the inode's attributes is enough.
  if (subject->what == "o") {
    if (!valid(contents_.find(subject->ino))) take_from_listing(listings_.find(subject->ino));
    auto contents = valid(contents_.find(subject->ino));
    return contents ? contents : about(subject->ino);
  }
  // The pages that are kept may lack the contents.
  if (query.read_dir().maps()) return nullptr;
  const Key key{subject->ino, subject->what};
  auto kept = valid(kept_.find(key));
  if (!kept && query.has_read_dir()) return listed(query.read_dir());
  if (!kept && subject->what == "i") return attributes_from_listing(subject->ino);
  if (kept || !query.has_lookup()) return kept;
  // An own directory changes with each name in it, and every path to these names leads through its own.
  const auto listed = listings_.find(subject->ino, query.lookup().name());
  if (listed.entry != nullptr && delegated_.has(listed.entry->ino()) && still_named(key) == nullptr)
    take_name_from_listing(listed);
  if (const auto* entry = still_named(key); entry && delegated_.has(entry->ino())) {
    auto answer = std::make_shared<wire::QueryAnswer>();
    *answer->mutable_entry() = *entry;
    return answer;
  }
  take_from_listing(listed);
  kept = valid(kept_.find(key));
  return !kept && is_absent(subject->ino, query.lookup().name()) ? no_such_entry() : kept;
}

std::shared_ptr<const wire::QueryAnswer> Answers::listed(const wire::ReadDir& query) {
  const auto [page, from] = listings_.after(query.dir(), query.after());
  if (!page || !client_.holds(page->arc, page->answer->lease()) || !unchanged_since(query.dir(), page->since))
    return nullptr;
  const auto& entries = page->answer->entries();
  auto answer = std::make_shared<wire::QueryAnswer>();
  auto at = from;
  for (; at < entries.size(); ++at) {
    const auto& entry = entries[at];
    // Names that share a cookie stay together: the next page begins behind it.
    const bool is_full = answer->entries_size() >= static_cast<int>(query.entries_max());
    if (is_full && (at == from || entry.cookie() != entries[at - 1].cookie())) break;
    if (query.plus() && entry.has_attr() && !unchanged_since(entry.ino(), page->since)) break;
    auto& copy = *answer->add_entries();
    copy.set_name(entry.name());
    copy.set_ino(entry.ino());
    copy.set_type(entry.type());
    copy.set_cookie(entry.cookie());
    if (query.plus() && entry.has_attr()) *copy.mutable_attr() = entry.attr();
  }
  answer->set_end(at == entries.size() && page->answer->end());
  if (answer->entries().empty() && !answer->end()) return nullptr;
  answer->set_lease(page->answer->lease());
  return answer;
}

// ---- Whole directories ----

Answers::Whole* Answers::names_of(Ino dir) {
  auto* whole = wholes_.find(dir);
  return whole && client_.holds(whole->arc, whole->lease) && times_of(dir).forgotten == whole->forgotten ? whole
                                                                                                         : nullptr;
}

bool Answers::has_whole(Ino dir, std::size_t names_max) {
  const auto* whole = names_of(dir);
  return whole && whole->complete && whole->names.size() <= names_max;
}

std::uint64_t Answers::names_known_to(Ino dir) {
  const auto* whole = names_of(dir);
  return whole ? whole->next : 0;
}

bool Answers::is_absent(Ino dir, const std::string& name) {
  const auto* whole = names_of(dir);
  if (!whole) return false;
  const auto hash = name_hash(name);
  return (whole->complete || cookie_of(hash) <= whole->next) && !whole->names.contains(hash);
}

void Answers::keep_names(Ino dir, std::uint64_t after, bool end, const wire::QueryAnswer& answer, ArcNumber arc) {
  Whole whole{arc, answer.lease(), times_of(dir).forgotten};
  auto* begun = after == 0 && end ? nullptr : names_of(dir);
  if (begun && after <= begun->next && begun->arc == whole.arc && begun->lease == whole.lease)
    whole = std::move(*begun);
  else if (after > 0)
    return;
  // A cookie tells the hash of its name.
  for (const auto& entry : answer.entries()) whole.names.insert(hash_after(entry.cookie()) - 1);
  if (!answer.entries().empty()) whole.next = std::max(whole.next, answer.entries().rbegin()->cookie());
  whole.complete = whole.complete || end;
  for (auto one = inserting_.lower_bound({dir, 0}); one != inserting_.end() && one->first == dir; ++one)
    whole.names.insert(one->second);
  put_whole(dir, std::move(whole));
}

void Answers::put_whole(Ino dir, Whole whole) {
  const auto cost = kOverhead + whole.names.size() * kHashCost;
  wholes_.put(dir, std::move(whole), cost);
}

/// A name that this mount makes may be there before the answer comes. Listings show it from then on, so no lookup may
/// be told that it is absent.
Answers::OwnChange::OwnChange(Answers& answers, const wire::Transaction& transaction) : answers_(answers) {
  answers_.changed(transaction);
  for (const auto& part : transaction.parts())
    for (const auto& step : part.steps())
      if (step.has_insert())
        inserting_.push_back(answers_.inserting_.insert({step.insert().dir(), name_hash(step.insert().name())}));
}

Answers::OwnChange::~OwnChange() {
  for (const auto& one : inserting_) answers_.inserting_.erase(one);
}

// ---- Answers ----

std::shared_ptr<const wire::QueryAnswer> Answers::about(Ino ino, Duration ahead) {
  if (delegated_.has(ino)) {
    wire::Query query;
    query.mutable_get_inode()->set_ino(ino);
    return delegated_.is_leased(ino, ahead) ? delegated_.answer(query) : nullptr;
  }
  for (const auto* what : {"o", "i"})
    if (auto answer = valid(kept_.find({ino, what}), ahead)) return answer;
  return attributes_from_listing(ino, ahead);
}

std::shared_ptr<const wire::QueryAnswer> Answers::attributes_from_listing(Ino ino, Duration ahead) {
  const auto listed = listings_.find(ino);
  if (!listed.entry) return nullptr;
  take_from_listing(listed);
  return valid(kept_.find({ino, "i"}), ahead);
}

void Answers::take_from_listing(const Listings::Place& place) {
  if (!place.entry) return;
  const auto& [dir, after, arc, since, answer] = *place.page;
  const auto& entry = *place.entry;
  const auto lease = answer->lease();
  if (entry.has_attr()) {
    if (!unchanged_since(entry.ino(), since)) return;
    keep_attr(entry.attr(), arc, lease);
    keep_contents(entry, arc, lease);
  }
  if (times_of(dir).forgotten <= since) keep_entry(dir, entry, arc, lease);
}

/// The grant of a delegation outdates the attributes in the parent's listing, but not the name.
void Answers::take_name_from_listing(const Listings::Place& place) {
  const auto& page = *place.page;
  if (times_of(page.dir).forgotten > page.since) return;
  auto entry = *place.entry;
  entry.clear_attr();
  keep_entry(page.dir, entry, page.arc, page.answer->lease());
}

bool Answers::will_know(const wire::Attr& attr, Duration ahead) {
  if (delegated_.has(attr.ino())) return delegated_.is_leased(attr.ino(), ahead) && !delegated_.is_stranded(attr);
  const auto known = about(attr.ino(), ahead);
  return known && known->inode().attr().version() == attr.version();
}

bool Answers::will_know(const EntryPlace& place, Ino ino, Duration ahead) {
  if (delegated_.holds(place.dir)) return delegated_.is_leased(place.dir, ahead);
  const auto* entry = still_named({place.dir, lookup_key(place.name)}, ahead);
  return entry && entry->ino() == ino;
}

const wire::DirEntry* Answers::still_named(const Key& lookup, Duration ahead) {
  const auto* kept = kept_.find(lookup);
  // A lookup depends on its directory first.
  return is_leased(kept, ahead) && holds(kept->on.front()) ? &kept->answer->entry() : nullptr;
}

bool Answers::is_leased(const Kept* kept, Duration ahead) const {
  return kept && client_.holds(kept->arc, kept->answer->lease(), ahead);
}

bool Answers::holds(const Dependency& one) const {
  const auto now = times_of(one.ino);
  return now.forgotten == one.times.forgotten && (!one.own_changes || now.changed == one.times.changed);
}

std::shared_ptr<const wire::QueryAnswer> Answers::valid(const Kept* kept, Duration ahead) const {
  const auto is_unchanged = [this](const Dependency& one) { return holds(one); };
  return is_leased(kept, ahead) && std::ranges::all_of(kept->on, is_unchanged) ? kept->answer : nullptr;
}

void Answers::put(Key key, ArcNumber arc, std::shared_ptr<const wire::QueryAnswer> answer,
                  const std::vector<Ino>& strict, Ino dir) {
  Kept kept{arc, answer, {}};
  if (dir != 0) kept.on.push_back({dir, times_of(dir), false});
  for (auto ino : strict) kept.on.push_back({ino, times_of(ino), true});
  const auto cost = answer->ByteSizeLong() + kept.on.size() * sizeof(Dependency) + key.second.size() + kOverhead;
  kept_.put(key, std::move(kept), cost);
}

/// Whatever an answer says of an inode serves questions about that one as well.
void Answers::keep_attr(const wire::Attr& attr, ArcNumber arc, std::uint64_t lease) {
  if (attr.type() == wire::FILE_SYMLINK) return;  // A symbolic link's target is missing here.
  auto plain = std::make_shared<wire::QueryAnswer>();
  *plain->mutable_inode()->mutable_attr() = attr;
  plain->set_lease(lease);
  put({attr.ino(), "i"}, arc, std::move(plain), {attr.ino()}, 0);
}

void Answers::keep_contents(const wire::DirEntry& entry, ArcNumber arc, std::uint64_t lease) {
  if (!entry.has_contents() && entry.extents().empty()) return;
  const auto ino = entry.attr().ino();
  auto opened = std::make_shared<wire::QueryAnswer>();
  *opened->mutable_inode()->mutable_attr() = entry.attr();
  opened->mutable_inode()->set_inline_data(entry.contents());
  opened->set_has_inline(entry.has_contents());
  *opened->mutable_extents() = entry.extents();
  opened->set_end(true);
  opened->set_lease(lease);
  const auto cost = opened->ByteSizeLong() + kOverhead;
  contents_.put(ino, {arc, std::move(opened), {{ino, times_of(ino), true}}}, cost);
}

/// The same for lookups of the name under which the inode was found.
void Answers::keep_entry(Ino dir, const wire::DirEntry& entry, ArcNumber arc, std::uint64_t lease) {
  auto found = std::make_shared<wire::QueryAnswer>();
  auto& named = *found->mutable_entry();
  named.set_name(entry.name());
  named.set_ino(entry.ino());
  named.set_type(entry.type());
  named.set_cookie(entry.cookie());
  std::vector<Ino> strict;
  if (entry.has_attr()) {
    *found->mutable_attr() = entry.attr();
    strict.push_back(entry.ino());
  }
  found->set_lease(lease);
  put({dir, lookup_key(entry.name())}, arc, std::move(found), strict, dir);
}

bool Answers::unchanged_since(Ino ino, Asked asked) const {
  const auto times = times_of(ino);
  return times.forgotten <= asked && times.changed <= asked;
}

bool Answers::unchanged_since(const wire::Transaction& transaction, Asked asked) const {
  for (const auto& part : transaction.parts())
    for (const auto& step : part.steps())
      if (!unchanged_since(changed_inode(step), asked)) return false;
  return true;
}

void Answers::keep(const wire::Transaction& transaction, const wire::Answer& answer) {
  if (answer.lease() == 0 || transaction.parts_size() != 1) return;
  const AtEnd end([&] { forget_unleased(answer.unleased()); });
  // If several steps changed an inode, its last attributes count.
  std::map<Ino, const wire::Attr*> attrs;
  for (const auto& attr : answer.attrs()) attrs[attr.ino()] = &attr;
  const auto arc = transaction.parts(0).arc();
  for (const auto& [ino, attr] : attrs) keep_attr(*attr, arc, answer.lease());
  for (const auto& step : transaction.parts(0).steps()) {
    if (!step.has_insert()) continue;
    const auto attr = attrs.find(step.insert().ino());
    if (attr == attrs.end()) continue;
    wire::DirEntry entry;
    entry.set_name(step.insert().name());
    entry.set_ino(attr->first);
    entry.set_type(step.insert().type());
    *entry.mutable_attr() = *attr->second;
    keep_entry(step.insert().dir(), entry, arc, answer.lease());
  }
}

void Answers::keep(const wire::Query& query, const wire::QueryAnswer& answer, Asked asked, ArcNumber arc) {
  auto subject = subject_of(query);
  if (!subject || answer.lease() == 0) return;
  const AtEnd end([&] { forget_unleased(answer.unleased()); });
  // The attributes of a file do not depend on the directory in which it was found.
  if (answer.has_attr() && unchanged_since(answer.attr().ino(), asked)) {
    keep_attr(answer.attr(), arc, answer.lease());
    wire::DirEntry entry;
    *entry.mutable_attr() = answer.attr();
    if (answer.has_inline()) entry.set_contents(answer.inode().inline_data());
    keep_contents(entry, arc, answer.lease());
  }
  if (!unchanged_since(subject->ino, asked)) return;
  auto shared = std::make_shared<wire::QueryAnswer>(answer);
  if (query.has_lookup()) {
    std::vector<Ino> strict;
    if (answer.has_attr()) {
      if (!unchanged_since(answer.attr().ino(), asked)) return;
      strict.push_back(answer.attr().ino());
      shared->clear_inode();
    }
    if (answer.empty()) keep_names(subject->ino, 0, true, answer, arc);
    put({subject->ino, subject->what}, arc, std::move(shared), strict, subject->ino);
    return;
  }
  if (query.has_get_inode()) {
    put({subject->ino, subject->what}, arc, std::move(shared), {subject->ino}, 0);
    return;
  }
  for (const auto& entry : answer.entries())
    if (entry.has_attr() && !unchanged_since(entry.ino(), asked)) return;
  keep_names(subject->ino, query.read_dir().after(), answer.end(), answer, arc);
  if (query.read_dir().plus())
    return listings_.put({subject->ino, query.read_dir().after(), arc, clock_, std::move(shared)});
  put({subject->ino, subject->what}, arc, std::move(shared), {subject->ino}, 0);
  if (answer.entries().empty() || answer.go_on_after() <= answer.entries().rbegin()->cookie()) return;
  // The page ends a partition, so it also answers the next query: nothing more is there.
  auto next = query;
  next.mutable_read_dir()->set_after(answer.entries().rbegin()->cookie());
  auto rest = std::make_shared<wire::QueryAnswer>();
  rest->set_go_on_after(answer.go_on_after());
  rest->set_lease(answer.lease());
  if (auto key = subject_of(next)) put({key->ino, std::move(key->what)}, arc, std::move(rest), {key->ino}, 0);
}

void Answers::forget_unleased(const google::protobuf::RepeatedField<std::uint64_t>& dirs) {
  for (const auto dir : dirs) {
    forget(dir);
    unleased_.put(dir, client_.runtime().now());
  }
}

bool Answers::is_unleased(Ino dir) {
  constexpr Duration kUnleasedFor = 1s;
  const auto* since = unleased_.find(dir);
  return since != nullptr && client_.runtime().now() < *since + kUnleasedFor;
}

void Answers::trim() {
  if (times_.size() <= inodes_tracked_max_) return;
  times_.clear();
  floor_ = {clock_, clock_};
}

void Answers::forget(Ino ino) {
  times_[ino] = {++clock_, clock_};
  trim();
}

void Answers::changed(Ino ino) {
  auto [one, fresh] = times_.try_emplace(ino, floor_);
  one->second.changed = ++clock_;
  trim();
}

void Answers::forget_name(Ino dir, const std::string& name) {
  kept_.erase({dir, lookup_key(name)});
  listings_.forget(dir, name);
}

void Answers::changed(const wire::Transaction& transaction) {
  for (const auto& part : transaction.parts())
    for (const auto& step : part.steps()) {
      if (step.has_insert()) forget_name(step.insert().dir(), step.insert().name());
      if (auto* whole = step.has_insert() ? wholes_.find(step.insert().dir()) : nullptr) {
        whole->names.insert(name_hash(step.insert().name()));
        put_whole(step.insert().dir(), std::move(*whole));
      }
      if (step.has_remove()) forget_name(step.remove().dir(), step.remove().name());
      if (auto ino = changed_inode(step); ino != 0) changed(ino);
    }
}

}  // namespace chordfs::fs
