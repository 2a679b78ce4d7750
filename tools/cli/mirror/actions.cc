#include "tools/cli/mirror/actions.h"

#include <fmt/format.h>
#include <unistd.h>

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <cstdlib>
#include <filesystem>

#include "proto/base/text/utf8.h"
#include "proto/keys/membership.h"
#include "proto/rpc/endpoint.h"
#include "proto/snapshots/catalog.h"
#include "proto/wire/mirrors.h"
#include "proto/wire/settings.h"
#include "tools/cli/access/enrolment.h"
#include "tools/cli/frame/subprocess.h"
#include "tools/cli/frame/tree.h"
#include "tools/cli/mirror/sites.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/output/text.h"
#include "tools/cli/output/times.h"
#include "tools/mirror/roles.h"
#include "tools/mirror/verify.h"

namespace chordfs::cli {

namespace {
constexpr std::uint64_t kEverySecondsDefault = 300;
constexpr std::uint32_t kKeepDefault = 48;
/// A worker that is told to pause may first have to wait for a dead primary, and then for its own flush.
constexpr Duration kWorkerStopsWithin = 3min;
constexpr std::size_t kDifferencesInJsonMax = 10'000;

mirror::WorkerOptions in_foreground(Duration patience, bool ignores_pause) {
  return {patience, ignores_pause, [](const wire::Mirror& now) {
            show_status(fmt::format("{}: {}", printable(now.worker_name()), progress_text(now.progress())));
          }};
}

void apply_options(const MirrorAsked& asked, wire::Mirror& mirror) {
  if (asked.every != MirrorAsked::kNotGiven) mirror.set_every_seconds(asked.every);
  if (asked.keep != MirrorAsked::kNotGiven) mirror.set_keep(static_cast<std::uint32_t>(asked.keep));
  if (asked.rate != MirrorAsked::kNotGiven) mirror.set_rate(asked.rate);
  if (!asked.from.empty()) mirror.mutable_source()->set_via(text_of(*parse_endpoints(asked.from)));
}

void print_settings(const MirrorAsked& asked, const wire::Mirror& mirror) {
  fmt::print("{} mirrors {} of {} every {}{}, and keeps {} snapshots\n", printable(asked.path),
             printable(mirror.source().path()), printable(mirror.source().via()),
             span_text(std::chrono::seconds(mirror.every_seconds())),
             mirror.rate() == 0 ? "" : fmt::format(" at up to {}/s", human(mirror.rate())), mirror.keep());
}

void print_diverged(const MirrorAsked& asked, const mirror::Worker& worker) {
  show_status("");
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

/// The directory is demoted, or its promotion was interrupted.
awaitable<Result<void>> promote_in_place(mirror::Site& site, const MirrorAsked& asked, const wire::Mirror& record) {
  if (record.state() != wire::Mirror::PROMOTING && !asked.force)
    co_return Error{
        Errc::not_permitted,
        "it is demoted, and its secondary may be the primary by now: mirror that with chordfs mirror add. To "
        "undo the demotion instead, use chordfs mirror promote --force"};
  CO_TRY_VOID(co_await mirror::make_writable(site, asked.dir));
  fmt::print("{} is writable again\n", printable(asked.path));
  co_return Result<void>();
}
}  // namespace

awaitable<Result<void>> mirror_add(mirror::Site& site, const MirrorAsked& asked) {
  CO_TRY_VOID(co_await check_new_target(site, asked));
  wire::Mirror wanted;
  wanted.set_every_seconds(kEverySecondsDefault);
  wanted.set_keep(kKeepDefault);
  if (auto known = co_await mirror::read_mirror(site.client, asked.dir); known.code() != Errc::not_found) {
    CO_TRY(wanted, std::move(known));
  }
  apply_options(asked, wanted);
  CO_TRY_VOID(co_await fetch_key(site.client, *Token::parse(asked.argument), wanted));
  CO_TRY_VOID(co_await with_primary(site.client.runtime(), wanted, [&](RingClient& source) -> awaitable<Result<void>> {
    if (asked.dir == 0) CO_TRY_VOID(co_await make_with_parents(site.files, asked.path));
    CO_TRY(const auto dir, co_await resolve_directory(site.files, asked.path));
    CO_TRY_VOID(co_await site.files.sync_all());
    wanted.set_dir(dir.ino());
    wanted.set_path(asked.path);
    CO_TRY(wanted, co_await mirror::add(site, source, wanted));
    co_return Result<void>();
  }));
  print_settings(asked, wanted);
  if (wanted.failback() != 0 && wanted.failback() == wanted.committed().snapshot().id())
    fmt::print(
        "it continues from the common snapshot of {}; later changes here will be kept in a snapshot diverged-TIME\n",
        moment_text(wanted.committed().at()));
  fmt::print("{}\n", start_service()
                         ? "the service chordfs-mirror is started: see chordfs mirror status"
                         : "nothing is copied unless this user runs chordfs mirror run, or chordfs mirror sync");
  co_return Result<void>();
}

awaitable<Result<void>> mirror_set(mirror::Site& site, const MirrorAsked& asked) {
  CO_TRY(const auto changed, co_await mirror::change_mirror(site.client, asked.dir, [&](wire::Mirror& mirror) {
           apply_options(asked, mirror);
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
    return with_primary(site.client.runtime(), record, [&](RingClient& source) -> awaitable<Result<void>> {
      if (asked.restart) CO_TRY_VOID(co_await worker.abandon_round());
      if (asked.full) CO_TRY_VOID(co_await worker.forget_source_snapshot());
      const auto synced = co_await worker.sync(source);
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
  CO_TRY(const auto record, co_await mirror::read_mirror(site.client, asked.dir));
  mirror::Transfer transfer(site.client.runtime(), asked.rate != MirrorAsked::kNotGiven ? asked.rate : record.rate());
  boost::json::array differences;
  std::uint64_t count = 0;
  const auto report = [&](const std::string& path, std::string_view what) {
    if (!asked.json) fmt::print("{}: {}\n", what, printable(path));
    if (++count <= kDifferencesInJsonMax)
      differences.push_back(boost::json::object{{"path", utf8(path)}, {"what", what}});
  };
  wire::Snapshot compared;
  CO_TRY_VOID(co_await with_primary(site.client.runtime(), record, [&](RingClient& source) -> awaitable<Result<void>> {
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
  co_return Error{Errc::corrupt,
                  "the copy differs from its source: chordfs mirror sync --full copies everything again"};
}

awaitable<Result<void>> mirror_demote(mirror::Site& site, const MirrorAsked& asked) {
  CO_TRY_VOID(co_await mirror::demote(site, asked.dir, asked.path));
  fmt::print("{} is demoted and read-only\n", printable(asked.path));
  co_return Result<void>();
}

awaitable<Result<void>> mirror_promote(mirror::Site& site, const MirrorAsked& asked) {
  CO_TRY(const auto settings, co_await read_settings(site.client));
  if (const auto* own = find_mirror(settings, asked.dir); own != nullptr && own->state() != wire::Mirror::SECONDARY)
    co_return co_await promote_in_place(site, asked, *own);
  CO_TRY(const auto record, co_await mirror::read_mirror(site.client, asked.dir));
  mirror::Worker worker(site, asked.dir, in_foreground(kWorkerStopsWithin, true));
  const auto done = co_await (asked.force ? mirror::promote(site, worker, asked.dir, nullptr)
                                          : with_primary(site.client.runtime(), record, [&](RingClient& source) {
                                              return mirror::promote(site, worker, asked.dir, &source);
                                            }));
  print_diverged(asked, worker);
  if (!done && !asked.force && has_commit(record))
    co_return Error{done.code(), fmt::format("{}. If the primary is lost, --force promotes the state of {}",
                                             done.error().context, moment_text(record.committed().at()))};
  CO_TRY_VOID(done);
  if (asked.force)
    fmt::print(
        "{} is now a primary, with the state of {}\n"
        "the former primary ({}) was not stopped: keep programs away from it, and demote it when it is back\n",
        printable(asked.path), moment_text(worker.record().committed().at()), printable(record.source().via()));
  else
    fmt::print("{} is now the primary, with the final state of the demoted one\n", printable(asked.path));
  co_return Result<void>();
}

awaitable<Result<void>> mirror_rm(mirror::Site& site, const MirrorAsked& asked) {
  CO_TRY(const auto settings, co_await read_settings(site.client));
  const auto* known = find_mirror(settings, asked.dir);
  const bool was_interrupted = known != nullptr && known->state() == wire::Mirror::PROMOTING && known->has_source();
  mirror::Worker worker(site, asked.dir, in_foreground(kWorkerStopsWithin, true));
  CO_TRY_VOID(co_await (was_interrupted ? mirror::make_writable(site, asked.dir)
                                        : mirror::remove(site, worker, asked.dir, !asked.force)));
  const auto& record = was_interrupted ? *known : worker.record();
  print_diverged(asked, worker);
  fmt::print("{} is an ordinary directory now, with {}\n", printable(asked.path),
             !has_commit(record) ? "an INCOMPLETE copy"
             : asked.force || record.dirty()
                 ? "what it had; the last commit is the snapshot " + printable(record.base().name())
                 : "the state of " + moment_text(record.committed().at()));
  const auto released = co_await with_primary(
      site.client.runtime(), record, [&](RingClient& source) { return mirror::release_holds(source, record); });
  if (released) co_return released;
  co_return Error{released.code(),
                  "the primary still holds snapshots for it, until chordfs mirror release is run there: " +
                      released.error().context};
}

awaitable<Result<void>> mirror_release(mirror::Site& site, const MirrorAsked& asked) {
  CO_TRY(const auto settings, co_await read_settings(site.client));
  for (const auto& hold : settings.holds()) {
    if (hold.snapshot().dir() != asked.dir || hold.snapshot().name() != asked.argument) continue;
    CO_TRY_VOID(co_await remove_snapshot(site.client, hold.snapshot(), wire::ChangeSnapshots::Holder()));
    CO_TRY_VOID(co_await remove_snapshot(site.client, hold.snapshot()));
    CO_TRY_VOID(co_await wait_until_unmarked(site.client, asked.dir));
    fmt::print("removed the snapshot {} of {}; a ring that needed it has to copy everything again\n",
               printable(asked.argument), printable(asked.path));
    co_return Result<void>();
  }
  co_return Error{Errc::not_found,
                  fmt::format("it holds no snapshot {}: see chordfs mirror status", printable(asked.argument))};
}

}  // namespace chordfs::cli
