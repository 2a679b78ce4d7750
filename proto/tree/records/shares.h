#pragma once
// Shares: what each inode adds to the sum of its directory, and the record J with that sum. State keeps it right in the
// log entry that changes an inode; sums.h carries it up the tree. Pure; any thread.

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "proto/state/state_machine.h"
#include "proto/wire/posix/amount.h"

namespace chordfs::tree {

struct Share {
  std::uint64_t dir = 0;  ///< 0: it counts nowhere.
  std::uint64_t bytes = 0, files = 0;
  friend bool operator==(const Share&, const Share&) = default;
};
/// An inode with several names counts at one of them, and one without any nowhere.
Share share_of(const wire::Inode& inode);

inline constexpr std::size_t kAmountBytes = 16;
void append_amount(std::string& out, const wire::Amount& amount);
wire::Amount read_amount(std::string_view in);

/// What lies below a directory, as this arc knows it.
struct Sum {
  wire::Amount here;    ///< The shares of this arc's inodes.
  wire::Amount others;  ///< In the directory's own arc: what other arcs have told of theirs.
  wire::Amount total() const { return here + others; }
};
Sum load_sum(const Records& records, std::uint64_t dir);
/// Also notes that the directory has news.
void put_sum(MutableRecords& records, std::uint64_t dir, const Sum& sum);

/// Collects changes of shares, so that each directory's record is written once.
class SumChanges {
 public:
  void move(const Share& before, const Share& after);
  void write_to(MutableRecords& records) const;

 private:
  std::map<std::uint64_t, wire::Amount> by_directory_;
};

}  // namespace chordfs::tree
