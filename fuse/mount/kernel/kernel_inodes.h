#pragma once
// KernelInodes: which inodes the kernel refers to, as it counts them itself (each answer that names an inode is one
// reference; FORGET takes them back), under which names it knows them, and how large it may take them to be.
//
// An inode that has lost its last name stays in its arc for kOrphanGrace (proto/client/session/safety_timeouts.h).
// Within this time each mount hears of such inodes (daemon/node/sessions/leader_news.h), and looks which of them its
// own kernel refers to. If another mount removed the name, the kernel may refer to the inode only because the name is
// still in its cache: so it is told that the name is gone. Inodes that it refers to even after that are in use (a
// working directory, a bind mount, an open directory). The mount tells the arc that they are open, until the kernel has
// forgotten them: otherwise the arc would purge them. A mount that gets no news asks each arc every few seconds
// instead.
//
// Owner: Session. Thread: the Runtime's. Memory: in proportion to what the kernel remembers, about a seventh of that.

#include <array>
#include <boost/unordered/unordered_flat_map.hpp>
#include <boost/unordered/unordered_map.hpp>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "fuse/fs/handoff/memos.h"
#include "fuse/fs/ino.h"
#include "fuse/mount/kernel/owners.h"
#include "proto/base/task.h"
#include "proto/client/client.h"

namespace chordfs::mount {

/// Without news, each arc is asked for orphans so often: at least twice within kOrphanGrace.
inline constexpr Duration kLookForOrphansEvery = 4s;
/// After the kernel was told that names are gone, it has so long to forget their inodes. Those that it still refers to
/// count as in use.
inline constexpr Duration kForgetWithin = 100ms;

class KernelInodes {
 public:
  struct KnownName {
    Ino dir = 0;
    std::string name;
    friend auto operator<=>(const KnownName&, const KnownName&) = default;
    friend std::size_t hash_value(const KnownName& place) { return std::hash<std::string>()(place.name) ^ place.dir; }
  };
  struct Removed {
    Ino ino = 0;
    KnownName place;  ///< Without a directory, it stands for all names of the inode that nothing uses.
    friend bool operator==(const Removed&, const Removed&) = default;
  };
  /// Tells the kernel that these names were removed, and returns when it has taken note. The kernel drops whatever it
  /// knows under such a name, and unmounts what is mounted there: so a name that stands for another inode by now must
  /// not be among them.
  using Remove = std::function<awaitable<void>(std::vector<Removed>)>;

  /// Asks the kernel whether it refers to an inode, of which an earlier server may have told it. The names of such a
  /// one are not known here: a kernel before Linux 6.18 keeps such an orphan in use until it forgets it by itself.
  using Knows = std::function<bool(Ino)>;

  KernelInodes(Client& client, fs::Memos& memos);

  void start(Remove remove, Knows knows);
  /// To be called while the mount still serves calls: the kernel may need an answer before it takes note of removed
  /// names.
  awaitable<void> stop();

  /// An answer has told the kernel of this inode, under this name in `dir`. `dir` 0: without a name.
  void looked_up(Ino ino, Ino dir, std::string_view name, std::uint64_t directory_generation = 0,
                 std::uint64_t size = 0);
  /// Returns 0 unless the kernel refers to the inode as a directory.
  std::uint64_t directory_generation(Ino ino) const { return directories_.contains(ino) ? directories_.at(ino) : 0; }
  /// The same for each entry in a page of a listing with attributes, in the format that the kernel gets.
  void listed(Ino dir, std::string_view page);
  void forgotten(Ino ino, std::uint64_t references);
  bool refers_to(Ino ino) const { return inodes_.contains(ino); }
  /// A reply or a notification may have raised the kernel's size to this. A smaller one may have been ignored.
  void note_size(Ino ino, std::uint64_t size);
  /// A reply has named this owner and group, as the mount's user namespace numbers them.
  void note_owner(Ino ino, Owners::Shown owner);
  /// Returns those of the last reply, if it is known.
  std::optional<Owners::Shown> owner_of(Ino ino) const;
  /// The kernel's size is known to be no larger than this.
  void set_size_max(Ino ino, std::uint64_t size);
  /// The kernel's size is at most this, unless an earlier worker gave it a larger one.
  std::uint64_t size_max(Ino ino) const;
  bool may_have_inherited_size(Ino ino) const { return !refers_to(ino) || inodes_.at(ino).is_inherited; }
  /// A program of this machine renamed it through this mount: the kernel already knows the inode under its new name.
  void renamed(const KnownName& from, const KnownName& to);
  void exchanged(const KnownName& one, const KnownName& other);
  void removed(const KnownName& place);

  /// The inode that the kernel knows under this name; 0 if there is none.
  Ino at(const KnownName& place) const;
  /// Returns up to `count` names of the inode, each with the time of its last lookup.
  std::vector<std::pair<KnownName, Time>> names_of(Ino ino, std::size_t count) const;
  /// Returns those that were looked up last. This takes time for each name of the inode.
  std::vector<std::pair<KnownName, Time>> latest_names_of(Ino ino, std::size_t count) const;
  /// From now on the name counts as looked up long ago.
  void expire(const KnownName& place);
  bool is_expired(const KnownName& place) const;

 private:
  awaitable<void> look_for_orphans();
  awaitable<void> look_for_orphans(ArcNumber arc);
  void hear_of(const wire::LeaderNews& news);
  /// Asks the arc in the background, if the kernel may refer to any of its inodes.
  void poll(ArcNumber arc);
  void poll_due_arcs();
  awaitable<void> let_go(std::vector<Ino> orphans);
  void put(Ino ino, KnownName place);

  struct Inode {
    std::uint64_t references : 62 = 0;
    bool is_inherited : 1 = false;
    bool has_owner : 1 = false;
    std::uint64_t size_max = 0;
    Owners::Shown owner;
  };
  struct Dentry {
    Ino ino = 0;
    Time looked_up_at{};
  };

  Client& client_;
  fs::Memos& memos_;
  Remove remove_;
  Knows knows_;
  std::vector<fs::Memo> arc_memos_;     ///< Of each arc of which the kernel was ever told.
  std::set<ArcNumber> inherited_arcs_;  ///< Those of which earlier servers have told it.
  boost::unordered_flat_map<Ino, Inode> inodes_;
  boost::unordered_flat_map<Ino, std::uint64_t> directories_;
  boost::unordered_map<KnownName, Dentry> names_;
  std::set<std::pair<Ino, const KnownName*>> by_inode_;  ///< `names_` the other way round; points to its keys.
  std::vector<std::size_t> in_arc_;                      ///< How many inodes of each arc the kernel refers to.
  std::set<Ino> held_;                                   ///< Inodes without a name that are in use here.
  std::map<ArcNumber, Time> looking_;                    ///< These polls have been in flight since then.
  std::set<ArcNumber> due_;                              ///< These take turns from `last_polled_` on.
  ArcNumber last_polled_ = 0;
  static constexpr std::size_t kSteps = 16;
  /// These arcs did not answer, or had orphans that the kernel referred to.
  std::array<std::set<ArcNumber>, kSteps> to_ask_again_;
  Time news_at_{};
  Time polls_until_{};  ///< News may have been missed, so all arcs are asked until then.
  Signal forgot_;
  TaskGroup tasks_;
};

}  // namespace chordfs::mount
