#pragma once
// Ancestors walks from a directory up to the root, to find the quotas, read-only directories and snapshots above it.
// Owner: Core. Thread: the Runtime's.
// Limits: if another mount moves a directory, or gives it a limit, that goes unnoticed for up to kAncestorsKnownFor.

#include <set>
#include <vector>

#include "fuse/fs/core/inode_table.h"
#include "fuse/fs/core/metadata_store.h"
#include "proto/base/lru.h"

namespace chordfs::fs {

inline constexpr Duration kAncestorsKnownFor = 1s;
/// A directory with this name and mode is sealed for the mounts of the CSI driver: nothing below it can be changed.
/// They notice it only in a ring with quotas, where they walk up anyway.
inline constexpr const char* kSealedName = ".deleted";
inline constexpr std::uint32_t kSealedMode = 05500;

Error in_read_only_directory();

class Ancestors {
 public:
  Ancestors(Client& client, MetadataStore& metadata, const InodeTable& inodes, std::size_t directories_max)
      : client_(client), metadata_(metadata), inodes_(inodes), known_(directories_max), parents_(directories_max) {}

  /// From now on neither quotas nor read-only directories apply.
  void ignore_limits() { has_limits_ = false; }
  void honour_seals() { honours_seals_ = true; }
  bool may_be_read_only() const { return may_be_mirrored() || may_be_sealed(); }
  /// This mount has moved the inode.
  void moved(Ino ino) { known_.erase(ino); }
  /// Walks that begin from now on use nothing that was asked for before.
  void forget() { ++generation_; }

  /// Returns the directory itself and those above it, as far as they have quotas.
  awaitable<Result<std::vector<Ino>>> with_quota(Ino dir);
  /// Fails with read_only at or below a sealed directory. What was removed leads there for as long as the trash has it.
  awaitable<Result<void>> check_unsealed(Ino ino);
  /// Fails with read_only there too, in a mirror, and for a file that has any name in a mirror.
  awaitable<Result<void>> check_writable(Ino ino);
  /// Does the same for an open file. It asks nothing that would recall another mount's write delegation.
  awaitable<Result<void>> check_writable(const wire::Attr& file);
  /// Returns the mirrors and demoted directories that have a name of the open file.
  awaitable<Result<std::vector<Ino>>> find_read_only(const wire::Attr& file);
  awaitable<Result<bool>> is_at_or_below(Ino dir, Ino ancestor);
  /// Returns true if a directory above the inode has snapshots, or a schedule for them.
  awaitable<Result<bool>> has_snapshots(Ino ino);

 private:
  struct Known {
    Ino parent = 0;         ///< 0: the chain ends here.
    Ino former_parent = 0;  ///< Of a removed inode.
    bool has_quota = false, is_read_only = false, is_sealed = false, has_snapshots = false, has_other_names = false;
    bool is_linked = false;
    Time asked{};
    std::uint64_t generation = 0;
  };
  /// The second one passes through removed inodes, and fails at a sealed directory.
  enum class Walk : std::uint8_t { plain, to_seal };
  bool may_be_mirrored() const { return has_limits_ && client_.has_mirrors(); }
  bool may_be_sealed() const { return honours_seals_ && client_.has_quotas(); }
  awaitable<Result<bool>> has_sealed_name(Ino dir, Ino parent);
  static Known known_of(const wire::Attr& attr);
  awaitable<Result<std::vector<Ino>>> select(Ino ino, bool Known::* wanted, Walk walk = Walk::plain);
  bool is_fresh(Time asked, std::uint64_t generation) const;
  awaitable<Result<std::vector<Ino>>> read_only_above_names(Ino file);

  /// These are the directories of a file with several names.
  struct Parents {
    std::set<Ino> dirs;
    Time asked{};
    std::uint64_t generation = 0;
  };

  Client& client_;
  MetadataStore& metadata_;
  const InodeTable& inodes_;
  Lru<Ino, Known> known_;
  Lru<Ino, Parents> parents_;
  std::uint64_t generation_ = 0;
  bool has_limits_ = true, honours_seals_ = false;
};

}  // namespace chordfs::fs
