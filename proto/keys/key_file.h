#pragma once
// The text of a key file, for a key that is kept elsewhere than in a Keyring.

#include <string>

#include "proto/keys/keyring.h"

namespace chordfs {

std::string to_pem(const MemberKey& key);

}  // namespace chordfs
