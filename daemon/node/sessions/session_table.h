#pragma once
// The SessionTable has all that a node knows of whether sessions live: when each has renewed its session, its leases,
// its locks and its open files, and what its home arc has said of it. This is soft state. A session without an entry
// has never been heard, which proves something only if the node has listened for long enough.
//
// Pure: time comes in. Owner: TreeService. Thread: the Runtime's. No reference to an entry survives a co_await.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <vector>

#include "daemon/node/shared/soft_state.h"
#include "proto/client/session/safety_timeouts.h"
#include "proto/wire/tree.pb.h"

namespace chordfs {

struct SessionEntry {
  static constexpr Time kNever = Time::min();

  /// Only the leader of the session's home knows this.
  struct Renewals {
    Time last = kNever;
    Time returned = kNever;               ///< Its last absence ended then.
    bool is_transient = false;            ///< The session is that of a command.
    std::map<ArcNumber, Time> open_arcs;  ///< When a renewal has last named each.

    void note(Time now, std::span<const ArcNumber> named = {});
    /// Returns for how long the session has been silent, counted from `listening_since` at the earliest.
    Duration silence(Time listening_since, Time now) const;
    /// Returns true if the session misses its renewals, or has within kSessionTtl.
    bool was_absent(Time now) const { return now >= last + kAbsentAfter || now < returned + kSessionTtl; }
  };

  /// The last answer of the session's home.
  struct Report {
    Time asked = kNever;
    bool is_open = true, is_silent = false, is_absent = true;
    std::set<ArcNumber> open_arcs = {};
    bool has_news = false;  ///< The answer may be outdated.

    bool denies_opens(ArcNumber arc) const { return !is_open || (!is_absent && !open_arcs.contains(arc)); }
  };

  /// This is known of the session in one arc, since this node has led that.
  struct InArc {
    bool is_verified = false;  ///< The home has said that it is open, so it may change things here.
    Time locks_renewed = kNever;
    Time opens_listed = kNever, opens_listed_before = kNever;  ///< The last two lists of its open files came then.
    Time doubted = kNever;                                     ///< The home was asked, because others waited.
    Time found_silent = kNever;                                ///< The home was asked, and said that it is silent.
    Time granted = kNever;                                     ///< It asked for a quota grant.

    void note_list_of_opens(Time now);
  };

  /// These are the requests to drain (wire::SessionState). Only the leader of the session's home knows them.
  class Drains {
   public:
    wire::QueryAnswer::Drain ask(std::uint64_t number);
    /// `drained` is as in wire::AssertOpens.
    void note_renewal(std::optional<std::uint64_t> drained);
    /// Returns the latest request, whose drain does for all earlier ones, or 0 if that is done.
    std::uint64_t wanted() const { return done_ < asked_.size() ? asked_.back() : 0; }

   private:
    std::vector<std::uint64_t> asked_;
    std::size_t done_ = 0;
    bool can_drain_ = true;
  };

  Renewals renewals;
  Drains drains;
  Report report;
  std::map<ArcNumber, InArc> arcs;
  Time probed = kNever;  ///< The home was asked in the background. Time::max() until it has answered.
  Time works_until{};
  Time lease_missed = kNever;  ///< A recall found it without a lease, and it has not renewed one since.
  Time flushing = kNever;      ///< It reported progress of some flush.
  Time held_up = kNever;       ///< One of its requests began to wait here for the check of its key.
  std::uint64_t low_water_mark = 0;
  Time mark_heard = kNever;

  InArc in(ArcNumber arc) const;
  /// Returns true if the session is known to have closed a file of the arc that it last named at that time. Only its
  /// own word or its end shows that, and never silence.
  bool has_closed(ArcNumber arc, Time named, Time now) const;
};

class SessionTable {
 public:
  /// Makes the entry if there is none, and keeps it from expiring.
  SessionEntry& update(Session session);
  /// Returns an empty entry for an unknown session.
  const SessionEntry& of(Session session) const;
  void for_each(const auto& visit) {
    for (auto& [session, slot] : slots_) visit(session, slot.entry);
  }

  /// Returns how many sessions were renewed here within kSessionTtl.
  std::size_t renewed_lately(Time now) const;
  void drop(ArcNumber arc);

  /// How long an entry stays without an update.
  struct Retention {
    Duration renewed;  ///< Forgetting a renewal of a mount or of locks would make its silence seem longer.
    Duration other;
  };
  void expire(Time now, Retention retention);

 private:
  struct Slot {
    SessionEntry entry;
    Time updated = Time::max();  ///< expire() fills in the time, which saves requests a look at the clock.
  };

  std::map<Session, Slot> slots_;
};

}  // namespace chordfs
