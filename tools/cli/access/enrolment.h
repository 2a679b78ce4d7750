#pragma once
// The two steps by which a ring gets a new member. Thread: main's. Errors: those of the ring.

#include <string>
#include <vector>

#include "proto/client/ring_client.h"
#include "proto/keys/keyring.h"
#include "proto/keys/token.h"

namespace chordfs::cli {

awaitable<Result<Token>> issue_token(RingClient& client, Role role, std::uint32_t uses, std::uint32_t seconds,
                                     std::uint64_t mirror_of = 0);
struct Enrolled {
  MemberKey key;
  std::uint64_t mirror_of = 0;  ///< As in wire::Member.
};
/// Returns a new key, and does not store it. The ring adds a number to a name that is taken.
awaitable<Result<Enrolled>> enrol(Runtime& runtime, Keyring& keyring, std::vector<Endpoint> peers, Token token,
                                  std::string name);

}  // namespace chordfs::cli
