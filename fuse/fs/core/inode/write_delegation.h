#pragma once
// WriteDelegation tracks whether this mount holds a file's write delegation, and so may cache its programs' writes
// until another mount asks for the file. It is pure: Core and Coherence pass in the time and what the arc says. Owner:
// InodeState. Thread: the Runtime's.

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "proto/base/runtime.h"

namespace chordfs::fs {

/// After a pause of this length a program's burst of writes is over.
inline constexpr Duration kWriterIdleAfter = 2ms;
/// A handover costs far more if it has to store blocks, so a program with large writes may pause for longer.
inline constexpr Duration kBulkWriterIdleAfter = 10ms;

class WriteDelegation {
 public:
  /// The arc has named the file's writer. `since`: if that is this mount, the file's version when it became the writer.
  /// `lease`: the stamp of the lease under which this mount hears when another one wants the file; 0: it might not
  /// hear.
  void named(std::optional<std::uint64_t> since, std::uint64_t lease) {
    since_ = since.value_or(0);
    lease_ = since && recalls_ == 0 ? lease : 0;
  }
  /// The version as of which this mount is the writer; 0: it is not, or does not know.
  std::uint64_t since() const { return since_; }
  /// This mount is no longer the writer. Returns since(), with which the arc can be told.
  std::uint64_t end() { return std::exchange(since_, 0); }

  /// What is written from now on is committed before programs are told that it is written.
  void stop_keeping() { lease_ = 0; }
  /// The stamp of the lease under which writes may be kept here. 0: they may not.
  std::uint64_t lease() const { return lease_; }

  /// Another mount asks for the file. Nothing more is kept until what there is was given back.
  void recalled() {
    note_contention();
    stop_keeping();
    ++recalls_;
    ++recalls_ever_;
  }
  std::uint64_t recalls_ever() const { return recalls_ever_; }
  void given_back() { --recalls_; }
  bool is_recalled() const { return recalls_ > 0; }

  void write_begins(Time now) {
    is_burst_ = !is_idle(now);
    ++writes_;
  }
  void write_ends(Time now) {
    --writes_;
    last_write_ = now;
  }
  bool is_idle(Time now, Duration pause = kWriterIdleAfter) const { return writes_ == 0 && now >= last_write_ + pause; }
  /// A write was acknowledged without a commit.
  void note_cached_write() { has_paid_ = true; }
  /// The delegation ends because of another mount. If it has saved no commit, the next ones do not ask for it.
  void note_contention() {
    constexpr int kBackoffMax = 63;
    if (lease_ == 0) return;
    backoff_ = std::exchange(has_paid_, false) ? 0 : std::min(2 * backoff_ + 1, kBackoffMax);
    commits_to_skip_ = backoff_;
  }

  /// What is unsent was written in this session, which has expired.
  void written_in(std::uint64_t session) { former_ = former_ != 0 ? former_ : session; }
  /// That session; 0: the present one has committed since, or nothing was unsent.
  std::uint64_t former() const { return former_; }
  void nothing_unsent() { former_ = 0; }

  void committed() {
    committed_ = true;
    former_ = 0;
    commits_to_skip_ -= commits_to_skip_ > 0 ? 1 : 0;
  }
  /// Whether a commit asks that this mount becomes, or stays, the writer. The first commit does not: many programs
  /// write once and close, and the arc would have to ask this mount before others could read the file.
  bool may_go_on() const { return since_ != 0 ? recalls_ == 0 : committed_ && (is_burst_ || commits_to_skip_ == 0); }

 private:
  std::uint64_t since_ = 0;
  std::uint64_t lease_ = 0;
  std::uint64_t former_ = 0;
  int recalls_ = 0;         ///< That are being answered.
  bool committed_ = false;  ///< Since the file was opened here.
  std::uint64_t recalls_ever_ = 0;
  int writes_ = 0;  ///< So many are in progress.
  Time last_write_ = Time::min();
  bool is_burst_ = false, has_paid_ = false;
  int backoff_ = 0, commits_to_skip_ = 0;
};

}  // namespace chordfs::fs
