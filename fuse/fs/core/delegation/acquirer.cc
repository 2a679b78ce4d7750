#include "fuse/fs/core/delegation/acquirer.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "fuse/fs/core/metadata_store.h"
#include "fuse/fs/core/transactions.h"
#include "proto/base/at_end.h"
#include "proto/base/tunable.h"
#include "proto/state/defects.h"
#include "proto/tree/names/delegation.h"
#include "proto/wire/limits.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/steps.h"

namespace chordfs::fs {

namespace {

/// A program that changes one subdirectory itself, as `chmod -R` and `rm -r` do, is likely to go on with the next. So
/// up to kSiblingsMax of them are requested in the same log entry, if they are small.
TUNABLE(std::size_t, kSiblingsMax, 96, 1);
constexpr std::uint32_t kSiblingEntriesMax = 128;
/// Other programs earn one speculative delegation with so many changes in a row.
constexpr std::uint64_t kChangesPerGuess = 2;
/// A file that is missing is loaded with those that follow it, up to this number.
TUNABLE(std::uint32_t, kFilesAtOnce, 256, 2);
/// A page with contents has so many entries at most, which is 512 KiB of inline data.
TUNABLE(std::uint32_t, kContentsAtOnce, 128, 2);
constexpr Duration kUpgradeCheckEvery = 1min;
/// An arc that takes longer for a speculative grant does not delay the unmount further.
constexpr Duration kGrantWaitMax = 1s;

bool changes_name_of_inode(const wire::Step& step) {
  return step.has_link() || step.has_unlink() || step.has_moved();
}

/// Commits are left out, because they need the contents of the file.
bool changes_attributes(const wire::Step& step) {
  return (step.has_set_attr() && !step.set_attr().has_flags()) || step.has_set_xattr() || step.has_remove_xattr();
}

awaitable<bool> is_unsupported(Client& client, Ino dir, Feature needed, Error refusal) {
  const auto error = co_await client.explain_refusal(client.arc_of_ino(dir), needed, std::move(refusal));
  co_return error.code == Errc::not_supported;
}

}  // namespace

DelegationAcquirer::DelegationAcquirer(const Parts& parts, Hooks hooks)
    : client_(parts.client),
      tasks_(parts.tasks),
      records_(parts.records),
      answers_(parts.answers),
      inodes_(parts.inodes),
      session_(parts.session),
      metadata_(parts.metadata),
      journal_(parts.journal),
      policy_(parts.policy),
      hooks_(std::move(hooks)) {}

awaitable<void> DelegationAcquirer::wait_for_background() {
  while (is_acquiring_ahead_)
    if (!co_await changed_.wait_for(client_.runtime(), kGrantWaitMax)) break;
}

bool DelegationAcquirer::is_acquiring(const wire::Transaction& transaction) const {
  for (const auto& part : transaction.parts())
    for (const auto& step : part.steps())
      if (acquiring_.contains(changed_inode(step))) return true;
  return false;
}

void DelegationAcquirer::ArcChange::begin(const wire::Transaction& transaction) {
  for (const auto& part : transaction.parts())
    for (const auto& step : part.steps()) inos_.push_back(acquirer_.changing_.insert(changed_inode(step)));
}

DelegationAcquirer::ArcChange::~ArcChange() {
  for (const auto& ino : inos_) acquirer_.changing_.erase(ino);
  if (!inos_.empty()) acquirer_.changed_.notify_all();
}

// ---- New directories ----

void DelegationAcquirer::note_new_directory(wire::Inode directory) {
  const auto ino = directory.attr().ino();
  if (enabled_ && !records_.holds(ino) && tree::may_be_delegated(directory.attr(), 0))
    new_directories_.put(ino, std::move(directory));
}

awaitable<void> DelegationAcquirer::acquire_new(Ino dir) {
  while (acquiring_.contains(dir)) co_await changed_.wait();
  auto* made = new_directories_.find(dir);
  // Its record would lack what an arc is just changing.
  if (!enabled_ || made == nullptr || changing_.contains(dir) || client_.runtime().now() < suspended_until_) co_return;
  auto inode = std::move(*made);
  new_directories_.erase(dir);
  const Acquiring acquiring(*this, {dir});
  co_await hooks_.revalidate(client_.arc_of_ino(dir));
  wire::Step step;
  step.mutable_own()->set_dir(dir);
  step.mutable_own()->set_version(inode.attr().version());
  const auto asked = answers_.asking();
  const auto answer = co_await client_.transact(transaction_of(client_, dir, std::move(step)), 0);
  if (!answer && co_await is_unsupported(client_, dir, feature::kDelegations, answer.error())) {
    suspend_for(kUpgradeCheckEvery);
    co_return;
  }
  const auto* attr = answer && answer->error() == 0 ? attr_in(*answer, dir) : nullptr;
  if (attr != nullptr && !answers_.forgotten_since(dir, asked) && attr->writer() == client_.last_session()) {
    *inode.mutable_attr() = *attr;
    records_.note_granted_level(client_.arc_of_ino(dir), answer->level());
    records_.add_directory(inode, {}, answer->lease());
    co_return;
  }
  answers_.forget(dir);
  journal_.add(transaction_of(client_, dir, end_of_writing(dir, client_.last_session(), inode.attr().version())));
}

// ---- Any directory ----

bool DelegationAcquirer::may_acquire() const {
  return client_.leases() && client_.runtime().now() >= std::max(suspended_until_, old_ring_until_);
}

awaitable<void> DelegationAcquirer::acquire_for(const wire::Transaction& wanted) {
  if (!is_alone(wanted) || !may_acquire()) co_return;
  const auto& steps = wanted.parts(0).steps();
  // Without its other directory, a rename would end the delegation that this mount has.
  const bool has_one = std::ranges::any_of(steps, [this](const auto& step) { return holds(directory_of(step)); });
  bool has_all = true;
  Ino counted = 0;
  for (const auto& step : steps) {
    const auto dir = directory_of(step);
    if (dir == 0 || holds(dir) || std::exchange(counted, dir) == dir) continue;
    if (client_.arc_of_ino(dir) == wanted.parts(0).arc()) co_await acquire(dir, has_one);
    has_all = has_all && holds(dir);
  }
  if (!has_all) co_return;
  for (const auto& step : steps)
    if ((changes_name_of_inode(step) || changes_attributes(step)) && !records_.has(changed_inode(step)))
      co_await acquire_inode(changed_inode(step), changes_name_of_inode(step));
}

awaitable<void> DelegationAcquirer::acquire_inode(Ino ino, bool by_name) {
  // The kernel has just looked the inode up. If the answer is not cached, other mounts are probably changing it.
  const auto cached = answers_.about(ino);
  if (!cached && !by_name) co_return;
  const auto attr = cached ? Result<wire::Attr>(cached->inode().attr()) : co_await metadata_.get_attr(ino);
  if (!attr) co_return;
  const auto parent = attr->parent();
  const bool is_directory = attr->type() == wire::FILE_DIRECTORY;
  if (is_directory && (parent == ino || client_.arc_of_ino(parent) != client_.arc_of_ino(ino)))
    co_return co_await acquire(ino, false);
  if (!is_directory && (!tree::may_be_loaded(*attr, parent) || client_.arc_of_ino(parent) != client_.arc_of_ino(ino)))
    co_return;
  if (!holds(parent)) co_await acquire(parent, false);
  if (!holds(parent) || records_.has(ino)) co_return;
  if (!is_directory) {
    wire::ReadDelegated read;
    read.set_entries_max(kFilesAtOnce);
    read.set_recall(true);
    co_return co_await load_file(*attr, std::move(read));
  }
  auto siblings = records_.subdirectories(parent, attr->name_hash(), kSiblingsMax);
  co_await acquire(ino, true, std::move(siblings));
}

awaitable<void> DelegationAcquirer::acquire(Ino dir, bool more_expected, std::vector<Ino> siblings) {
  while (acquiring_.contains(dir)) co_await changed_.wait();
  if (holds(dir) || !may_acquire()) co_return;
  const auto cached = answers_.about(dir);
  if (cached && !tree::may_be_delegated(cached->inode().attr(), client_.runtime().wall_now())) co_return;
  // A program that has listed the directory, or has just worked through another one, is not done after one change.
  more_expected = more_expected || answers_.has_whole(dir) || is_on_a_run();
  const auto entries_max = policy_.note_change(dir, more_expected);
  if (entries_max == 0) co_return;
  if (siblings.empty() && cached && is_on_a_run()) {
    siblings = co_await siblings_of(cached->inode().attr());
    while (acquiring_.contains(dir)) co_await changed_.wait();
    if (holds(dir)) co_return;
  }
  std::erase_if(siblings, [&](Ino one) { return one == dir || !is_worth_a_guess(one); });
  siblings.insert(siblings.begin(), dir);
  co_await request(std::move(siblings), entries_max);
  if (!holds(dir)) policy_.note_refused(dir);
}

bool DelegationAcquirer::is_worth_a_guess(Ino dir) {
  return !holds(dir) && !acquiring_.contains(dir) && !changing_.contains(dir) && !journal_.is_dirty(dir) &&
         policy_.may_guess(dir);
}

std::size_t DelegationAcquirer::guesses_earned() const {
  return std::min<std::uint64_t>(local_in_a_row_ / kChangesPerGuess, kSiblingsMax);
}

awaitable<std::vector<Ino>> DelegationAcquirer::siblings_of(wire::Attr dir) {
  const auto parent = dir.parent();
  const auto arc = client_.arc_of_ino(dir.ino());
  std::vector<Ino> siblings;
  if (parent == dir.ino() || client_.arc_of_ino(parent) != arc) co_return siblings;
  if (holds(parent)) co_return records_.subdirectories(parent, 0, guesses_earned());
  wire::Query query;
  query.mutable_read_dir()->set_dir(parent);
  query.mutable_read_dir()->set_entries_max(kSiblingEntriesMax);
  const auto page = co_await metadata_.ask(parent, std::move(query));
  if (!page) co_return siblings;
  for (const auto& entry : page->entries())
    if (entry.type() == wire::FILE_DIRECTORY && client_.arc_of_ino(entry.ino()) == arc &&
        siblings.size() < guesses_earned() && is_worth_a_guess(entry.ino()))
      siblings.push_back(entry.ino());
  co_return siblings;
}

awaitable<void> DelegationAcquirer::before_listing(Ino dir) {
  if (!holds(dir) || !is_on_a_run() || !may_acquire()) co_return;
  const auto below = records_.subdirectories(dir, 0, guesses_earned());
  while (std::ranges::any_of(below, [this](Ino one) { return acquiring_.contains(one); })) co_await changed_.wait();
  co_await guess(below);
  if (is_acquiring_ahead_ || tasks_.stopping()) co_return;
  auto next = records_.below_next_siblings(dir, guesses_earned());
  if (next.empty()) co_return;
  is_acquiring_ahead_ = true;
  tasks_.spawn("acquire delegations ahead", acquire_ahead(std::move(next)));
}

awaitable<void> DelegationAcquirer::acquire_ahead(std::vector<Ino> dirs) {
  const AtEnd ended([this] {
    is_acquiring_ahead_ = false;
    changed_.notify_all();
  });
  co_await guess(std::move(dirs));
}

awaitable<void> DelegationAcquirer::guess(std::vector<Ino> dirs) {
  std::erase_if(dirs, [this](Ino one) { return !is_worth_a_guess(one); });
  if (!dirs.empty() && may_acquire()) co_await request(std::move(dirs), 0);
}

awaitable<void> DelegationAcquirer::request(std::vector<Ino> dirs, std::uint32_t entries_max) {
  const Ino needed = entries_max == 0 ? 0 : dirs.front();
  const auto first = dirs.front();
  const auto arc = client_.arc_of_ino(first);
  const Acquiring acquiring(*this, dirs);
  // The pages would lack what the arc is just changing there for this mount.
  while (changing_.contains(first)) co_await changed_.wait();
  co_await hooks_.revalidate(arc);
  // Changes under an earlier delegation of the directory would be refused under the new one.
  if ((journal_.is_dirty(first) || journal_.has_inherited()) && !co_await journal_.flush({arc})) co_return;
  wire::Transaction transaction;
  auto& part = *transaction.add_parts();
  part.set_arc(arc);
  for (const auto dir : dirs) {
    new_directories_.erase(dir);
    auto& step = *part.add_steps();
    step.set_origin(session_.origin());
    step.mutable_own()->set_dir(dir);
    step.mutable_own()->set_entries_max(dir == needed ? entries_max : kSiblingEntriesMax);
    step.mutable_own()->set_if_idle(dir != needed);
  }
  // The grant changes the version of each directory.
  const Answers::OwnChange changing(answers_, transaction);
  const auto start = begin_read(first);
  auto answer = co_await client_.transact(transaction, 0);
  answers_.changed(transaction);
  const bool is_old_ring = answer ? static_cast<Errc>(answer->error()) == Errc::stale
                                  : co_await is_unsupported(client_, first, feature::kAnyDelegation, answer.error());
  if (is_old_ring) old_ring_until_ = client_.runtime().now() + kUpgradeCheckEvery;
  if (!answer) co_return;
  if (!answer->attrs().empty()) records_.note_granted_level(arc, answer->level());
  DelegatedRecords::Dropped unused;
  auto& pages = *answer->mutable_pages();
  for (const auto& attr : answer->attrs()) {
    const auto dir = attr.ino();
    if (attr.writer() != client_.last_session()) continue;
    const auto found = std::ranges::find(pages, dir, [](const auto& page) { return page.directory().attr().ino(); });
    auto page = found == pages.end() ? std::nullopt : std::optional(std::move(*found));
    if ((page || dir == needed) && co_await install(attr, std::move(page), answer->lease(), start)) continue;
    unused.steps[arc].push_back(end_of_writing(dir, attr.writer(), attr.written_as()));
  }
  for (const auto dir : dirs)
    if (dir != needed && !holds(dir)) policy_.note_guess_refused(dir);
  hooks_.loaded(std::move(unused));
}

awaitable<bool> DelegationAcquirer::install(wire::Attr granted, std::optional<wire::DelegatedPage> page,
                                            std::uint64_t lease, ReadStart start) {
  const auto dir = granted.ino();
  wire::ReadDelegated read;
  read.set_entries_max(kDirEntriesPerPageMax);
  wire::DelegatedPage whole;
  std::vector<wire::DirEntry> entries;
  for (bool end = false; !end; page.reset()) {
    if (!page) page = co_await read_page(dir, read);
    if (!page || page->directory().attr().written_as() != granted.written_as()) co_return false;
    end = page->end() || page->entries().empty();
    std::ranges::move(*page->mutable_entries(), std::back_inserter(entries));
    for (auto& file : *page->mutable_files()) *whole.add_files() = std::move(file);
    *whole.mutable_directory() = std::move(*page->mutable_directory());
    if (!end) read.set_from(hash_after(entries.back().cookie()));
  }
  if (answers_.forgotten_since(dir, start.asked) || granted.writer() != client_.last_session() ||
      session_.has_expired(session_.number()) || client_.runtime().now() < suspended_until_)
    co_return false;
  records_.add_directory(whole.directory(), entries, lease);
  add_files(whole, start, 0);
  co_return true;
}

// ---- Files ----

awaitable<std::optional<wire::DelegatedPage>> DelegationAcquirer::read_page(Ino dir, wire::ReadDelegated read) {
  wire::Query query;
  read.add_dirs(dir);
  *query.mutable_read_delegated() = std::move(read);
  auto answer = co_await client_.query(client_.arc_of_ino(dir), std::move(query), feature::kAnyDelegation);
  if (answer.code() == Errc::not_supported) old_ring_until_ = client_.runtime().now() + kUpgradeCheckEvery;
  if (!answer || answer->pages().empty()) co_return std::nullopt;
  co_return std::move(*answer->mutable_pages(0));
}

awaitable<void> DelegationAcquirer::before_open(Ino file) {
  const auto known = answers_.about(file);
  if (!known || !records_.lacks_inline_data(file)) co_return;
  const auto& attr = known->inode().attr();
  // An open must not wait for the journal longer than its own request to the arc would.
  if (std::exchange(last_opened_in_, attr.parent()) != attr.parent() || journal_.is_dirty(file)) co_return;
  wire::ReadDelegated read;
  read.set_entries_max(kContentsAtOnce);
  read.set_contents(true);
  co_await load_file(attr, std::move(read));
}

awaitable<void> DelegationAcquirer::load_file(wire::Attr file, wire::ReadDelegated read) {
  const auto dir = file.parent();
  if (journal_.is_dirty(file.ino()) && !co_await journal_.flush({client_.arc_of_ino(dir)})) co_return;
  read.set_from(file.name_hash());
  const auto start = begin_read(dir);
  const auto page = co_await read_page(dir, std::move(read));
  if (!page || !holds(dir) || records_.delegation_of(dir).written_as() != page->directory().attr().written_as())
    co_return;
  add_files(*page, start, file.ino());
  hooks_.loaded({});
}

void DelegationAcquirer::add_files(const wire::DelegatedPage& page, ReadStart start, Ino wanted) {
  for (const auto& file : page.files()) {
    const auto ino = file.inode().attr().ino();
    const bool is_news = !records_.has(ino) || (records_.lacks_inline_data(ino) && !file.inline_data_omitted());
    const bool is_outdated = !is_news || journal_.last_about(ino) > start.sent || changing_.contains(ino) ||
                             !answers_.unchanged_since(ino, start.asked);
    // An open file would lose its pages in the kernel when the delegation ends.
    if ((is_outdated && !planted(Defect::loaded_over_dirty)) || (inodes_.contains(ino) && ino != wanted)) continue;
    records_.add_file(file);
  }
}

}  // namespace chordfs::fs
