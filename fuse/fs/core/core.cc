#include "fuse/fs/core/core.h"

#include <utility>

namespace chordfs::fs {

Core::Core(Client& ring_client, CacheSizes cache_sizes, Memos& mount_memos)
    : client(ring_client),
      sizes(cache_sizes),
      memos(mount_memos),
      tasks(client.runtime()),
      inodes(sizes.versions),
      names(sizes.names),
      partitions(client),
      delegated_records_(client, sizes.delegated_bytes, [this](Ino ino) { return inodes.contains(ino); }),
      answers(client, delegated_records_, sizes.answer_bytes),
      session(client, memos, inodes, dirty, [this] { delegations.forget_all(); }),
      delegations({.client = client,
                   .tasks = tasks,
                   .memos = memos,
                   .outcomes = outcomes,
                   .records = delegated_records_,
                   .answers = answers,
                   .believed = believed,
                   .inodes = inodes,
                   .dirty = dirty,
                   .losses = losses,
                   .session = session,
                   .metadata = metadata}),
      metadata({.client = client,
                .memos = memos,
                .partitions = partitions,
                .answers = answers,
                .believed = believed,
                .dirty = dirty,
                .attrs = attrs,
                .session = session,
                .delegations = delegations},
               sizes.answer_bytes) {}

void Core::report_loss(const InodeState& inode, const Error& why) {
  losses.add({inode.ino}, {}, why);
  const auto error = why.code == Errc::unavailable ? Error{Errc::io_error, why.context} : why;
  // Any close of a handle takes that handle's error, also the close in a child process that ignores it.
  if (inode.failures.has_lost_data() || !inode.writing.unsent().empty()) delegations.fail_next_sync(inode.ino, error);
  if (inode.attr.parent() != 0) delegations.fail_next_sync(inode.attr.parent(), error);
}

void Core::resume(std::string name) {
  session.resume(std::move(name));
  delegations.resume();
}

}  // namespace chordfs::fs
