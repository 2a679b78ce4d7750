#pragma once
// The page that a node shows: page.html, put into the program when that is built.

#include <string>
#include <string_view>

namespace chordfs {

extern const std::string_view kPage;

/// The Content-Security-Policy that lets a browser run the one script and use the one style that stand in this page,
/// and nothing else. Pure.
std::string policy_of(std::string_view page);

}  // namespace chordfs
