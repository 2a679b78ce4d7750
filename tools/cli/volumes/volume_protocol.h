#pragma once
// answer_volume_request() speaks the volume plugin protocol of Docker, which Podman speaks too: each request is a POST
// of a JSON object to a path such as /VolumeDriver.Create. Thread: one; blocks as the VolumeStore does.

#include <string>
#include <string_view>

#include "tools/cli/volumes/volume_store.h"

namespace chordfs::cli {

struct VolumeReply {
  unsigned status = 0;  ///< This is the status code of HTTP.
  std::string body;
};

VolumeReply answer_volume_request(const VolumeStore& store, std::string_view path, std::string_view body);

}  // namespace chordfs::cli
