#pragma once
// Line: how a server tells its keeper that it holds Control::alive and has the device, by passing it that. Made before
// the fork. Errors: std::system_error from the constructor.

#include <array>

namespace chordfs::mount {

class Line {
 public:
  Line();
  ~Line();
  Line(const Line&) = delete;

  /// In the server.
  void send(int descriptor);
  /// In the keeper. -1: the server has ended without a word.
  int receive();

 private:
  std::array<int, 2> ends_{};  ///< The keeper's, the server's.
};

}  // namespace chordfs::mount
