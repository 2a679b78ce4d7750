#pragma once
// The note about a data directory, kept outside of it: which ring was served from there, and who else was in that ring.
// An empty directory is a new node's, or one whose disk is not mounted, is broken or was emptied by mistake; only the
// note tells which. It counts no more once the directory around the data directory was deleted, too: then the place is
// new.
//
// Owner: main. Thread: any; blocking. Errors: io_error, disk_full, corrupt (the note is damaged); each says what to do.
// Limits: kNotesMax notes of one folder; the one not written for longest goes first.

#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "proto/id/id.h"
#include "proto/rpc/transport.h"

namespace chordfs {

/// Of that many one is read at a start, and a machine has a handful: the rest is of tests with ever new directories.
inline constexpr std::size_t kNotesMax = 1000;
/// Peers that a note remembers.
inline constexpr std::size_t kNotedPeersMax = 16;

/// What was served from a data directory.
struct Served {
  Uuid ring;
  std::vector<Endpoint> peers = {};
  bool left = false;                         ///< The node has left that ring for good.
  std::vector<std::string> disks = {};       ///< The further disks in use.
  std::vector<std::string> lost_disks = {};  ///< Those that have failed or were forgotten.
  friend bool operator==(const Served&, const Served&) = default;
};

/// What a note says today.
struct Noted {
  Served served;
  std::string at = {};           ///< When it was last written, for people.
  std::string not_mounted = {};  ///< The mount point of the directory's disk, if nothing is mounted there now.
};

class IdentityNote {
 public:
  /// Of the directory `data`, in the folder `notes`. Neither needs to exist.
  IdentityNote(const std::filesystem::path& notes, const std::filesystem::path& data);

  Result<std::optional<Noted>> read() const;
  /// Whole or as before at every moment. `data` exists.
  Result<void> write(const Served& served) const;

  /// Keeps this node from starting on this machine, because `chordfs recover` has given it up.
  Result<void> fence(const Uuid& node) const;
  Result<void> check_not_fenced(const Uuid& node) const;

 private:
  std::filesystem::path notes_, data_, file_;
};

}  // namespace chordfs
