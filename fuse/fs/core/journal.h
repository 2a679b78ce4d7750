#pragma once
// Journal: what programs were told has happened in the directories that this mount owns, and the arcs have not heard
// yet; in the order in which programs were told. It is sent in this order, as much at once as one entry of an arc's log
// takes, and the next only once the arc has it: so the ring always has a beginning of it, whatever dies. The first
// change leaves at once; what comes after it leaves together, every kTogether, or as soon as anybody waits for it.
//
// Owner: Core. Thread: the Runtime's.
// Errors: whatever makes a change impossible makes all later ones impossible: they are lost, and whoever waits hears
// why. Limits: kJournalBytesMax, and kJournalAgeMax for the oldest change: then programs wait.

#include <algorithm>
#include <deque>
#include <functional>
#include <optional>
#include <set>
#include <unordered_map>
#include <unordered_set>

#include "fuse/fs/ino.h"
#include "fuse/fs/memos/memos.h"
#include "proto/client/client.h"

namespace chordfs::fs {

inline constexpr std::size_t kJournalBytesMax = 8U << 20;
inline constexpr Duration kJournalAgeMax = 50ms;
inline constexpr Duration kTogether = 30ms;

class Journal {
 public:
  /// Counts the changes.
  using Position = std::uint64_t;

  struct Hooks {
    /// All changes that were here are lost. They were about these inodes.
    std::function<void(const Error&, const std::set<Ino>&)> lost;
    std::function<void()> no_room;                        ///< The nodes' disks are nearly full.
    std::function<void(Ino)> lost_contents = [](Ino) {};  ///< Before `lost`: a commit of this file is among them.
    std::function<void()> last_call = [] {};  ///< Changes were gathered, and leave now: what is added goes with them.
  };
  Journal(Client& client, TaskGroup& tasks, Memos& memos, Hooks hooks)
      : client_(client), tasks_(tasks), memos_(memos), hooks_(std::move(hooks)) {}

  /// Goes on with the journal of an earlier process, and begins to send it.
  void inherit();

  /// One part, of one arc. What `with_it` does to memos counts together with the change.
  void add(wire::Transaction change, const std::function<void()>& with_it = {});
  /// Nothing more leaves before this time, which is less than kJournalAgeMax away.
  void hold_until(Time time) { held_until_ = std::max(held_until_, time); }
  Position end() const { return end_; }
  bool has_sent(Position position) const { return sent_ >= position; }
  Position sent() const { return sent_; }
  /// The last change, or a later one, that is about this inode. 0: none that is still of interest.
  Position last_about(Ino ino) const;
  /// Returns once the arcs have all changes up to this position, however slow they are. unavailable: they have no
  /// majority; the changes are sent all the same, once there is one.
  awaitable<Result<void>> sent(Position position);
  /// The same for who only needs them out of the way: it does not matter whether the arcs have them or they are lost.
  awaitable<Result<void>> settled(Position position);
  /// The same as sent(end()) for a program that syncs this inode. That changes were lost is told once for each inode:
  /// otherwise no sync would succeed any more until a name changes.
  awaitable<Result<void>> synced(Ino ino);
  awaitable<Result<void>> wait_for_room();

 private:
  struct Change {
    wire::Transaction transaction;
    std::size_t bytes = 0;
    Time since{};
    Position position = 0;  ///< Of the last change that it contains.
    std::uint64_t seq = 0;  ///< Not 0: it was sent under this number, and has no answer.
    Memo memo;
  };
  awaitable<Result<void>> wait_until(std::function<bool()> done);
  bool full() const;
  void write_memo(Change& change);
  void begin_to_send();
  /// Makes one of the first changes: of one arc, and as many as fit.
  void merge_first();
  awaitable<Result<wire::Answer>> send_first();
  void sent_in_vain();
  /// Returns when the next changes are to be sent: all that there are then, however many entries that takes.
  awaitable<void> gather();
  awaitable<void> send();
  void lose(const Error& error);
  bool is_lost(Position position) const { return why_lost_ && position <= lost_until_; }
  void note(const wire::Part& change);

  Client& client_;
  TaskGroup& tasks_;
  Memos& memos_;
  const Hooks hooks_;
  std::deque<Change> changes_;
  std::size_t bytes_ = 0;
  Position end_ = 0, sent_ = 0;
  std::unordered_map<Ino, Position> about_;  ///< The last change of each inode.
  Position about_from_ = 0;                  ///< Of inodes that are not there.
  Position lost_until_ = 0;
  std::optional<Error> why_lost_;
  Memo loss_;                             ///< Until the next change.
  std::unordered_set<Ino> told_of_loss_;  ///< Those who synced these inodes have heard of it.
  bool sending_ = false;
  Time held_until_{};
  Time gathered_ = Time::min();  ///< When changes last were enough, and up to which.
  Position gathered_to_ = 0;
  std::uint64_t in_vain_ = 0;  ///< How often no majority took what was to be sent.
  int waiting_ = 0;            ///< How many wait until changes are sent.
  Signal progress_, wanted_;
};

}  // namespace chordfs::fs
