#include "proto/tree/steps/transactions.h"

#include <vector>

#include "proto/base/bytes.h"
#include "proto/base/check.h"
#include "proto/state/defects.h"
#include "proto/tree/lifetime/sessions.h"
#include "proto/tree/names/partitions.h"
#include "proto/tree/records/keys.h"
#include "proto/tree/records/locks.h"
#include "proto/tree/steps/steps.h"

namespace chordfs::tree {

namespace {
constexpr char kPrepared = 'P', kCommitted = 'C', kAborted = 'A';

wire::Part decode_prepared(std::string_view value) {
  wire::Part part;
  CHECK(part.ParseFromArray(value.data() + 1, static_cast<int>(value.size() - 1)));
  return part;
}

std::uint64_t read_mark(const Records& records, std::uint32_t arc) {
  return load_number(records, low_water_key(arc));
}

// ---- Parts ----

bool takes_locks(const wire::Step& step) {
  return !step.has_set_attr() && !step.has_commit() && !step.has_set_xattr() && !step.has_remove_xattr();
}

/// Steps that cannot be prepared: they take no locks, and could still be refused after the transaction is decided.
bool stands_alone(const wire::Step& step) {
  return step.has_allocate() || step.has_partition_directory() || step.has_set_lock() || step.has_set_quota() ||
         step.has_set_ceiling() || step.has_mark_directory() || step.has_set_class();
}

/// Applies a part that was checked when it took its locks. Steps without locks may have lost what they were about
/// meanwhile (the file was purged): they are passed over, as if they had come first.
void apply_part(const Moment& moment, MutableRecords& records, const Steps& steps, wire::Answer& answer) {
  release_locks(records, steps);
  State state(moment.own_arc, records, moment.now);
  StepRunner runner(state, Locks::own);
  for (const auto& step : steps) {
    auto outcome = runner.run(step);
    CHECK(outcome || !takes_locks(step), "a prepared step was refused: {} {}", outcome.error().error(),
          outcome.error().context());
  }
  runner.describe(steps, answer);
  std::move(state).commit(records);
}

/// The session is told of new inodes before they are made: so their times are set when they are prepared.
void stamp(const Moment& moment, Steps& steps) {
  for (auto& step : steps)
    if (step.has_create()) step.mutable_create()->mutable_inode()->mutable_attr()->set_ctime(moment.now);
}
}  // namespace

// ---- Participants ----

wire::Answer prepare(const Moment& moment, MutableRecords& records, const wire::Prepare& prepare) {
  const auto& tx = prepare.tx();
  if (tx.arc() >= moment.own_arc.map.count())
    return refusal(Errc::invalid, "malformed transaction: its coordinating arc does not exist");
  const bool over = tx.number() < read_mark(records, tx.arc()) || is_over(moment.own_arc, records, prepare.identity());
  if (over && !planted(Defect::late_prepare_accepted)) return refusal(Errc::invalid, "the transaction is over");
  auto key = prepared_key(tx.arc(), tx.number());
  if (auto value = records.get(key)) {
    if (value->front() == kAborted) return refusal(Errc::invalid, "the transaction is over");
    return {};
  }
  wire::Part part;
  *part.mutable_steps() = prepare.steps();
  fill_split(moment.own_arc, records, part);
  auto& steps = *part.mutable_steps();
  if (std::ranges::any_of(steps, stands_alone))
    return refusal(Errc::invalid, "malformed transaction: this step cannot span several arcs");
  stamp(moment, steps);
  State state(moment.own_arc, records, moment.now);
  if (auto outcome = StepRunner(state, Locks::foreign).run(steps); !outcome) return outcome.error();
  take_locks(records, tx, steps);
  records.put(key, kPrepared + serialize(part));
  wire::Answer answer;
  for (const auto& step : steps)
    if (step.has_create()) *answer.add_attrs() = state.inode(step.create().inode().attr().ino())->attr();
  return answer;
}

namespace {
/// Transactions of the arc below `mark` are over: what is remembered of them is not needed any more.
void raise_mark(MutableRecords& records, std::uint32_t arc, std::uint64_t mark) {
  auto before = read_mark(records, arc);
  if (mark <= before) return;
  std::vector<std::string> over;
  records.scan(prepared_key(arc, before), prepared_key(arc, mark), [&](std::string_view key, std::string_view value) {
    if (value.front() != kPrepared) over.emplace_back(key);
    return true;
  });
  for (const auto& key : over) records.erase(key);
  put_number(records, low_water_key(arc), mark);
}
}  // namespace

wire::Answer finish(const Moment& moment, MutableRecords& records, const wire::Finish& finish) {
  const auto& tx = finish.tx();
  if (tx.arc() >= moment.own_arc.map.count())
    return refusal(Errc::invalid, "malformed transaction: its coordinating arc does not exist");
  if (tx.arc() == moment.own_arc.number && finish.commit())
    return refusal(Errc::invalid, "malformed transaction: the coordinating arc cannot be told to commit its own part");
  wire::Answer answer;
  auto key = prepared_key(tx.arc(), tx.number());
  auto value = records.get(key);
  bool is_prepared = value && value->front() == kPrepared;
  bool is_over = !is_prepared && (value || tx.number() < read_mark(records, tx.arc()));
  if (!is_prepared && !is_over && finish.commit())
    return refusal(Errc::invalid, "malformed transaction: it was committed without being prepared in this arc");
  if (is_prepared && finish.commit())
    apply_part(moment, records, decode_prepared(*value).steps(), answer);
  else if (is_prepared)
    release_locks(records, decode_prepared(*value).steps());
  // The outcome is noted even if nothing was prepared: the Prepare may still be on its way, and must find it. Below the
  // mark no note is needed, because the mark refuses the Prepare.
  if (tx.number() < read_mark(records, tx.arc()))
    records.erase(key);
  else if (!is_over)
    records.put(key, std::string(1, finish.commit() ? kCommitted : kAborted));
  raise_mark(records, tx.arc(), finish.low_water());
  return answer;
}

// ---- Coordinator ----

namespace {
/// The coordinator's own part, which need not be prepared: it is checked and applied at once.
wire::Answer apply_own(const Moment& moment, MutableRecords& records, const wire::Decide& decide,
                       std::uint64_t session) {
  wire::Answer answer;
  if (decide.prepared()) {
    const auto key = prepared_key(moment.own_arc.number, decide.number());
    const auto value = records.get(key);
    if (!value || value->front() != kPrepared)
      return refusal(Errc::locked, "the coordinating arc has aborted its part of the transaction");
    apply_part(moment, records, decode_prepared(*value).steps(), answer);
    records.put(key, std::string(1, kCommitted));
    return answer;
  }
  State state(moment.own_arc, records, moment.now);
  const bool is_replay = decide.replay() && supports(state.level(), feature::kChangeCounters);
  StepRunner runner(state, Locks::foreign, is_replay ? Writer(session) : std::nullopt);
  if (is_replay) runner.check_for_conflicts();
  if (auto outcome = runner.run(decide.steps()); !outcome) return outcome.error();
  runner.describe(decide.steps(), answer);
  std::move(state).commit(records);
  return answer;
}
}  // namespace

wire::Answer decide(const Moment& moment, MutableRecords& records, const wire::Decide& decide, std::uint64_t session) {
  if (decide.has_refusal()) return decide.refusal();
  const auto key = coordinated_key(decide.number());
  if (records.get(key)) return refusal(Errc::invalid, "decided before");
  auto answer = apply_own(moment, records, decide, session);
  if (answer.error() != 0) return answer;
  wire::QueryAnswer::Coordinated record;
  record.set_number(decide.number());
  *record.mutable_arcs() = decide.arcs();
  records.put(key, serialize(record));
  answer.mutable_tx()->set_arc(moment.own_arc.number);
  answer.mutable_tx()->set_number(decide.number());
  return answer;
}

wire::Answer forget(const Moment& moment, MutableRecords& records, const wire::Forget& forget) {
  for (auto number : forget.numbers()) records.erase(coordinated_key(number));
  raise_mark(records, moment.own_arc.number, forget.low_water());
  return {};
}

// ---- Queries ----

wire::QueryAnswer::TxState transaction_state(const Records& records, std::uint64_t number) {
  return records.get(coordinated_key(number)) ? wire::QueryAnswer::COMMITTED : wire::QueryAnswer::UNKNOWN;
}

void list_transactions(const Records& records, wire::QueryAnswer& answer) {
  auto coordinated = keys_with_prefix("T");
  records.scan(coordinated.from, coordinated.to, [&](std::string_view, std::string_view value) {
    CHECK(answer.add_coordinated()->ParseFromArray(value.data(), static_cast<int>(value.size())));
    return true;
  });
  auto prepared = keys_with_prefix("R");
  records.scan(prepared.from, prepared.to, [&](std::string_view key, std::string_view value) {
    if (value.front() != kPrepared) return true;
    auto* tx = answer.add_intents()->mutable_tx();
    tx->set_arc(read_u32(key.substr(1)));
    tx->set_number(read_u64(key.substr(5)));
    return true;
  });
}

}  // namespace chordfs::tree
