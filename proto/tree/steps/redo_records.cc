#include "proto/tree/steps/redo_records.h"

#include <set>
#include <string>

#include "proto/base/bytes.h"
#include "proto/base/check.h"
#include "proto/tree/lifetime/sessions.h"
#include "proto/tree/records/keys.h"
#include "proto/wire/limits.h"

namespace chordfs::tree {

namespace {
constexpr std::string_view kRedoLetter = "Z";
constexpr std::size_t kSessionAt = 1, kSeqAt = kSessionAt + 8, kArcAt = kSeqAt + 8, kRedoKeyBytes = kArcAt + 4;
constexpr int kRedoListedMax = 4096;

std::string redo_key(std::uint64_t session, std::uint64_t seq, std::uint32_t arc) {
  std::string key(kRedoLetter);
  append_u64(key, session);
  append_u64(key, seq);
  append_u32(key, arc);
  return key;
}

std::string redo_key(const wire::RedoKey& key) {
  return redo_key(key.session(), key.seq(), key.arc());
}

wire::QueryAnswer list_keys(const Records& records, int listed_max) {
  wire::QueryAnswer answer;
  const auto all = keys_with_prefix(std::string(kRedoLetter));
  records.scan(all.from, all.to, [&](std::string_view stored, std::string_view) {
    auto& key = *answer.add_redo_keys();
    key.set_session(read_u64(stored.substr(kSessionAt)));
    key.set_seq(read_u64(stored.substr(kSeqAt)));
    key.set_arc(read_u32(stored.substr(kArcAt)));
    return answer.redo_keys_size() < listed_max;
  });
  return answer;
}
}  // namespace

Outcome check_siblings(const OwnArc& own_arc, const wire::Operation& operation) {
  const auto& siblings = operation.execute().siblings();
  const auto first = operation.identity().first_unacked();
  std::set<std::uint32_t> arcs{own_arc.number};
  for (const auto& sibling : siblings) {
    const auto& part = sibling.part();
    const bool has_own_arc = part.arc() < own_arc.map.count() && arcs.insert(part.arc()).second;
    const bool has_number = sibling.seq() != 0 && sibling.seq() >= first && sibling.seq() - first < kSessionWindow;
    if (!operation.has_identity() || siblings.size() >= kArcsPerGroupMax || !has_own_arc || !has_number ||
        part.group() == 0 || !part.siblings().empty())
      return refusal(Errc::invalid, "malformed request: its batches form no group");
  }
  return {};
}

void put_redo_records(MutableRecords& records, const wire::Operation& operation) {
  for (const auto& sibling : operation.execute().siblings()) {
    wire::Operation redo;
    *redo.mutable_identity() = operation.identity();
    redo.mutable_identity()->set_seq(sibling.seq());
    *redo.mutable_execute() = sibling.part();
    records.put(redo_key(operation.identity().session(), sibling.seq(), sibling.part().arc()), serialize(redo));
  }
}

wire::Answer forget_redo(MutableRecords& records, const wire::ForgetRedo& forget) {
  for (const auto& key : forget.keys()) records.erase(redo_key(key));
  return {};
}

bool has_redo_records(const Records& records) {
  return !list_keys(records, 1).redo_keys().empty();
}

wire::QueryAnswer list_redo(const Records& records) {
  return list_keys(records, kRedoListedMax);
}

wire::QueryAnswer get_redo(const Records& records, const wire::RedoKey& key) {
  wire::QueryAnswer answer;
  if (const auto value = records.get(redo_key(key))) CHECK(answer.mutable_redo()->ParseFromString(*value));
  return answer;
}

wire::QueryAnswer check_redo(const OwnArc& own_arc, const Records& records, const wire::RedoKey& key) {
  wire::Identity identity;
  identity.set_session(key.session());
  identity.set_seq(key.seq());
  wire::QueryAnswer answer;
  answer.set_is_redone(is_over(own_arc, records, identity));
  return answer;
}

bool is_redo_record(std::string_view key, std::string_view value) {
  return key.size() == kRedoKeyBytes && wire::Operation().ParseFromArray(value.data(), static_cast<int>(value.size()));
}

}  // namespace chordfs::tree
