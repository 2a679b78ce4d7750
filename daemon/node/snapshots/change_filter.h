#pragma once
// The index of changes lists names all over an arc. The leader drops those outside the directory and adds the paths of
// the others, which would cost a distant client several round trips for each directory and level.
// Thread: the Runtime's.

#include "proto/client/client.h"

namespace chordfs {

/// Names whose directory cannot be placed in time stay in the page, and the client looks at them.
awaitable<void> filter_changes(Client& client, const wire::ListChanges& asked, wire::QueryAnswer& page, Time until);

}  // namespace chordfs
