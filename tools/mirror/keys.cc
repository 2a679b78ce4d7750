#include "tools/mirror/keys.h"

#include <string>
#include <utility>

#include "proto/client/whole_ring.h"

namespace chordfs::mirror {

namespace {
awaitable<Result<void>> change_own_key(RingClient& source, const wire::Mirror& mirror, bool retires) {
  CO_TRY_VOID(co_await require_feature(source, feature::kMirrorKeys));
  wire::Operation operation;
  auto& key = *operation.mutable_keys()->mutable_mirror_key();
  key.set_secret(mirror.secret());
  key.set_retire(retires);
  // A request that is repeated finds its key revoked.
  if (const auto done = accepted(co_await source.operate(0, std::move(operation))); done.code() != Errc::not_permitted)
    CO_TRY_VOID(done);
  co_return Result<void>();
}
}  // namespace

awaitable<Result<bool>> register_key(RingClient& source, const wire::Mirror& mirror) {
  const auto done = co_await change_own_key(source, mirror, false);
  if (done.code() != Errc::not_supported) CO_TRY_VOID(done);
  co_return done.has_value();
}

std::uint64_t digest_of_owner(std::uint64_t owner) {
  return Id::hash(std::to_string(owner)).top();
}

awaitable<Result<void>> retire_keys(RingClient& source, const wire::Mirror& mirror) {
  return change_own_key(source, mirror, true);
}

awaitable<Result<void>> revoke_keys_of(RingClient& client, std::uint64_t dir, std::uint64_t owner) {
  CO_TRY(const auto all, co_await list_members(client));
  for (const auto& member : all.members) {
    if (member.revoked() != 0 || member.mirror_of() != dir || member.mirror_owner() != owner) continue;
    wire::Operation operation;
    operation.mutable_keys()->set_revoke(member.name());
    if (const auto done = accepted(co_await client.operate(0, std::move(operation))); done.code() != Errc::not_found)
      CO_TRY_VOID(done);
  }
  co_return Result<void>();
}

}  // namespace chordfs::mirror
