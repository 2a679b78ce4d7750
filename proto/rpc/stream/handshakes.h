#pragma once
// Handshakes: in which order the TLS handshakes of connections that come begin, and how many a second. One costs a
// thousand times what its first bytes cost the sender, so whoever opens connections by the thousand must not take all
// of this process's time. When there are too many, the latest goes first and the oldest is given up, because who has
// waited for long has probably gone.
//
// Owner: a Guard. Thread: the Runtime's. Errors: none.
// Limits: kBegunASecond, kWaitingMax.

#include <list>
#include <optional>

#include "proto/base/task.h"

namespace chordfs {

class Handshakes {
 public:
  static constexpr int kBegunASecond = 300;
  /// So many may begin at once after a quiet time, as when all mounts of a large ring come back.
  static constexpr int kBurst = 100;
  static constexpr std::size_t kWaitingMax = 256;

  explicit Handshakes(Runtime& runtime) : runtime_(runtime), counted_(runtime.now()) {}
  ~Handshakes();
  Handshakes(const Handshakes&) = delete;

  /// Returns when a handshake may begin. False: there are too many, and this one is given up.
  awaitable<bool> turn();

 private:
  /// False: none may begin now.
  bool take();
  void begin_latest();
  void come_back();

  Runtime& runtime_;
  int left_ = kBurst;                 ///< May begin at once,
  Time counted_;                      ///< as of this moment.
  std::list<OneShot<bool>> waiting_;  ///< The latest first.
  std::optional<Runtime::TimerId> timer_;
};

}  // namespace chordfs
