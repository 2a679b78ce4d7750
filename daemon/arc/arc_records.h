#pragma once
// The records of one arc as its state machine sees them: keys without the arc's prefix, checksums verified and removed,
// and over what is on disk the changes that the same plan has made before. Thread: the one that runs the disk's plan;
// no state is shared.

#include <exception>
#include <map>

#include "daemon/store/disk.h"
#include "proto/id/id.h"
#include "proto/state/state_machine.h"

namespace chordfs {

/// Changes of one plan, over all arcs it touches, by key on disk.
class Overlay {
 public:
  explicit Overlay(const RecordView& base) : base_(base) {}

  std::optional<std::string> get(const std::string& key) const;
  void scan(const std::string& from, const std::string& to,
            const std::function<bool(std::string_view, std::string_view)>& visit) const;
  void put(std::string key, std::string value) { changes_.insert_or_assign(std::move(key), std::move(value)); }
  void erase(std::string key) { changes_.insert_or_assign(std::move(key), std::nullopt); }
  Batch take();
  bool has_failed() const { return base_.has_failed(); }

 private:
  const RecordView& base_;
  std::map<std::string, std::optional<std::string>> changes_;
};

class ArcRecords : public MutableRecords {
 public:
  ArcRecords(ArcNumber arc, Overlay& overlay) : arc_(arc), overlay_(overlay) {}

  std::optional<std::string> get(std::string_view key) const override;
  void scan(std::string_view from, std::string_view to,
            const std::function<bool(std::string_view, std::string_view)>& visit) const override;
  void put(std::string_view key, std::string value) override;
  void erase(std::string_view key) override;

  /// Runs `work`, which must enclose every read. It is unwound at the first record that cannot be read, because the
  /// state machine would take that one for absent. Then this returns false, and the overlay must be thrown away.
  static bool guard(const auto& work) {
    try {
      work();
      return true;
    } catch (const Unreadable&) {
      return false;
    }
  }
  static Error checksum_error() { return {Errc::corrupt, "a record failed its checksum"}; }

 private:
  struct Unreadable : std::exception {};

  ArcNumber arc_;
  Overlay& overlay_;
};

}  // namespace chordfs
