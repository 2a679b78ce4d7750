#include "tools/mirror/pairing.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "proto/base/reached.h"
#include "proto/base/text/printable.h"
#include "proto/id/random_uuid.h"
#include "proto/snapshots/catalog.h"
#include "proto/snapshots/ring_time.h"
#include "proto/snapshots/tree_view.h"
#include "proto/wire/mirrors.h"
#include "proto/wire/settings.h"
#include "tools/mirror/keys.h"
#include "tools/mirror/roles.h"

namespace chordfs::mirror {

namespace {
constexpr std::uint64_t kEverySecondsDefault = 300;
constexpr std::uint32_t kKeepDefault = 48, kSearchByOthers = 0011;

awaitable<Result<bool>> is_empty(Client& client, Ino dir, std::uint64_t cut) {
  TreeView view(client, dir, cut);
  for (std::optional<std::uint64_t> after = 0; after;) {
    CO_TRY(const auto page, co_await view.list_after(dir, *after, 1));
    if (!page.entries.empty()) co_return false;
    after = page.next;
  }
  co_return true;
}

/// Returns the directories above this one that some user may be unable to enter.
awaitable<Result<std::vector<wire::Attr>>> closed_ancestors(Client& client, Ino dir) {
  std::vector<wire::Attr> closed;
  CO_TRY(auto attr, co_await live_directory(client, dir));
  for (int level = 0; attr.ino() != kRootIno && attr.ino() != 0 && level < kLevelsMax; ++level) {
    CO_TRY(attr, co_await live_directory(client, attr.parent()));
    if (attr.ino() != 0 && ((attr.mode() & kSearchByOthers) != kSearchByOthers || attr.acl())) closed.push_back(attr);
  }
  co_return closed;
}

/// Returns true if nobody but root passes `here` who does not pass `there`.
bool keeps_out_as_many(const wire::Attr& here, const wire::Attr& there) {
  if ((here.mode() & kSearchByOthers) == 0 && (here.uid() == 0 || here.uid() == there.uid())) return true;
  return !here.acl() && !there.acl() && here.uid() == there.uid() && here.gid() == there.gid() &&
         (here.mode() & ~there.mode() & kSearchByOthers) == 0;
}

/// Returns the path of a directory above the source that has no counterpart here, or nothing.
awaitable<Result<std::string>> find_closed_above(Client& client, Client& source, const wire::Mirror& mirror) {
  CO_TRY(const auto ours, co_await closed_ancestors(client, mirror.dir()));
  CO_TRY(const auto theirs, co_await closed_ancestors(source, mirror.source().dir()));
  for (const auto& there : theirs)
    if (std::ranges::none_of(ours, [&](const auto& here) { return keeps_out_as_many(here, there); }))
      co_return (co_await known_path(source, there.ino())).value_or("a directory above it");
  co_return std::string();
}

/// A NewSecondary makes the record of a directory that is none yet, from what both rings remember.
class NewSecondary {
 public:
  NewSecondary(Site& site, RingClient& source, wire::RingSettings own, wire::RingSettings of_source,
               wire::Mirror mirror)
      : site_(site),
        source_(source),
        own_(std::move(own)),
        of_source_(std::move(of_source)),
        mirror_(std::move(mirror)) {}

  awaitable<Result<Added>> run(const Options& options) {
    CO_TRY_VOID(co_await inherit_options());
    options.apply_to(mirror_);
    CO_TRY(const auto now, co_await ring_time(client_));
    mirror_.set_added(now.latest);
    mirror_.set_state(wire::Mirror::SECONDARY);
    mirror_.set_secret(resumes() ? former_->secret() : random_uuid(client_.runtime()).bytes());
    CO_TRY_VOID(co_await register_key(source_, mirror_));
    CO_TRY_VOID(co_await find_common_snapshot());
    CO_TRY_VOID(co_await begin_demotion(site_, dir_, mirror_.path(), Command::add));
    if (!mirror_.has_base()) CO_TRY_VOID(co_await take_first_base());
    CO_TRY(const auto closed_above, co_await find_closed_above(client_, source_, mirror_));
    mirror_.set_paused(!closed_above.empty() && !has_commit(mirror_) && diverged_.empty());

    CO_TRY(const auto former_owner, co_await owner_of_former_secondary());
    if (former_owner != 0) CO_TRY_VOID(co_await revoke_keys_of(client_, dir_, former_owner));
    CO_TRY_VOID(co_await edit_settings(client_, [&](wire::RingSettings& settings) -> Result<void> {
      auto* there = mutable_mirror(settings, dir_);
      if (there != nullptr && there->secret() == mirror_.secret() && there->added() == mirror_.added()) return {};
      if (there == nullptr || there->state() > wire::Mirror::DEMOTED) return changed_meanwhile();
      *there = mirror_;
      erase_where(*settings.mutable_former_mirrors(), [&](const auto& one) { return one.dir() == dir_; });
      erase_where(*settings.mutable_holds(), [&](const wire::Hold& hold) {
        return hold.snapshot().dir() == dir_ && (hold.owner() == 0 || hold.owner() == former_owner);
      });
      return {};
    }));
    Added added{.record = mirror_, .is_new = true, .diverged = diverged_, .closed_above = closed_above};
    const auto* common = find_hold(of_source_, mirror_.committed().snapshot().id());
    if (common != nullptr && !is_held_for(mirror_, *common)) added.orphaned_hold = common->snapshot().name();
    co_return added;
  }

 private:
  /// The directory has followed this source before, and was promoted or ended.
  bool resumes() const { return former_ != nullptr && is_same_source(former_->source(), mirror_.source()); }
  /// The source has followed this directory.
  bool fails_back() const {
    return source_former_ != nullptr && source_former_->source().ring() == client_.ring().bytes() &&
           source_former_->source().dir() == dir_;
  }

  awaitable<Result<void>> inherit_options() {
    const auto* like = former_ != nullptr ? former_ : fails_back() ? source_former_ : nullptr;
    mirror_.set_every_seconds(like != nullptr ? like->every_seconds() : kEverySecondsDefault);
    mirror_.set_keep(like != nullptr ? like->keep() : kKeepDefault);
    mirror_.set_rate(like != nullptr ? like->rate() : 0);
    if (former_ != nullptr) {
      *mirror_.mutable_kept() = former_->kept();
      co_return Result<void>();
    }
    // Version 0.4 forgot the options at a promotion, so the history itself has to tell.
    CO_TRY(auto snapshots, co_await list_snapshots(client_, dir_));
    std::erase_if(snapshots, [&](const auto& one) { return find_hold(own_, one.id()) != nullptr; });
    mirror_.set_keep(std::max(mirror_.keep(), static_cast<std::uint32_t>(count_commits(snapshots) + 1)));
    co_return Result<void>();
  }

  /// A base that is older than the former one would make the commits after it count as leftovers.
  bool is_newer_base(const wire::Snapshot& local) const {
    return local.dir() == dir_ && local.cut() > mirror_.base().cut() &&
           (former_ == nullptr || local.cut() >= former_->base().cut());
  }

  awaitable<Result<void>> find_common_snapshot() {
    const auto source_dir = mirror_.source().dir();
    for (const auto& hold : of_source_.holds()) {
      const auto& local = hold.former().snapshot();
      if (hold.snapshot().dir() != source_dir || !is_newer_base(local)) continue;
      CO_TRY(const bool is_common, co_await still_exists(client_, local));
      if (!is_common) continue;
      // Then `local` has an entry that the source's snapshot lacks, and a full copy keeps that as diverged.
      const bool are_unequal = source_former_ != nullptr && source_former_->has_skipped();
      if (!are_unequal) continue_from(local, hold.snapshot(), hold.former().at());
      mirror_.set_failback(hold.snapshot().id());
      if (const auto* own = find_hold(own_, local.id())) mirror_.set_failback_owner(own->owner());
    }
    for (const auto& hold : own_.holds()) {
      const auto& remote = hold.former().snapshot();
      if (remote.dir() != source_dir || !is_newer_base(hold.snapshot())) continue;
      CO_TRY(const bool is_common, co_await still_exists(source_, remote));
      CO_TRY(const bool is_here, co_await still_exists(client_, hold.snapshot()));
      if (!is_common || !is_here) continue;
      REACHED("promoted directory follows its former primary again");
      continue_from(hold.snapshot(), remote, hold.former().at());
    }
    if (resumes() && (mirror_.failback() == 0 || mirror_.failback() == former_->failback())) {
      mirror_.set_failback(former_->failback());
      mirror_.set_failback_owner(former_->failback_owner());
    }
    co_return Result<void>();
  }

  void continue_from(const wire::Snapshot& local, const wire::Snapshot& remote, std::int64_t at) {
    *mirror_.mutable_base() = local;
    *mirror_.mutable_committed()->mutable_snapshot() = remote;
    mirror_.mutable_committed()->set_at(at);
    mirror_.set_has_skipped(former_ && former_->has_skipped());
  }

  awaitable<Result<void>> take_first_base() {
    CO_TRY(const auto base, co_await take_named(client_, dir_, name_stem(kMirrored, mirror_, 0)));
    CO_TRY(const bool is_unused, co_await is_empty(client_, dir_, base.cut()));
    if (!is_unused && !resumes() && !fails_back()) {
      CO_TRY_VOID(co_await remove_snapshot(client_, base));
      co_return Error{Errc::not_empty,
                      "it is not empty, and has no snapshot in common with the source: choose a new directory. "
                      "This one is read-only until chordfs mirror promote --force"};
    }
    *mirror_.mutable_base() = base;
    if (is_unused) co_return Result<void>();
    REACHED("paired directories have no common snapshot");
    CO_TRY(const auto kept, co_await take_named(client_, dir_, name_stem(kDiverged, mirror_, mirror_.added())));
    diverged_ = kept.name();
    co_return Result<void>();
  }

  /// Returns the owner of the holds that the source has here from its time as the secondary, or 0.
  awaitable<Result<std::uint64_t>> owner_of_former_secondary() {
    if (!fails_back() || source_former_->owner_digest() == 0) co_return mirror_.failback_owner();
    std::set<std::uint64_t> owners;
    for (const auto& hold : own_.holds()) owners.insert(hold.owner());
    CO_TRY(const auto all, co_await list_members(client_));
    for (const auto& member : all.members) owners.insert(member.mirror_owner());
    const auto found = std::ranges::find(owners, source_former_->owner_digest(), digest_of_owner);
    co_return found != owners.end() ? *found : 0;
  }

  Site& site_;
  RingClient &client_ = site_.client, &source_;
  const wire::RingSettings own_, of_source_;
  wire::Mirror mirror_;
  const Ino dir_ = mirror_.dir();
  const wire::Mirror* former_ = find_former(own_, dir_);
  const wire::Mirror* source_former_ = find_former(of_source_, mirror_.source().dir());
  std::string diverged_;
};
}  // namespace

void Options::apply_to(wire::Mirror& mirror) const {
  if (every_seconds) mirror.set_every_seconds(*every_seconds);
  if (keep) mirror.set_keep(*keep);
  if (rate) mirror.set_rate(*rate);
  if (via) mirror.mutable_source()->set_via(*via);
}

awaitable<Result<void>> check_target(Site& site, Ino dir, bool is_parent) {
  CO_TRY_VOID(co_await require_feature(site.client, feature::kMirrors));
  CO_TRY(const auto settings, co_await read_settings(site.client));
  CO_TRY_VOID(co_await check_not_nested(site.client, settings, dir, is_parent));
  if (is_parent || state_of(settings, dir) == State::secondary) co_return Result<void>();
  CO_TRY(const auto snapshots, co_await list_snapshots(site.client, dir));
  if (std::ranges::any_of(snapshots, [](const wire::Snapshot& one) { return one.name() == kLatestName; }))
    co_return Error{Errc::exists,
                    "it has a snapshot named latest, and in a mirror that name stands for the last commit: remove the "
                    "snapshot. To keep its files, run chordfs snapshot restore with --to first"};
  if (find_mirror(settings, dir) != nullptr) co_return Result<void>();
  CO_TRY(const bool is_unused, co_await is_empty(site.client, dir, 0));
  if (is_unused) co_return Result<void>();
  co_return Error{Errc::not_empty,
                  "it is not empty: choose a new directory. To fail back to a former primary, or to follow one again, "
                  "run chordfs mirror demote first"};
}

awaitable<Result<Added>> add(Site& site, RingClient& source, Pairing pairing) {
  CO_TRY_VOID(co_await check_target(site, pairing.dir));
  wire::Mirror wanted;
  wanted.set_dir(pairing.dir);
  wanted.set_path(pairing.path);
  wanted.mutable_source()->set_ring(source.ring().bytes());
  wanted.mutable_source()->set_dir(pairing.source_dir);
  pairing.options.apply_to(wanted);
  auto of_source = co_await read_settings(source);
  const auto usable = of_source ? co_await check_source(source, *of_source, pairing.source_dir) : of_source.error();
  if (!usable) co_return at_primary(wanted, usable.error());
  wanted.mutable_source()->set_path((co_await known_path(source, pairing.source_dir)).value_or(pairing.path));

  CO_TRY(auto own, co_await read_settings(site.client));
  if (state_of(own, pairing.dir) != State::secondary) {
    NewSecondary secondary(site, source, std::move(own), *std::move(of_source), std::move(wanted));
    co_return co_await secondary.run(pairing.options);
  }
  CO_TRY(auto record,
         co_await change_mirror(site.client, pairing.dir, Command::set, [&](wire::Mirror& mirror) -> Result<void> {
           if (!is_same_source(mirror.source(), wanted.source()))
             return {Errc::exists, fmt::format("it mirrors {} of {} already: choose a new directory",
                                               printable(mirror.source().path()), printable(mirror.source().via()))};
           mirror.mutable_source()->set_path(wanted.source().path());
           pairing.options.apply_to(mirror);
           return {};
         }));
  CO_TRY_VOID(co_await register_key(source, record));
  co_return Added{.record = std::move(record)};
}

}  // namespace chordfs::mirror
