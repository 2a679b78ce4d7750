#pragma once
// How errors and transactions stand in memos. Pure.

#include "fuse/fs/handoff/memos.h"
#include "proto/base/check.h"
#include "proto/base/result.h"

namespace chordfs::fs {

inline memo::Loss loss_of(const Error& error) {
  memo::Loss loss;
  loss.set_code(static_cast<std::uint32_t>(error.code));
  loss.set_context(error.context);
  return loss;
}

inline Error error_in(const memo::Loss& loss) {
  return {static_cast<Errc>(loss.code()), loss.context()};
}

inline wire::Transaction transaction_in(const Memo& memo) {
  wire::Transaction transaction;
  CHECK(transaction.ParseFromArray(memo.body().data(), static_cast<int>(memo.body().size())));
  return transaction;
}

}  // namespace chordfs::fs
