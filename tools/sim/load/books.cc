#include "tools/sim/load/books.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "proto/client/whole_ring.h"
#include "proto/snapshots/catalog.h"
#include "proto/snapshots/tree_diff.h"
#include "proto/wire/posix/amount.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/posix/preallocation.h"

namespace chordfs {

awaitable<Result<std::vector<std::string>>> wrong_sums(Client& client, const FoundTree& tree) {
  CO_TRY_VOID(co_await settle_sums(client));
  std::vector<std::string> wrong;
  std::map<Ino, wire::Attr> attrs;
  for (const auto& [ino, node] : tree.nodes) {
    // Asked anew: an inode may have learnt its name since the tree was read.
    wire::Query query;
    query.mutable_get_inode()->set_ino(ino);
    CO_TRY(const auto answer, co_await client.query(client.arc_of_ino(ino), std::move(query)));
    const auto& attr = attrs[ino] = answer.inode().attr();
    const auto is_first = [&](const auto& name) {
      return attr.has_name_hash() && name.first == attr.parent() && name_hash(name.second) == attr.name_hash();
    };
    if (ino != kRootIno && std::ranges::none_of(node.names, is_first))
      wrong.push_back(fmt::format("R4: inode {:x} knows none of its names", ino));
  }
  if (!wrong.empty()) co_return wrong;
  std::map<Ino, wire::Amount> counted;
  for (const auto& [ino, attr] : attrs)
    for (auto at = ino; at != kRootIno;) {
      at = attrs.at(at).parent();
      counted[at] = counted[at] + wire::amount_of(used_bytes(attr), 1);
    }
  for (const auto& [ino, attr] : attrs) {
    if (attr.type() != wire::FILE_DIRECTORY) continue;
    CO_TRY(const auto answer, co_await read_sum(client, ino));
    if (const auto& count = counted[ino]; answer.sum() != count)
      wrong.push_back(fmt::format("R4: the sum of directory {:x} is {} bytes in {} files, a count finds {} in {}", ino,
                                  answer.sum().bytes(), answer.sum().files(), count.bytes(), count.files()));
  }
  co_return wrong;
}

awaitable<Result<std::string>> left_over(Client& client, const FoundTree& found, Expected expected) {
  std::map<ArcNumber, std::size_t> named;
  for (const auto& [ino, node] : found.nodes) ++named[client.arc_of_ino(ino)];
  std::string left;
  for (ArcNumber arc = 0; arc < client.arcs().count(); ++arc) {
    wire::Query transactions, outbox, usage, sessions;
    transactions.mutable_list_transactions();
    outbox.mutable_list_outbox()->set_entries_max(100);
    usage.mutable_arc_usage();
    sessions.mutable_list_sessions();
    CO_TRY(auto under_way, co_await client.query(arc, std::move(transactions)));
    CO_TRY(auto chores, co_await client.query(arc, std::move(outbox)));
    CO_TRY(auto inodes, co_await client.query(arc, std::move(usage)));
    CO_TRY(auto open, co_await client.query(arc, std::move(sessions)));
    if (under_way.coordinated_size() > 0)
      left += fmt::format(" arc {}: {} transactions", arc, under_way.coordinated_size());
    if (under_way.intents_size() > 0) left += fmt::format(" arc {}: {} intents", arc, under_way.intents_size());
    if (chores.outbox_size() > 0)
      left += fmt::format(" arc {}: {} orphans or blocks to delete", arc, chores.outbox_size());
    // Those of other arcs' sessions are fenced when somebody looks again; those opened here must be closed.
    auto silent = std::ranges::count_if(open.sessions(), [&](auto session) {
      return client.arc_of_ino(session) == arc && session != client.last_session();
    });
    if (silent > 0 && expected.no_other_sessions) left += fmt::format(" arc {}: {} open sessions", arc, silent);
    if (const auto kept = still_kept(inodes); !kept.empty()) left += fmt::format(" arc {}:{}", arc, kept);
    if (!inodes.walked() && expected.names_known)
      left += fmt::format(" arc {}: its inodes do not know their names", arc);
    if (inodes.inodes() != named[arc])
      left += fmt::format(" arc {}: {} inodes, {} with a name", arc, inodes.inodes(), named[arc]);
  }
  co_return left;
}

awaitable<Result<void>> remove_entry(FileSystem& files, Ino dir, std::string name, wire::FileType type) {
  return type == wire::FILE_DIRECTORY ? files.remove_directory(dir, std::move(name))
                                      : files.unlink(dir, std::move(name));
}

awaitable<Result<void>> remove_below(FileSystem& files, Ino dir) {
  for (;;) {
    CO_TRY(const auto entries, co_await files.read_directory(dir, 0, kDirEntriesPerPageMax, false));
    if (entries.empty()) co_return Result<void>();
    for (const auto& entry : entries) {
      if (entry.type == wire::FILE_DIRECTORY) CO_TRY_VOID(co_await remove_below(files, entry.ino));
      CO_TRY_VOID(co_await remove_entry(files, dir, entry.name, entry.type));
    }
  }
}

awaitable<Result<std::string>> check_diff(Client& client, std::uint64_t dir, std::uint64_t choice) {
  CO_TRY(const auto snapshots, co_await list_snapshots(client, dir));
  if (snapshots.size() < 2) co_return std::string();
  const auto choose = [&](std::size_t count) { return std::exchange(choice, choice / count) % count; };
  const auto first = choose(snapshots.size()), second = (first + 1 + choose(snapshots.size() - 1)) % snapshots.size();
  const auto mode = choose(3);
  DiffOptions options{dir, snapshots[first].cut(), snapshots[second].cut(), mode == 1, mode == 2};
  const auto indexed = co_await diff_trees(client, options);
  options.walks = true;
  const auto walked = co_await diff_trees(client, options);
  // A schedule may have removed one of them meanwhile.
  if (indexed.code() == Errc::bad_handle || walked.code() == Errc::bad_handle) co_return std::string();
  CO_TRY_VOID(indexed);
  CO_TRY_VOID(walked);
  const auto [one, other] = std::ranges::mismatch(*indexed, *walked);
  if (one == indexed->end() && other == walked->end()) co_return std::string();
  co_return fmt::format("R9: the diff of cuts {} and {} in mode {} has '{}' where a walk has '{}'", options.older,
                        options.newer, mode, one == indexed->end() ? "" : one->path,
                        other == walked->end() ? "" : other->path);
}

awaitable<Result<void>> remove_all_snapshots(RingClient& client) {
  CO_TRY(auto schedules, co_await list_schedules(client));
  for (auto& schedule : schedules) {
    schedule.clear_every_seconds();
    CO_TRY_VOID(co_await set_schedule(client, schedule));
  }
  for (wire::SnapshotQuery query;;) {
    query.mutable_list();
    CO_TRY(const auto page, co_await query_snapshots(client, query));
    if (page.snapshots().empty()) co_return Result<void>();
    for (const auto& snapshot : page.snapshots()) CO_TRY_VOID(co_await remove_snapshot(client, snapshot));
  }
}

awaitable<Result<void>> empty_trash(RingClient& client) {
  CO_TRY_VOID(co_await change_settings(client, [](wire::RingSettings& settings) {
    settings.set_keep_deleted_seconds(0);
    return Result<void>();
  }));
  co_return Result<void>();
}

std::string still_kept(const wire::QueryAnswer& usage) {
  std::string kept;
  if (usage.trash().has_oldest() || usage.trash().inodes() > 0 || usage.trash().bytes() > 0)
    kept += fmt::format(" R2: names or {} inodes in the trash", usage.trash().inodes());
  if (usage.keeps_history() || usage.old_values() > 0) kept += fmt::format(" R8: {} old values", usage.old_values());
  if (usage.has_pins()) kept += " R8: pins of old values";
  return kept;
}

}  // namespace chordfs
