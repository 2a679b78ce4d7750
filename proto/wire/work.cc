#include "proto/wire/work.h"

namespace chordfs::wire {

Timed to_wire(std::string_view what, const Latencies& latencies, Parts parts) {
  Timed timed;
  timed.set_what(std::string(what));
  timed.set_count(latencies.count());
  timed.set_microseconds(static_cast<std::uint64_t>(latencies.total() / 1us));
  if (parts == Parts::all) timed.mutable_took()->Add(latencies.parts().begin(), latencies.parts().end());
  return timed;
}

Duration mean(std::uint64_t count, std::uint64_t microseconds) {
  return count == 0 ? Duration() : std::chrono::microseconds(microseconds / count);
}

}  // namespace chordfs::wire
