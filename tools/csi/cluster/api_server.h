#pragma once
// These functions call the Kubernetes API with the pod's service account. Each blocks for a few seconds at most.
// Errors: not_found, stale (a conflict with another writer), not_permitted, unreachable.

#include <boost/json/value.hpp>
#include <string>
#include <string_view>

#include "proto/base/result.h"

namespace chordfs::csi {

Result<boost::json::value> get_object(const std::string& path);
/// Applies a JSON merge patch (RFC 7386), and returns the changed object.
Result<boost::json::value> patch_object(const std::string& path, const boost::json::value& patch);

std::string own_namespace();

/// Returns the string at a JSON pointer (RFC 6901), or an empty one.
std::string string_at(const boost::json::value& object, std::string_view pointer);
/// Returns null if the text is no JSON.
boost::json::value parse_json(std::string_view text);

}  // namespace chordfs::csi
