#pragma once
// Answers: what arcs answered, to be given again while the lease on it holds: warm lookups, attributes, opens and
// listings ask nobody.
//
// An answer is kept under the inode that was asked about, and depends on every inode that it speaks of. forget() and
// changed() are called before a change can be seen: they void what is kept and what is on its way (Asked).
// Of directories that were seen empty, or were listed whole, this mount also knows which names are not there: a program
// that fills such a directory asks no arc whether its new names are free. Owner: Core. Thread: the Runtime's. Limits:
// the bytes that it is given.

#include <boost/unordered/unordered_flat_map.hpp>
#include <boost/unordered/unordered_flat_set.hpp>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "fuse/fs/cache/delegated_records.h"
#include "fuse/fs/cache/listings.h"
#include "fuse/fs/calls.h"
#include "proto/base/lru.h"
#include "proto/client/client.h"

namespace chordfs::fs {

class Answers {
 public:
  Answers(Client& client, DelegatedRecords& delegated, std::size_t bytes_max)
      : client_(client),
        delegated_(delegated),
        inodes_tracked_max_(bytes_max / kBytesPerInode),
        kept_(bytes_max),
        listings_(bytes_max),
        contents_(bytes_max / 4),
        wholes_(bytes_max / 4) {}

  /// Null: ask.
  std::shared_ptr<const wire::QueryAnswer> find(const wire::Query& query);

  /// An answer that has the inode's present attributes, and will have them for `ahead` unless it is recalled. Null:
  /// none.
  std::shared_ptr<const wire::QueryAnswer> about(Ino ino, Duration ahead = {});

  /// These attributes were just answered. They hold, and will for `ahead` unless they are recalled.
  bool will_know(const wire::Attr& attr, Duration ahead);
  /// The same for the answer that this name stands for this inode.
  bool will_know(const EntryPlace& place, Ino ino, Duration ahead);

  /// Taken before asking.
  using Asked = std::uint64_t;
  Asked asking() const { return clock_; }
  /// The inode has been recalled since.
  bool forgotten_since(Ino ino, Asked asked) const { return times_of(ino).forgotten > asked; }
  /// Keeps it if it is leased and nothing that it speaks of has changed since it was asked for.
  void keep(const wire::Query& query, const wire::QueryAnswer& answer, Asked asked, ArcNumber arc);

  /// All names of the directory have been listed, and are known; and they are no more than `names_max`.
  bool has_whole(Ino dir, std::size_t names_max = SIZE_MAX);
  /// All names of the directory up to this cookie are known.
  std::uint64_t names_known_to(Ino dir);

  /// Returns true if the leader has lately withheld the lease of this directory, because several mounts change it.
  bool is_unleased(Ino dir);
  /// Another mount is about to change it.
  void forget(Ino ino);
  /// Lives while a change by this mount is under way.
  class OwnChange {
   public:
    OwnChange(Answers& answers, const wire::Transaction& transaction);
    ~OwnChange();
    OwnChange(const OwnChange&) = delete;

   private:
    Answers& answers_;
    std::vector<std::multiset<std::pair<Ino, std::uint64_t>>::iterator> inserting_;
  };
  /// Call before and after this mount changes the inodes of this transaction.
  void changed(const wire::Transaction& transaction);
  /// Since then neither this mount nor another has changed any of the transaction's inodes, or was about to.
  bool unchanged_since(const wire::Transaction& transaction, Asked asked) const;
  bool unchanged_since(Ino ino, Asked asked) const;
  /// Keeps what the answer to this change tells of the inodes, if it is leased. Call after changed(), and only if
  /// nothing else changed them meanwhile.
  void keep(const wire::Transaction& transaction, const wire::Answer& answer);

 private:
  using Key = std::pair<Ino, std::string>;
  struct Times {
    std::uint64_t forgotten = 0;
    std::uint64_t changed = 0;
  };
  struct Dependency {
    Ino ino = 0;
    Times times;
    bool own_changes = false;  ///< Also what this mount does to it makes the answer wrong.
  };
  struct Kept {
    ArcNumber arc = 0;  ///< That leases it.
    std::shared_ptr<const wire::QueryAnswer> answer;
    std::vector<Dependency> on;
  };
  /// All names of a directory, page after page: as far as it has come, one that is not among them is not there.
  struct Whole {
    ArcNumber arc = 0;
    std::uint64_t lease = 0;
    std::uint64_t forgotten = 0;
    std::uint64_t next = 0;  ///< The page after this cookie is missing.
    bool complete = false;
    boost::unordered_flat_set<std::uint64_t> names = {};  ///< Their hashes; also of some that have gone.
  };
  /// Null: nothing holds.
  Whole* names_of(Ino dir);
  bool is_absent(Ino dir, const std::string& name);
  /// The answer has the directory's names after this cookie; `end`: to the last one.
  void keep_names(Ino dir, std::uint64_t after, bool end, const wire::QueryAnswer& answer, ArcNumber arc);
  void put_whole(Ino dir, Whole whole);
  Times times_of(Ino ino) const;
  void changed(Ino ino);

  bool is_leased(const Kept* kept, Duration ahead) const;
  bool holds(const Dependency& one) const;
  std::shared_ptr<const wire::QueryAnswer> valid(const Kept* kept, Duration ahead = {}) const;
  /// What a name that was looked up stands for, whatever has become of that inode's attributes. Null: unknown.
  const wire::DirEntry* still_named(const Key& lookup, Duration ahead = {});
  /// From a page that was fetched before, for whatever question.
  std::shared_ptr<const wire::QueryAnswer> listed(const wire::ReadDir& query);
  std::shared_ptr<const wire::QueryAnswer> attributes_from_listing(Ino ino, Duration ahead = {});
  /// If a listing told of the inode, or of the name, it is kept for questions about that one.
  void take_from_listing(const Listings::Place& place);
  void take_name_from_listing(const Listings::Place& place);
  /// Keeps the entry's inline contents or its extents, if it has either, as the answer to an open.
  void keep_contents(const wire::DirEntry& entry, ArcNumber arc, std::uint64_t lease);
  void keep_attr(const wire::Attr& attr, ArcNumber arc, std::uint64_t lease);
  /// `entry.attr`: if it lives in the same arc.
  void keep_entry(Ino dir, const wire::DirEntry& entry, ArcNumber arc, std::uint64_t lease);
  void put(Key key, ArcNumber arc, std::shared_ptr<const wire::QueryAnswer> answer, const std::vector<Ino>& strict,
           Ino dir);
  void forget_name(Ino dir, const std::string& name);
  void forget_unleased(const google::protobuf::RepeatedField<std::uint64_t>& dirs);
  void trim();

  /// Inodes that changed are remembered in proportion to what can be kept.
  static constexpr std::size_t kBytesPerInode = 400;
  static constexpr std::size_t kUnleasedMax = 1024;

  Client& client_;
  DelegatedRecords& delegated_;
  const std::size_t inodes_tracked_max_;
  Lru<Key, Kept> kept_;
  Listings listings_;
  Lru<Ino, Kept> contents_;  ///< Those that came with a lookup, for the open that may follow.
  Lru<Ino, Whole> wholes_;
  Lru<Ino, Time> unleased_{kUnleasedMax};
  std::multiset<std::pair<Ino, std::uint64_t>> inserting_;  ///< Names that this mount is just making, by their hashes.
  boost::unordered_flat_map<Ino, Times> times_;
  Times floor_;  ///< Of inodes that are not in `times_`.
  std::uint64_t clock_ = 1;
};

}  // namespace chordfs::fs
