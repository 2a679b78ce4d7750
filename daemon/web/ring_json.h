#pragma once
// The ring as its web page draws it: all of `chordfs status --json`, and what else the page shows. Pure.

#include <boost/json/object.hpp>

#include "proto/overview/health.h"

namespace chordfs {

/// The page draws so many pieces of the circle; of finer rings a piece stands for several arcs.
inline constexpr std::size_t kPiecesMax = 1024;

/// Besides the fields of to_json(Health):
/// store[node, version, arcs, copies, store_bytes, free_bytes, disk_bytes, requests, request_seconds] of the nodes that
/// answer, circle[leader, holders[], copies]: clockwise, nodes by their place in nodes[], leader −1: none, calls[what,
/// count, seconds] of all mounts together, mounts[name, calls, seconds, bytes_read, bytes_written, blocks_cached,
/// blocks_fetched], usable{bytes_total, bytes_free} as `df` shows them, history[minute (since 1970), calls, seconds,
/// bytes_read, bytes_written] of all mounts together.
boost::json::object ring_json(const RingLook& look, const Filling& filling);

}  // namespace chordfs
