#include "tools/cli/mirror/actions.h"

#include <fmt/format.h>
#include <unistd.h>

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <cstdlib>
#include <filesystem>

#include "proto/base/text/utf8.h"
#include "proto/id/random_uuid.h"
#include "proto/keys/membership.h"
#include "proto/rpc/endpoint.h"
#include "proto/snapshots/catalog.h"
#include "proto/wire/mirrors.h"
#include "proto/wire/settings.h"
#include "tools/cli/access/enrolment.h"
#include "tools/cli/frame/subprocess.h"
#include "tools/cli/mirror/sites.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/output/text.h"
#include "tools/cli/output/times.h"
#include "tools/mirror/keys.h"
#include "tools/mirror/pairing.h"
#include "tools/mirror/roles.h"
#include "tools/mirror/verify.h"
#include "tools/tree/paths.h"

namespace chordfs::cli {

namespace {
/// A worker that is told to pause may first have to wait for a dead primary, and then for its own flush.
constexpr Duration kWorkerStopsWithin = 3min;
constexpr std::size_t kDifferencesInJsonMax = 10'000;

mirror::WorkerOptions in_foreground(Duration patience, bool ignores_pause) {
  return {patience, ignores_pause, [](const wire::Mirror& now) {
            show_status(fmt::format("{}: {}", printable(now.worker_name()), progress_text(now.progress())));
          }};
}

mirror::Options options_of(const MirrorAsked& asked) {
  mirror::Options options;
  if (asked.every != MirrorAsked::kNotGiven) options.every_seconds = asked.every;
  if (asked.keep != MirrorAsked::kNotGiven) options.keep = static_cast<std::uint32_t>(asked.keep);
  if (asked.rate != MirrorAsked::kNotGiven) options.rate = asked.rate;
  if (!asked.from.empty()) options.via = text_of(*parse_endpoints(asked.from));
  return options;
}

mirror::Force force_of(const MirrorAsked& asked) {
  return asked.force ? mirror::Force::yes : mirror::Force::no;
}

void print_settings(const MirrorAsked& asked, const wire::Mirror& mirror) {
  fmt::print("{} mirrors {} of {} every {}{}, and keeps {} snapshots\n", printable(asked.path),
             printable(mirror.source().path()), printable(mirror.source().via()),
             span_text(std::chrono::seconds(mirror.every_seconds())),
             mirror.rate() == 0 ? "" : fmt::format(" at up to {}/s", human(mirror.rate())), mirror.keep());
}

void print_diverged(const MirrorAsked& asked, const mirror::Worker& worker) {
  show_status("");
  if (!worker.why_full().empty())
    fmt::print("{}, so everything is copied again. The last state is kept: see chordfs mirror status\n",
               worker.why_full());
  if (worker.diverged().empty()) return;
  fmt::print("changes that the primary lacks are kept in {}/{}\n",
             printable(joined(asked.path, std::string(kSnapshotsName))), worker.diverged());
}

/// The packaged service runs as root, and finds its keys and its ring in the usual places.
bool start_service() {
  return geteuid() == 0 && std::getenv("CHORDFS_KEYS") == nullptr && std::getenv("CHORDFS_VIA") == nullptr &&
         run_program({"systemctl", "enable", "--now", "chordfs-mirror"}, {}, Complaints::in_output).code == kDone;
}

awaitable<Result<void>> check_new_target(mirror::Site& site, const MirrorAsked& asked) {
  if (asked.dir != 0) co_return co_await mirror::check_target(site, asked.dir);
  for (auto path = std::filesystem::path(asked.path).lexically_normal();; path = path.parent_path()) {
    const auto above = co_await resolve_directory(site.files, path);
    if (above) co_return co_await mirror::check_target(site, above->ino(), true);
    if (above.code() != Errc::not_found || path == path.parent_path()) co_return above.error();
  }
}

/// Uses up the token. Afterwards `wanted` names its source.
awaitable<Result<void>> fetch_key(RingClient& client, const Token& token, wire::Mirror& wanted) {
  Keyring own(Keyring::usual_directory());
  if (const auto key = own.find(client.ring())) {
    if (token.is_of((*key)->ring))
      co_return Error{Errc::invalid, "the token is of this same ring: run the command on a machine of the second ring"};
    if ((*key)->says.role < Role::admin)
      co_return Error{Errc::not_permitted, "this needs a key of role admin for this ring"};
  }
  const auto enrolled = co_await enrol(client.runtime(), own, *parse_endpoints(wanted.source().via()), token,
                                       ("mirror." + member_name()).substr(0, kMemberNameBytesMax));
  if (!enrolled) co_return mirror::at_primary(wanted, enrolled.error());
  if (enrolled->mirror_of == 0)
    co_return Error{Errc::invalid,
                    fmt::format("the token is not for a mirror: at the primary, run chordfs revoke {}, and then "
                                "chordfs invite mirror DIR",
                                enrolled->key.says.name)};
  wanted.mutable_source()->set_dir(enrolled->mirror_of);
  wanted.mutable_source()->set_ring(enrolled->key.says.ring.bytes());
  co_return Keyring(mirror_keys(enrolled->mirror_of)).keep(enrolled->key);
}

/// A key that no mirror uses must not stay valid.
awaitable<void> give_up_key(mirror::Site& site, wire::Mirror wanted) {
  const auto settings = co_await read_settings(site.client);
  const auto uses_it = [&](const wire::Mirror& one) { return mirror::is_same_source(one.source(), wanted.source()); };
  if (!settings || std::ranges::any_of(settings->mirrors(), uses_it)) co_return;
  wanted.set_secret(random_uuid(site.client.runtime()).bytes());
  const auto retired =
      co_await site.primaries.connect(wanted, [&](RingClient& source) { return mirror::retire_keys(source, wanted); });
  site.primaries.delete_key(wanted);
  if (!retired) fmt::print("the token's key may still be valid: revoke it at the primary, see chordfs keys\n");
}

/// Says what is wrong with the state that a former secondary is left with, and what is left at its source.
Result<void> print_doubts(const mirror::Ended& ended) {
  for (const auto& kept : ended.record.kept())
    fmt::print("the snapshot {} may have files that a recovery has lost\n", printable(kept.name()));
  if (ended.record.is_recovered())
    fmt::print("this ring was recovered after that commit, so files may be missing or older\n");
  if (ended.record.has_skipped())
    fmt::print("it lacks the primary's entries named .snapshots in directories that had snapshots here\n");
  if (const auto count = ended.record.verdict().differences(); count > 0)
    fmt::print("chordfs mirror verify had found {} difference{} from the primary\n", count, count == 1 ? "" : "s");
  if (!ended.keys && ended.holds)
    fmt::print("its keys to {} may still be valid: revoke them there, see chordfs keys\n",
               printable(ended.record.source().via()));
  if (ended.holds) return {};
  return {ended.holds.code(),
          "the primary still holds snapshots and a key for it, until chordfs mirror release and chordfs revoke are run "
          "there: " +
              ended.holds.error().context};
}
}  // namespace

awaitable<Result<void>> mirror_add(mirror::Site& site, const MirrorAsked& asked) {
  CO_TRY_VOID(co_await check_new_target(site, asked));
  wire::Mirror wanted;
  options_of(asked).apply_to(wanted);
  CO_TRY_VOID(co_await fetch_key(site.client, *Token::parse(asked.argument), wanted));
  mirror::Added added;
  const auto done = co_await site.primaries.connect(wanted, [&](RingClient& source) -> awaitable<Result<void>> {
    if (asked.dir == 0) CO_TRY_VOID(co_await make_with_parents(site.files, asked.path));
    CO_TRY(const auto dir, co_await resolve_directory(site.files, asked.path));
    CO_TRY_VOID(co_await site.files.sync_all());
    CO_TRY(added,
           co_await mirror::add(site, source, {dir.ino(), asked.path, wanted.source().dir(), options_of(asked)}));
    co_return Result<void>();
  });
  if (!done) co_await give_up_key(site, wanted);
  CO_TRY_VOID(done);
  print_settings(asked, added.record);
  if (!added.closed_above.empty())
    fmt::print(
        stderr,
        "chordfs mirror: warning: at the primary, {} keeps users out of it, and nothing above {} does so here.{}\n",
        printable(added.closed_above), printable(asked.path),
        added.record.paused() ? " The mirror is PAUSED: restrict or change its parent, and run chordfs mirror resume"
                              : "");
  if (added.is_new && has_commit(added.record))
    fmt::print(
        "it continues from the common snapshot of {}; later changes here will be kept in a snapshot diverged-TIME\n",
        moment_text(added.record.committed().at()));
  if (!added.orphaned_hold.empty())
    fmt::print("after the first round, remove the snapshot {} at the primary with chordfs mirror release\n",
               printable(added.orphaned_hold));
  if (!added.diverged.empty())
    fmt::print("there is no common snapshot, so everything is copied. What it has now is kept in the snapshot {}\n",
               added.diverged);
  fmt::print("{}\n", start_service()
                         ? "the service chordfs-mirror is started: see chordfs mirror status"
                         : "nothing is copied unless this user runs chordfs mirror run, or chordfs mirror sync");
  co_return Result<void>();
}

awaitable<Result<void>> mirror_set(mirror::Site& site, const MirrorAsked& asked) {
  CO_TRY(const auto changed,
         co_await mirror::change_mirror(site.client, asked.dir, mirror::Command::set, [&](wire::Mirror& mirror) {
           options_of(asked).apply_to(mirror);
           return Result<void>();
         }));
  print_settings(asked, changed);
  co_return Result<void>();
}

awaitable<Result<void>> mirror_sync(mirror::Site& site, const MirrorAsked& asked) {
  CO_TRY(const auto record, co_await mirror::read_mirror(site.client, asked.dir));
  CO_TRY_VOID(check_mirror_key(record));
  mirror::Worker worker(site, asked.dir, in_foreground(kNoTimeout, false));
  std::uint64_t requests = 0;
  const auto done = co_await worker.run([&] {
    return site.primaries.connect(record, [&](RingClient& source) -> awaitable<Result<void>> {
      const auto synced = co_await worker.sync(source, {.restart = asked.restart, .full = asked.full});
      requests = source.counters().calls;
      co_return synced;
    });
  });
  print_diverged(asked, worker);
  CO_TRY_VOID(done);
  fmt::print("{} has the primary's state of {}: {}, in {} requests\n", printable(asked.path),
             moment_text(worker.record().committed().at()), progress_text(worker.record().progress()), requests);
  co_return Result<void>();
}

awaitable<Result<void>> mirror_pause(mirror::Site& site, const MirrorAsked& asked) {
  CO_TRY_VOID(co_await mirror::set_paused(site.client, asked.dir, true));
  fmt::print("{} is paused; a round in progress stops within seconds\n", printable(asked.path));
  co_return Result<void>();
}

awaitable<Result<void>> mirror_resume(mirror::Site& site, const MirrorAsked& asked) {
  CO_TRY_VOID(co_await mirror::set_paused(site.client, asked.dir, false));
  fmt::print("{} is resumed\n", printable(asked.path));
  co_return Result<void>();
}

awaitable<Result<void>> mirror_verify(mirror::Site& site, const MirrorAsked& asked) {
  CO_TRY(const auto record, co_await mirror::read_mirror(site.client, asked.dir, mirror::Command::verify));
  mirror::Transfer transfer(site.client.runtime(), asked.rate != MirrorAsked::kNotGiven ? asked.rate : record.rate());
  boost::json::array differences;
  std::uint64_t count = 0, at_primary = 0;
  const auto report = [&](const std::string& path, std::string_view what) {
    if (!asked.json) fmt::print("{}: {}\n", what, printable(path));
    at_primary += what == mirror::kUnreadableAtPrimary ? 1 : 0;
    if (++count <= kDifferencesInJsonMax)
      differences.push_back(boost::json::object{{"path", utf8(path)}, {"what", what}});
  };
  wire::Snapshot compared;
  CO_TRY_VOID(co_await site.primaries.connect(record, [&](RingClient& source) -> awaitable<Result<void>> {
    CO_TRY(compared, co_await mirror::verify(site.client, source, asked.dir, transfer, report));
    co_return Result<void>();
  }));
  if (asked.json)
    print_json({{"snapshot", utf8(compared.name())},
                {"names", transfer.progress().inodes()},
                {"count", count},
                {"differences", std::move(differences)}});
  else if (count == 0)
    fmt::print("{} equals its source: {}\n", printable(compared.name()), progress_text(transfer.progress()));
  if (count == 0) co_return Result<void>();
  if (at_primary > 0)
    co_return Error{Errc::corrupt,
                    "the primary has damaged files: restore them there from this copy, before any full copy"};
  co_return Error{Errc::corrupt,
                  "the copy differs from its source: chordfs mirror sync --full copies everything again"};
}

awaitable<Result<void>> mirror_demote(mirror::Site& site, const MirrorAsked& asked) {
  const auto on_waiting = [](const mirror::Undrained& mounts) {
    show_status("waiting for " + mirror::names_text(mounts.busy));
  };
  CO_TRY(const auto unflushed, co_await mirror::demote(site, asked.dir, asked.path, force_of(asked), on_waiting));
  show_status("");
  fmt::print("{} is demoted and read-only\n", printable(asked.path));
  if (!unflushed.empty())
    fmt::print("these mounts have not written back, and may still change it: {}\n", mirror::names_text(unflushed));
  co_return Result<void>();
}

awaitable<Result<void>> mirror_promote(mirror::Site& site, const MirrorAsked& asked) {
  const auto before = co_await mirror::read_mirror(site.client, asked.dir);
  mirror::Worker worker(site, asked.dir, in_foreground(kWorkerStopsWithin, true));
  const auto ended = co_await mirror::promote(site, worker, asked.dir, force_of(asked));
  print_diverged(asked, worker);
  if (!ended && !asked.force && before && has_commit(*before))
    co_return Error{ended.code(), fmt::format("{}. If the primary is lost, --force promotes the state of {}",
                                              ended.error().context, moment_text(before->committed().at()))};
  CO_TRY_VOID(ended);
  const auto& record = ended->record;
  const std::vector<std::string> unflushed(record.unflushed().begin(), record.unflushed().end());
  if (record.ending() == wire::Mirror::UNKNOWN || record.ending() == wire::Mirror::REMOVED)
    fmt::print("{} is writable again\n", printable(asked.path));
  else if (record.ending() == wire::Mirror::PROMOTED_BY_FORCE)
    fmt::print(
        "{} is now a primary, with the state of {}\n"
        "the former primary ({}) was not stopped: keep programs away from it, and demote it when it is back\n",
        printable(asked.path), moment_text(record.committed().at()), printable(record.source().via()));
  else if (!unflushed.empty())
    fmt::print("{} is now the primary. It lacks what these mounts of the demoted one had not written back: {}\n",
               printable(asked.path), mirror::names_text(unflushed));
  else
    fmt::print("{} is now the primary, with the final state of the demoted one\n", printable(asked.path));
  co_return print_doubts(*ended);
}

awaitable<Result<void>> mirror_rm(mirror::Site& site, const MirrorAsked& asked) {
  mirror::Worker worker(site, asked.dir, in_foreground(kWorkerStopsWithin, true));
  const auto ended = co_await mirror::remove(site, worker, asked.dir, force_of(asked));
  print_diverged(asked, worker);
  CO_TRY_VOID(ended);
  const auto& record = ended->record;
  fmt::print("{} is an ordinary directory now, with {}\n", printable(asked.path),
             !record.has_source()  ? "what it had"
             : !has_commit(record) ? "an INCOMPLETE copy"
             : asked.force || record.dirty()
                 ? "what it had; the last commit is the snapshot " + printable(record.base().name())
                 : "the state of " + moment_text(record.committed().at()));
  co_return print_doubts(*ended);
}

awaitable<Result<void>> mirror_release(mirror::Site& site, const MirrorAsked& asked) {
  CO_TRY_VOID(co_await mirror::release(site.client, asked.dir, asked.argument));
  fmt::print("removed the snapshot {} of {}; a ring that needed it has to copy everything again\n",
             printable(asked.argument), printable(asked.path));
  co_return Result<void>();
}

}  // namespace chordfs::cli
