#include "fuse/fs/handoff/session_memo.h"

namespace chordfs::fs {

namespace {
memo::Head head_of(const SessionFacts& facts) {
  memo::Head head;
  auto& session = *head.mutable_session();
  session.set_ring(facts.ring.bytes());
  session.set_arc_bits(facts.arc_bits);
  session.set_relaxed(facts.relaxed);
  for (const auto& peer : facts.peers) {
    auto& added = *session.add_peers();
    added.set_host(peer.host);
    added.set_port(peer.port);
  }
  session.set_session(facts.session);
  session.set_unused_seq(facts.unused_seq);
  for (const auto& write : facts.unstable) {
    auto& added = *session.add_unstable();
    added.set_arc(write.arc);
    added.set_term(write.term);
    added.set_index(write.index);
    added.mutable_changed()->Add(write.changed.begin(), write.changed.end());
    added.mutable_written()->Add(write.written.begin(), write.written.end());
  }
  return head;
}

SessionFacts facts_of(const memo::Session& session) {
  SessionFacts facts{{}, session.arc_bits(), session.relaxed(), {}, session.session(), session.unused_seq()};
  Uuid::parse(session.ring(), facts.ring);
  for (const auto& peer : session.peers())
    facts.peers.push_back({peer.host(), static_cast<std::uint16_t>(peer.port())});
  for (const auto& write : session.unstable())
    facts.unstable.push_back({write.arc(),
                              write.term(),
                              write.index(),
                              {write.changed().begin(), write.changed().end()},
                              {write.written().begin(), write.written().end()}});
  return facts;
}
}  // namespace

SessionMemo::SessionMemo(Memos& memos, Client& client) : client_(client) {
  if (!memos.kept()) return;
  for (auto& memo : memos.inherit(memo::Head::kSession)) memo_ = std::move(memo);
  if (memo_) client.resume(facts_of(memo_.head().session()), memos.generation());
  client.keep_facts([this, &memos](const SessionFacts& facts) { memos.replace(memo_, head_of(facts)); });
}

SessionMemo::~SessionMemo() {
  client_.keep_facts({});
}

}  // namespace chordfs::fs
