#include "fuse/fs/entries/namespace.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "fuse/fs/core/transactions.h"
#include "proto/base/reached.h"
#include "proto/base/tunable.h"
#include "proto/state/defects.h"
#include "proto/wire/posix/acl.h"
#include "proto/wire/posix/inode_flags.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/posix/xattrs.h"
#include "proto/wire/settings.h"

namespace chordfs::fs {

namespace {
constexpr std::uint32_t kSetGroup = 02000;
TUNABLE(std::uint64_t, kLeavesOneIn, 8, 1);
constexpr std::uint32_t kTogetherMax = 1024;
TUNABLE(std::size_t, kTreeInodesMax, 4096, 4);
/// A directory in another arc costs several round trips. So many new files, or directories, pay for one.
TUNABLE(std::size_t, kFilesPerDeparture, 16, 1);
TUNABLE(std::size_t, kDirectoriesPerDeparture, 1024, 1);
constexpr Duration kGiveWay = 500us;

Result<void> check_name(const EntryPlace& place) {
  if (place.name.size() > kNameBytesMax) return Error{Errc::name_too_long, "the name is longer than 255 bytes"};
  return {};
}

/// Returns true if the error may be due to an outdated idea of what a name stands for.
bool depends_on_names(Errc code) {
  switch (code) {
    case Errc::not_found:
    case Errc::exists:
    case Errc::not_directory:
    case Errc::is_directory:
    case Errc::not_empty:
    case Errc::invalid:
    case Errc::bad_handle:
    case Errc::not_permitted:
      return true;
    default:
      return false;
  }
}

void bypass_trash_in(wire::Transaction& transaction) {
  for (auto& part : *transaction.mutable_parts())
    for (auto& step : *part.mutable_steps()) {
      if (step.has_insert()) step.mutable_insert()->clear_kept();
      if (step.has_remove()) step.mutable_remove()->clear_kept();
      if (step.has_unlink()) step.mutable_unlink()->clear_kept();
    }
}

Error gave_up(const EntryPlace& place) {
  return {Errc::io_error, place.name + " cannot be changed: its arc keeps refusing what a lookup finds"};
}
}  // namespace

/// Decides how a removal or a rename goes on. The names are looked up one after the other, and the parts of a
/// transaction are checked in any order. So a failure counts only if the names are unchanged afterwards, and an attempt
/// counts only if no other mount has got ahead of it.
class Namespace::Attempts {
 public:
  Trust trust() const { return rounds_ == 0 ? Trust::hints : Trust::nothing; }

  /// Call this with the inodes that the names stand for. Returns the result of the call if it is over.
  std::optional<Result<void>> saw(const EntryPlace& place, Ino source, Ino target = 0) {
    if (std::exchange(seen_, {source, target}) != std::pair(source, target)) {
      verdict_.reset();
      unexplained_ = 0;
    }
    if (!verdict_ && unexplained_++ == kPlansMax) verdict_ = gave_up(place);
    return verdict_;
  }
  /// Nothing was changed. Unless the outcome is plan_again, the call ends with it if the next lookup confirms it.
  awaitable<void> failed(Runtime& runtime, Result<Outcome> outcome) {
    constexpr int kDoublingsMax = 6;
    verdict_.reset();
    if (!outcome)
      verdict_ = outcome.error();
    else if (*outcome == Outcome::done)
      verdict_.emplace();
    // Without a random pause, mounts that change the same names would get in each other's way again.
    if (++rounds_ < 2 || verdict_) co_return;
    REACHED("change of a name backs off");
    co_await runtime.sleep(runtime.jitter(kGiveWay * (1 << std::min(rounds_, kDoublingsMax))));
  }
  /// The arc has shown that a name had changed, although it may look the same again by now.
  void was_overtaken() { unexplained_ = 0; }
  /// Each rename changes the inode's ctime.
  void saw_ctime(std::int64_t ctime) {
    if (std::exchange(ctime_, ctime) != ctime) was_overtaken();
  }

 private:
  std::pair<Ino, Ino> seen_;
  std::optional<Result<void>> verdict_;
  std::int64_t ctime_ = 0;
  int rounds_ = 0, unexplained_ = 0;
};

awaitable<Result<Found>> Namespace::believe(EntryPlace place, Trust trust) {
  if (trust == Trust::hints)
    if (auto hint = core_.names.find(place)) co_return *hint;
  CO_TRY(auto entry, co_await attributes_.entry(std::move(place)));
  co_return entry.found;
}

awaitable<Result<Namespace::Outcome>> Namespace::carry_out(Result<wire::Transaction> plan, Ino gone, Purpose purpose) {
  if (!plan) co_return plan.error();
  if (!uses_trash_) bypass_trash_in(*plan);
  const auto opened = core_.inodes.contains(gone) ? gone : 0;
  assert_open(opened);
  const auto answer = co_await core_.metadata.transact(std::move(*plan), opened, std::move(purpose));
  REACHED_IF(answer.code() == Errc::elsewhere, "change of a name meets a split directory");
  if (answer.code() == Errc::elsewhere) co_return Outcome::plan_again;
  if (!answer) co_return answer.error();
  REACHED_IF(static_cast<Errc>(answer->error()) == Errc::stale, "change of a name is planned again");
  if (static_cast<Errc>(answer->error()) == Errc::stale) co_return Outcome::plan_again;
  core_.attrs.note_change(*answer);
  co_return Outcome::done;
}

void Namespace::assert_open(Ino ino) {
  if (ino == 0 || !core_.delegations.is_enabled() || core_.tasks.stopping()) return;
  core_.tasks.spawn("assert an open file", [](Client& client, Ino open) -> awaitable<void> {
    wire::Query query;
    query.mutable_get_inode()->set_ino(open);
    query.mutable_get_inode()->set_open(true);
    query.mutable_get_inode()->set_parent_only(true);
    std::ignore = co_await client.look(client.arc_of_ino(open), std::move(query));
  }(core_.client, ino));
}

// ---- New names ----

awaitable<Result<void>> Namespace::check_not_snapshots(const EntryPlace& place) {
  CO_TRY(const auto dir, co_await core_.metadata.get_attr(place.dir));
  if (dir.has_snapshots()) co_return Error{Errc::read_only, "this name is reserved for the directory's snapshots"};
  co_return Result<void>();
}

wire::Remover Namespace::remover_of(const Caller& caller, Ino removed) {
  wire::Remover remover;
  remover.set_uid(caller.uid);
  if (caller.process == 0) return remover;
  // Process IDs are unique on one machine only.
  remover.set_process(core_.client.last_session() ^ (std::uint64_t{caller.process} << 32U));
  const auto* creator = creators_.find(removed);
  remover.set_by_creator(creator != nullptr && creator->first == caller.process && creator->second == caller.uid);
  return remover;
}

awaitable<Result<DirectoryTraits>> Namespace::traits(Ino dir) {
  if (auto* known = core_.attrs.directory(dir)) co_return *known;
  CO_TRY(auto answer, co_await core_.metadata.get_inode(dir, GetInode::with_xattrs));
  const auto& attr = answer.inode().attr();
  if (attr.type() != wire::FILE_DIRECTORY)
    co_return Error{Errc::not_directory, fmt::format("inode {:x} is not a directory", dir)};
  DirectoryTraits traits{attr.mode(), attr.gid(), {}, attr.flags(), class_of(attr)};
  const auto& xattrs = answer.inode().xattrs();
  if (auto list = find_xattr(xattrs, kDefaultAcl); list != xattrs.end()) traits.default_acl = list->value();
  co_return traits;
}

Result<void> Namespace::hand_down(const DirectoryTraits& parent, std::uint32_t umask, wire::Inode& inode) {
  auto& attr = *inode.mutable_attr();
  if (attr.type() == wire::FILE_SYMLINK) return {};
  if (parent.default_acl.empty()) {
    attr.set_mode(attr.mode() & ~umask);
    return {};
  }
  TRY(auto acl, Acl::parse(parent.default_acl));
  attr.set_mode(acl.create_with(attr.mode()));
  if (!acl.minimal()) put_xattr(inode, kAccessAcl, acl.value());
  if (attr.type() == wire::FILE_DIRECTORY) put_xattr(inode, kDefaultAcl, parent.default_acl);
  return {};
}

awaitable<Result<wire::Inode>> Namespace::new_inode(Ino dir, NewObject object, Caller caller) {
  CO_TRY(auto parent, co_await traits(dir));
  bool is_directory = object.type == wire::FILE_DIRECTORY;
  bool inherits = parent.mode & kSetGroup;

  wire::Inode inode;
  auto& attr = *inode.mutable_attr();
  attr.set_type(object.type);
  attr.set_mode((object.mode & 07777) | (is_directory && inherits ? kSetGroup : 0));
  attr.set_uid(caller.uid);
  attr.set_gid(inherits ? parent.gid : caller.gid);
  attr.set_nlink(is_directory ? 2 : 1);
  attr.set_rdev(object.rdev);
  attr.set_flags(parent.flags & (kFlagsInherited | (is_directory ? kFlagDirSync : 0)));
  if (is_directory || object.type == wire::FILE_REGULAR)
    attr.set_storage_class(object.storage_class.value_or(parent.storage_class));
  if (is_directory) attr.set_parent(dir);
  CO_TRY_VOID(hand_down(parent, caller.umask, inode));
  inode.set_target(std::move(object.target));
  co_return inode;
}

awaitable<Result<wire::Attr>> Namespace::make(EntryPlace place, NewObject object, Caller caller, Make how,
                                              CallNumber call) {
  CO_TRY_VOID(check_name(place));
  if (object.target.size() > kSymlinkBytesMax)
    co_return Error{Errc::name_too_long, "the target of the symbolic link is longer than 4095 bytes"};
  CO_TRY(auto inode, co_await new_inode(place.dir, std::move(object), caller));
  if (place.name.empty() && how == Make::opens) co_return co_await make_unnamed(place.dir, std::move(inode), call);
  if (place.name == kSnapshotsName) CO_TRY_VOID(co_await check_not_snapshots(place));
  CO_TRY(const auto charge, co_await quotas_.charge_name(place.dir));
  auto made = co_await make_inode(std::move(place), std::move(inode), how, call);
  if (made && caller.process != 0) creators_.put(made->ino(), {caller.process, caller.uid});
  co_return made;
}

/// Where a new inode goes. Most go to the arc of their name: there one log entry makes both, and one removes both. But
/// so that trees are spread over the ring, some directories go to the arc that the hash of their parent and name gives:
/// those in the root itself, in a directory with more than kTogetherMax others, and one in kLeavesOneIn of the rest.
/// A delegation covers a single arc, so below one a directory leaves only once its tree has kTreeInodesMax inodes
/// there, and the mount has made enough inodes since the last departure to hide the cost.
ArcNumber Namespace::arc_for(const EntryPlace& place, wire::FileType type) {
  const auto beside = core_.partitions.arc_of(place);
  if (type != wire::FILE_DIRECTORY) return beside;
  const auto key = [&] {
    std::string name;
    append_u64(name, place.dir);
    return Id::hash(name + place.name);
  };
  const auto* tree = tree_sizes_.find(place.dir);
  bool leaves = tree != nullptr && **tree >= kTreeInodesMax && has_paid_for_departure(place.dir);
  REACHED_IF(leaves, "large tree continues in another arc");
  if (!leaves && (place.dir == kRootIno || !core_.delegations.acquirer().is_likely_held(place.dir))) {
    const auto parent = core_.answers.about(place.dir);
    const bool many = parent && parent->inode().attr().nlink() > kTogetherMax;
    leaves = place.dir == kRootIno || many || key().top() % kLeavesOneIn == 0;
  }
  return leaves ? core_.client.arcs().arc_of(key()) : beside;
}

/// A departure returns the parent's delegation, and all its entries are loaded again afterwards. So the parent's own
/// subdirectories do not pay for one; moving one of many empty directories would not spread anything either.
bool Namespace::has_paid_for_departure(Ino dir) {
  if (files_since_departure_ >= kFilesPerDeparture) return true;
  if (directories_since_departure_ < kDirectoriesPerDeparture) return false;
  const auto parent = core_.answers.about(dir);
  return !parent || directories_since_departure_ >= kDirectoriesPerDeparture + parent->inode().attr().nlink();
}

void Namespace::count_in_tree(Ino dir, Ino made, wire::FileType type) {
  // A delegated directory keeps new subdirectories in its arc, whoever has made it.
  if (core_.delegations.holds(dir) && !tree_sizes_.contains(dir))
    tree_sizes_.put(dir, std::make_shared<std::size_t>(1));
  const auto* above = core_.client.arc_of_ino(dir) == core_.client.arc_of_ino(made) ? tree_sizes_.find(dir) : nullptr;
  if (above != nullptr) ++**above;
  ++(type == wire::FILE_DIRECTORY ? directories_since_departure_ : files_since_departure_);
  if (type != wire::FILE_DIRECTORY) return;
  if (above == nullptr) files_since_departure_ = directories_since_departure_ = 0;
  tree_sizes_.put(made, above != nullptr ? *above : std::make_shared<std::size_t>(1));
}

awaitable<Result<wire::Attr>> Namespace::make_inode(EntryPlace place, wire::Inode inode, Make how, CallNumber call) {
  const auto type = inode.attr().type();
  const bool opens = how == Make::opens;
  co_await core_.delegations.acquirer().acquire_new(place.dir);
  for (int attempt = 0; attempt < kPlansMax; ++attempt) {
    const auto ino = core_.client.new_ino(arc_for(place, type));
    inode.mutable_attr()->set_ino(ino);
    auto plan = plan_make(core_.partitions, place, inode, opens && core_.client.leases());
    auto answer = co_await core_.metadata.transact(std::move(plan), opens ? ino : 0, {call, ino});
    REACHED_IF(answer.code() == Errc::elsewhere, "create meets a split directory");
    if (answer.code() == Errc::elsewhere) continue;
    if (!answer) co_return answer.error();
    if (answer->error() != 0) co_return gave_up(place);
    core_.attrs.note_change(*answer);
    core_.names.put(place, {ino, type});
    count_in_tree(place.dir, ino, type);
    if (const auto* made = attr_in(*answer, ino)) {
      const auto attr = *made;
      *inode.mutable_attr() = attr;
      if (type == wire::FILE_DIRECTORY) core_.delegations.acquirer().note_new_directory(std::move(inode));
      co_return attr;
    }
    auto attr = co_await core_.metadata.get_attr(ino);
    if (attr.code() != Errc::bad_handle) co_return attr;
    // Another program has removed it since. It was made all the same.
    const auto now = core_.runtime().wall_now();
    for (auto set : {&wire::Attr::set_atime, &wire::Attr::set_mtime, &wire::Attr::set_ctime})
      (inode.mutable_attr()->*set)(now);
    co_return inode.attr();
  }
  co_return gave_up(place);
}

/// The file is an orphan that this session has open, so it goes when it is closed. Quotas count it from its link on.
awaitable<Result<wire::Attr>> Namespace::make_unnamed(Ino dir, wire::Inode inode, CallNumber call) {
  if (core_.metadata.is_read_only(dir)) co_return Error{Errc::read_only, "a snapshot cannot be changed"};
  CO_TRY(const auto parent, co_await core_.metadata.get_attr(dir));
  if (parent.flags() & kFlagImmutable) co_return Error{Errc::not_permitted, "the directory is immutable"};
  const auto arc = core_.client.arc_of_ino(dir);
  // Otherwise an old ring would refuse only the link, when the file is written.
  if (!links_unnamed_.contains(arc)) {
    CO_TRY(const auto level, co_await core_.client.level_of(arc));
    // Programs fall back to a named file at this error.
    if (!supports(level, feature::kUnnamedFiles))
      co_return Error{Errc::not_supported, "O_TMPFILE needs a newer feature version: run `chordfs upgrade`"};
    links_unnamed_.insert(arc);
  }
  const auto ino = core_.client.new_ino(arc);
  inode.mutable_attr()->set_ino(ino);
  inode.mutable_attr()->set_nlink(0);
  inode.set_linkable(true);
  assert_open(ino);
  wire::Step step;
  step.mutable_create()->set_goes_on(core_.client.leases());
  *step.mutable_create()->mutable_inode() = std::move(inode);
  CO_TRY(const auto answer,
         co_await core_.metadata.transact(transaction_of(core_.client, ino, std::move(step)), ino, {call, ino}));
  const auto* made = attr_in(answer, ino);
  if (made == nullptr) co_return Error{Errc::bad_message, "the answer to a create has no attributes"};
  core_.attrs.note_change(answer);
  co_return *made;
}

/// Contents come before names: whatever dies then, nobody finds a file under its new name with less than was written.
awaitable<Result<void>> Namespace::send_contents(Ino ino) {
  auto inode = core_.inodes.find(ino);
  REACHED_IF(inode && !inode->writing.unsent().empty(), "dirty data is committed before a new name");
  if (inode && !inode->writing.unsent().empty()) co_return co_await writes_.commit(std::move(inode));
  co_return Result<void>();
}

awaitable<Result<wire::Answer>> Namespace::add_name(EntryPlace place, Found what,
                                                    std::function<wire::Transaction()> plan, CallNumber call) {
  if (place.name == kSnapshotsName) CO_TRY_VOID(co_await check_not_snapshots(place));
  for (int attempt = 0; attempt < kPlansMax; ++attempt) {
    auto answer = co_await core_.metadata.transact(plan(), 0, {call, what.ino});
    if (answer.code() == Errc::elsewhere) continue;
    if (!answer) co_return answer;
    if (answer->error() != 0) break;
    core_.attrs.note_change(*answer);
    core_.names.put(place, what);
    co_return answer;
  }
  co_return gave_up(place);
}

awaitable<Result<wire::Attr>> Namespace::link(Ino ino, EntryPlace place, CallNumber call) {
  CO_TRY_VOID(check_name(place));
  CO_TRY_VOID(co_await send_contents(ino));
  CO_TRY(auto attr, co_await core_.metadata.get_attr(ino));
  if (attr.type() == wire::FILE_DIRECTORY) co_return Error{Errc::not_permitted, "a directory cannot be hard-linked"};
  // The file will count under the new name once the others are gone, so there must be room for it.
  const Ino charged_to = charges_links_ ? attr.parent() : place.dir;
  CO_TRY(const auto charge, co_await quotas_.charge_move(ino, charged_to, place.dir));
  const Found what{ino, attr.type()};
  CO_TRY(const auto answer,
         co_await add_name(place, what, [&] { return plan_link(core_.partitions, place, what); }, call));
  if (const auto* linked = attr_in(answer, ino)) co_return core_.attrs.with_dirty_data(*linked);
  auto linked = co_await attributes_.get(ino);
  // Another program has removed all its names since. It was linked all the same.
  co_return linked.code() == Errc::bad_handle ? attr : linked;
}

awaitable<Result<void>> Namespace::restore(Removed removed, EntryPlace place) {
  CO_TRY_VOID(check_name(place));
  const Found what{removed.what.ino(), removed.what.type()};
  // A file that has other names counts where these lie already, as for link(2).
  const auto attr = co_await core_.metadata.get_attr(what.ino);
  if (attr.code() == Errc::bad_handle) co_return Error{Errc::not_found, "the file is no longer in the trash"};
  CO_TRY_VOID(attr);
  const Ino charged_to = attr->nlink() > 0 ? attr->parent() : 0;
  CO_TRY(const auto charge, co_await quotas_.charge_move(what.ino, charged_to, place.dir));
  CO_TRY_VOID(co_await add_name(place, what, [&] { return plan_restore(core_.partitions, place, removed); }, 0));
  core_.ancestors.moved(what.ino);
  co_return Result<void>();
}

// ---- Names that go ----

awaitable<Result<void>> Namespace::remove(EntryPlace place, wire::UnlinkInode::Kind kind, Caller remover, MayRemove may,
                                          CallNumber call) {
  for (Attempts attempts;;) {
    CO_TRY(const auto there, co_await believe(place, attempts.trust()));
    if (auto verdict = attempts.saw(place, there.ino)) co_return *std::move(verdict);
    auto plan = plan_unlink(core_.partitions, place, there, kind, remover_of(remover, there.ino));
    if (plan && may)
      if (const auto allowed = co_await may(place, there.ino); !allowed) plan = allowed.error();
    const auto outcome = co_await carry_out(std::move(plan), there.ino, {call});
    if (outcome && *outcome == Outcome::done) break;
    if (!outcome && !depends_on_names(outcome.code())) co_return outcome.error();
    co_await attempts.failed(core_.runtime(), outcome);
  }
  REACHED("name is removed");
  core_.names.put(place, {});
  co_return Result<void>();
}

// ---- Names that move ----

awaitable<Result<void>> Namespace::rename(RenameAsk ask, Caller remover, MayRemove may, std::optional<Caller> whiteout,
                                          CallNumber call) {
  CO_TRY_VOID(check_name(ask.from));
  CO_TRY_VOID(check_name(ask.to));
  if (ask.to.name == kSnapshotsName) CO_TRY_VOID(co_await check_not_snapshots(ask.to));
  if (whiteout && ask.how == Rename::exchange)
    co_return Error{Errc::invalid, "RENAME_EXCHANGE cannot be combined with RENAME_WHITEOUT"};
  if (whiteout) {
    CO_TRY(ask.leaves,
           co_await new_inode(ask.from.dir, {.type = wire::FILE_CHAR, .mode = 0, .rdev = 0, .target = {}}, *whiteout));
  }
  for (Attempts attempts;;) {
    CO_TRY(auto source, co_await believe(ask.from, attempts.trust()));
    if (!planted(Defect::commit_after_rename)) CO_TRY_VOID(co_await send_contents(source.ino));
    CO_TRY(auto target, co_await believe(ask.to, attempts.trust()));
    if (ask.how == Rename::exchange) CO_TRY_VOID(co_await send_contents(target.ino));
    if (auto verdict = attempts.saw(ask.from, source.ino, target.ino)) co_return *std::move(verdict);
    if (source.present() && source.ino == target.ino && ask.from != ask.to) {
      CO_TRY(const bool are_links, co_await has_both_names(source.ino, ask.from, ask.to, &attempts));
      if (!are_links) {
        co_await attempts.failed(core_.runtime(), Outcome::plan_again);
        continue;
      }
    }
    if (ask.leaves)
      ask.leaves->mutable_attr()->set_ino(core_.client.new_ino(arc_for(ask.from, ask.leaves->attr().type())));
    ask.remover = remover_of(remover, target.ino);
    auto plan = plan_rename(core_.partitions, ask, source, target);
    // Both are names of one inode. No arc checks an empty plan, so a lookup must confirm the hints.
    if (plan && plan->parts().empty()) {
      co_await attempts.failed(core_.runtime(), Outcome::done);
      continue;
    }
    if (plan && ask.how == Rename::exchange) {
      auto checked = co_await check_ancestors(ask, source, target);
      if (!checked) plan = checked.error();
    }
    if (plan && may) {
      auto allowed = co_await may(ask.from, source.ino);
      if (allowed && target.present()) allowed = co_await may(ask.to, target.ino);
      if (!allowed) plan = allowed.error();
    }
    // Without a plan nothing moves, and nothing is charged.
    const auto from = plan ? ask.from.dir : ask.to.dir;
    CO_TRY(const auto there, co_await quotas_.charge_move(source.ino, from, ask.to.dir));
    CO_TRY(const auto back,
           co_await quotas_.charge_move(target.ino, ask.how == Rename::exchange ? ask.to.dir : from, from));
    const bool adds_inode = plan && whiteout;
    CO_TRY(const auto added,
           adds_inode ? co_await quotas_.charge_name(ask.from.dir) : Result<Quotas::Charge>(Quotas::Charge()));
    auto outcome =
        co_await carry_out(std::move(plan), target.ino, {.call = call, .write_through = ask.how == Rename::no_replace});
    // Another program has made the target since it was looked for: it is replaced like any other.
    if (outcome.code() == Errc::exists && ask.how == Rename::plain) {
      attempts.was_overtaken();
      outcome = Outcome::plan_again;
    }
    if (!outcome && !depends_on_names(outcome.code())) co_return outcome.error();
    if (!outcome || *outcome == Outcome::plan_again) {
      co_await attempts.failed(core_.runtime(), outcome);
      continue;
    }
    REACHED_IF(target.present() && ask.how != Rename::exchange, "rename replaces its target");
    const auto left = ask.leaves ? Found{ask.leaves->attr().ino(), ask.leaves->attr().type()} : Found{};
    core_.names.put(ask.from, ask.how == Rename::exchange ? target : left);
    core_.names.put(ask.to, source);
    if (ask.from.dir != ask.to.dir) {
      core_.ancestors.moved(source.ino);
      core_.ancestors.moved(target.ino);
      co_await cover_moved_dentry(source.ino, ask.from.dir, ask.to);
      if (ask.how == Rename::exchange) co_await cover_moved_dentry(target.ino, ask.to.dir, ask.from);
    }
    co_return Result<void>();
  }
}

awaitable<Result<bool>> Namespace::has_both_names(Ino ino, EntryPlace one, EntryPlace other, Attempts* attempts) {
  if (core_.metadata.is_read_only(ino)) co_return true;
  // Only the arc lists an inode's names, so it must have those in the journal.
  CO_TRY_VOID(co_await core_.delegations.flush(ino));
  wire::Query query;
  query.mutable_get_inode()->set_ino(ino);
  query.mutable_get_inode()->set_parent_only(true);
  query.mutable_get_inode()->set_with_names(true);
  const auto answer = co_await core_.client.query(core_.client.arc_of_ino(ino), std::move(query));
  if (removed_meanwhile(answer.code())) co_return false;
  CO_TRY_VOID(answer);
  const auto& attr = answer->inode().attr();
  if (attempts != nullptr) attempts->saw_ctime(attr.ctime());
  if (attr.type() == wire::FILE_DIRECTORY || attr.nlink() < 2) co_return false;
  // An inode from before feature::kAccounting may not know all its names.
  if (std::cmp_less(answer->names_size(), attr.nlink())) co_return true;
  const auto has = [&](const EntryPlace& place) {
    return std::ranges::any_of(answer->names(), [&, hash = name_hash(place.name)](const wire::NamePlace& name) {
      return name.dir() == place.dir && name.hash() == hash;
    });
  };
  co_return has(one) && has(other);
}

awaitable<void> Namespace::cover_moved_dentry(Ino ino, Ino from, EntryPlace to) {
  if (core_.kernel_cache.follow_move(ino, to)) co_return;
  // A rename across arcs brings no lease, but a lookup does.
  if (core_.metadata.is_leased(to.dir)) std::ignore = co_await attributes_.entry(to);
  if (!core_.kernel_cache.follow_move(ino, to)) co_await core_.kernel_cache.wait_after_move(ino, from);
}

awaitable<Result<void>> Namespace::check_ancestors(RenameAsk ask, Found source, Found target) {
  // For one moved directory the transaction itself checks that it does not get below itself. If two change places, both
  // are checked here.
  if (!source.is_directory() || !target.is_directory() || ask.from.dir == ask.to.dir) co_return Result<void>();
  CO_TRY(bool target_above, co_await lies_below(ask.from.dir, target.ino));
  CO_TRY(bool source_above, co_await lies_below(ask.to.dir, source.ino));
  if (target_above || source_above) co_return Error{Errc::invalid, "a directory cannot be moved into itself"};
  co_return Result<void>();
}

awaitable<Result<bool>> Namespace::lies_below(Ino dir, Ino ancestor) {
  for (int level = 0; level < kLevelsMax; ++level) {
    if (dir == ancestor) co_return true;
    if (dir == kRootIno) co_return false;
    CO_TRY(auto attr, co_await core_.metadata.get_attr(dir));
    dir = attr.parent();
  }
  co_return Error{Errc::io_error, "the chain of parent directories is too long or has a loop"};
}

}  // namespace chordfs::fs
