#include "proto/tree/lifetime/quotas.h"

#include <algorithm>
#include <vector>

#include "proto/base/bytes.h"
#include "proto/base/reached.h"
#include "proto/state/defects.h"
#include "proto/tree/lifetime/sessions.h"
#include "proto/tree/records/keys.h"
#include "proto/wire/features.h"

namespace chordfs::tree {

namespace {
struct Holders {
  wire::Amount hold;
  std::int64_t count = 0;
};

/// All but this session. The grants of sessions that have ended or are silent end on the way.
Holders other_holders(State& state, const wire::SetCeiling& step, std::uint64_t session) {
  const auto dir = step.dir();
  std::vector<std::pair<std::uint64_t, wire::Amount>> all;
  state.records().scan(ceiling_key(dir, 0), keys_with_prefix(quota_key(dir)).to,
                       [&](std::string_view key, std::string_view value) {
                         all.emplace_back(read_u64(key.substr(9)), read_amount(value));
                         return true;
                       });
  Holders holders;
  for (const auto& [other, holds] : all) {
    const bool is_silent = supports(state.level(), feature::kCourtesy) && std::ranges::count(step.silent(), other) > 0;
    REACHED_IF(is_silent, "quota grant of a silent session ends");
    if (is_silent || is_closed(state.own_arc(), state.records(), other)) {
      state.records().erase(ceiling_key(dir, other));
    } else if (other != session && !planted(Defect::ceilings_forgotten)) {
      holders.hold = holders.hold + holds;
      ++holders.count;
    }
  }
  return holders;
}

/// Makes sessions give back what they do not use, once they look.
std::uint64_t demand(State& state, std::uint64_t dir) {
  const auto demands = load_number(state.records(), quota_key(dir)) + 1;
  put_number(state.records(), quota_key(dir), demands);
  return demands;
}
}  // namespace

void put_quota(State& state, wire::Inode& directory, const wire::Amount& limit) {
  const auto dir = directory.attr().ino();
  if (is_zero(limit)) {
    directory.mutable_attr()->clear_quota();
    erase_all(state.records(), quota_key(dir));
  } else {
    *directory.mutable_attr()->mutable_quota() = limit;
    demand(state, dir);
  }
  state.changed(directory);
}

wire::Grant grant_room(State& state, const wire::Inode& directory, std::uint64_t session,
                       const wire::SetCeiling& step) {
  wire::Grant grant;
  const auto dir = directory.attr().ino();
  const auto& limit = directory.attr().quota();
  if (is_zero(limit)) return grant;
  *grant.mutable_limit() = limit;
  const auto others = other_holders(state, step, session);
  const auto free = limit - load_sum(state.records(), dir).total();
  const auto room = free - others.hold - step.holds();
  if (fits(step.needs(), room, limit)) {
    // Half of an equal share stays for sessions that come later.
    const auto share = [&](std::int64_t most, std::int64_t left, std::int64_t needs) -> std::uint64_t {
      return most == 0 ? 0 : std::max(needs, step.wants_more() ? left / (2 * (others.count + 1)) : 0);
    };
    *grant.mutable_more() = wire::amount_of(share(limit.bytes(), room.bytes(), step.needs().bytes()),
                                            share(limit.files(), room.files(), step.needs().files()));
  } else {
    grant.set_is_short(true);
    grant.set_is_full(!fits(step.needs(), free, limit));
    if (!grant.is_full() && others.count > 0) demand(state, dir);
  }
  grant.set_demands(load_number(state.records(), quota_key(dir)));
  if (const auto holds = step.holds() + grant.more(); is_zero(holds)) {
    state.records().erase(ceiling_key(dir, session));
  } else {
    std::string value;
    append_amount(value, holds);
    state.records().put(ceiling_key(dir, session), std::move(value));
  }
  return grant;
}

wire::QueryAnswer list_quotas(const Records& records, const wire::ListQuotas& query) {
  wire::QueryAnswer answer;
  records.scan(quota_key(query.after()), keys_with_prefix("Q").to, [&](std::string_view key, std::string_view) {
    if (const auto dir = number_in(key); dir != query.after() && key == quota_key(dir)) answer.add_quotas(dir);
    return answer.quotas_size() < kQuotasPerPage;
  });
  for (const auto dir : answer.quotas()) {
    auto& usage = *answer.add_quota_usage();
    if (wire::Inode inode; load_inode(records, dir, inode)) *usage.mutable_directory() = inode.attr();
    *usage.mutable_sum() = load_sum(records, dir).total();
  }
  answer.set_end(answer.quotas_size() < kQuotasPerPage);
  return answer;
}

}  // namespace chordfs::tree
