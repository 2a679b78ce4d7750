#include "tools/cli/mirror/sites.h"

#include <fmt/format.h>

#include <utility>

#include "proto/keys/membership.h"
#include "proto/rpc/endpoint.h"
#include "tools/cli/frame/connection.h"
#include "tools/cli/frame/known_nodes.h"
#include "tools/cli/frame/session.h"

namespace chordfs::cli {

namespace {
/// This outlasts a failover. A forced promotion may have to wait so long for the worker.
constexpr Duration kMirrorTimeout = 15s;
constexpr std::uint64_t kMirrorCacheBytes = std::uint64_t{128} << 20;

Uuid ring_of(const wire::Mirror& mirror) {
  Uuid ring;
  Uuid::parse(mirror.source().ring(), ring);
  return ring;
}

class RemotePrimaries final : public mirror::Primaries {
 public:
  explicit RemotePrimaries(Runtime& runtime) : runtime_(runtime) {}

  awaitable<Result<void>> connect(wire::Mirror mirror, mirror::SourceWork work) override {
    CO_TRY_VOID(check_mirror_key(mirror));
    CO_TRY(auto via, parse_endpoints(mirror.source().via()));
    const auto keys = mirror_keys(mirror.source().dir());
    if (const auto known = known_ring(Keyring(keys), via); known && known->ring.bytes() == mirror.source().ring())
      for (const auto& node : known->nodes)
        if (std::ranges::count(via, node) == 0) via.push_back(node);
    Connection primary(runtime_, via, keys);
    const auto connected = [&]() -> awaitable<Result<void>> {
      auto done = co_await primary.client.connect();
      if (done && primary.client.ring().bytes() != mirror.source().ring())
        done = Error{Errc::wrong_ring, "these nodes now belong to another ring"};
      if (done.code() == Errc::not_permitted)
        done =
            Error{done.code(), done.error().context +
                                   ". For a mirror, repeat chordfs invite mirror and mirror add on " + member_name()};
      if (!done) co_return mirror::at_primary(mirror, done.error());
      remember_nodes(primary.keyring, primary.client.ring(), primary.client.peers());
      primary.client.set_timeout(kMirrorTimeout);
      co_return co_await work(primary.client);
    };
    co_return co_await mirror::with_cleanup(runtime_, connected(), primary.stop());
  }

  void delete_key(const wire::Mirror& mirror) override {
    Keyring(mirror_keys(mirror.source().dir())).remove(ring_of(mirror));
  }

 private:
  Runtime& runtime_;
};
}  // namespace

std::filesystem::path mirror_keys(Ino source_dir) {
  const auto own = Keyring::usual_directory();
  return own.empty() ? own : own / "mirrors" / fmt::format("{:016x}", source_dir);
}

Result<void> check_mirror_key(const wire::Mirror& mirror) {
  const auto key = Keyring(mirror_keys(mirror.source().dir())).find(ring_of(mirror));
  if (key.code() != Errc::not_found) return key ? Result<void>() : key.error();
  return {Errc::not_permitted,
          "this user has no key for the primary on this machine: run the command where the mirror was added, "
          "or repeat chordfs mirror add here with a new token"};
}

awaitable<Result<void>> with_site(RingClient& client, const Shared& shared,
                                  std::function<awaitable<Result<void>>(mirror::Site&)> work) {
  auto& runtime = client.runtime();
  Connection own(runtime, client.peers());
  own.guard.speak_plain(shared.plain);
  const auto connected = [&]() -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await own.client.connect());
    if (own.client.ring() != client.ring())
      co_return Error{Errc::wrong_ring, "a node's address now belongs to another ring"};
    own.client.make_transient();
    own.client.set_timeout(kMirrorTimeout);
    FileSystem files(own.client, kMirrorCacheBytes);
    files.own_directories();
    files.work_for_mirror();
    RemotePrimaries primaries(runtime);
    mirror::Site site{own.client, files, primaries, session_name()};
    const auto started = [&]() -> awaitable<Result<void>> {
      // A new session ends an earlier one of the same name, and the service has one for each mirror.
      CO_TRY_VOID(co_await files.start(fmt::format("{}:{:x}", site.worker_name, runtime.random())));
      co_return co_await work(site);
    };
    co_return co_await mirror::with_cleanup(runtime, started(), files.stop());
  };
  co_return co_await mirror::with_cleanup(runtime, connected(), own.stop());
}

}  // namespace chordfs::cli
