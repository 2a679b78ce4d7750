#include "proto/rpc/stream/guard.h"

#include <gmock/gmock.h>

#include <boost/asio/io_context.hpp>
#include <filesystem>

#include "proto/rpc/os/asio_runtime.h"
#include "proto/rpc/tcp/tcp_transport.h"
#include "tests/proto/keys/keys_of.h"
#include "tests/proto/rpc/paced_runtime.h"

namespace chordfs {
namespace {

using ::testing::HasSubstr;

/// A program with a keyring of its own.
struct Party {
  explicit Party(Runtime& runtime) : guard(runtime, keyring), transport(runtime, "party", &guard) {}

  TestDirectory directory;
  Keyring keyring{directory.path()};
  Guard guard;
  TcpTransport transport;
};

class GuardTest : public ::testing::Test {
 public:
  using Self = GuardTest*;

  GuardTest() {
    node_.transport.serve([this](Request request, Sender sender) -> awaitable<Reply> {
      senders_.push_back(std::move(sender));
      Reply reply;
      reply.header.mutable_ping();
      reply.payload = std::move(request.payload);
      co_return reply;
    });
    EXPECT_TRUE(node_.transport.listen("127.0.0.1", 0));
  }
  void TearDown() override {
    run_to_end(io_, [](Self t) -> awaitable<void> {
      co_await t->caller_.transport.stop();
      co_await t->node_.transport.stop();
    }(this));
  }

  void secure(bool plain_too = false) {
    EXPECT_TRUE(node_.keyring.keep(ring_.founder()));
    node_.guard.belong_to(*node_.keyring.find(kRing), plain_too);
  }
  Result<Reply> call(std::string payload = {}) {
    return run_to_end(io_, [](Self t, std::string text) -> awaitable<Result<Reply>> {
      Request request;
      request.header.mutable_put_block();
      request.payload = Bytes::take(std::move(text));
      co_return co_await t->caller_.transport.call({"127.0.0.1", t->node_.transport.port()}, std::move(request), 10s);
    }(this, std::move(payload)));
  }
  void expect_refusal(Errc code, const std::string& text) {
    const auto reply = call();
    EXPECT_EQ(reply.code(), code);
    if (!reply) EXPECT_THAT(reply.error().context, HasSubstr(text));
  }

  asio::io_context io_{1};
  PacedRuntime runtime_{io_};
  const TestRing ring_{kRing}, other_{kOtherRing};
  Party node_{runtime_}, caller_{runtime_};
  std::vector<Sender> senders_;
};

TEST_F(GuardTest, NodeLearnsWhoCalls) {
  secure();
  const auto reader = ring_.member(Role::ro, "reader");
  ASSERT_TRUE(caller_.keyring.keep(reader));
  const std::string block(kBlockBytesMax, 'b');
  const auto reply = call(block);
  ASSERT_TRUE(reply);
  EXPECT_TRUE(reply->payload.view() == block);
  ASSERT_EQ(senders_.size(), 1U);
  EXPECT_EQ(senders_[0].role, Role::ro);
  EXPECT_EQ(senders_[0].name, "reader");
  EXPECT_EQ(senders_[0].key, reader.says.key);
  EXPECT_FALSE(senders_[0].plain);
}

TEST_F(GuardTest, WhoHasNoKeySpeaksPlainAndIsAStranger) {
  secure();
  ASSERT_TRUE(call());
  EXPECT_EQ(senders_.at(0).role, Role::none);
  EXPECT_FALSE(call(std::string(1000, 'x'))) << "strangers ask small things only";
}

TEST_F(GuardTest, RingThatIsBeingSecuredTakesBoth) {
  secure(true);
  ASSERT_TRUE(call());
  EXPECT_EQ(senders_.at(0).role, Role::node);
  EXPECT_TRUE(senders_.at(0).plain);
  // The user joins while his program runs.
  ASSERT_TRUE(caller_.keyring.keep(ring_.member(Role::rw, "writer")));
  while (senders_.back().plain) {
    ASSERT_TRUE(call());
    run_to_end(io_, runtime_.sleep(20ms));
  }
  EXPECT_EQ(senders_.back().name, "writer");
}

TEST_F(GuardTest, RefusalsSayWhatToDo) {
  ASSERT_TRUE(caller_.keyring.keep(other_.founder()));
  expect_refusal(Errc::not_permitted,
                 "has no keys: run \"chordfs secure\" there, or connect without encryption with --plain");
  secure();
  expect_refusal(Errc::not_permitted,
                 "you have no key for ring fd5045a9: run \"chordfs invite\" on a machine of the ring, then run the "
                 "command that it prints here");
  caller_.guard.belong_to(*caller_.keyring.find(kOtherRing), false);
  expect_refusal(Errc::wrong_ring, "belongs to ring fd5045a9, not to 1a2b3c4d");
  EXPECT_TRUE(senders_.empty());
}

TEST_F(GuardTest, KeyThatOthersCanReadIsNotUsed) {
  secure();
  ASSERT_TRUE(caller_.keyring.keep(ring_.member(Role::rw, "careless")));
  std::filesystem::permissions(caller_.keyring.file_of(kRing), std::filesystem::perms(0644));
  expect_refusal(Errc::not_permitted, "can be read by others: chmod 600 it");
}

TEST_F(GuardTest, OnlyNodesAreCalled) {
  // Somebody with a key for a mount stands at a node's address.
  const auto impostor = ring_.member(Role::admin, "impostor");
  ASSERT_TRUE(node_.keyring.keep(impostor));
  node_.guard.belong_to(*node_.keyring.find(kRing), false);
  ASSERT_TRUE(caller_.keyring.keep(ring_.member(Role::rw, "writer")));
  expect_refusal(Errc::not_permitted, "cannot prove that it is a node of ring fd5045a9");
}

TEST_F(GuardTest, RevokedNodeIsNotCalled) {
  secure();
  ASSERT_TRUE(caller_.keyring.keep(ring_.member(Role::node, "other")));
  caller_.guard.judge_by([this](const Uuid& key) { return key != ring_.founder().says.key; });
  expect_refusal(Errc::unreachable, "was revoked");
}

TEST_F(GuardTest, TokenLeadsToItsRingOnly) {
  secure();
  caller_.guard.trust(Token::make(other_.founder().ring));
  expect_refusal(Errc::wrong_ring, "is not in the ring that issued this token: check the address");
  caller_.guard.trust(Token::make(ring_.founder().ring));
  ASSERT_TRUE(call());
  EXPECT_EQ(senders_.at(0).role, Role::none);
  EXPECT_FALSE(senders_.at(0).plain);
}

TEST_F(GuardTest, KeyOfAnotherRingIsAStrangers) {
  secure();
  // The same ring's name, another ring's key: the caller trusts its own.
  const TestRing copy(kRing);
  ASSERT_TRUE(caller_.keyring.keep(copy.founder()));
  expect_refusal(Errc::not_permitted, "cannot prove that it is a node of ring fd5045a9");
}

}  // namespace
}  // namespace chordfs
