#include "proto/client/whole_ring.h"

#include <algorithm>
#include <set>

#include "proto/base/at_once.h"
#include "proto/base/tunable.h"
#include "proto/client/directory_reader.h"
#include "proto/wire/block_id.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/settings.h"
#include "proto/wire/steps.h"
#include "proto/wire/storage_class.h"

namespace chordfs {

namespace {
constexpr std::size_t kArcsAskedAtOnce = 32;
/// One answer speaks for many arcs in a small ring, so the first questions are few.
constexpr std::size_t kLeadersAskedFirst = 4;
constexpr int kSettingsAttempts = 50;

awaitable<Result<wire::Inode>> read_inode(Client& client, std::uint64_t ino) {
  wire::Query query;
  query.mutable_get_inode()->set_ino(ino);
  CO_TRY(auto answer, co_await client.query(client.arc_of_ino(ino), std::move(query)));
  co_return std::move(*answer.mutable_inode());
}
}  // namespace

awaitable<Result<std::shared_ptr<const PlacementTable>>> fetch_table(Client& client, TableId id) {
  wire::Query query;
  query.mutable_get_placement()->set_storage_class(id.storage_class());
  const auto answer = co_await client.query(id.arc(), std::move(query), feature::kPlacement);
  if (!answer && answer.code() != Errc::not_supported) co_return answer.error();
  if (!answer || !answer->has_placement()) co_return nullptr;
  CO_TRY(auto table, PlacementTable::parse(answer->placement()));
  co_return std::make_shared<const PlacementTable>(std::move(table));
}

template <class Answer>
static Result<Answer> unless_refused(Result<Answer> answer) {
  if (answer && answer->error() != 0) return Error{static_cast<Errc>(answer->error()), answer->context()};
  return answer;
}

Result<wire::Answer> accepted(Result<wire::Answer> answer) {
  return unless_refused(std::move(answer));
}

Result<wire::QueryAnswer> accepted(Result<wire::QueryAnswer> answer) {
  return unless_refused(std::move(answer));
}

// ---- Settings ----

awaitable<Result<wire::RingSettings>> read_settings(Client& client) {
  wire::Query query;
  query.mutable_get_settings();
  CO_TRY(auto answer, co_await client.query(0, std::move(query), feature::kAccounting));
  co_return std::move(*answer.mutable_settings());
}

awaitable<Result<wire::RingSettings>> change_settings(RingClient& client,
                                                      std::function<Result<void>(wire::RingSettings&)> change) {
  for (int attempt = 0; attempt < kSettingsAttempts; ++attempt) {
    CO_TRY(auto before, co_await read_settings(client));
    wire::Operation operation;
    auto& wanted = *operation.mutable_put_settings()->mutable_settings() = before;
    CO_TRY_VOID(change(wanted));
    CO_TRY_VOID(check_settings(wanted));
    CO_TRY_VOID(check_classes(wanted.classes()));
    if (wanted.SerializeAsString() == before.SerializeAsString()) co_return before;
    auto answer = accepted(co_await client.operate(0, std::move(operation)));
    if (answer) co_return std::move(*answer->mutable_settings());
    if (answer.code() != Errc::stale) co_return answer.error();
  }
  co_return Error{Errc::busy, "other commands keep changing the ring's settings: try again"};
}

awaitable<Result<void>> require_feature(Client& client, Feature feature) {
  CO_TRY(const auto level, co_await client.level_of(0));
  if (!supports(level, feature)) co_return needs_upgrade();
  co_return Result<void>();
}

awaitable<Result<StorageClasses>> read_classes(Client& client) {
  CO_TRY(auto settings, co_await read_settings(client));
  wire::Query query;
  query.mutable_get_roster();
  CO_TRY(const auto answer, co_await client.query(0, std::move(query), feature::kPlacement));
  auto classes = std::move(*settings.mutable_classes());
  append_missing(classes, answer.roster().classes());
  for (auto& one : classes) one.clear_has_data();
  extend_classes(classes, 1);
  co_return classes;
}

awaitable<Result<Members>> list_members(RingClient& client) {
  Members all;
  for (std::string after;;) {
    wire::Query query;
    query.mutable_list_members()->set_after(after);
    CO_TRY(auto page, co_await client.query(0, std::move(query)));
    for (auto& invite : *page.mutable_invites()) all.invites.push_back(std::move(invite));
    for (auto& member : *page.mutable_members()) all.members.push_back(std::move(member));
    if (page.end() || all.members.empty()) co_return all;
    after = all.members.back().key();
  }
}

awaitable<Result<void>> ask_for_verify(RingClient& client) {
  CO_TRY_VOID(co_await require_feature(client, feature::kMaintenance));
  CO_TRY_VOID(co_await change_settings(client, [](wire::RingSettings& settings) {
    settings.set_needs_verify(true);
    return Result<void>();
  }));
  co_return Result<void>();
}

awaitable<Result<void>> note_verify(RingClient& client, std::uint64_t lost_blocks, bool is_complete) {
  CO_TRY_VOID(co_await change_settings(client, [&](wire::RingSettings& settings) {
    if (!settings.needs_verify() && settings.lost_blocks() == 0) return Result<void>();
    settings.set_lost_blocks(is_complete ? lost_blocks : std::max(lost_blocks, settings.lost_blocks()));
    settings.set_needs_verify(settings.needs_verify() && !is_complete);
    return Result<void>();
  }));
  co_return Result<void>();
}

// ---- All arcs ----

namespace {
TUNABLE(int, kBlocksPerQuery, 1000, 2);
}  // namespace

awaitable<Result<std::set<std::string>>> named_among(Client& client, std::vector<std::string> blocks,
                                                     OtherBlocks others) {
  std::ranges::sort(blocks);
  std::vector<std::pair<ArcNumber, wire::Query>> queries;
  for (auto& block : blocks) {
    const auto arc = client.arc_of_ino(ino_of_block(block));
    if (arc >= client.arcs().count()) continue;
    if (queries.empty() || queries.back().first != arc ||
        queries.back().second.find_garbage().blocks_size() == kBlocksPerQuery) {
      auto& find = *queries.emplace_back(arc, wire::Query()).second.mutable_find_garbage();
      find.set_only_named(others == OtherBlocks::stay);
      find.set_proposed(others == OtherBlocks::die);
    }
    queries.back().second.mutable_find_garbage()->add_blocks(std::move(block));
  }
  std::set<std::string> named;
  const auto ask = [&](std::size_t i) -> awaitable<Result<void>> {
    CO_TRY(const auto answer, co_await client.query(queries[i].first, std::move(queries[i].second)));
    named.insert(answer.named().begin(), answer.named().end());
    co_return Result<void>();
  };
  CO_TRY_VOID(co_await at_once(client.runtime(), queries.size(), kArcsAskedAtOnce, ask));
  co_return named;
}

awaitable<Result<std::vector<wire::QueryAnswer>>> ask_all_arcs(Client& client, wire::Query query) {
  std::vector<wire::QueryAnswer> answers(client.arcs().count());
  CO_TRY_VOID(co_await at_once(client.runtime(), answers.size(), kArcsAskedAtOnce,
                               [&](std::size_t arc) -> awaitable<Result<void>> {
                                 CO_TRY(answers[arc], co_await client.query(static_cast<ArcNumber>(arc), query));
                                 co_return Result<void>();
                               }));
  co_return answers;
}

awaitable<Result<std::vector<wire::QueryAnswer>>> ask_all_leaders(Client& client, wire::Query query, Feature needed) {
  std::vector<wire::QueryAnswer> answers;
  std::set<ArcNumber> left;
  for (ArcNumber arc = 0; arc < client.arcs().count(); ++arc) left.insert(arc);
  for (auto width = kLeadersAskedFirst; !left.empty(); width = std::min(2 * width, kArcsAskedAtOnce)) {
    // Neighbouring arcs mostly have one leader, so those that are asked lie far apart.
    const std::vector<ArcNumber> arcs(left.begin(), left.end());
    const auto count = std::min(width, arcs.size());
    CO_TRY_VOID(co_await at_once(client.runtime(), count, count, [&](std::size_t i) -> awaitable<Result<void>> {
      const auto asked = arcs[i * arcs.size() / count];
      CO_TRY(auto answer, co_await client.query(asked, query, needed));
      if (std::ranges::count(answer.led(), asked) == 0)
        co_return Error{Errc::unavailable, "an arc has just changed its leader"};
      erase_where(*answer.mutable_led(), [&](auto arc) { return left.erase(arc) == 0; });
      if (!answer.led().empty()) answers.push_back(std::move(answer));
      co_return Result<void>();
    }));
  }
  co_return answers;
}

// ---- Sums ----

awaitable<Result<void>> recount_sums(RingClient& client) {
  CO_TRY_VOID(co_await require_feature(client, feature::kUsageRecount));
  for (const bool forgets : {true, false}) {
    const auto recount = [&](std::size_t arc) -> awaitable<Result<void>> {
      wire::Operation operation;
      operation.mutable_recount_sums()->set_forgets(forgets);
      for (;;) {
        CO_TRY(const auto answer, accepted(co_await client.operate(static_cast<ArcNumber>(arc), operation)));
        if (!answer.has_carried_to()) co_return Result<void>();
        operation.mutable_recount_sums()->set_after(answer.carried_to());
      }
    };
    CO_TRY_VOID(co_await at_once(client.runtime(), client.arcs().count(), kArcsAskedAtOnce, recount));
  }
  co_return co_await settle_sums(client);
}

awaitable<Result<void>> settle_sums(Client& client) {
  wire::Query query;
  query.mutable_settle();
  CO_TRY_VOID(co_await ask_all_leaders(client, std::move(query), feature::kAccounting));
  co_return Result<void>();
}

awaitable<Result<void>> settle_sums(Client& client, std::vector<ArcNumber> arcs) {
  if (arcs.size() > kArcsAskedAtOnce) co_return co_await settle_sums(client);
  wire::Query query;
  query.mutable_settle()->set_only_this_arc(true);
  co_return co_await at_once(client.runtime(), arcs.size(), kArcsAskedAtOnce,
                             [&](std::size_t i) -> awaitable<Result<void>> {
                               CO_TRY_VOID(co_await client.query(arcs[i], query));
                               co_return Result<void>();
                             });
}

awaitable<Result<std::vector<wire::QuotaUsage>>> list_quotas(Client& client) {
  std::vector<wire::QuotaUsage> quotas;
  const auto list = [&](std::size_t arc) -> awaitable<Result<void>> {
    wire::Query query;
    for (query.mutable_list_quotas();;) {
      CO_TRY(auto page, co_await client.query(static_cast<ArcNumber>(arc), query));
      std::ranges::move(*page.mutable_quota_usage(), std::back_inserter(quotas));
      for (int i = page.quota_usage_size(); i < page.quotas_size(); ++i) {
        const auto sum = co_await read_sum(client, page.quotas(i));
        if (removed_meanwhile(sum.code())) continue;
        CO_TRY_VOID(sum);
        *quotas.emplace_back().mutable_directory() = sum->inode().attr();
        *quotas.back().mutable_sum() = sum->sum();
      }
      if (page.end() || page.quotas().empty()) co_return Result<void>();
      query.mutable_list_quotas()->set_after(*page.quotas().rbegin());
    }
  };
  CO_TRY_VOID(co_await at_once(client.runtime(), client.arcs().count(), kArcsAskedAtOnce, list));
  std::erase_if(quotas, [](const auto& quota) { return quota.directory().nlink() == 0; });
  co_return quotas;
}

awaitable<std::optional<std::string>> known_path(Client& client, std::uint64_t ino) {
  std::string path;
  DirectoryReader reader(client);
  for (int level = 0; ino != kRootIno; ++level) {
    const auto inode = co_await read_inode(client, ino);
    if (!inode || !inode->attr().has_name_hash() || level == kLevelsMax) co_return std::nullopt;
    const auto page = co_await reader.read_page(inode->attr().parent(), inode->attr().name_hash(), 1);
    if (!page) co_return std::nullopt;
    const auto entry = std::ranges::find(page->entries(), ino, &wire::DirEntry::ino);
    if (entry == page->entries().end()) co_return std::nullopt;
    path.insert(0, "/" + entry->name());
    ino = inode->attr().parent();
  }
  co_return path.empty() ? "/" : path;
}

awaitable<Result<wire::QueryAnswer>> read_sum(Client& client, std::uint64_t dir, Watch watch) {
  wire::Query query;
  query.mutable_get_sum()->set_dir(dir);
  query.mutable_get_sum()->set_watch(watch == Watch::yes);
  co_return co_await client.query(client.arc_of_ino(dir), std::move(query), feature::kAccounting);
}

// ---- The trash ----

awaitable<Result<std::vector<Removed>>> list_removed(Client& client, std::uint64_t dir, std::string name) {
  CO_TRY(const auto inode, co_await read_inode(client, dir));
  // A removed name stays in the arc where it stood, also when its partition is split or goes.
  const bool anywhere = inode.partitioned() || inode.was_partitioned();
  std::vector<Removed> found;
  const auto list = [&](std::size_t i) -> awaitable<Result<void>> {
    const auto arc = anywhere ? static_cast<ArcNumber>(i) : client.arc_of_ino(dir);
    wire::Query query;
    query.mutable_list_removals()->set_dir(dir);
    query.mutable_list_removals()->set_name(name);
    for (;;) {
      CO_TRY(auto page, co_await client.query(arc, query, feature::kAccounting));
      for (auto& removal : *page.mutable_removals()) found.push_back({dir, arc, std::move(removal)});
      if (page.end()) co_return Result<void>();
      query.mutable_list_removals()->set_after(page.go_on_from());
    }
  };
  const auto arcs = anywhere ? client.arcs().count() : 1;
  CO_TRY_VOID(co_await at_once(client.runtime(), arcs, kArcsAskedAtOnce, list));
  std::ranges::sort(found, [](const Removed& a, const Removed& b) {
    return a.what.name() != b.what.name() ? a.what.name() < b.what.name() : a.what.at() < b.what.at();
  });
  co_return found;
}

awaitable<Result<std::optional<wire::Inode>>> restorable(Client& client, std::uint64_t ino) {
  auto inode = co_await read_inode(client, ino);
  if (inode.code() == Errc::bad_handle) co_return std::optional<wire::Inode>();
  if (!inode) co_return inode.error();
  co_return state_in_trash(*inode).is_restorable() ? std::optional(*std::move(inode)) : std::nullopt;
}

namespace {
awaitable<Result<wire::Roster>> send_maintenance(RingClient& client, wire::MaintenanceRequest wanted, Time until) {
  Request request;
  *request.header.mutable_maintenance() = std::move(wanted);
  CO_TRY(auto reply, co_await client.call_arc(0, std::move(request), until - client.runtime().now()));
  co_return std::move(*reply.header.mutable_heartbeat());
}
}  // namespace

awaitable<Result<wire::Roster>> set_maintenance(RingClient& client, wire::MaintenanceRequest wanted,
                                                Duration deadline) {
  const auto until = client.runtime().now() + deadline;
  for (;;) {
    // A request without nodes only fetches the roster.
    CO_TRY(const auto current, co_await send_maintenance(client, wire::MaintenanceRequest(), until));
    wanted.set_roster(current.number());
    auto changed = co_await send_maintenance(client, wanted, until);
    if (changed.code() != Errc::stale || client.runtime().now() >= until) co_return changed;
  }
}

}  // namespace chordfs
