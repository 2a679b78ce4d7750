#pragma once
// A LocalSocket is a non-blocking Unix stream socket in the abstract namespace of unix(7). Its name has no permissions,
// so both ends must check peer(). Thread: its owner's. Errors: in errno.

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cstddef>
#include <optional>
#include <span>
#include <string_view>
#include <utility>

namespace chordfs {

class LocalSocket {
 public:
  static std::optional<LocalSocket> listen(std::string_view name) {
    auto socket = open(name, ::bind);
    return socket && ::listen(socket->descriptor_, kBacklog) == 0 ? std::move(socket) : std::nullopt;
  }
  static std::optional<LocalSocket> connect(std::string_view name) { return open(name, ::connect); }

  LocalSocket(LocalSocket&& other) noexcept : descriptor_(std::exchange(other.descriptor_, -1)) {}
  ~LocalSocket() {
    if (descriptor_ >= 0) ::close(descriptor_);
  }

  std::optional<LocalSocket> accept() const {
    const int accepted = ::accept4(descriptor_, nullptr, nullptr, kFlags);
    return accepted < 0 ? std::nullopt : std::optional(LocalSocket(accepted));
  }
  /// A user that this user namespace does not map has the overflow ID.
  std::optional<ucred> peer() const {
    ucred found{};
    socklen_t size = sizeof found;
    if (::getsockopt(descriptor_, SOL_SOCKET, SO_PEERCRED, &found, &size) != 0) return std::nullopt;
    return found;
  }
  ssize_t send(std::string_view bytes) const { return ::send(descriptor_, bytes.data(), bytes.size(), MSG_NOSIGNAL); }
  ssize_t receive(std::span<char> buffer) const { return ::recv(descriptor_, buffer.data(), buffer.size(), 0); }
  void shut_down_sending() const { ::shutdown(descriptor_, SHUT_WR); }
  int descriptor() const { return descriptor_; }

 private:
  static constexpr int kBacklog = 16, kFlags = SOCK_NONBLOCK | SOCK_CLOEXEC;

  explicit LocalSocket(int descriptor) : descriptor_(descriptor) {}

  static std::optional<LocalSocket> open(std::string_view name, int (*attach)(int, const sockaddr*, socklen_t)) {
    LocalSocket socket(::socket(AF_UNIX, SOCK_STREAM | kFlags, 0));
    sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
    const auto length = name.copy(address.sun_path + 1, sizeof address.sun_path - 1);
    const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + 1 + length);
    if (socket.descriptor_ < 0 || attach(socket.descriptor_, reinterpret_cast<const sockaddr*>(&address), size) != 0)
      return std::nullopt;
    return socket;
  }

  int descriptor_;
};

}  // namespace chordfs
