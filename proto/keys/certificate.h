#pragma once
// Certificates: how the keys of a ring vouch for one another. A ring has a key, which signs a certificate for the key
// of each member (one user on one machine). It says the ring, the member's role and name, and is good for ever: clocks
// of machines are wrong, and a ring that was switched off for a year must start again. So whoever has the ring's
// certificate can check a member without asking anybody; only that a key was revoked has to be told
// (daemon/node/auth/key_list.h).
//
// All keys are Ed25519. Pure but for chance; any thread. Errors: invalid, bad_message (not a certificate of ChordFS).

#include <openssl/evp.h>
#include <openssl/x509.h>

#include <memory>
#include <string>
#include <string_view>

#include "proto/base/result.h"
#include "proto/id/id.h"
#include "proto/wire/rights.h"

namespace chordfs {

using PrivateKey = std::shared_ptr<EVP_PKEY>;
using Certificate = std::shared_ptr<X509>;

inline constexpr std::size_t kPublicKeyBytes = 32;

PrivateKey make_private_key();
/// kPublicKeyBytes bytes.
std::string public_part(const PrivateKey& key);

/// The certificate of a ring, signed by its own key.
Certificate certify_ring(const PrivateKey& ring_key, const Uuid& ring);
/// The certificate of a member, signed with `ring_key`; `ring` is the ring's own certificate.
Result<Certificate> certify_member(const PrivateKey& ring_key, const Certificate& ring, std::string_view public_key,
                                   Role role, std::string_view name);

struct Certified {
  Uuid ring;
  Role role = Role::none;
  std::string name;
  Uuid key;  ///< The first 16 bytes of the SHA-256 of the public key: how members are told apart.
};
/// What a member's certificate says. Nothing is checked but its form.
Result<Certified> read_certificate(const Certificate& certificate);
/// What Uuid::hex() gives.
bool parse_ring_name(std::string_view text, Uuid& ring);
/// Which ring a ring's certificate is of.
Result<Uuid> ring_of(const Certificate& ring);
/// Whether the member's certificate was signed by that ring.
bool is_signed_by(const Certificate& member, const Certificate& ring);

// On the wire: DER. Private keys in PKCS #8.
std::string to_der(const Certificate& certificate);
Result<Certificate> certificate_from_der(std::string_view der);
std::string to_der(const PrivateKey& key);
Result<PrivateKey> private_key_from_der(std::string_view der);

/// SHA-256, 32 bytes.
std::string sha256(std::string_view bytes);

}  // namespace chordfs
