#pragma once
// LocalTransport: a Transport that answers calls to this very node without the network and passes on the rest.
// Owner: the node; outlived by what it wraps. Thread: the Runtime's.

#include <algorithm>
#include <vector>

#include "proto/rpc/transport.h"
#include "proto/wire/table_id.h"

namespace chordfs {

class LocalTransport : public Transport {
 public:
  LocalTransport(Transport& network, Endpoint self) : network_(network), self_(std::move(self)) {}

  awaitable<Result<Reply>> call(Endpoint to, Request request, Duration timeout) override {
    if (handler_ && to == self_) co_return co_await handler_(std::move(request), Sender{Role::node, {}, "this node"});
    if (is_offline_) co_return offline();
    add_news(request.header);
    co_return co_await network_.call(std::move(to), std::move(request), timeout);
  }
  void post(Endpoint to, Request request) override {
    if (is_offline_) return;
    add_news(request.header);
    network_.post(std::move(to), std::move(request));
  }
  void serve(Handler handler) override {
    handler_ = handler;
    network_.serve(std::move(handler));
  }
  bool is_local(const Endpoint& node) const override { return node == self_ || network_.is_local(node); }
  RoutingTransport* routing() override { return network_.routing(); }
  void on_death(DeathWatch watch) override { network_.on_death(std::move(watch)); }
  void cut(const Uuid& key) override { network_.cut(key); }
  void require_version(std::uint32_t version) override { network_.require_version(version); }
  std::vector<std::string> programs_below(std::uint32_t version) const override {
    return network_.programs_below(version);
  }
  std::vector<std::string> plain_programs() const override { return network_.plain_programs(); }

  /// While the node is offline, nothing leaves it.
  void set_offline(bool is_offline) { is_offline_ = is_offline; }
  bool is_offline() const { return is_offline_; }
  static Error offline() {
    return {Errc::unreachable, "the node has withdrawn from the ring, because its first disk hangs"};
  }

  /// Said in every request from now on: how many keys this node knows to be revoked.
  void tell_revoked(std::uint64_t count) { revoked_ = count; }
  /// Likewise: wire::Request's `settings` and `shortages`.
  void tell_settings(std::uint64_t number) { settings_ = number; }
  void tell_shortages(ClassNumber storage_class, std::uint64_t count) {
    shortages_.resize(std::max<std::size_t>(shortages_.size(), storage_class + 1));
    shortages_[storage_class] = count;
  }

 private:
  void add_news(wire::Request& request) const {
    request.set_revoked(revoked_);
    request.set_settings(settings_);
    request.set_shortages(shortages_.front());
    request.mutable_class_shortages()->Assign(shortages_.begin() + 1, shortages_.end());
  }

  Transport& network_;
  Endpoint self_;
  Handler handler_;
  bool is_offline_ = false;
  std::uint64_t revoked_ = 0, settings_ = 0;
  std::vector<std::uint64_t> shortages_{0};  ///< By storage class.
};

}  // namespace chordfs
