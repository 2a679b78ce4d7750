#pragma once
// Every cap that two programs must agree on, in one place. Raising one is a change of protocol.

#include <cstddef>
#include <cstdint>

#include "proto/base/tunable.h"
#include "proto/wire/features.h"

namespace chordfs {

inline constexpr std::uint32_t kMagic = 0x43685246;  // "ChRF"
/// 1: blocks named at random. 2: directories in one arc. 3: Attr without no_xattrs. 4: transactions that
/// were begun in the log. 5: arcs without a level. From 6 on, each version is a level of features.h.
inline constexpr std::uint32_t kProtocolVersion = kLevelCurrent;
/// The oldest that is understood as well, until the ring's level is raised (FORMAT.md, "Versions").
inline constexpr std::uint32_t kProtocolVersionMin = 5;

inline constexpr std::size_t kFrameHeaderBytesMax = 4U << 20;
inline constexpr std::size_t kFramePayloadBytesMax = 5U << 20;

inline constexpr std::size_t kBlockBytesMax = 4U << 20;
inline constexpr std::size_t kBlockIdBytes = 24;  ///< proto/wire/block_id.h
/// Contents up to here live in the inode's record.
TUNABLE(std::size_t, kInlineBytesMax, 4096, 256);
/// An extent is loose while its bytes are in the arc's records, not in a block: one commit stores it. What it costs
/// there: its length, and kLooseExtentCost.
TUNABLE(std::size_t, kLooseExtentBytesMax, 20U << 10, 4096);
inline constexpr std::size_t kLooseExtentCost = 512;
/// Clients pack an inode's loose extents into a block when they cost more than this.
TUNABLE(std::size_t, kLooseMax, 512U << 10, 1024);

inline constexpr std::size_t kNameBytesMax = 255;
inline constexpr std::size_t kSymlinkBytesMax = 4095;
inline constexpr std::size_t kXattrNameBytesMax = 255;
inline constexpr std::size_t kXattrValueBytesMax = 65536;
inline constexpr std::size_t kXattrsBytesMax = 65536;  ///< All of one inode together, as ext4 with one block more.
inline constexpr std::uint32_t kLinksMax = 65000;
inline constexpr std::uint64_t kFileBytesMax = (std::uint64_t{1} << 63) - 1;

inline constexpr int kStepsPerPartMax = 128;  ///< Of a transaction, in one arc.
/// The same for what a mount has written behind (Part.quiet). A log entry costs as much as a hundred steps.
inline constexpr int kStepsBehindMax = 1024;
/// A transaction's number: the term of the leader that gave it, then these many bits that count.
inline constexpr int kTransactionBits = 40;

inline constexpr std::uint32_t kDirEntriesPerPageMax = 2000;
inline constexpr std::uint64_t kRootIno = 1;
inline constexpr int kReplicasMax = 7;
/// Ways from a directory up to the root are followed for so many levels.
inline constexpr int kLevelsMax = 10'000;

}  // namespace chordfs
