#include "fuse/fs/core/core.h"

#include <utility>

#include "proto/base/at_end.h"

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
      session(client, memos, inodes, errors, [this] { delegations.forget_all(); }),
      delegations({.client = client,
                   .tasks = tasks,
                   .memos = memos,
                   .outcomes = outcomes,
                   .records = delegated_records_,
                   .answers = answers,
                   .kernel_cache = kernel_cache,
                   .inodes = inodes,
                   .dirty = dirty,
                   .errors = errors,
                   .abandoned = abandoned,
                   .session = session,
                   .metadata = metadata}),
      metadata({.client = client,
                .memos = memos,
                .partitions = partitions,
                .answers = answers,
                .kernel_cache = kernel_cache,
                .dirty = dirty,
                .errors = errors,
                .abandoned = abandoned,
                .attrs = attrs,
                .session = session,
                .delegations = delegations},
               sizes.answer_bytes) {}

void Core::resume(std::string name) {
  session.resume(std::move(name));
  errors.inherit();
  delegations.resume();
}

awaitable<void> Core::drop_pages(Ino ino) {
  if (!inodes.has_kernel()) co_return;
  const AtEnd end([this, begun = mapped.drop_begins()] { mapped.drop_ends(begun); });
  co_await inodes.drop_pages(ino);
}

awaitable<void> Core::write_back_pages(Ino ino) {
  // FUSE tells of no mapping and has no request to write pages back, but the kernel does that before it drops them.
  co_await drop_pages(ino);
  // The drop does not wait long for a page that is not in the dirty data yet, as at the dirty limit.
  co_await mapped.wait_for(ino);
}

}  // namespace chordfs::fs
