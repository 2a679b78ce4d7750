#include "proto/tree/tree.h"

#include <algorithm>
#include <limits>

#include "proto/tree/admin/members.h"
#include "proto/tree/admin/placement_records.h"
#include "proto/tree/admin/ring_settings.h"
#include "proto/tree/admin/snapshot_catalog.h"
#include "proto/tree/data/dead_blocks.h"
#include "proto/tree/lifetime/file_locks.h"
#include "proto/tree/lifetime/housekeeping.h"
#include "proto/tree/lifetime/released_texts.h"
#include "proto/tree/lifetime/sessions.h"
#include "proto/tree/lifetime/sums.h"
#include "proto/tree/lifetime/trash.h"
#include "proto/tree/lifetime/trimming.h"
#include "proto/tree/names/inode_names.h"
#include "proto/tree/names/partitions.h"
#include "proto/tree/queries.h"
#include "proto/tree/record_format.h"
#include "proto/tree/records/history.h"
#include "proto/tree/records/outcome.h"
#include "proto/tree/steps/steps.h"
#include "proto/tree/steps/transactions.h"
#include "proto/wire/limits.h"

namespace chordfs {

namespace {
using namespace tree;

/// All steps or none.
wire::Answer run_part(const Moment& moment, MutableRecords& records, const wire::Part& given, std::uint64_t session) {
  std::optional<wire::Part> filled;
  if (std::ranges::any_of(given.steps(), &wire::Step::has_split_partition))
    fill_split(moment.own_arc, records, filled.emplace(given));
  const auto& part = filled ? *filled : given;
  if (part.arc() != moment.own_arc.number)
    return refusal(Errc::invalid, "malformed request: the change belongs to another arc");
  State state(moment.own_arc, records, moment.now);
  StepRunner runner(state, Locks::foreign, session);
  const bool owners = supports(state.level(), feature::kDelegations);
  if (part.replay() && supports(state.level(), feature::kReplay))
    runner.check_for_conflicts();
  else if (auto outcome = owners ? runner.check_owned(part.owned()) : Outcome(); !outcome)
    return outcome.error();
  const bool behind = owners && part.quiet();
  if (auto outcome = runner.run(part.steps(), behind ? kStepsBehindMax : kStepsPerPartMax); !outcome)
    return outcome.error();
  wire::Answer answer;
  if (behind)
    runner.describe_places(answer);
  else
    runner.describe(part.steps(), answer);
  std::move(state).commit(records);
  return answer;
}

/// False: the session is to ask again later, and then the operation may succeed. So this answer is not remembered.
bool is_final(const wire::Answer& answer) {
  const auto error = error_of(answer);
  return error != Errc::busy && error != Errc::being_written && error != Errc::locked;
}

wire::Answer as_stored(const Records& records, const wire::Operation& operation, wire::Answer answer) {
  if (answer.context().empty()) return answer;
  // The refusal of another arc stands in the log entry, and every version stores it as it is.
  const bool is_from_entry = answer.context() == operation.decide().refusal().context();
  if (supports(level_of(records), feature::kAnswersWithoutText))
    answer.clear_context();
  else if (!is_from_entry)
    answer.set_context(std::string(released_text(answer.context())));
  return answer;
}

/// What a session asks for: done once, answered as often as it is asked.
wire::Answer apply_once(const Moment& moment, MutableRecords& records, const wire::Operation& operation) {
  const auto* identity = operation.has_identity() ? &operation.identity() : nullptr;
  if (identity)
    if (auto answer = recall(moment.own_arc, records, *identity)) {
      answer->set_unsettled(true);
      return *std::move(answer);
    }
  auto answer = operation.has_decide() ? decide(moment, records, operation.decide(), operation.identity().session())
                                       : run_part(moment, records, operation.execute(), operation.identity().session());
  if (identity && is_final(answer)) remember(records, *identity, as_stored(records, operation, answer));
  return answer;
}

template <class Work>
wire::Answer with_state(const Moment& moment, MutableRecords& records, Work work) {
  State state(moment.own_arc, records, moment.now);
  auto answer = work(state);
  if (answer.error() == 0) std::move(state).commit(records);
  return answer;
}

/// Logged only after every node has refused older programs for good: these would not know what it means
/// (daemon/node/background/ring_level.h).
wire::Answer raise_level(MutableRecords& records, std::uint32_t level) {
  if (!is_known_level(level)) return refusal(Errc::invalid, "the feature version is from a newer release");
  const auto before = level_of(records);
  if (level > before) put_level(records, level);
  if (supports(level, feature::kSnapshotCatalog) && !supports(before, feature::kSnapshotCatalog))
    move_snapshots_to_catalog(records);
  return {};
}

/// The kinds of operations that the first level does not know.
wire::Answer apply_newer(const Moment& moment, MutableRecords& records, const wire::Operation& operation) {
  if (operation.has_cut()) return make_cut(records, operation.cut());
  if (operation.has_trim()) return trim(moment.own_arc, records, operation.trim());
  return with_state(moment, records, [&](State& state) {
    if (operation.has_walked()) return note_walked(state.records(), operation.walked());
    if (operation.has_expire()) return expire(state, operation.expire());
    if (operation.has_put_settings()) return put_ring_settings(state, operation.put_settings());
    return operation.has_carry() ? carry(state, operation.carry()) : note_sums(state, operation.note_sums());
  });
}

/// Notes in an operation's answer what it has left for the arc's leader to do.
class NotingWork final : public MutableRecords {
 public:
  explicit NotingWork(MutableRecords& below) : below_(below) {}

  std::optional<std::string> get(std::string_view key) const override { return below_.get(key); }
  void scan(std::string_view from, std::string_view to,
            const std::function<bool(std::string_view, std::string_view)>& visit) const override {
    below_.scan(from, to, visit);
  }
  void put(std::string_view key, std::string value) override {
    trash_ = trash_ || key.starts_with('z');
    sums_ = sums_ || (key.starts_with('j') && value.empty());
    below_.put(key, std::move(value));
  }
  void erase(std::string_view key) override { below_.erase(key); }

  void tell(wire::Answer& answer) const {
    answer.set_pending_outbox(load_usage(below_).pending());
    answer.set_filled_trash(trash_);
    answer.set_changed_sums(sums_);
  }

 private:
  MutableRecords& below_;
  bool trash_ = false, sums_ = false;
};

wire::Answer apply_operation(const Moment& moment, MutableRecords& records, const wire::Operation& operation) {
  switch (operation.kind_case()) {
    case wire::Operation::kExecute:
    case wire::Operation::kDecide:
      return apply_once(moment, records, operation);
    case wire::Operation::kPrepare:
      return prepare(moment, records, operation.prepare());
    case wire::Operation::kFinish:
      return finish(moment, records, operation.finish());
    case wire::Operation::kForget:
      return forget(moment, records, operation.forget());
    case wire::Operation::kOpenSession:
      return open_session(moment.own_arc, records, operation.open_session(), moment.now);
    case wire::Operation::kCloseSession:
      return close_session(moment.own_arc, records, operation.close_session());
    case wire::Operation::kFenceSession:
      return fence_session(moment.own_arc, records, operation.fence_session());
    case wire::Operation::kPurge:
      return with_state(moment, records, [&](State& state) { return purge(state, operation.purge()); });
    case wire::Operation::kClearOutbox:
      return with_state(moment, records, [&](State& state) { return clear_outbox(state, operation.clear_outbox()); });
    case wire::Operation::kRaiseLevel:
      return raise_level(records, operation.raise_level().level());
    case wire::Operation::kKeys:
      return change_keys(moment.own_arc, records, moment.now, operation.keys());
    case wire::Operation::kWalked:
    case wire::Operation::kExpire:
    case wire::Operation::kPutSettings:
    case wire::Operation::kCarry:
    case wire::Operation::kNoteSums:
    case wire::Operation::kCut:
    case wire::Operation::kTrim:
      if (!supports(level_of(records), feature::kAccounting)) break;
      return apply_newer(moment, records, operation);
    case wire::Operation::kPutPlacement:
      if (!supports(level_of(records), feature::kPlacement)) break;
      return put_placement(moment.own_arc, records, operation.put_placement());
    case wire::Operation::kPutRoster:
      if (!supports(level_of(records), feature::kPlacement)) break;
      return put_roster(moment.own_arc, records, operation.put_roster());
    case wire::Operation::kFenceBlocks:
      if (!supports(level_of(records), feature::kFinalBlockDeath)) break;
      return with_state(moment, records, [&](State& state) { return fence_blocks(state, operation.fence_blocks()); });
    case wire::Operation::kRevokeLocks:
      if (!supports(level_of(records), feature::kCourtesy)) break;
      revoke_file_locks(records, operation.revoke_locks());
      return {};
    case wire::Operation::kChangeSnapshots:
      if (!supports(level_of(records), feature::kSnapshotCatalog) || moment.own_arc.number != 0) break;
      return change_catalog(records, operation.change_snapshots(), moment.now);
    case wire::Operation::kRecountSums:
      if (!supports(level_of(records), feature::kUsageRecount)) break;
      return recount_sums(records, operation.recount_sums());
    case wire::Operation::KIND_NOT_SET:
      break;
  }
  return refusal(Errc::bad_message, "unknown kind of operation");
}

bool parse(google::protobuf::MessageLite& message, std::string_view bytes) {
  return bytes.size() <= std::numeric_limits<int>::max() &&
         message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()));
}
}  // namespace

void Tree::create(std::uint32_t arc, MutableRecords& records) const {
  if (level_ > kLevelFirst) {
    wire::Settings settings;
    settings.set_level(level_);
    settings.set_walked(true);
    put_settings(records, settings);
  }
  if (arc != 0) return;
  State state({arcs_, arc}, records, 0);
  wire::Inode root;
  auto* attr = root.mutable_attr();
  attr->set_ino(kRootIno);
  attr->set_type(wire::FILE_DIRECTORY);
  attr->set_mode(0755);
  attr->set_uid(founder_.uid);
  attr->set_gid(founder_.gid);
  attr->set_nlink(2);
  attr->set_parent(kRootIno);
  attr->set_version(1);
  state.create_inode(std::move(root));
  std::move(state).commit(records);
}

std::string Tree::apply(std::uint32_t arc, MutableRecords& records, std::uint64_t /*index*/,
                        std::string_view operation) const {
  wire::Operation parsed;
  if (!parse(parsed, operation)) return serialize(refusal(Errc::bad_message, "malformed operation"));
  KeepingHistory with_history(records);
  NotingWork noting(with_history);
  auto answer = apply_operation({{arcs_, arc}, parsed.now()}, noting, parsed);
  noting.tell(answer);
  const auto& part = parsed.execute();
  if (!part.owned().empty() || std::ranges::any_of(part.steps(), &wire::Step::has_own))
    answer.set_level(level_of(records));
  return serialize(answer);
}

std::string Tree::query(std::uint32_t arc, const Records& records, std::string_view query) const {
  wire::Query parsed;
  wire::QueryAnswer answer;
  if (parse(parsed, query)) {
    answer = answer_query({arcs_, arc}, records, parsed);
  } else {
    answer.set_error(static_cast<std::uint32_t>(Errc::bad_message));
    answer.set_context("malformed query");
  }
  return serialize(answer);
}

wire::Answer Tree::execute(std::uint32_t arc, MutableRecords& records, const wire::Part& part, std::uint64_t session,
                           std::int64_t now) const {
  return run_part({{arcs_, arc}, now}, records, part, session);
}

wire::QueryAnswer Tree::answer(std::uint32_t arc, const Records& records, const wire::Query& query) const {
  return answer_query({arcs_, arc}, records, query);
}

bool Tree::is_record(std::string_view key, std::string_view value) const {
  return tree::is_record(key, value);
}

}  // namespace chordfs
