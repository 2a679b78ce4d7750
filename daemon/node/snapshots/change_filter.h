#pragma once
// The index of changes lists names all over an arc. The leader drops those outside the directory and adds the paths of
// the others, which would cost a distant client several round trips for each directory and level.
// Thread: the Runtime's.

#include <map>
#include <memory>
#include <string>
#include <utility>

#include "proto/client/client.h"

namespace chordfs {

class ChangeFilter {
 public:
  /// If the time runs out, the page is emptied and its cursor stays, so that the client asks for it again and the work
  /// resumes. Names whose directory cannot be placed stay in the page, and the client looks at them.
  awaitable<void> filter(Client& client, ArcNumber arc, const wire::ListChanges& asked, wire::QueryAnswer& page,
                         Time until);

 private:
  struct Progress;

  /// The key is the arc and the serialized request.
  std::map<std::pair<ArcNumber, std::string>, std::shared_ptr<Progress>> unfinished_;
};

}  // namespace chordfs
