#pragma once
// These functions read a layout as people type it, judge it for a ring, and show the choices. Thread: main's.

#include <boost/json/object.hpp>
#include <string>
#include <string_view>

#include "proto/cluster/safety.h"
#include "proto/overview/health.h"

namespace chordfs::cli {

/// Errors: invalid.
Result<Layout> parse_layout(std::string_view typed);
/// Errors: invalid if the ring cannot have the layout, and not_permitted if it can only with --force.
Result<void> check_layout(const Outlook& before, const Outlook& after);

/// Returns what the ring would store and survive with this map in the place of its own.
Outlook outlook_with(const RingLook& look, const ClusterMap& map);
Outlook outlook_with(const RingLook& look, Layout layout);

/// Prints on standard error what a change gives up in the classes that have data, if anything.
void warn_of_change(const RingLook& look, const ClusterMap& before, const ClusterMap& after);

/// Returns one line: the layout, and how far the conversion has come or what it waits for.
std::string conversion_text(const Health& health);
/// Returns a table of the layouts that the ring can have.
std::string layouts_text(const RingLook& look);
boost::json::object coding_json(const RingLook& look);

}  // namespace chordfs::cli
