#pragma once
// What a request asks for, in words for people who look into a running program. Pure.

#include <string>
#include <string_view>

#include "proto/wire/rpc.pb.h"

namespace chordfs::wire {

/// "put_block", as the kind is called in rpc.proto; lives as long as the program.
std::string_view name_of(Request::KindCase kind);
/// "put block", as the kind is called in rpc.proto.
std::string words_of(Request::KindCase kind);
/// What is asked for in the end, and what it is about, as far as it says so: "get inode, inode 17, arc 3".
std::string words_of(const Request& request);

}  // namespace chordfs::wire
