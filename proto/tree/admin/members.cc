#include "proto/tree/admin/members.h"

#include <fmt/format.h>

#include <algorithm>

#include "proto/base/bytes.h"
#include "proto/base/check.h"
#include "proto/tree/records/keys.h"
#include "proto/tree/records/outcome.h"
#include "proto/tree/records/state.h"
#include "proto/wire/limits.h"
#include "proto/wire/mirrors.h"
#include "proto/wire/rights.h"

namespace chordfs::tree {

namespace {
constexpr std::int64_t kSecond = 1'000'000'000;
/// So long after its end a token is still known, so that whoever shows it hears why it does not count.
constexpr std::int64_t kEndedInvitesKept = 86400 * kSecond * 30;
/// A token is valid for so long before its date, which covers a wrong time zone.
constexpr std::int64_t kInviteBackdated = 86400 * kSecond;
constexpr std::size_t kPerPage = 500, kRevokedPerPage = 10'000;
constexpr std::size_t kHashBytes = 32;

template <class Message>
std::optional<Message> load(const Records& records, const std::string& key) {
  const auto value = records.get(key);
  if (!value) return std::nullopt;
  Message message;
  CHECK(message.ParseFromString(*value), "a record of a key does not parse");
  return message;
}

std::string ago(std::int64_t then, std::int64_t now) {
  const auto seconds = std::max<std::int64_t>(now - then, 0) / kSecond;
  if (seconds < 120) return fmt::format("{} s ago", seconds);
  constexpr std::int64_t kHour = 3600, kDay = 24 * kHour;
  if (seconds < 2 * kHour) return fmt::format("{} min ago", seconds / 60);
  return seconds < 2 * kDay ? fmt::format("{} h ago", seconds / kHour) : fmt::format("{} days ago", seconds / kDay);
}

void note_event(MutableRecords& records, std::int64_t now, const std::string& by, std::string what) {
  const auto number = load_number(records, key_event_counter_key()) + 1;
  put_number(records, key_event_counter_key(), number);
  wire::KeyEvent event;
  event.set_number(number);
  event.set_at(now);
  event.set_by(by);
  event.set_what(std::move(what));
  records.put(key_event_key(number), serialize(event));
  if (number > kKeyEventsMax) records.erase(key_event_key(number - kKeyEventsMax));
}

/// "db2", or if that is taken "db2-2".
std::string free_name(const Records& records, const std::string& wanted) {
  constexpr std::size_t kNumberBytesMax = 8;
  auto name = wanted;
  for (int i = 2; records.get(member_name_key(name)); ++i)
    name = fmt::format("{}-{}", wanted.substr(0, kMemberNameBytesMax - kNumberBytesMax), i);
  return name;
}

wire::Answer answer_with(wire::Member member) {
  wire::Answer answer;
  *answer.mutable_member() = std::move(member);
  return answer;
}

wire::Answer add(MutableRecords& records, std::int64_t now, wire::Member member, std::string what) {
  if (member.key().size() != Uuid::kBytes || !is_member_name(member.name()) || role_of(member.role()) == Role::none)
    return refusal(Errc::invalid, "a new member needs a key, a name and a role");
  if (auto known = load<wire::Member>(records, member_key(member.key()))) return answer_with(*std::move(known));
  member.set_name(free_name(records, member.name()));
  member.set_since(now);
  records.put(member_key(member.key()), serialize(member));
  records.put(member_name_key(member.name()), member.key());
  note_event(records, now, member.name(), std::move(what));
  return answer_with(std::move(member));
}

/// Invites that ended long ago go. Gives the number of those that are left.
std::size_t tidy_invites(MutableRecords& records, std::int64_t now) {
  std::vector<std::string> ended;
  std::size_t left = 0;
  const auto all = keys_with_prefix(invite_key(""));
  records.scan(all.from, all.to, [&](std::string_view key, std::string_view value) {
    wire::Invite invite;
    CHECK(invite.ParseFromArray(value.data(), static_cast<int>(value.size())), "an invite does not parse");
    if (invite.ends() + kEndedInvitesKept < now)
      ended.emplace_back(key);
    else
      ++left;
    return true;
  });
  for (const auto& key : ended) records.erase(key);
  return left;
}

wire::Answer invite(MutableRecords& records, std::int64_t now, const std::string& by, const wire::Invite& asked) {
  const auto role = role_of(asked.role());
  if (asked.hash().size() != kHashBytes || role == Role::none || asked.uses() == 0 || asked.seconds() == 0 ||
      asked.uses() > kInviteUsesMax || asked.seconds() > kInviteSecondsMax)
    return refusal(Errc::invalid, fmt::format("a token can admit 1 to {} machines, and be valid for at most {} days",
                                              kInviteUsesMax, kInviteSecondsMax / 86400));
  if (records.get(invite_key(asked.hash()))) return {};
  if (tidy_invites(records, now) >= kInvitesMax)
    return refusal(Errc::busy,
                   fmt::format("no more tokens can be made: the ring keeps at most {}, each of which is kept for a "
                               "month after it expires: use one that is still valid",
                               kInvitesMax));
  wire::Invite kept;
  kept.set_hash(asked.hash());
  kept.set_role(asked.role());
  kept.set_uses(asked.uses());
  kept.set_ends(now + asked.seconds() * kSecond);
  if (supports(level_of(records), feature::kRingTime)) kept.set_seconds(asked.seconds());
  kept.set_invited_by(by);
  if (supports(level_of(records), feature::kMirrors)) kept.set_mirror_of(asked.mirror_of());
  records.put(invite_key(asked.hash()), serialize(kept));
  note_event(records, now, by,
             fmt::format("made a token for {} of role {}, good for {} min", asked.uses(), name_of(role),
                         asked.seconds() / 60));
  return {};
}

wire::Answer enrol(MutableRecords& records, std::int64_t now, const wire::Enrolment& asked) {
  auto invite = load<wire::Invite>(records, invite_key(asked.hash()));
  if (!invite)
    return refusal(Errc::not_permitted, "this token is unknown to the ring: get a new one with \"chordfs invite\"");
  // The answer may have been lost, and comes again.
  if (std::ranges::find(invite->used_by(), asked.key()) != invite->used_by().end())
    return answer_with(load<wire::Member>(records, member_key(asked.key())).value_or(wire::Member()));
  if (invite->uses() == 0) {
    const auto last = load<wire::Member>(records, member_key(*invite->used_by().rbegin())).value_or(wire::Member());
    return refusal(
        Errc::not_permitted,
        fmt::format(
            "this token was used by {0} {1}: ask for another; if you do not know {0}, run \"chordfs revoke {0}\"",
            last.name(), ago(last.since(), now)));
  }
  if (invite->withdrawn()) return refusal(Errc::not_permitted, "this token was withdrawn: ask for another");
  if (invite->ends() <= now)
    return refusal(Errc::not_permitted,
                   fmt::format("this token expired {}: ask for another", ago(invite->ends(), now)));
  // Otherwise a clock that was ahead would make a token last for years, and one that is behind would revive it.
  if (invite->seconds() != 0 && now < invite->ends() - invite->seconds() * kSecond - kInviteBackdated)
    return refusal(Errc::not_permitted,
                   "this token is dated in the future: check the clocks with \"chordfs doctor\", and ask for another");
  wire::Member member;
  member.set_key(asked.key());
  member.set_name(asked.name());
  member.set_role(invite->role());
  member.set_invited_by(invite->invited_by());
  member.set_mirror_of(invite->mirror_of());
  auto answer =
      add(records, now, std::move(member),
          fmt::format("joined with role {}, invited by {}", name_of(role_of(invite->role())), invite->invited_by()));
  if (answer.error() != 0) return answer;
  invite->set_uses(invite->uses() - 1);
  invite->add_used_by(asked.key());
  records.put(invite_key(asked.hash()), serialize(*invite));
  return answer;
}

wire::Answer withdraw(MutableRecords& records, std::int64_t now, const std::string& by, const std::string& hash) {
  auto invite = load<wire::Invite>(records, invite_key(hash));
  if (!invite) return refusal(Errc::not_found, "the ring has no such token: see \"chordfs keys\"");
  if (invite->withdrawn()) return {};
  invite->set_withdrawn(true);
  invite->set_ends(std::min(invite->ends(), now));
  records.put(invite_key(hash), serialize(*invite));
  note_event(records, now, by, "withdrew a token of " + invite->invited_by());
  return {};
}

std::vector<std::string> tokens_of(const Records& records, const std::string& creator) {
  std::vector<std::string> hashes;
  const auto all = keys_with_prefix(invite_key(""));
  records.scan(all.from, all.to, [&](std::string_view key, std::string_view value) {
    wire::Invite invite;
    CHECK(invite.ParseFromArray(value.data(), static_cast<int>(value.size())), "a token does not parse");
    if (invite.invited_by() == creator) hashes.emplace_back(key.substr(all.from.size()));
    return true;
  });
  return hashes;
}

wire::Answer revoke(MutableRecords& records, std::int64_t now, const std::string& by, const std::string& name) {
  const auto key = records.get(member_name_key(name));
  if (!key) return refusal(Errc::not_found, fmt::format("no member is called {}: see \"chordfs keys\"", name));
  auto member = load<wire::Member>(records, member_key(*key));
  CHECK(member, "a name without its member");
  member->set_revoked(now);
  member->set_revoked_by(by);
  records.put(member_key(*key), serialize(*member));
  records.erase(member_name_key(name));
  const auto number = load_number(records, revoked_counter_key()) + 1;
  put_number(records, revoked_counter_key(), number);
  records.put(revoked_key(number), *key);
  if (role_of(member->role()) == Role::node) records.put(listed_only_key(), "");
  note_event(records, now, by, "revoked " + name);
  if (supports(level_of(records), feature::kRevokedTokens))
    for (const auto& hash : tokens_of(records, name)) withdraw(records, now, by, hash);
  return answer_with(*std::move(member));
}

wire::Answer change_mirror_key(MutableRecords& records, std::int64_t now, const std::string& by,
                               const wire::KeyChange::MirrorKey& asked) {
  auto sender = load<wire::Member>(records, member_key(asked.key()));
  if (!sender || sender->mirror_of() == 0)
    return refusal(Errc::not_permitted, "this needs a key from \"chordfs invite mirror\"");
  if (sender->revoked() != 0) return {};
  sender->set_mirror_owner(owner_of_holds(asked.secret()));
  records.put(member_key(asked.key()), serialize(*sender));
  if (!asked.retire()) return {};

  std::vector<std::string> names;
  const auto all = keys_with_prefix(member_key(""));
  records.scan(all.from, all.to, [&](std::string_view, std::string_view value) {
    wire::Member member;
    CHECK(member.ParseFromArray(value.data(), static_cast<int>(value.size())), "a member does not parse");
    if (member.revoked() == 0 && member.mirror_of() == sender->mirror_of() &&
        member.mirror_owner() == sender->mirror_owner())
      names.push_back(member.name());
    return true;
  });
  for (const auto& name : names) revoke(records, now, by, name);
  return {};
}
}  // namespace

wire::Answer change_keys(const OwnArc& own_arc, MutableRecords& records, std::int64_t now,
                         const wire::KeyChange& change) {
  if (own_arc.number != 0) return refusal(Errc::invalid, "requests about keys must be sent to arc 0");
  if (!supports(level_of(records), feature::kMemberKeys))
    return refusal(Errc::not_supported, "this needs an upgraded ring: run \"chordfs upgrade\" first");
  switch (change.kind_case()) {
    case wire::KeyChange::kAdd:
      return add(records, now, change.add(), "was there when the ring got its keys");
    case wire::KeyChange::kInvite:
      return invite(records, now, change.by(), change.invite());
    case wire::KeyChange::kEnrol:
      return enrol(records, now, change.enrol());
    case wire::KeyChange::kRevoke:
      return revoke(records, now, change.by(), change.revoke());
    case wire::KeyChange::kEvent:
      note_event(records, now, change.by(), change.event());
      return {};
    case wire::KeyChange::kWithdraw:
      if (!supports(level_of(records), feature::kTokenWithdrawal)) break;
      return withdraw(records, now, change.by(), change.withdraw());
    case wire::KeyChange::kMirrorKey:
      if (!supports(level_of(records), feature::kMirrorKeys)) break;
      return change_mirror_key(records, now, change.by(), change.mirror_key());
    case wire::KeyChange::KIND_NOT_SET:
      break;
  }
  return refusal(Errc::bad_message, "unknown kind of request about keys");
}

wire::QueryAnswer list_members(const Records& records, const wire::ListMembers& query) {
  wire::QueryAnswer answer;
  if (query.after().empty()) {
    const auto invites = keys_with_prefix(invite_key(""));
    records.scan(invites.from, invites.to, [&](std::string_view, std::string_view value) {
      CHECK(answer.add_invites()->ParseFromArray(value.data(), static_cast<int>(value.size())));
      if (const auto& last = *answer.invites().rbegin(); last.uses() == 0 || last.withdrawn())
        answer.mutable_invites()->RemoveLast();
      return true;
    });
  }
  const auto all = keys_with_prefix(member_key(""));
  answer.set_end(true);
  records.scan(query.after().empty() ? all.from : member_key(query.after()), all.to,
               [&](std::string_view key, std::string_view value) {
                 if (key == member_key(query.after())) return true;
                 if (static_cast<std::size_t>(answer.members_size()) == kPerPage) {
                   answer.set_end(false);
                   return false;
                 }
                 CHECK(answer.add_members()->ParseFromArray(value.data(), static_cast<int>(value.size())));
                 return true;
               });
  return answer;
}

wire::QueryAnswer find_key(const Records& records, const wire::FindKey& query) {
  wire::QueryAnswer answer;
  if (auto member = load<wire::Member>(records, member_key(query.key()))) *answer.add_members() = *std::move(member);
  if (auto invite = load<wire::Invite>(records, invite_key(query.hash()))) *answer.add_invites() = *std::move(invite);
  return answer;
}

wire::QueryAnswer list_key_events(const Records& records, const wire::ListKeyEvents& query) {
  wire::QueryAnswer answer;
  answer.set_end(true);
  records.scan(key_event_key(query.after() + 1), keys_with_prefix(key_event_counter_key()).to,
               [&](std::string_view, std::string_view value) {
                 if (static_cast<std::size_t>(answer.key_events_size()) == kPerPage) {
                   answer.set_end(false);
                   return false;
                 }
                 CHECK(answer.add_key_events()->ParseFromArray(value.data(), static_cast<int>(value.size())));
                 return true;
               });
  return answer;
}

wire::QueryAnswer list_revoked(const Records& records, const wire::ListRevoked& query) {
  wire::QueryAnswer answer;
  answer.set_listed_only(records.get(listed_only_key()).has_value());
  records.scan(revoked_key(query.after() + 1), keys_with_prefix(revoked_counter_key()).to,
               [&](std::string_view, std::string_view value) {
                 answer.add_revoked(std::string(value));
                 return static_cast<std::size_t>(answer.revoked_size()) < kRevokedPerPage;
               });
  return answer;
}

}  // namespace chordfs::tree
