#include "proto/wire/rights.h"

#include <gmock/gmock.h>
#include <google/protobuf/descriptor.h>

#include <map>

namespace chordfs {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

/// Who may send what: the least role. A request with kinds of its own inside (steps, operations, queries) stands there.
const std::map<std::string, Role> kTable = {
    {"ping", Role::ro},
    {"neighbours", Role::node},
    {"notify", Role::node},
    {"find", Role::ro},
    {"leave_notice", Role::node},
    {"ring_info", Role::ro},
    {"relay", Role::ro},
    {"identity", Role::node},
    {"assert_opens", Role::ro},
    {"sync_arc", Role::ro},
    {"renew_leases", Role::ro},
    {"leader_news", Role::node},
    {"put_block", Role::rw},
    {"get_block", Role::ro},
    {"drop_block", Role::rw},
    {"raft", Role::node},
    {"arc_page", Role::node},
    {"block_sums", Role::admin},
    {"compare_blocks", Role::node},
    {"arc_view", Role::ro},
    {"arc_hash", Role::admin},
    {"buckets", Role::admin},
    {"scrub", Role::admin},
    {"disk", Role::admin},
    {"heartbeat", Role::node},
    {"placement_news", Role::node},
    {"placement_report", Role::node},
    {"status", Role::ro},
    {"space", Role::ro},
    {"leave", Role::admin},
    {"take_over", Role::admin},
    {"upgrade", Role::admin},
    {"forget_node", Role::admin},
    {"maintenance", Role::admin},
    {"enrol", Role::none},
    {"secure", Role::admin},
    {"cut", Role::node},
    {"vouch", Role::node},
    // Steps of a transaction.
    {"transaction/insert", Role::rw},
    {"transaction/remove", Role::rw},
    {"transaction/create", Role::rw},
    {"transaction/link", Role::rw},
    {"transaction/unlink", Role::rw},
    {"transaction/moved", Role::rw},
    {"transaction/set_attr", Role::rw},
    {"transaction/commit", Role::rw},
    {"transaction/set_xattr", Role::rw},
    {"transaction/remove_xattr", Role::rw},
    {"transaction/dirmove", Role::rw},
    {"transaction/allocate", Role::rw},
    {"transaction/set_lock", Role::ro},
    {"transaction/end_writing", Role::rw},
    {"transaction/partition_directory", Role::node},
    {"transaction/split_partition", Role::node},
    {"transaction/take_partition", Role::node},
    {"transaction/note_partition", Role::node},
    {"transaction/remove_partition", Role::rw},
    {"transaction/flag_partition", Role::rw},
    {"transaction/accessed", Role::rw},
    {"transaction/own", Role::rw},
    {"transaction/reserve", Role::rw},
    {"transaction/hold_entry", Role::node},
    {"transaction/name_inode", Role::node},
    {"transaction/forget_removal", Role::rw},
    {"transaction/set_class", Role::admin},
    {"transaction/set_quota", Role::admin},
    {"transaction/set_ceiling", Role::rw},
    {"transaction/mark_directory", Role::node},
    // Straight into an arc's log.
    {"operation/execute", Role::node},
    {"operation/put_placement", Role::node},
    {"operation/put_roster", Role::node},
    {"operation/prepare", Role::node},
    {"operation/decide", Role::node},
    {"operation/finish", Role::node},
    {"operation/forget", Role::node},
    {"operation/open_session", Role::ro},
    {"operation/close_session", Role::ro},
    {"operation/fence_session", Role::node},
    {"operation/purge", Role::node},
    {"operation/clear_outbox", Role::node},
    {"operation/fence_blocks", Role::node},
    {"operation/revoke_locks", Role::node},
    {"operation/raise_level", Role::node},
    {"operation/walked", Role::node},
    {"operation/expire", Role::node},
    {"operation/put_settings", Role::admin},
    {"operation/recount_sums", Role::admin},
    {"operation/change_snapshots", Role::admin},
    {"operation/carry", Role::node},
    {"operation/note_sums", Role::node},
    {"operation/cut", Role::node},
    {"operation/trim", Role::node},
    {"operation/keys/add", Role::node},
    {"operation/keys/invite", Role::admin},
    {"operation/keys/enrol", Role::node},
    {"operation/keys/revoke", Role::admin},
    {"operation/keys/withdraw", Role::admin},
    {"operation/keys/mirror_key", Role::ro},
    {"operation/keys/event", Role::node},
    // Read at one point of an arc's log.
    {"query/lookup", Role::ro},
    {"query/get_inode", Role::ro},
    {"query/read_dir", Role::ro},
    {"query/read_map", Role::ro},
    {"query/read_delegated", Role::ro},
    {"query/list_transactions", Role::node},
    {"query/transaction_state", Role::node},
    {"query/list_outbox", Role::ro},  // A mount looks which removed files its kernel still refers to.
    {"query/list_sessions", Role::admin},
    {"query/session_state", Role::ro},
    {"query/list_revocations", Role::ro},
    {"query/arc_usage", Role::ro},
    {"query/find_garbage", Role::node},
    {"query/find_locks", Role::ro},
    {"query/await_lock", Role::ro},
    {"query/tell_wait", Role::ro},
    {"query/waits_of", Role::ro},
    {"query/read_partitions", Role::ro},
    {"query/find_partitions", Role::admin},
    {"query/fill_split", Role::node},
    {"query/list_members", Role::admin},
    {"query/list_key_events", Role::admin},
    {"query/list_revoked", Role::node},
    {"query/find_key", Role::node},
    {"query/get_placement", Role::ro},
    {"query/get_roster", Role::ro},
    {"query/get_settings", Role::ro},
    {"query/list_unnamed", Role::node},
    {"query/list_removals", Role::ro},
    {"query/snapshots", Role::ro},
    {"query/list_parents", Role::node},
    {"query/list_changes", Role::ro},
    {"query/list_trash_directories", Role::ro},
    {"query/get_sum", Role::ro},
    {"query/list_quotas", Role::ro},
    {"query/list_news", Role::node},
    {"query/settle", Role::ro},
    {"query/find_leader", Role::ro},
    {"query/list_history", Role::node},
    {"query/check_records", Role::ro},
};

/// Every request that is no more than one kind, by its name in the table.
class Kinds {
 public:
  Kinds() {
    each(&request_, "", [&](const std::string& name) {
      if (name == "transaction")
        each(request_.mutable_transaction()->mutable_transaction()->add_parts()->add_steps(), name + "/",
             [&](const std::string& step) { add(step); });
      else if (name == "operation")
        each(request_.mutable_operation()->mutable_operation(), name + "/", [&](const std::string& operation) {
          if (operation != "operation/keys") return add(operation);
          each(request_.mutable_operation()->mutable_operation()->mutable_keys(), operation + "/",
               [&](const std::string& change) { add(change); });
        });
      else if (name == "query")
        each(request_.mutable_query()->mutable_query(), name + "/", [&](const std::string& query) { add(query); });
      else
        add(name);
    });
  }
  const std::map<std::string, wire::Request>& all() const { return all_; }

 private:
  template <class Visit>
  static void each(Message* message, const std::string& prefix, Visit visit) {
    const auto* kinds = message->GetDescriptor()->FindOneofByName("kind");
    for (int i = 0; i < kinds->field_count(); ++i) {
      const auto* field = kinds->field(i);
      if (field->cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE)
        message->GetReflection()->MutableMessage(message, field);
      else
        message->GetReflection()->SetString(message, field, "x");
      visit(prefix + field->name());
    }
  }
  void add(const std::string& name) { all_.emplace(name, request_); }

  wire::Request request_;
  std::map<std::string, wire::Request> all_;
};

TEST(Rights, EachKindStandsInTheTable) {
  const Kinds kinds;
  for (const auto& [name, request] : kinds.all()) {
    const auto row = kTable.find(name);
    ASSERT_NE(row, kTable.end()) << name << " has no row: who may send it?";
    EXPECT_EQ(name_of(needed(request)), name_of(row->second)) << name;
  }
  for (const auto& [name, role] : kTable) EXPECT_TRUE(kinds.all().contains(name)) << name << " is no request";
}

TEST(Rights, AReaderMayAskWhichBlocksAreNamed) {
  wire::Request request;
  request.mutable_query()->mutable_query()->mutable_find_garbage()->set_only_named(true);
  EXPECT_EQ(needed(request), Role::ro);
}

TEST(Rights, WhatOnlyNodesSayToOneAnother) {
  wire::Request request;
  request.mutable_put_block()->set_passed_on(true);
  EXPECT_EQ(needed(request), Role::node);
  request.mutable_drop_block()->set_decided(true);
  EXPECT_EQ(needed(request), Role::node);
  request.mutable_drop_block()->set_decided(false);
  request.mutable_drop_block()->set_passed_on(true);
  EXPECT_EQ(needed(request), Role::node);
  request.mutable_block_sums()->mutable_asker();
  EXPECT_EQ(needed(request), Role::node);
  request.mutable_ring_info()->mutable_joiner();
  EXPECT_EQ(needed(request), Role::node);
}

TEST(Rights, OneStepDecidesForAll) {
  wire::Request request;
  auto& transaction = *request.mutable_transaction()->mutable_transaction();
  transaction.add_parts()->add_steps()->mutable_set_lock();
  EXPECT_EQ(needed(request), Role::ro);
  transaction.mutable_parts(0)->add_steps()->mutable_insert();
  EXPECT_EQ(needed(request), Role::rw);
  transaction.add_parts()->add_steps()->mutable_note_partition();
  EXPECT_EQ(needed(request), Role::node);
}

TEST(Rights, RolesHaveNames) {
  for (const auto role : {Role::ro, Role::rw, Role::admin, Role::node}) {
    EXPECT_EQ(parse_role(name_of(role)), role);
    EXPECT_EQ(role_of(static_cast<std::uint32_t>(role)), role);
  }
  EXPECT_FALSE(parse_role("none") || parse_role("root"));
  EXPECT_EQ(role_of(5), Role::none) << "of a newer version";
}

TEST(Rights, SessionsThatARequestSpeaksFor) {
  wire::Request request;
  request.mutable_transaction()->mutable_identity()->set_session(7);
  EXPECT_THAT(sessions_of(request), ::testing::ElementsAre(7));
  request.mutable_operation()->mutable_operation()->mutable_close_session()->set_session(8);
  EXPECT_THAT(sessions_of(request), ::testing::ElementsAre(8));
  request.mutable_query()->set_session(9);
  request.mutable_query()->mutable_query()->mutable_await_lock()->mutable_lock()->set_session(10);
  EXPECT_THAT(sessions_of(request), ::testing::ElementsAre(10));
  request.mutable_query()->mutable_query()->mutable_get_inode()->set_open(true);
  EXPECT_THAT(sessions_of(request), ::testing::ElementsAre(9));
  request.mutable_query()->mutable_query()->mutable_find_locks()->mutable_lock()->set_session(11);
  EXPECT_THAT(sessions_of(request), ::testing::IsEmpty()) << "who looks for a deadlock asks what others wait for";
  request.mutable_ping();
  EXPECT_THAT(sessions_of(request), ::testing::IsEmpty());
}

}  // namespace
}  // namespace chordfs
