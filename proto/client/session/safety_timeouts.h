#pragma once
// The timeouts on which leases, delegations, locks and open files rest, and the inequalities that make them safe.
// Mounts and nodes of different versions rely on the same values, so changing one is a change of protocol.

#include "proto/base/clock.h"
#include "proto/wire/settings.h"

namespace chordfs {

// ---- Leases ----

/// A mount uses a lease for so long from when it sent the renewal.
inline constexpr Duration kLeaseFor = 500ms;
/// A leader honours it for so long from when the renewal came.
inline constexpr Duration kLeaseHold = 800ms;
/// How long a node keeps a renewal while nothing is recalled.
inline constexpr Duration kLeaseRound = 200ms;
static_assert(kLeaseFor / 0.8 <= kLeaseHold / 1.25, "a mount with a slow clock stops before a leader with a fast one");
static_assert(2 * kLeaseRound < kLeaseFor, "a lease lasts until the reply to the next renewal");

// ---- Recalls ----

/// How long a recall waits for a holder without a lease, which may have to find a new leader.
inline constexpr Duration kWriterGrace = 2s;
/// How long a recall waits for a holder that renews its leases, but reports no progress of its flush.
inline constexpr Duration kFlushStallMax = 10s;
/// After so long without progress a mount answers a recall although it has dirty data.
inline constexpr Duration kFlushAbandonedAfter = kFlushStallMax + 2s;
/// A mount reports each step of a flush for so long.
inline constexpr Duration kProgressReportedFor = 2s;
static_assert(kLeaseHold < kWriterGrace && kWriterGrace < kFlushStallMax);
static_assert(kFlushStallMax + kLeaseHold < kFlushAbandonedAfter, "the leader gives up first");
static_assert(2 * kLeaseHold < kProgressReportedFor, "a lost renewal hides no progress");

// ---- Sessions, locks and open files ----

inline constexpr Duration kSessionRenewEvery = 3s;
/// A mount that is not heard for so long has missed two renewals.
inline constexpr Duration kAbsentAfter = 2 * kSessionRenewEvery + 1s;
/// A session that is not heard for so long is silent. An open file counts for at least so long after it was named.
inline constexpr Duration kSessionTtl = 12s;
/// Renewed so lately, a session cannot have been closed; afterwards it may have been.
inline constexpr Duration kSessionSureFor = kSessionTtl - 3s;
/// A renewal over a broken link has timed out, and has found a relay, within so long.
inline constexpr Duration kRelayFoundWithin = 3s;
/// How long an inode that has lost its last name stays, though no session has said that it has it open: kernels may
/// refer to it (a working directory, a bind mount), and their mounts look for that every few seconds.
inline constexpr Duration kOrphanGrace = 10s;
static_assert(kSessionSureFor < kSessionTtl && kSessionTtl <= kLockTimeout, "a mount doubts a lock before it loses it");
static_assert(kSessionRenewEvery + kRelayFoundWithin < kAbsentAfter, "a relayed renewal is in time");
static_assert(kAbsentAfter + kSessionRenewEvery < kSessionTtl,
              "a session that is not absent has sent a renewal after it opened a file that is kSessionTtl old");
static_assert(2 * kSessionRenewEvery + kRelayFoundWithin < kOrphanGrace,
              "an open orphan is named twice before it is due");

}  // namespace chordfs
