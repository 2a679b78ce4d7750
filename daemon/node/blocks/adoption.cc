#include "daemon/node/blocks/adoption.h"

#include <fmt/format.h>

namespace chordfs {

awaitable<Result<void>> adopt_disk(RingClient& client, Disks& disks, std::string path, bool force) {
  CO_TRY(const auto marked, co_await disks.read_marker(path));
  if (!marked)
    co_return Error{Errc::not_permitted,
                    path + " is not a data disk of any node: is it mounted? For an empty one, run chordfs disk add"};
  const auto& ring = marked->owner.ring;
  if (ring.empty() && !force)
    co_return Error{Errc::not_permitted,
                    fmt::format("{} was last used by version 0.3, which does not note its ring. Blocks of another ring "
                                "would be erased: if it belongs to ring {}, run chordfs disk adopt with --force",
                                path, client.ring().brief())};
  if (!ring.empty() && ring != client.ring())
    co_return Error{Errc::not_permitted, fmt::format("{} has blocks of ring {}, and this is ring {}", path,
                                                     ring.brief(), client.ring().brief())};

  CO_TRY(const auto statuses, co_await client.walk(false));
  for (const auto& status : statuses)
    for (const auto& disk : status.blocks().disks())
      if (disk.identity() == marked->identity.bytes() && (disk.failure().empty() || disk.read_only()))
        co_return Error{Errc::not_permitted, fmt::format("{} is in use by the node {}, as its disk {}", path,
                                                         endpoint_of(status.peer()).text(), disk.path())};
  co_return co_await disks.adopt(std::move(path), *marked);
}

}  // namespace chordfs
