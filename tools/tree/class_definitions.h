#pragma once
// These functions create and change storage classes. Thread: the Runtime's.
// Errors: invalid, exists and not_found, each with what to do. Nothing is changed then.

#include <chrono>
#include <functional>
#include <optional>
#include <string>

#include "proto/overview/health.h"

namespace chordfs::cli {

/// What is absent stays as it is. A new class has all disks and the ring's number of replicas.
struct ClassChange {
  std::string subject;  ///< The name of the class.
  bool creates = false;
  std::optional<std::string> name = {}, disks = {};
  std::optional<Layout> layout = {};
  std::optional<std::uint32_t> replicas = {};
  std::optional<std::string> then = {};  ///< An empty name ends the ageing.
  std::optional<std::chrono::seconds> after = {};
};

/// This may refuse a change of disks or redundancy. For a new class `before` has the safety of the ring.
using ClassJudge = std::function<Result<void>(const Outlook& before, const Outlook& after)>;

struct DefinedClass {
  ClassNumber number = 0;
  wire::StorageClass definition;
};
awaitable<Result<DefinedClass>> define_class(RingClient& client, ClassChange change, ClassJudge judge);

/// Returns true if the nodes' roster has the class as it was defined.
bool is_in_force(const Health& health, const DefinedClass& defined);

}  // namespace chordfs::cli
