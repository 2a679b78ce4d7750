#include "proto/rpc/stream/connector.h"

#include <gtest/gtest.h>

#include <boost/asio/io_context.hpp>
#include <list>

#include "proto/rpc/os/asio_runtime.h"

namespace chordfs {
namespace {

using asio::ip::tcp;

tcp::endpoint at(const char* address, std::uint16_t port = 1) {
  return {asio::ip::make_address(address), port};
}

TEST(Connector, FamiliesTakeTurnsInTheResolversOrder) {
  EXPECT_EQ(in_turn({at("::1"), at("::2"), at("::3"), at("10.0.0.1")}),
            (Addresses{at("::1"), at("10.0.0.1"), at("::2"), at("::3")}));
  EXPECT_EQ(in_turn({at("10.0.0.2"), at("10.0.0.1")}), (Addresses{at("10.0.0.2"), at("10.0.0.1")}));
  EXPECT_EQ(in_turn({}), Addresses());
}

class ConnectorTest : public testing::Test {
 protected:
  /// `silent_` listens and takes nobody: once its queue is full, Linux answers no more.
  void fill_queue_of_silent(TaskGroup& tasks) {
    silent_.listen(0);
    for (int i = 0; i < 4; ++i)
      tasks.spawn("waits in the queue", [](tcp::socket& socket, tcp::endpoint to) -> awaitable<void> {
        co_await socket.async_connect(to, kNoThrow);
      }(waiting_.emplace_back(io_), silent_.local_endpoint()));
  }
  Result<tcp::socket> connect(Addresses addresses) {
    Result<tcp::socket> result(Errc::cancelled, "");
    run_to_end(io_, [](ConnectorTest* t, Addresses to, Result<tcp::socket>* got) -> awaitable<void> {
      TaskGroup tasks(t->runtime_);
      t->fill_queue_of_silent(tasks);
      *got = co_await t->connector_.connect(tasks, std::move(to));
      t->waiting_.clear();
      co_await tasks.join();
    }(this, std::move(addresses), &result));
    return result;
  }

  asio::io_context io_{1};
  AsioRuntime runtime_{io_};
  Connector connector_{runtime_};
  tcp::acceptor silent_{io_, at("127.0.0.1", 0)}, there_{io_, at("127.0.0.1", 0)}, gone_{io_, at("127.0.0.1", 0)};
  std::list<tcp::socket> waiting_;
};

TEST_F(ConnectorTest, AnAddressThatIsSilentDelaysTheNextOnlyALittle) {
  auto socket = connect({silent_.local_endpoint(), there_.local_endpoint()});
  ASSERT_TRUE(socket);
  EXPECT_EQ(socket->remote_endpoint(), there_.local_endpoint());
}

TEST_F(ConnectorTest, TheFirstThatAnswersIsFoundAmongThoseThatDoNot) {
  const auto nobody = gone_.local_endpoint();
  gone_.close();
  auto socket = connect({nobody, silent_.local_endpoint(), nobody, there_.local_endpoint()});
  ASSERT_TRUE(socket);
  EXPECT_EQ(socket->remote_endpoint(), there_.local_endpoint());
  EXPECT_FALSE(connector_.was_refused());
}

TEST_F(ConnectorTest, RefusedIsAHostOfWhichEveryAddressRefuses) {
  const auto nobody = gone_.local_endpoint();
  gone_.close();
  EXPECT_EQ(connect({nobody, nobody}).code(), Errc::unreachable);
  EXPECT_TRUE(connector_.was_refused());
}

}  // namespace
}  // namespace chordfs
