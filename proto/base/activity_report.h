#pragma once
// What a program is busy with, as lines for its log. Pure: the caller says what time it is.

#include <string>
#include <vector>

#include "proto/base/activity.h"

namespace chordfs {

/// A call that lasts longer is logged without anybody asking.
inline constexpr Duration kCallIsLate = 10s;
/// So many tasks of one name have a line of their own, and so many calls that become late at once. The others are
/// counted: a line takes a look at everything that is under way, and that may be thousands of calls.
inline constexpr std::size_t kActivitiesShownEach = 10;

/// Every task that is under way: for how long, its name, and for whom it waits. First those that other programs wait
/// for, and of these the longest first.
std::vector<std::string> activity_report(const Activities& activities, Time now);

/// Returns ", which waits for …" with the waits of the oldest task of this name, or nothing if it has none.
std::string waits_of_task(const Activities& activities, std::string_view name, Time now);

/// The calls, of other programs and to others, that have become late since this was asked last. Each is told of once.
std::vector<std::string> late_calls(Activities& activities, Time now);

}  // namespace chordfs
