#pragma once
// SeldomRecords: an arc's records, for work that goes through many names or inodes. For each of them it asks for locks,
// of which most arcs have none at all. So after a few such questions one scan looks whether there are any.
// Owner: one operation or query. Thread: the caller's. `below` outlives it and does not change meanwhile.

#include <array>
#include <optional>
#include <string>
#include <string_view>

#include "proto/state/state_machine.h"

namespace chordfs::tree {

class SeldomRecords final : public Records {
 public:
  /// The scan costs about as much as these questions.
  static constexpr int kQuestionsFirst = 8;

  explicit SeldomRecords(const Records& below) : below_(below) {}

  std::optional<std::string> get(std::string_view key) const override;
  void scan(std::string_view from, std::string_view to,
            const std::function<bool(std::string_view, std::string_view)>& visit) const override;

 private:
  /// With these the keys of locks begin: those of transactions, and those of programs in both formats.
  static constexpr std::string_view kLetters = "LFH";
  struct Letter {
    int questions = 0;
    bool none = false;
  };
  bool has_none_like(std::string_view key) const;

  const Records& below_;
  mutable std::array<Letter, kLetters.size()> letters_;
};

}  // namespace chordfs::tree
