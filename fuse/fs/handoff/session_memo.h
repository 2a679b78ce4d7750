#pragma once
// SessionMemo: keeps the facts of a client's session in a memo. If an earlier process has left one, the client goes on
// with that session. Owner: Core. Thread: the Runtime's.

#include "fuse/fs/handoff/memos.h"
#include "proto/client/client.h"

namespace chordfs::fs {

class SessionMemo {
 public:
  SessionMemo(Memos& memos, Client& client);
  ~SessionMemo();
  SessionMemo(const SessionMemo&) = delete;

 private:
  Client& client_;
  Memo memo_;
};

}  // namespace chordfs::fs
