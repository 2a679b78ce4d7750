#include "fuse/fs/core/write_delegations.h"

#include "proto/client/leases.h"

namespace chordfs::fs {

WriteDelegations::RequestStart WriteDelegations::begin_request() {
  return {answers_.asking(), client_.runtime().now()};
}

WriteDelegations::RequestStart WriteDelegations::begin_request(const InodeState& inode) {
  return {.at = client_.runtime().now(),
          .recalls = inode.writer.recalls_ever(),
          .lease = client_.lease_stamp(client_.arc_of_ino(inode.ino))};
}

void WriteDelegations::note_writer(InodeState& inode, const wire::Attr& attr, RequestStart asked) {
  const bool ours =
      attr.writer() != 0 && attr.writer() == client_.last_session() && !session_.has_expired(session_.number());
  const bool recalled =
      inode.writer.is_recalled() || (asked.recalls ? *asked.recalls != inode.writer.recalls_ever()
                                                   : answers_.forgotten_since(inode.ino, asked.clock));
  // If the lease may have lapsed while the answer was on its way, the arc may have named another writer since, without
  // this mount hearing of it.
  const bool late =
      client_.runtime().now() > asked.at + kLeaseFor && !client_.holds(client_.arc_of_ino(inode.ino), asked.lease);
  // A repeated request gets its first answer, although a later change may have ended the delegation.
  const bool is_outdated = attr.version() < inode.attr.version();
  const bool hears = ours && !recalled && !late && !is_outdated;
  inode.writer.named(ours ? std::optional(attr.written_as()) : std::nullopt,
                     hears ? client_.lease_stamp(client_.arc_of_ino(inode.ino)) : 0);
}

bool WriteDelegations::may_write_behind(const InodeState& inode) {
  if (!client_.leases()) return true;
  return client_.holds(client_.arc_of_ino(inode.ino), inode.writer.lease());
}

}  // namespace chordfs::fs
