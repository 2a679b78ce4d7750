#pragma once
// The AttributeCache takes the attributes that arcs send, passes them to open inodes, and keeps the few hints that save
// a round trip. It never answers a lookup: cache/answers.h does that, under leases.
// Owner: Core. Thread: the Runtime's. Limits: those of CacheSizes, kNoAclsMax and kAccessedMax.

#include <string>

#include "fuse/fs/cache/cache_sizes.h"
#include "fuse/fs/core/inode_table.h"
#include "fuse/fs/core/partition_times.h"
#include "proto/client/client.h"

namespace chordfs::fs {

/// The kernel asks for a file's ACL right after the lookup. For so long, a lookup that showed none answers that
/// request.
inline constexpr Duration kNoAclFor = 50ms;
inline constexpr std::size_t kNoAclsMax = 4096;
inline constexpr std::size_t kAccessedMax = 20'000;
inline constexpr std::size_t kClosesKeptMax = 4096;

/// New inodes inherit these from their directory.
struct DirectoryTraits {
  std::uint32_t mode = 0;
  std::uint32_t gid = 0;
  std::string default_acl;  ///< This is empty if the directory has none.
  std::uint32_t flags = 0;
  ClassNumber storage_class = kDefaultClass;
};

class AttributeCache {
 public:
  AttributeCache(Client& client, const CacheSizes& sizes, InodeTable& inodes)
      : client_(client), inodes_(inodes), directories_(sizes.directories), maps_(sizes.map_bytes) {}

  void update(const wire::Attr& attr);
  /// These two update the cache after a change by this mount, which leaves the kernel's pages valid.
  void note_change(const wire::Attr& attr);
  void note_change(const wire::Answer& answer);
  /// Returns the attributes as programs must see them, with the size and times of writes that are not committed yet.
  wire::Attr with_dirty_data(const wire::Attr& attr);

  /// Takes the time of a split directory's last change from an answer about its entries.
  void note_entries(Ino dir, const wire::QueryAnswer& answer);
  PartitionTimes& partition_times() { return partition_times_; }

  /// The last handle of the inode is gone, and with it what with_dirty_data() has added.
  void note_closed(const InodeState& inode) { closed_.put(inode.ino, {++closes_, inode.attr.version()}); }
  std::uint64_t closes() const { return closes_; }
  /// Returns true if the answer lacks a commit of a file that was closed after closes() had this value.
  bool predates_close(const wire::QueryAnswer& answer, std::uint64_t closes);
  bool predates_close(const wire::Attr& attr, std::uint64_t closes);

  /// Returns null if the directory is not cached or has a default ACL.
  const DirectoryTraits* directory(Ino dir) { return directories_.find(dir); }
  /// Until this is true, nothing is asked or kept back for the sake of storage classes.
  bool has_seen_classes() const { return has_seen_classes_; }
  /// Returns true if the inode had no ACL less than kNoAclFor ago.
  bool has_no_acl(Ino ino);
  /// This mount shows the access time before the arc has it.
  void note_access(Ino ino, std::int64_t time) { accessed_.put(ino, time); }
  void forget_access(Ino ino) { accessed_.erase(ino); }
  /// Keeps a piece of the inode's current extent map for as long as memory allows.
  void cache_map_piece(InodeState& inode, std::shared_ptr<MapPiece> piece);
  /// Does what note_change() does with the answer to a commit of extents. If nothing else has changed the file since
  /// its map was read, the map is patched instead of dropped.
  void note_commit(InodeState& inode, const wire::Commit& commit, const wire::Answer& answer);

 private:
  void keep(Ino ino, std::shared_ptr<const MapPiece> piece);

  Client& client_;
  InodeTable& inodes_;
  bool has_seen_classes_ = false;
  PartitionTimes partition_times_{client_};
  Lru<Ino, DirectoryTraits> directories_;
  Lru<Ino, std::int64_t> accessed_{kAccessedMax};
  Lru<Ino, Time> no_acls_{kNoAclsMax};
  struct Close {
    std::uint64_t number = 0, version = 0;
  };
  Lru<Ino, Close> closed_{kClosesKeptMax};
  std::uint64_t closes_ = 0;
  /// Inodes only refer to these pieces weakly, so that outdated ones go when their memory is needed.
  Lru<std::pair<Ino, std::uint64_t>, std::shared_ptr<const MapPiece>> maps_;
};

}  // namespace chordfs::fs
