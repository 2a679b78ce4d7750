#include <gtest/gtest.h>

#include <filesystem>

#include "proto/wire/rpc.pb.h"

namespace chordfs::wire {
namespace {

/// Fuzz targets begin with one file for each kind of message: without it they hardly ever try that kind.
void expect_a_file_for_each_kind(const google::protobuf::Descriptor& message, const std::string& target) {
  const auto tests = std::filesystem::path(__FILE__).parent_path().parent_path().parent_path();
  const auto* kinds = message.FindOneofByName("kind");
  ASSERT_GT(kinds->field_count(), 0);
  for (int i = 0; i < kinds->field_count(); ++i) {
    const auto file = tests / "fuzz/corpus" / target / kinds->field(i)->name();
    EXPECT_TRUE(std::filesystem::exists(file))
        << file << " is missing: ninja -C build-test fuzz_seeds && build-test/tests/fuzz_seeds tests/fuzz/corpus";
  }
}

TEST(FuzzCorpus, HasEachKindOfRequest) {
  expect_a_file_for_each_kind(*Request::descriptor(), "request_fuzz");
}

TEST(FuzzCorpus, HasEachKindOfReply) {
  expect_a_file_for_each_kind(*Reply::descriptor(), "reply_fuzz");
}

}  // namespace
}  // namespace chordfs::wire
