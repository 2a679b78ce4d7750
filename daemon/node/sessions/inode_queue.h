#pragma once
// The InodeQueue lets sessions take turns at a file. Readers share a turn, and a change excludes other sessions. The
// holder of the write delegation never queues, because the others wait for its flush.
//
// A session that acquires the delegation of a contended file keeps it for a minimum hold time, so that one handover
// pays for many writes. Such requests are served in order of arrival. Any other request is brief, and passes all of
// them but the first, as in a phase-fair lock: it waits for about two hold times, however many sessions write. While no
// brief request waits, the hold time is extended, because all waiters then want throughput rather than latency.
//
// This is soft state that only orders requests: the tree itself refuses a change while another session is the writer.
// Owner: TreeService. Thread: the Runtime's. It outlives its tickets.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <optional>

#include "daemon/node/shared/soft_state.h"
#include "proto/base/task.h"
#include "proto/wire/tree.pb.h"

namespace chordfs {

/// A file counts as contended for so long after two sessions have met at it.
inline constexpr Duration kContendedFor = 100ms;
/// A reader's lease is not recalled for so long, or the recall might overtake the grant.
inline constexpr Duration kReaderHold = 2ms;

class InodeQueue {
 private:
  struct Waiter;
  struct Queue;

 public:
  enum class Mode : std::uint8_t { read, change, delegation };

  /// A Ticket is one request's place in the queue.
  class Ticket {
   public:
    Ticket(InodeQueue& owner, std::uint64_t ino, Session session, Mode mode);
    Ticket(const Ticket&) = delete;
    Ticket& operator=(const Ticket&) = delete;
    ~Ticket();

    std::uint64_t ino() const { return ino_; }
    /// Returns true if no conflicting request is ahead. The turn then lasts until the ticket is destroyed.
    bool take_turn();
    bool has_turn() const;
    bool is_writer() const;
    /// Returns the file as it was last seen with a writer, or null.
    const wire::Attr* writer() const;
    /// Until then this request must not recall anything.
    Time held_until() const;
    bool is_contended() const;
    awaitable<bool> wait_until(Time until);

    void note_recall();
    /// The request has got a lease, or the write delegation. This starts the hold time if others want the file.
    void hold();
    /// The request has timed out. The session's next one gets this place.
    void keep_place();

   private:
    void end_handover();

    InodeQueue& owner_;
    const std::uint64_t ino_;
    Queue& queue_;
    std::list<Waiter>::iterator place_;
  };

  explicit InodeQueue(Runtime& runtime) : runtime_(runtime) {}

  bool is_in_use(std::uint64_t ino) const { return queues_.contains(ino); }
  bool has_waiters(std::uint64_t ino, Session other_than) const;
  /// Learns the file's writer. Returns true if that has ended a delegation which a request waits for.
  bool note(const wire::Attr& file);
  bool note(const wire::EndWriting& end);
  /// Call this for an arc's files in a new term, in which versions may have been rolled back.
  void forget_writers(const std::function<bool(std::uint64_t ino)>& is_affected);
  void expire();

 private:
  struct Waiter {
    Session session = 0;
    Mode mode = Mode::read;
    bool has_turn = false;
    std::optional<Time> absent_since = {};
  };
  struct Queue {
    std::list<Waiter> waiters;
    wire::Attr file;
    Session last_joined = 0, holder = 0;
    Time contended_until{}, held_until{}, extended_until{};
    std::optional<Time> recalled_at;
    Duration handover{};
    Signal changed;
  };

  bool is_idle(const Queue& queue) const { return queue.waiters.empty() && runtime_.now() >= queue.contended_until; }
  static std::list<Waiter>::iterator place_for(Queue& queue, Mode mode);
  static bool set_file(Queue& queue, const wire::Attr& file);

  Runtime& runtime_;
  std::map<std::uint64_t, Queue> queues_;
};

}  // namespace chordfs
