#pragma once
// History: what snapshots are made of. After Cut{n} the first change of each record of the filesystem keeps its old
// value under the key and n. So at cut s a key has its first old value with n ≥ s, and if there is none, today's.
// Queries run on RecordsAt as on any records. A block stays for as long as an old extent names it. trimming.h removes
// what no snapshot needs.
//
// Owner: one operation or query. Thread: the caller's. The records below outlive these views.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "proto/state/state_machine.h"
#include "proto/wire/tree.pb.h"

namespace chordfs::tree {

/// The record t.
struct History {
  std::uint64_t last_cut = 0;
  std::uint64_t old_values = 0;
  bool kept = false;  ///< False: there is no snapshot, and changes keep nothing.
};
inline constexpr std::size_t kHistoryBytes = 17;
History load_history(const Records& records);
void put_history(MutableRecords& records, const History& history);

/// `stale`: the arc has had this cut, or a later one.
wire::Answer make_cut(MutableRecords& records, const wire::Cut& operation);

/// Whether snapshots have records with such a key.
bool has_history(std::string_view key);
/// Returns true if old_value_key() or pin_key() may have made it.
bool is_old_value_key(std::string_view key);
bool is_pin_key(std::string_view key);
/// What the record was; nothing: there was none. `stored`: the value of an old_value_key().
std::optional<std::string_view> old_value_of(std::string_view stored);
/// The block that this old value names; empty: none.
std::string_view block_in_old_value(std::string_view key, std::string_view stored);
/// By a file or by a snapshot.
bool is_block_named(const Records& records, std::string_view block);

/// Records that keep the old value of what is changed, while there are snapshots.
class KeepingHistory final : public MutableRecords {
 public:
  explicit KeepingHistory(MutableRecords& below) : below_(below) {}

  std::optional<std::string> get(std::string_view key) const override { return below_.get(key); }
  void scan(std::string_view from, std::string_view to,
            const std::function<bool(std::string_view, std::string_view)>& visit) const override {
    below_.scan(from, to, visit);
  }
  void put(std::string_view key, std::string value) override;
  void erase(std::string_view key) override;

 private:
  void keep_old(std::string_view key);

  MutableRecords& below_;
  bool has_index_ = false;
  std::optional<History> history_;  ///< Once a record of the filesystem was changed.
};

/// The records of the filesystem as they were at a cut. Locks of transactions are left out: at a cut none that is
/// prepared will be committed.
class RecordsAt final : public Records {
 public:
  RecordsAt(const Records& today, std::uint64_t cut) : today_(today), cut_(cut) {}

  std::optional<std::string> get(std::string_view key) const override;
  /// Within the keys of one letter.
  void scan(std::string_view from, std::string_view to,
            const std::function<bool(std::string_view, std::string_view)>& visit) const override;

 private:
  const Records& today_;
  const std::uint64_t cut_;
};

}  // namespace chordfs::tree
