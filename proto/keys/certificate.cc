#include "proto/keys/certificate.h"

#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>

#include <array>

#include "proto/base/bytes.h"
#include "proto/base/check.h"

namespace chordfs {

namespace {

Certificate wrap(X509* certificate) {
  return {certificate, X509_free};
}
PrivateKey wrap(EVP_PKEY* key) {
  return {key, EVP_PKEY_free};
}

void name(X509_NAME* subject, int field, std::string_view text) {
  CHECK(X509_NAME_add_entry_by_NID(subject, field, MBSTRING_ASC, reinterpret_cast<const unsigned char*>(text.data()),
                                   static_cast<int>(text.size()), -1, 0) == 1);
}

std::string text_in(X509_NAME* subject, int field) {
  const int at = X509_NAME_get_index_by_NID(subject, field, -1);
  if (at < 0) return {};
  const auto* text = X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at));
  return {reinterpret_cast<const char*>(ASN1_STRING_get0_data(text)),
          static_cast<std::size_t>(ASN1_STRING_length(text))};
}

void extend(const Certificate& certificate, const Certificate& issuer, int kind, const char* value) {
  X509V3_CTX context;
  X509V3_set_ctx(&context, issuer.get(), certificate.get(), nullptr, nullptr, 0);
  const std::unique_ptr<X509_EXTENSION, decltype(&X509_EXTENSION_free)> extension(
      X509V3_EXT_conf_nid(nullptr, &context, kind, value), X509_EXTENSION_free);
  CHECK(extension && X509_add_ext(certificate.get(), extension.get(), -1) == 1, "extension {}", kind);
}

/// Without a subject, an issuer, a key and a signature.
Certificate blank_certificate() {
  auto certificate = wrap(X509_new());
  CHECK(certificate && X509_set_version(certificate.get(), X509_VERSION_3) == 1);
  std::array<unsigned char, 8> serial{};
  CHECK(RAND_bytes(serial.data(), serial.size()) == 1);
  serial[0] &= 0x7f;
  const std::unique_ptr<BIGNUM, decltype(&BN_free)> number(BN_bin2bn(serial.data(), serial.size(), nullptr), BN_free);
  CHECK(BN_to_ASN1_INTEGER(number.get(), X509_get_serialNumber(certificate.get())) != nullptr);
  CHECK(ASN1_TIME_set_string_X509(X509_getm_notBefore(certificate.get()), "19700101000000Z") == 1);
  CHECK(ASN1_TIME_set_string_X509(X509_getm_notAfter(certificate.get()), "99991231235959Z") == 1);
  return certificate;
}

void sign(const Certificate& certificate, const PrivateKey& key) {
  CHECK(X509_sign(certificate.get(), key.get(), nullptr) > 0, "cannot sign a certificate");
}

/// `encode`: i2d_X509 or the like.
template <class Object, class Encode>
std::string der_of(Object* object, Encode encode) {
  unsigned char* bytes = nullptr;
  const int size = encode(object, &bytes);
  CHECK(size > 0, "cannot encode a key");
  std::string der(reinterpret_cast<const char*>(bytes), static_cast<std::size_t>(size));
  OPENSSL_clear_free(bytes, static_cast<std::size_t>(size));
  return der;
}

}  // namespace

bool parse_ring_name(std::string_view text, Uuid& ring) {
  std::string bytes;
  if (text.size() != 2 * Uuid::kBytes) return false;
  for (std::size_t i = 0; i < text.size(); i += 2) {
    constexpr std::string_view kDigits = "0123456789abcdef";
    const auto high = kDigits.find(text[i]), low = kDigits.find(text[i + 1]);
    if (high == std::string_view::npos || low == std::string_view::npos) return false;
    bytes.push_back(static_cast<char>(high << 4U | low));
  }
  return Uuid::parse(bytes, ring);
}

PrivateKey make_private_key() {
  auto key = wrap(EVP_PKEY_Q_keygen(nullptr, nullptr, "ED25519"));
  CHECK(key, "OpenSSL offers no Ed25519");
  return key;
}

std::string public_part(const PrivateKey& key) {
  std::string bytes(kPublicKeyBytes, '\0');
  std::size_t size = bytes.size();
  CHECK(EVP_PKEY_get_raw_public_key(key.get(), reinterpret_cast<unsigned char*>(bytes.data()), &size) == 1 &&
        size == kPublicKeyBytes);
  return bytes;
}

Certificate certify_ring(const PrivateKey& ring_key, const Uuid& ring) {
  auto certificate = blank_certificate();
  auto* subject = X509_get_subject_name(certificate.get());
  name(subject, NID_organizationName, ring.hex());
  name(subject, NID_commonName, "ChordFS ring");
  CHECK(X509_set_issuer_name(certificate.get(), subject) == 1);
  CHECK(X509_set_pubkey(certificate.get(), ring_key.get()) == 1);
  extend(certificate, certificate, NID_basic_constraints, "critical,CA:TRUE");
  extend(certificate, certificate, NID_key_usage, "critical,keyCertSign");
  extend(certificate, certificate, NID_subject_key_identifier, "hash");
  sign(certificate, ring_key);
  return certificate;
}

Result<Certificate> certify_member(const PrivateKey& ring_key, const Certificate& ring, std::string_view public_key,
                                   Role role, std::string_view member) {
  TRY(const auto ring_id, ring_of(ring));
  if (public_key.size() != kPublicKeyBytes || !is_member_name(member) || role == Role::none)
    return {Errc::invalid, "a certificate needs a key of 32 bytes, a name and a role"};
  const auto key = wrap(EVP_PKEY_new_raw_public_key(
      EVP_PKEY_ED25519, nullptr, reinterpret_cast<const unsigned char*>(public_key.data()), public_key.size()));
  if (!key) return {Errc::invalid, "cannot issue a certificate: the public key is not valid"};
  auto certificate = blank_certificate();
  auto* subject = X509_get_subject_name(certificate.get());
  name(subject, NID_organizationName, ring_id.hex());
  name(subject, NID_organizationalUnitName, name_of(role));
  name(subject, NID_commonName, member);
  CHECK(X509_set_issuer_name(certificate.get(), X509_get_subject_name(ring.get())) == 1);
  CHECK(X509_set_pubkey(certificate.get(), key.get()) == 1);
  extend(certificate, ring, NID_basic_constraints, "critical,CA:FALSE");
  extend(certificate, ring, NID_key_usage, "critical,digitalSignature");
  extend(certificate, ring, NID_authority_key_identifier, "keyid:always");
  sign(certificate, ring_key);
  return certificate;
}

Result<Certified> read_certificate(const Certificate& certificate) {
  auto* subject = X509_get_subject_name(certificate.get());
  Certified says;
  const auto role = parse_role(text_in(subject, NID_organizationalUnitName));
  says.name = text_in(subject, NID_commonName);
  const auto* key = X509_get0_pubkey(certificate.get());
  if (!parse_ring_name(text_in(subject, NID_organizationName), says.ring) || !role || !is_member_name(says.name) ||
      !key || EVP_PKEY_get_id(key) != EVP_PKEY_ED25519)
    return {Errc::bad_message, "not the certificate of a member of a ChordFS ring"};
  says.role = *role;
  std::string raw(kPublicKeyBytes, '\0');
  std::size_t size = raw.size();
  CHECK(EVP_PKEY_get_raw_public_key(key, reinterpret_cast<unsigned char*>(raw.data()), &size) == 1);
  Uuid::parse(sha256(raw).substr(0, Uuid::kBytes), says.key);
  return says;
}

Result<Uuid> ring_of(const Certificate& ring) {
  Uuid id;
  if (!parse_ring_name(text_in(X509_get_subject_name(ring.get()), NID_organizationName), id) ||
      X509_check_ca(ring.get()) == 0)
    return {Errc::bad_message, "not the certificate of a ChordFS ring"};
  return id;
}

bool is_signed_by(const Certificate& member, const Certificate& ring) {
  const std::unique_ptr<X509_STORE, decltype(&X509_STORE_free)> store(X509_STORE_new(), X509_STORE_free);
  const std::unique_ptr<X509_STORE_CTX, decltype(&X509_STORE_CTX_free)> context(X509_STORE_CTX_new(),
                                                                                X509_STORE_CTX_free);
  CHECK(store && context && X509_STORE_add_cert(store.get(), ring.get()) == 1);
  CHECK(X509_STORE_CTX_init(context.get(), store.get(), member.get(), nullptr) == 1);
  X509_STORE_CTX_set_flags(context.get(), X509_V_FLAG_NO_CHECK_TIME);
  const bool good = X509_verify_cert(context.get()) == 1;
  ERR_clear_error();
  return good;
}

std::string to_der(const Certificate& certificate) {
  return der_of(certificate.get(), i2d_X509);
}

Result<Certificate> certificate_from_der(std::string_view der) {
  const auto* bytes = reinterpret_cast<const unsigned char*>(der.data());
  auto certificate = wrap(d2i_X509(nullptr, &bytes, static_cast<long>(der.size())));
  ERR_clear_error();
  if (!certificate) return {Errc::bad_message, "the certificate cannot be parsed"};
  return certificate;
}

std::string to_der(const PrivateKey& key) {
  const std::unique_ptr<PKCS8_PRIV_KEY_INFO, decltype(&PKCS8_PRIV_KEY_INFO_free)> info(EVP_PKEY2PKCS8(key.get()),
                                                                                       PKCS8_PRIV_KEY_INFO_free);
  CHECK(info, "cannot encode a private key");
  return der_of(info.get(), i2d_PKCS8_PRIV_KEY_INFO);
}

Result<PrivateKey> private_key_from_der(std::string_view der) {
  const auto* bytes = reinterpret_cast<const unsigned char*>(der.data());
  auto key = wrap(d2i_AutoPrivateKey(nullptr, &bytes, static_cast<long>(der.size())));
  ERR_clear_error();
  if (!key || EVP_PKEY_get_id(key.get()) != EVP_PKEY_ED25519)
    return {Errc::bad_message, "the private key is not a valid Ed25519 key"};
  return key;
}

std::string sha256(std::string_view bytes) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
  unsigned int size = 0;
  CHECK(EVP_Digest(bytes.data(), bytes.size(), digest.data(), &size, EVP_sha256(), nullptr) == 1);
  return {reinterpret_cast<const char*>(digest.data()), size};
}

}  // namespace chordfs
