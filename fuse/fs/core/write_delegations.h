#pragma once
// WriteDelegations tracks for which files this mount is the writer. A writer may acknowledge writes before it commits
// them, because the arc recalls the delegation before another mount sees the file.
// Owner: Core. Thread: the Runtime's.

#include "fuse/fs/cache/answers.h"
#include "fuse/fs/core/mount_session.h"

namespace chordfs::fs {

class WriteDelegations {
 public:
  WriteDelegations(Client& client, Answers& answers, const MountSession& session)
      : client_(client), answers_(answers), session_(session) {}

  /// A recall that arrives after this moment cancels what the request's answer grants.
  struct RequestStart {
    Answers::Asked clock = 0;
    Time at{};
    std::optional<std::uint64_t> recalls = {};
    std::uint64_t lease = 0;
  };
  /// For a file that is not open yet, the recall of a lease counts as well.
  RequestStart begin_request();
  RequestStart begin_request(const InodeState& inode);
  /// Learns from the answer to a change which mount is the file's writer now. No other change of the file's contents
  /// may be in flight.
  void note_writer(InodeState& inode, const wire::Attr& attr, RequestStart asked);
  bool may_write_behind(const InodeState& inode);

 private:
  Client& client_;
  Answers& answers_;
  const MountSession& session_;
};

}  // namespace chordfs::fs
