#include "proto/wire/rights.h"

#include <algorithm>

namespace chordfs {

// The switches have no default, so that the compiler names each one that lacks a kind. A message whose kind is not set
// does no harm: it is answered with an error.

namespace {

Role needed(const wire::Step& step) {
  switch (step.kind_case()) {
    case wire::Step::kSetLock:
      return Role::ro;
    case wire::Step::kInsert:
    case wire::Step::kRemove:
    case wire::Step::kCreate:
    case wire::Step::kLink:
    case wire::Step::kUnlink:
    case wire::Step::kMoved:
    case wire::Step::kSetAttr:
    case wire::Step::kCommit:
    case wire::Step::kSetXattr:
    case wire::Step::kRemoveXattr:
    case wire::Step::kDirmove:
    case wire::Step::kAllocate:
    case wire::Step::kEndWriting:
    case wire::Step::kRemovePartition:
    case wire::Step::kFlagPartition:
    case wire::Step::kAccessed:
    case wire::Step::kOwn:
    case wire::Step::kReserve:
    case wire::Step::kForgetRemoval:
    case wire::Step::kSetCeiling:
      return Role::rw;
    case wire::Step::kSetQuota:
    case wire::Step::kSetClass:
      return Role::admin;
    case wire::Step::kHoldEntry:
    case wire::Step::kNameInode:
    case wire::Step::kMarkDirectory:
    case wire::Step::kPartitionDirectory:
    case wire::Step::kSplitPartition:
    case wire::Step::kTakePartition:
    case wire::Step::kNotePartition:
      return Role::node;
    case wire::Step::KIND_NOT_SET:
      break;
  }
  return Role::rw;
}

Role needed(const wire::Transaction& transaction) {
  auto role = transaction.moved() == 0 ? Role::ro : Role::rw;
  for (const auto& part : transaction.parts())
    for (const auto& step : part.steps()) role = std::max(role, needed(step));
  return role;
}

Role needed(const wire::KeyChange& change) {
  switch (change.kind_case()) {
    case wire::KeyChange::kMirrorKey:
      return Role::ro;
    case wire::KeyChange::kInvite:
    case wire::KeyChange::kRevoke:
    case wire::KeyChange::kWithdraw:
      return Role::admin;
    case wire::KeyChange::kAdd:
    case wire::KeyChange::kEnrol:
    case wire::KeyChange::kEvent:
    case wire::KeyChange::KIND_NOT_SET:
      break;
  }
  return Role::node;
}

Role needed(const wire::Operation& operation) {
  switch (operation.kind_case()) {
    case wire::Operation::kOpenSession:
    case wire::Operation::kCloseSession:
      return Role::ro;
    case wire::Operation::kKeys:
      return needed(operation.keys());
    case wire::Operation::kChangeSnapshots: {
      const auto& change = operation.change_snapshots();
      // The catalog checks whether it is a mirror key.
      if (change.has_holder() && (change.has_add() || change.has_remove())) return Role::ro;
      return change.has_begin() || change.has_finish() || change.has_unmarked() ? Role::node : Role::admin;
    }
    case wire::Operation::kPutSettings:
    case wire::Operation::kRecountSums:
      return Role::admin;
    case wire::Operation::kWalked:
    case wire::Operation::kExpire:
    case wire::Operation::kCarry:
    case wire::Operation::kNoteSums:
    case wire::Operation::kCut:
    case wire::Operation::kTrim:
    case wire::Operation::kPutPlacement:
    case wire::Operation::kPutRoster:
    case wire::Operation::kExecute:
    case wire::Operation::kPrepare:
    case wire::Operation::kDecide:
    case wire::Operation::kFinish:
    case wire::Operation::kForget:
    case wire::Operation::kFenceSession:
    case wire::Operation::kPurge:
    case wire::Operation::kClearOutbox:
    case wire::Operation::kFenceBlocks:
    case wire::Operation::kRevokeLocks:
    case wire::Operation::kRaiseLevel:
    case wire::Operation::KIND_NOT_SET:
      break;
  }
  return Role::node;
}

Role needed(const wire::Query& query) {
  switch (query.kind_case()) {
    case wire::Query::kLookup:
    case wire::Query::kGetInode:
    case wire::Query::kReadDir:
    case wire::Query::kReadMap:
    case wire::Query::kReadDelegated:
    case wire::Query::kListRevocations:
    case wire::Query::kListOutbox:
    case wire::Query::kArcUsage:
    case wire::Query::kFindLocks:
    case wire::Query::kAwaitLock:
    case wire::Query::kTellWait:
    case wire::Query::kWaitsOf:
    case wire::Query::kGetSettings:
    case wire::Query::kListRemovals:
    case wire::Query::kGetSum:
    case wire::Query::kListQuotas:
    case wire::Query::kSettle:
    case wire::Query::kGetPlacement:
    case wire::Query::kSnapshots:
    case wire::Query::kListChanges:
    case wire::Query::kListTrashDirectories:
    case wire::Query::kGetRoster:
    case wire::Query::kCheckRecords:
    case wire::Query::kFindLeader:
      return Role::ro;
    case wire::Query::kSessionState:
      return query.session_state().drain() != 0 ? Role::admin : Role::ro;
    case wire::Query::kReadPartitions:
      return query.read_partitions().flush_times() ? Role::rw : Role::ro;
    case wire::Query::kFindGarbage:
      return query.find_garbage().only_named() && !query.find_garbage().proposed() ? Role::ro : Role::node;
    case wire::Query::kListSessions:
    case wire::Query::kFindPartitions:
    case wire::Query::kListMembers:
    case wire::Query::kListKeyEvents:
      return Role::admin;
    case wire::Query::kListTransactions:
    case wire::Query::kTransactionState:
    case wire::Query::kFillSplit:
    case wire::Query::kListRevoked:
    case wire::Query::kFindKey:
    case wire::Query::kListUnnamed:
    case wire::Query::kListNews:
    case wire::Query::kListParents:
    case wire::Query::kListHistory:
    case wire::Query::KIND_NOT_SET:
      break;
  }
  return Role::node;
}

}  // namespace

std::string_view name_of(Role role) {
  switch (role) {
    case Role::none:
      return "none";
    case Role::ro:
      return "ro";
    case Role::rw:
      return "rw";
    case Role::admin:
      return "admin";
    case Role::node:
      return "node";
  }
  return "none";
}

std::optional<Role> parse_role(std::string_view name) {
  for (const auto role : {Role::ro, Role::rw, Role::admin, Role::node})
    if (name == name_of(role)) return role;
  return std::nullopt;
}

bool is_member_name(std::string_view name) {
  const auto fits = [](char c) {
    return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
           std::string_view(".:_%@-").contains(c);
  };
  return !name.empty() && name.size() <= kMemberNameBytesMax && name.front() != '-' && std::ranges::all_of(name, fits);
}

Role role_of(std::uint32_t number) {
  return number <= static_cast<std::uint32_t>(Role::node) ? static_cast<Role>(number) : Role::none;
}

Role needed(const wire::Request& request) {
  switch (request.kind_case()) {
    case wire::Request::kEnrol:
      return Role::none;
    case wire::Request::kSpace:
    case wire::Request::kPing:
    case wire::Request::kFind:
    case wire::Request::kStatus:
    case wire::Request::kAssertOpens:
    case wire::Request::kSyncArc:
    case wire::Request::kRenewLeases:
    case wire::Request::kGetBlock:
    case wire::Request::kArcView:
    case wire::Request::KIND_NOT_SET:
      return Role::ro;
    case wire::Request::kRelay:
      return request.relay().has_origin() ? Role::node : std::max(Role::ro, needed(request.relay().request()));
    case wire::Request::kRingInfo:
      return request.ring_info().has_joiner() ? Role::node : Role::ro;
    case wire::Request::kTransaction:
      return needed(request.transaction().transaction());
    case wire::Request::kOperation:
      return needed(request.operation().operation());
    case wire::Request::kQuery:
      return request.query().has_replica() ? Role::node : needed(request.query().query());
    case wire::Request::kPutBlock:
      return request.put_block().passed_on() ? Role::node : Role::rw;
    case wire::Request::kDropBlock:
      return request.drop_block().passed_on() || request.drop_block().decided() ? Role::node : Role::rw;
    case wire::Request::kBlockSums:
      return request.block_sums().has_asker() ? Role::node : Role::admin;
    case wire::Request::kBuckets:

    case wire::Request::kScrub:
    case wire::Request::kDisk:
    case wire::Request::kArcHash:
    case wire::Request::kLeave:
    case wire::Request::kTakeOver:
    case wire::Request::kUpgrade:
    case wire::Request::kSecure:
    case wire::Request::kForgetNode:
    case wire::Request::kMaintenance:
      return Role::admin;
    case wire::Request::kLeaderNews:
    case wire::Request::kIdentity:
    case wire::Request::kNeighbours:
    case wire::Request::kNotify:
    case wire::Request::kLeaveNotice:
    case wire::Request::kRaft:
    case wire::Request::kArcPage:
    case wire::Request::kCompareBlocks:
    case wire::Request::kCut:
    case wire::Request::kVouch:
    case wire::Request::kHeartbeat:
    case wire::Request::kPlacementNews:
    case wire::Request::kPlacementReport:
      return Role::node;
  }
  return Role::node;
}

std::vector<std::uint64_t> sessions_of(const wire::Request& request) {
  std::vector<std::uint64_t> sessions;
  const auto add = [&](std::uint64_t session) {
    if (session != 0) sessions.push_back(session);
  };
  add(request.transaction().identity().session());
  add(request.operation().operation().close_session().session());
  add(request.assert_opens().session());
  add(request.renew_leases().session());
  // Of queries, those that leave something behind. Not FindLocks: who looks for a deadlock asks what others wait for.
  const auto& query = request.query();
  if (query.query().get_inode().open()) add(query.session());
  add(query.query().await_lock().lock().session());
  add(query.query().tell_wait().wait().lock().session());
  return sessions;
}

}  // namespace chordfs
