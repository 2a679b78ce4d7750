#include "proto/keys/keyring.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>

#include "proto/base/at_end.h"
#include "proto/base/check.h"
#include "proto/base/process/state_directory.h"
#include "proto/base/text/printable.h"
#include "proto/keys/key_file.h"

namespace chordfs {

namespace {
constexpr std::size_t kFileBytesMax = 64U << 10;

using Memory = std::unique_ptr<BIO, decltype(&BIO_free)>;

Error failed(std::string_view what, const std::filesystem::path& path) {
  const auto code = errno == ENOSPC || errno == EDQUOT ? Errc::disk_full : Errc::io_error;
  return {code, fmt::format("{} {}: {}", what, printable(path.string()), std::strerror(errno))};
}

Result<MemberKey> from_text(const std::string& text) {
  const Memory memory(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())), BIO_free);
  // Without this a key with a passphrase would make OpenSSL ask for it on the terminal.
  const auto no_passphrase = [](char*, int, int, void*) { return 0; };
  const auto read_key = [&] {
    return PrivateKey(PEM_read_bio_PrivateKey(memory.get(), nullptr, no_passphrase, nullptr), EVP_PKEY_free);
  };
  const auto read_certificate = [&] {
    return Certificate(PEM_read_bio_X509(memory.get(), nullptr, no_passphrase, nullptr), X509_free);
  };
  auto own = read_key();
  auto certificate = read_certificate();
  auto ring = read_certificate();
  auto ring_key = read_key();
  ERR_clear_error();
  return MemberKey::of(std::move(own), std::move(certificate), std::move(ring), std::move(ring_key));
}

Result<std::string> read_file(const std::filesystem::path& path, struct stat& as) {
  const int file = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (file < 0) return failed("cannot read the key", path);
  const AtEnd closed([file] { ::close(file); });
  if (::fstat(file, &as) != 0) return failed("cannot read the key", path);
  if ((as.st_mode & S_IRWXO) != 0)
    return {Errc::not_permitted,
            fmt::format("{} can be read by others: chmod 600 it, and revoke the key if somebody may have read it",
                        printable(path.string()))};
  std::string text(kFileBytesMax, '\0');
  const auto size = ::read(file, text.data(), text.size());
  if (size < 0) return failed("cannot read the key", path);
  text.resize(static_cast<std::size_t>(size));
  return text;
}
}  // namespace

std::string to_pem(const MemberKey& key) {
  const Memory memory(BIO_new(BIO_s_mem()), BIO_free);
  CHECK(PEM_write_bio_PrivateKey(memory.get(), key.own.get(), nullptr, nullptr, 0, nullptr, nullptr) == 1);
  CHECK(PEM_write_bio_X509(memory.get(), key.certificate.get()) == 1);
  CHECK(PEM_write_bio_X509(memory.get(), key.ring.get()) == 1);
  if (key.ring_key)
    CHECK(PEM_write_bio_PrivateKey(memory.get(), key.ring_key.get(), nullptr, nullptr, 0, nullptr, nullptr) == 1);
  char* text = nullptr;
  const auto size = BIO_get_mem_data(memory.get(), &text);
  return {text, static_cast<std::size_t>(size)};
}

Result<MemberKey> MemberKey::of(PrivateKey own, Certificate certificate, Certificate ring, PrivateKey ring_key) {
  if (!own || !certificate || !ring) return {Errc::corrupt, "the key file is incomplete"};
  TRY(auto says, read_certificate(certificate));
  TRY(const auto ring_id, ring_of(ring));
  const bool fits = says.ring == ring_id && X509_check_private_key(certificate.get(), own.get()) == 1 &&
                    is_signed_by(certificate, ring) &&
                    (!ring_key || X509_check_private_key(ring.get(), ring_key.get()) == 1);
  ERR_clear_error();
  if (!fits)
    return {Errc::corrupt, "the private key, its certificate and the ring's certificate do not belong together"};
  return MemberKey{std::move(own), std::move(certificate), std::move(ring), std::move(ring_key), std::move(says)};
}

std::filesystem::path Keyring::usual_directory() {
  if (const char* directory = std::getenv("CHORDFS_KEYS"); directory && *directory) return directory;
  const auto state = state_directory();
  return state.empty() ? state : state / "chordfs/keys";
}

Result<MemberKeyPtr> Keyring::find(const Uuid& ring) {
  const auto path = file_of(ring);
  struct stat now{};
  if (directory_.empty() || ::stat(path.c_str(), &now) != 0) {
    if (!directory_.empty() && errno != ENOENT && errno != ENOTDIR) return failed("cannot read the key", path);
    read_.erase(ring);
    return {Errc::not_found,
            fmt::format("there is no key for ring {} in {}", ring.brief(), printable(directory_.string()))};
  }
  auto& known = read_[ring];
  const bool same = known.key && known.as.st_ino == now.st_ino && known.as.st_size == now.st_size &&
                    known.as.st_mode == now.st_mode && known.as.st_mtim.tv_sec == now.st_mtim.tv_sec &&
                    known.as.st_mtim.tv_nsec == now.st_mtim.tv_nsec;
  if (same) return known.key;
  struct stat as{};
  TRY(const auto text, read_file(path, as));
  auto key = from_text(text);
  if (!key || key->says.ring != ring)
    return {Errc::corrupt, fmt::format("{} holds no valid key for ring {}: restore it, or join again",
                                       printable(path.string()), ring.brief())};
  known = {as, std::make_shared<const MemberKey>(*std::move(key))};
  return known.key;
}

std::vector<Uuid> Keyring::rings() const {
  std::vector<Uuid> rings;
  std::error_code none;
  for (const auto& entry : std::filesystem::directory_iterator(directory_, none))
    if (Uuid ring; entry.path().extension() == ".pem" && parse_ring_name(entry.path().stem().string(), ring))
      rings.push_back(ring);
  return rings;
}

Result<void> Keyring::keep(const MemberKey& key) {
  return write(key, Existing::goes);
}

Result<MemberKeyPtr> Keyring::keep_first(const MemberKey& key) {
  TRY_VOID(write(key, Existing::stays));
  return find(key.says.ring);
}

Result<void> Keyring::write(const MemberKey& key, Existing existing) {
  if (directory_.empty())
    return {Errc::invalid, "this user has no home directory for keys: name a directory in $CHORDFS_KEYS"};
  const auto path = file_of(key.says.ring);
  std::error_code error;
  if (std::filesystem::create_directories(directory_, error); error) {
    errno = error.value();
    return failed("cannot create the key directory", directory_);
  }
  if (::chmod(directory_.c_str(), S_IRWXU) != 0) return failed("cannot make the key directory private", directory_);
  const auto temporary = fmt::format("{}.{}.new", path.string(), ::getpid());
  const int file = ::open(temporary.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, S_IRUSR | S_IWUSR);
  if (file < 0) return failed("cannot write the key", temporary);
  const AtEnd gone([&] { ::unlink(temporary.c_str()); });
  const auto text = to_pem(key);
  const bool written =
      ::write(file, text.data(), text.size()) == static_cast<ssize_t>(text.size()) && ::fsync(file) == 0;
  const auto why = errno;
  ::close(file);
  errno = why;
  if (!written) return failed("cannot write the key", temporary);
  const bool placed = existing == Existing::goes ? ::rename(temporary.c_str(), path.c_str()) == 0
                                                 : ::link(temporary.c_str(), path.c_str()) == 0 || errno == EEXIST;
  if (!placed) return failed("cannot write the key", path);
  if (const int directory = ::open(directory_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC); directory >= 0) {
    ::fsync(directory);
    ::close(directory);
  }
  return {};
}

void Keyring::remove(const Uuid& ring) {
  ::unlink(file_of(ring).c_str());
  read_.erase(ring);
}

}  // namespace chordfs
