#include "proto/wire/requests/request_words.h"

#include <gtest/gtest.h>

namespace chordfs::wire {
namespace {

TEST(RequestWords, SayWhatAQueryIsAbout) {
  Request request;
  request.mutable_query()->set_arc(3);
  request.mutable_query()->mutable_query()->mutable_get_inode()->set_ino(17);
  EXPECT_EQ(words_of(request), "get inode, inode 17, arc 3");
}

TEST(RequestWords, SayTheFirstStepOfATransaction) {
  Request request;
  auto& part = *request.mutable_transaction()->mutable_transaction()->add_parts();
  part.set_arc(4);
  part.add_steps()->mutable_insert()->set_dir(9);
  part.add_steps()->mutable_create()->mutable_inode()->mutable_attr()->set_ino(10);
  EXPECT_EQ(words_of(request), "insert, inode 9, arc 4");
}

TEST(RequestWords, NameEveryKind) {
  EXPECT_EQ(words_of(Request::kPutBlock), "put block");
  EXPECT_EQ(words_of(Request::KIND_NOT_SET), "an unknown request");
  EXPECT_EQ(words_of(Request()), "nothing");
}

}  // namespace
}  // namespace chordfs::wire
