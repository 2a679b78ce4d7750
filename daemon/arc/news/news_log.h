#pragma once
// NewsLog: what administrators should hear of lost nodes and full disks. It goes to the log, and the last of it is kept
// for the node's web page. Owner: Arcs. Thread: the Runtime's. Limits: kNewsLinesMax lines.

#include <deque>
#include <string>

#include "proto/base/runtime.h"
#include "proto/wire/work.pb.h"

namespace chordfs {

inline constexpr std::size_t kNewsLinesMax = 20;

class NewsLog {
 public:
  explicit NewsLog(Runtime& runtime) : runtime_(runtime) {}

  void tell(bool warns, std::string text);
  void inform(std::string text) { tell(false, std::move(text)); }
  /// Somebody should do something.
  void warn(std::string text) { tell(true, std::move(text)); }
  /// Oldest first.
  const std::deque<wire::NodeWork::News>& lines() const { return lines_; }

 private:
  Runtime& runtime_;
  std::deque<wire::NodeWork::News> lines_;
};

}  // namespace chordfs
