#pragma once
// These functions read a layout as people type it, judge it for a ring, and show the choices. Pure; any thread.

#include <boost/json/object.hpp>
#include <string>
#include <string_view>

#include "proto/overview/health.h"
#include "proto/overview/layouts.h"

namespace chordfs::cli {

/// Errors: invalid.
Result<Layout> parse_layout(std::string_view typed);
/// Errors: invalid if the ring cannot have the layout, and not_permitted if it can only with --force.
Result<void> check_layout(const LayoutOutlook& outlook, int replicas);

/// Returns one line: the layout, and how far the conversion has come or what it waits for.
std::string conversion_text(const Health& health);
/// Returns a table of the layouts that the ring can have.
std::string layouts_text(const RingLook& look);
boost::json::object coding_json(const RingLook& look);

}  // namespace chordfs::cli
