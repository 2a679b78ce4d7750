#pragma once
// Quotas: keeps programs within the quotas of the directories above them. For each such directory the mount has an
// account: what the directory's arc has granted (proto/tree/lifetime/quotas.h), and what programs have used of that. A
// call is charged before it is done, and needs no message while the grant lasts. Only additions are charged. What is
// removed, written over or was never stored becomes room again when the mount sends what is unsent, lets the sums
// settle, and tells the arc that it holds less.
//
// A change of a file is charged the most that it can add according to the file's attributes. Only if the quota has no
// room for that is the file's map read, so that no call is refused for bytes that count already.
//
// Owner: FileSystem. Thread: the Runtime's.
// Errors: over_quota, once the directory is full or other mounts have not given room back within kQuotaWaitMax.

#include <map>
#include <memory>
#include <set>
#include <vector>

#include "fuse/fs/core/core.h"
#include "fuse/fs/data/write_behind.h"
#include "proto/base/range_set.h"
#include "proto/wire/posix/amount.h"

namespace chordfs::fs {

/// Longer than it takes until what a dead mount held is free.
inline constexpr Duration kQuotaWaitMax = 25s;

/// A change that replaces what a range of a file counts.
struct Replacement {
  RangeSet::Range range;
  /// These parts of the range count afterwards, and the rest becomes a hole. Preallocated bytes count in any case.
  std::vector<RangeSet::Range> filled;
  enum class Kind { write, append, other } kind = Kind::other;
};

/// Returns an upper bound of what the change adds to the file's usage, without a message.
std::uint64_t added_at_most(const InodeState& file, const Replacement& change);

class Quotas {
  struct Account;
  using Accounts = std::vector<std::shared_ptr<Account>>;

 public:
  /// Room for one call. It lives until the call has put what it adds among the unsent, or into the ring.
  class Charge {
   public:
    Charge() = default;
    Charge(Accounts accounts, wire::Amount amount, Ino file);
    Charge(Charge&& other) noexcept
        : accounts_(std::exchange(other.accounts_, {})), amount_(std::move(other.amount_)), file_(other.file_) {}
    ~Charge();

   private:
    Accounts accounts_;
    wire::Amount amount_;
    Ino file_ = 0;
  };

  struct MapHoles {
    RangeSet ranges;  ///< These bytes are neither committed nor preallocated.
    wire::Attr attr;
    std::optional<std::uint64_t> inline_bytes;  ///< This is set if the inode holds the file's data.
  };

  Quotas(Core& core, WriteBehind& writes) : core_(core), writes_(writes) {}

  /// Opens the accounts of an earlier process again, so that its grants are returned.
  void inherit();
  /// Gives back all that this mount holds.
  awaitable<void> stop();

  awaitable<Result<Charge>> charge_name(Ino dir);
  /// For `bytes` that will be held at `offset` of the file, or at its end.
  awaitable<Result<Charge>> charge_bytes(std::shared_ptr<InodeState> file, std::optional<std::uint64_t> offset,
                                         std::uint64_t bytes);
  awaitable<Result<Charge>> charge_change(std::shared_ptr<InodeState> file, Replacement change);
  /// Commits the file, and returns exactly what the change would add to its usage.
  awaitable<Result<std::uint64_t>> added_by(std::shared_ptr<InodeState> file, Replacement change);
  /// Reads from the arc which bytes of the range do not count yet.
  awaitable<Result<MapHoles>> read_holes(Ino ino, RangeSet::Range range);
  /// For a copy that replaces `range` of the file with `data` and with holes between.
  awaitable<Result<Charge>> charge_copy(std::shared_ptr<InodeState> file, RangeSet::Range range, RangeSet data);
  /// The inode, and all below it, will lie in `to`. `from`: where it lies; 0: it may count nowhere yet.
  awaitable<Result<Charge>> charge_move(Ino ino, Ino from, Ino to);
  /// A leader wants the accounts to look at their quotas.
  void recalled() { ++recalls_; }

 private:
  /// What to ask the arc for.
  struct Asking {
    wire::Amount needs;
    bool keeps_left = false;    ///< Programs go on with what is left meanwhile.
    bool settles_ring = false;  ///< What other mounts have removed counts too.
  };

  enum class Need { upper_bound, exact };

  awaitable<Result<Charge>> charge(std::vector<Ino> dirs, wire::Amount amount, Ino file, Need need = Need::exact);
  std::shared_ptr<Account> account_of(Ino dir);
  bool has_room(Account& account, const wire::Amount& amount) const;
  /// Returns true if the account was refused a moment ago, and the directory's sum still leaves no space for `amount`.
  awaitable<bool> is_still_full(Account& account, wire::Amount amount);
  awaitable<Result<void>> wait_for_room(std::shared_ptr<Account> account, wire::Amount amount);
  /// Asks the arc at most once, and does not wait for other mounts.
  awaitable<Result<void>> try_for_room(std::shared_ptr<Account> account, wire::Amount amount);
  /// The caller has the account's turn.
  awaitable<Result<wire::Grant>> ask(Account& account, Asking asking);
  /// Commits dirty data, and returns the files below the directory whose storage class does not take theirs.
  awaitable<Result<WriteBehind::StuckFiles>> send_all_below(Ino dir);
  awaitable<Result<void>> send_uncharged(Account& account);
  awaitable<Result<void>> settle(Account& account, bool whole_ring);
  awaitable<void> watch(std::shared_ptr<Account> account);
  /// False: the account is closed.
  awaitable<bool> look_after(Account& account);

  Core& core_;
  WriteBehind& writes_;
  std::map<Ino, std::shared_ptr<Account>> accounts_;
  std::uint64_t recalls_ = 0;
};

}  // namespace chordfs::fs
