// The compiler must skip the operand that is not chosen in each form that tools/lint/check_awaits.py allows.

#include <gtest/gtest.h>

#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <optional>
#include <string>

#include "proto/base/result.h"
#include "proto/base/task.h"
#include "tests/proto/rpc/paced_runtime.h"

namespace chordfs {
namespace {

class ConditionalAwait : public ::testing::TestWithParam<bool> {
 public:
  /// Returns the names of the operands that the scenario has evaluated.
  std::string evaluated_by(awaitable<void> scenario) {
    run_to_end(io_, std::move(scenario));
    return std::exchange(evaluated_, {});
  }
  template <class T>
  T operand(char name, T value) {
    evaluated_ += name;
    return value;
  }
  /// The operand counts as evaluated even if it is never awaited.
  template <class T>
  awaitable<T> awaited(char name, T value) {
    return later(operand(name, std::move(value)));
  }

  awaitable<void> conditions(bool choice) {
    if (choice && co_await awaited('a', true)) operand('1', 0);
    if (choice || !co_await awaited('b', Result<std::string>("value"))) {
      operand('2', 0);
    } else if (operand('c', Duration(1)) < Duration(0) && co_await awaited('d', true)) {
      operand('3', 0);
    }
    const bool both = choice && co_await awaited('e', true);
    const bool either = choice || co_await awaited('f', false);
    EXPECT_EQ(both, choice);
    EXPECT_EQ(either, choice);
  }

  template <class T>
  awaitable<void> initializers(bool choice, T one, T other) {
    const auto first = choice ? co_await awaited('a', one) : operand('b', other);
    auto second = choice ? operand('c', one) : co_await awaited('d', other);
    auto third = choice ? co_await awaited('e', one) : co_await awaited('f', other);
    auto fourth = choice ? one : co_await awaited('g', other);
    for (const T& value : {first, second, third, fourth}) EXPECT_EQ(value, choice ? one : other);
  }

  awaitable<Result<void>> attempts(bool choice) {
    CO_TRY_VOID(choice ? co_await awaited('a', Result<void>()) : co_await awaited('b', Result<void>()));
    CO_TRY(const int value, choice ? co_await awaited('c', Result<int>(7)) : operand('d', Error{Errc::busy, "busy"}));
    EXPECT_EQ(value, 7);
    co_return Result<void>();
  }
  awaitable<void> macros(bool choice) {
    const auto done = co_await attempts(choice);
    EXPECT_EQ(done.code(), choice ? Errc::ok : Errc::busy);
  }

 private:
  template <class T>
  static awaitable<T> later(T value) {
    co_await asio::post(asio::use_awaitable);
    co_return value;
  }

  asio::io_context io_{1};
  std::string evaluated_;
};

TEST_P(ConditionalAwait, EndsACondition) {
  EXPECT_EQ(evaluated_by(conditions(GetParam())), GetParam() ? "a12e" : "bcf");
}

TEST_P(ConditionalAwait, IsABranchOfAnInitializer) {
  const auto* expected = GetParam() ? "ace" : "bdfg";
  EXPECT_EQ(evaluated_by(initializers(GetParam(), 1, 2)), expected);
  EXPECT_EQ(evaluated_by(initializers<std::optional<int>>(GetParam(), 1, std::nullopt)), expected);
  EXPECT_EQ(evaluated_by(initializers<std::string>(GetParam(), "one", "other")), expected);
}

TEST_P(ConditionalAwait, IsABranchInsideCoTry) {
  EXPECT_EQ(evaluated_by(macros(GetParam())), GetParam() ? "ac" : "bd");
}

INSTANTIATE_TEST_SUITE_P(Choices, ConditionalAwait, testing::Bool());

}  // namespace
}  // namespace chordfs
