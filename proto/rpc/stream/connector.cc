#include "proto/rpc/stream/connector.h"

#include <algorithm>

namespace chordfs {

Addresses in_turn(const Addresses& found) {
  Addresses first, other, all;
  for (const auto& one : found) (one.protocol() == found.front().protocol() ? first : other).push_back(one);
  for (std::size_t i = 0; i < std::max(first.size(), other.size()); ++i) {
    if (i < first.size()) all.push_back(first[i]);
    if (i < other.size()) all.push_back(other[i]);
  }
  return all;
}

awaitable<void> Connector::attempt(std::shared_ptr<State> state, std::shared_ptr<asio::ip::tcp::socket> socket,
                                   asio::ip::tcp::endpoint address) {
  auto [error] = co_await socket->async_connect(address, kNoThrow);
  if (!error && !state->won && !state->cancelled) state->won = std::move(socket);
  if (error) {
    ++state->failed;
    state->refused += error == asio::error::connection_refused;
    state->last = error;
    state->next_at = {};
  }
  state->progress.notify_all();
}

awaitable<Result<asio::ip::tcp::socket>> Connector::connect(TaskGroup& tasks, Addresses addresses) {
  auto state = state_;
  addresses = in_turn(addresses);
  if (addresses.size() > kAttemptsMax) addresses.resize(kAttemptsMax);
  while (!state->won && !state->cancelled) {
    const auto begun = state->sockets.size();
    const auto now = runtime_.now();
    if (begun < addresses.size() && now >= state->next_at) {
      state->next_at = now + kAttemptDelay;
      auto socket = std::make_shared<asio::ip::tcp::socket>(runtime_.executor());
      state->sockets.push_back(socket);
      tasks.spawn("connect", attempt(state, std::move(socket), addresses[begun]));
    } else if (begun < addresses.size()) {
      co_await state->progress.wait_for(runtime_, state->next_at - now);
    } else if (state->failed < begun) {
      co_await state->progress.wait();
    } else {
      refused_ = state->refused == begun;
      break;
    }
  }
  if (!state->won) co_return Error{Errc::unreachable, state->cancelled ? "cancelled" : state->last.message()};
  auto socket = std::move(*state->won);
  cancel();
  co_return socket;
}

void Connector::cancel() {
  state_->cancelled = true;
  boost::system::error_code ignored;
  for (const auto& socket : state_->sockets) socket->close(ignored);
  state_->sockets.clear();
  state_->progress.notify_all();
}

}  // namespace chordfs
