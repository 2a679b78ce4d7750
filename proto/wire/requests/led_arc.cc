#include "proto/wire/requests/led_arc.h"

#include "proto/wire/table_id.h"

namespace chordfs {

// The switch has no default, so that the compiler names each kind that it lacks.
std::optional<std::uint32_t> led_arc(const wire::Request& request) {
  switch (request.kind_case()) {
    case wire::Request::kTransaction: {
      const auto& parts = request.transaction().transaction().parts();
      return parts.empty() ? std::nullopt : std::optional(parts[0].arc());
    }
    case wire::Request::kOperation:
      return request.operation().arc();
    case wire::Request::kQuery:
      return request.query().arc();
    case wire::Request::kAssertOpens:
      return request.assert_opens().arc();
    case wire::Request::kSyncArc:
      return request.sync_arc().arc();
    case wire::Request::kHeartbeat:
    case wire::Request::kMaintenance:
    case wire::Request::kSpace:
    case wire::Request::kIdentity:
      return 0;
    case wire::Request::kPlacementReport:
      return table_in(request.placement_report()).arc();
    case wire::Request::kPutBlock:
      return request.put_block().direct() ? std::nullopt : std::optional(table_in(request.put_block()).arc());
    case wire::Request::kGetBlock:
      return table_in(request.get_block()).arc();
    case wire::Request::kDropBlock:
      return table_in(request.drop_block()).arc();
    case wire::Request::kArcView:
      return request.arc_view().arc();
    case wire::Request::kPing:
    case wire::Request::kNeighbours:
    case wire::Request::kNotify:
    case wire::Request::kFind:
    case wire::Request::kLeaveNotice:
    case wire::Request::kRingInfo:
    case wire::Request::kPlacementNews:
    case wire::Request::kBuckets:
    case wire::Request::kScrub:
    case wire::Request::kDisk:
    case wire::Request::kRenewLeases:
    case wire::Request::kRaft:
    case wire::Request::kArcPage:
    case wire::Request::kBlockSums:
    case wire::Request::kCompareBlocks:
    case wire::Request::kArcHash:
    case wire::Request::kStatus:
    case wire::Request::kLeave:
    case wire::Request::kTakeOver:
    case wire::Request::kUpgrade:
    case wire::Request::kEnrol:
    case wire::Request::kSecure:
    case wire::Request::kForgetNode:
    case wire::Request::kCut:
    case wire::Request::kLeaderNews:
    case wire::Request::kVouch:
    case wire::Request::kRelay:
    case wire::Request::KIND_NOT_SET:
      break;
  }
  return std::nullopt;
}

Error refusal_while_down(const wire::Request& request, Error reason) {
  if (led_arc(request)) reason.code = Errc::not_owner;
  return reason;
}

}  // namespace chordfs
