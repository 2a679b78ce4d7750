#pragma once
// Snapshots: shows DIR/.snapshots and all below it. To programs an inode of a snapshot is another one than today's, so
// it gets a number of its own: a hash of both, in the same arc, and the same on every mount. Questions about such a
// number come here, and go to the arcs with the real one and the snapshot's cut. The answers never change, so they are
// remembered without leases. They serve only while an arc has lately confirmed that the snapshot still exists.
//
// A number cannot be turned back, so each is noted, with a memo, for as long as anything refers to it.
// Owner: Core. Thread: the Runtime's. Errors: bad_handle once the snapshot is removed.
// Limits: the bytes that it is given for answers; numbers in proportion to what the kernel remembers.

#include <boost/unordered/unordered_flat_map.hpp>
#include <functional>
#include <optional>
#include <string>

#include "fuse/fs/handoff/memos.h"
#include "fuse/fs/ino.h"
#include "proto/base/lru.h"
#include "proto/client/client.h"
#include "proto/client/directory_reader.h"

namespace chordfs::fs {

/// For how long the kernel may believe names and attributes in a snapshot.
inline constexpr Duration kSnapshotBelievedFor = 1s;

class Snapshots {
 public:
  Snapshots(Client& client, Memos& memos, std::size_t answer_bytes);

  /// It lies in a snapshot, or is a list of them.
  bool has(Ino ino) const { return !numbers_.empty() && numbers_.contains(ino); }
  bool is_list(Ino ino) const { return has(ino) && numbers_.at(ino).what.snapshot == 0; }
  /// The inode of today that this one was.
  Ino origin_of(Ino ino) const { return has(ino) ? numbers_.at(ino).what.ino : ino; }
  SnapshotCut snapshot_of(Ino ino) const { return {numbers_.at(ino).what.top, numbers_.at(ino).what.cut}; }
  /// See FileSystem::st_ino_of().
  Ino st_ino_of(Ino ino) const;
  /// The attributes of the list of this directory's snapshots.
  wire::Attr list_of(Ino dir);

  /// `ino`: what the query is about; has(ino).
  std::optional<Result<wire::QueryAnswer>> known(Ino ino, const wire::Query& query);
  awaitable<Result<wire::QueryAnswer>> ask(Ino ino, wire::Query query);
  /// Forgets numbers that were not handed out since the call before, and to which nothing refers.
  void tidy(const std::function<bool(Ino)>& is_referred_to);

 private:
  /// As memo::InSnapshot.
  struct What {
    Ino ino = 0;
    std::uint64_t snapshot = 0, cut = 0;
    Ino top = 0;
    std::uint64_t name_hash = 0;

    What with(Ino other) const { return {other, snapshot, cut, top, name_hash}; }
  };
  struct Number {
    What what;
    Memo memo;
    bool used = true;
  };

  Ino number_of(const What& what) const;
  /// The same, and notes it.
  Ino hand_out(const What& what);
  /// Turns the numbers of an answer about `about` into those that programs see.
  void show(const What& about, wire::Attr& attr);
  void show(const What& about, wire::QueryAnswer& answer);
  Result<wire::QueryAnswer> shown(const What& about, wire::QueryAnswer answer);
  void remember(const What& about, const wire::Query& query, const wire::QueryAnswer& answer);
  awaitable<Result<wire::QueryAnswer>> ask_arc(What about, wire::Query query);
  awaitable<Result<wire::QueryAnswer>> ask_list(What list, wire::Query query);

  Client& client_;
  Memos& memos_;
  boost::unordered_flat_map<Ino, Number> numbers_;
  Lru<std::string, wire::QueryAnswer> answers_;  ///< By the query as it was sent.
  static constexpr std::size_t kReadersMax = 16, kConfirmedMax = 1024;
  Lru<std::uint64_t, Time> confirmed_{kConfirmedMax};  ///< Arcs have last answered then, by the snapshot's ID.
  Lru<std::uint64_t, std::shared_ptr<DirectoryReader>> readers_{kReadersMax};  ///< By the snapshot's ID.
};

}  // namespace chordfs::fs
