#include "proto/rpc/tcp/tcp_transport.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "proto/base/at_end.h"
#include "proto/base/check.h"
#include "proto/base/text/printable.h"
#include "proto/rpc/endpoint.h"
#include "proto/rpc/os/io_threads.h"
#include "proto/rpc/stream/listening.h"

namespace chordfs {

namespace {
/// When the process has no descriptor left, accept fails at once, again and again.
constexpr Duration kAcceptPause = 100ms;
/// A connection that ends so soon after it was used was not closed for being idle.
constexpr Duration kLatelyUsed = 2s;
constexpr int kProbes = 3;
}  // namespace

TcpTransport::TcpTransport(Runtime& runtime, std::string program, Guard* guard, IncomingLimits limits)
    : runtime_(runtime),
      guard_(guard),
      greeting_{std::move(program)},
      log_(runtime),
      shared_{.runtime = runtime, .handler = handler_, .limits = limits, .log = log_, .traffic = traffic_},
      shared_out_{runtime, log_, guard, traffic_, Budget(limits.bytes_to_send)},
      acceptor_(runtime.executor()),
      tasks_(runtime) {}

TcpTransport::~TcpTransport() {
  CHECK(calls_ == 0, "{} calls outlive their transport", calls_);
}

Result<void> TcpTransport::listen(const std::string& host, std::uint16_t port) {
  CHECK(!acceptor_.is_open(), "listen() twice");
  TRY_VOID(listen_on(acceptor_, host, port));
  port_ = acceptor_.local_endpoint().port();
  tasks_.spawn("accept connections", accept_loop());
  tasks_.spawn("look after connections", patrol());
  return {};
}

void TcpTransport::serve(Handler handler) {
  CHECK(!handler_, "serve() twice");
  handler_ = std::move(handler);
}

awaitable<Result<Reply>> TcpTransport::call(Endpoint to, Request request, Duration timeout) {
  return call_while(std::move(to), std::move(request), timeout, nullptr);
}

awaitable<Result<Reply>> TcpTransport::call_while(Endpoint to, Request request, Duration timeout, KeepWaiting keep) {
  if (stopping_) co_return Error{Errc::cancelled, "this program is stopping"};
  ++calls_;
  ++runtime_.counts().of("requests to programs");
  const AtEnd ended([this] {
    if (--calls_ == 0) call_ended_.notify_all();
  });
  const auto lane = lane_of(request.header, request.payload.size());
  auto connection = connection_to({to, lane, lane == Lane::bulk ? least_busy_bulk(to) : 0});
  auto wait = keep ? std::min(timeout, kSlowCallAfter) : timeout;
  if (!connection->is_open()) {
    // Programs wait for these requests, and another node may answer sooner.
    const auto& header = request.header;
    if (!header.has_transaction() && !header.has_query() && !header.put_block().direct() &&
        !header.get_block().direct())
      co_await connection->resolved();
    for (const auto begun = runtime_.now(); wait > 0s && !connection->is_open();) {
      const auto until = runtime_.now() + wait;
      if (const auto open = co_await connection->opened(wait); connection->has_ended()) co_return open.error();
      wait = until - runtime_.now();
      if (wait <= 0s && keep) wait = keep(CallState::held);
      if (wait <= 0s)
        co_return Error{Errc::unreachable, fmt::format("cannot connect to {}: no answer within {} ms", to.text(),
                                                       (runtime_.now() - begun) / 1ms)};
    }
  }
  if (wait <= 0s) co_return Error{Errc::timed_out, fmt::format("no time was left to call {}", to.text())};
  co_return co_await connection->exchange(std::move(request), wait, keep);
}

void TcpTransport::post(Endpoint to, Request request) {
  if (stopping_) return;
  ++runtime_.counts().of("messages to programs");
  auto connection = connection_to({std::move(to), Lane::one_way});
  if (connection->is_open())
    connection->post(std::move(request));
  else
    tasks_.spawn("connect for a message", post_when_open(std::move(connection), std::move(request)));
}

awaitable<void> TcpTransport::post_when_open(std::shared_ptr<Outgoing> connection, Request request) {
  if (co_await connection->opened(kConnectTimeMax)) connection->post(std::move(request));
}

std::shared_ptr<Outgoing> TcpTransport::connection_to(const Key& key) {
  if (auto known = outgoing_.find(key); known != outgoing_.end() && !known->second->has_ended()) {
    if (!known->second->is_outgrown()) return known->second;
    retire_plain();
  }
  std::erase_if(outgoing_, [](const auto& entry) { return entry.second->has_ended(); });
  auto connection = std::make_shared<Outgoing>(shared_out_, key.to, key.lane);
  outgoing_.emplace(key, connection);
  tasks_.spawn(
      Activity::Kind::task, "connection", [connection] { return "to " + connection->peer(); }, run(connection, key.to));
  return connection;
}

std::size_t TcpTransport::least_busy_bulk(const Endpoint& to) {
  // A connection that does not exist yet counts as this busy, because it costs a handshake.
  constexpr std::size_t kCallsWorthAnother = 2;
  const auto load_of = [&](std::size_t number) {
    const auto found = outgoing_.find({to, Lane::bulk, number});
    return found == outgoing_.end() || !found->second->is_open() ? kCallsWorthAnother
                                                                 : found->second->calls_in_flight();
  };
  const auto connections = std::min(IoThreads::of(runtime_).count(), kBulkConnectionsMax);
  std::size_t best = 0;
  for (auto number = best + 1; number < connections; ++number)
    if (load_of(number) < load_of(best)) best = number;
  return best;
}

bool TcpTransport::is_local(const Endpoint& node) const {
  for (auto at = outgoing_.lower_bound({node}); at != outgoing_.end() && at->first.to == node; ++at)
    if (at->second->is_local()) return true;
  return false;
}

void TcpTransport::on_death(DeathWatch watch) {
  CHECK(!death_watch_, "on_death() twice");
  death_watch_ = std::move(watch);
}

void TcpTransport::cut(const Uuid& key) {
  const Error why{Errc::unreachable, "the key of the other side was revoked"};
  for (auto& [to, connection] : outgoing_)
    if (connection->is_open() && connection->other().key == key) connection->end(why);
  // They may come again, and hear why they are refused.
  for (auto& [number, connection] : incoming_)
    if (connection->other().key == key) connection->end(why);
}

void TcpTransport::require_version(std::uint32_t version) {
  greeting_.version_min = version;
  const Error why{Errc::wrong_version, fmt::format("protocol versions below {} are refused from now on", version)};
  for (auto& [key, connection] : outgoing_)
    if (connection->is_open() && connection->version_max() < version) connection->end(why);
  for (auto& [number, connection] : incoming_)
    if (connection->hello().version_max() < version) connection->end(why);
}

/// Also those that are idle: as long as they are open, the other side takes this program for one without a key.
void TcpTransport::retire_plain() {
  std::erase_if(outgoing_, [&](const auto& entry) {
    if (!entry.second->is_plain()) return false;
    tasks_.spawn("retire a connection", Outgoing::retire(entry.second));
    return true;
  });
}

std::vector<std::string> TcpTransport::programs_below(std::uint32_t version) const {
  return programs_where([version](const Incoming& connection) { return connection.hello().version_max() < version; });
}

std::vector<std::string> TcpTransport::plain_programs() const {
  return programs_where([](const Incoming& connection) { return connection.other().plain; });
}

std::vector<std::string> TcpTransport::programs_where(const std::function<bool(const Incoming&)>& wanted) const {
  std::set<std::string> programs;  // A program has several connections, each with a port that tells people nothing.
  for (const auto& [number, connection] : incoming_) {
    const auto& hello = connection->hello();
    if (hello.version_max() == 0 || !wanted(*connection)) continue;
    const auto at = parse_endpoint(connection->peer());
    programs.insert(
        fmt::format("{} on {}", printable(hello.program(), kProgramBytesShown), at ? at->host : connection->peer()));
  }
  return {programs.begin(), programs.end()};
}

awaitable<void> TcpTransport::run(std::shared_ptr<Outgoing> connection, Endpoint to) {
  co_await Outgoing::run(connection, tasks_, greeting_);
  if (stopping_ || !death_watch_) co_return;
  if (connection->was_refused()) {
    death_watch_(to);
    co_return;
  }
  // The process at the other end is dead if it refuses a further connection. None is tried if this one was idle,
  // because then it may just have been closed. Several may have to be tried, because a process that is being killed
  // accepts connections for a moment longer.
  const bool used = connection->last_used() + kLatelyUsed > runtime_.now();
  const int probes = used ? kProbes : connection->probes();
  if (probes > 0) connection_to({std::move(to), Lane::control})->set_probes(probes - 1);
}

awaitable<void> TcpTransport::accept_loop() {
  for (;;) {
    auto [error, socket] = co_await acceptor_.async_accept(kNoThrow);
    if (!acceptor_.is_open()) co_return;
    if (error) {
      const auto why = fmt::format("cannot accept connections on port {} for the moment: {}", port_, error.message());
      log_.complain(Complaint::descriptors, why);
      if (error == asio::error::no_descriptors) make_room(why);
      co_await runtime_.sleep(kAcceptPause);
    } else {
      take(std::move(socket));
    }
  }
}

void TcpTransport::take(asio::ip::tcp::socket socket) {
  boost::system::error_code error;
  const auto remote = socket.remote_endpoint(error);
  if (error) return;  // The peer has closed it already.
  const auto peer = Endpoint{remote.address().to_string(), remote.port()}.text();
  if (incoming_.size() >= shared_.limits.connections &&
      !make_room(
          fmt::format("{} connections are open, which is the limit, and {} is connecting", incoming_.size(), peer))) {
    log_.complain(Complaint::crowd,
                  fmt::format("refused a connection from {}: {} connections are open and busy, which is the limit",
                              peer, incoming_.size()));
    return;
  }
  const auto number = next_incoming_++;
  const int descriptor = socket.native_handle();
  const bool is_local = ends_on_this_machine(socket);
  auto stream = tcp_stream(std::move(socket));
  if (guard_) stream = guard_->incoming(std::move(stream), peer);
  auto connection = std::make_shared<Incoming>(shared_, std::move(stream), peer, descriptor, is_local);
  incoming_.emplace(number, connection);
  strangers_.push_back(connection);
  tasks_.spawn(
      Activity::Kind::task, "connection", [connection] { return "from " + connection->peer(); },
      serve_connection(number, connection));
}

bool TcpTransport::make_room(std::string_view why) {
  const auto connection = least_needed();
  if (!connection) return false;
  connection->end(Complaint::crowd,
                  fmt::format("closed a connection: {} {}: {}", connection->peer(),
                              connection->is_stranger() ? "has sent no request yet" : "is idle", why));
  return true;
}

std::shared_ptr<Incoming> TcpTransport::least_needed() {
  for (; !strangers_.empty(); strangers_.pop_front())
    if (auto stranger = strangers_.front().lock(); stranger && !stranger->ended() && stranger->is_stranger())
      return stranger;
  std::shared_ptr<Incoming> found;
  for (const auto& [number, connection] : incoming_)
    if (!connection->ended() && connection->is_idle() && (!found || connection->last_heard() < found->last_heard()))
      found = connection;
  return found;
}

awaitable<void> TcpTransport::patrol() {
  for (Time before = runtime_.now();;) {
    co_await runtime_.sleep(shared_.limits.look_every);
    // If this program itself was stopped for a while, its peers are not to blame that nothing came in.
    const auto passed = std::min(runtime_.now() - before, 2 * shared_.limits.look_every);
    before = runtime_.now();
    for (const auto& [number, connection] : incoming_) connection->look(passed);
    cut_the_greediest();
    std::erase_if(strangers_, [](const auto& weak) {
      const auto stranger = weak.lock();
      return !stranger || stranger->ended() || !stranger->is_stranger();
    });
  }
}

void TcpTransport::cut_the_greediest() {
  auto& budget = shared_.budget;
  while (budget.over()) {
    std::shared_ptr<Incoming> greediest;
    for (const auto& [number, connection] : incoming_)
      if (!greediest || connection->loose_bytes() > greediest->loose_bytes()) greediest = connection;
    if (!greediest || greediest->loose_bytes() <= budget.share(shared_.connections)) return;
    greediest->end(
        Complaint::greedy,
        fmt::format(
            "closed a connection: {} uses {} of the {} buffer bytes in use, and the limit for all connections is {}",
            greediest->peer(), greediest->loose_bytes(), budget.bytes(), budget.limit()));
  }
}

awaitable<void> TcpTransport::serve_connection(std::uint64_t number, std::shared_ptr<Incoming> connection) {
  co_await Incoming::run(std::move(connection), tasks_, greeting_);
  incoming_.erase(number);
}

awaitable<void> TcpTransport::stop() {
  stopping_ = true;
  boost::system::error_code ignored;
  acceptor_.close(ignored);
  const Error why{Errc::cancelled, "this program is stopping"};
  for (auto& [key, connection] : outgoing_) connection->end(why);
  for (auto& [number, connection] : incoming_) connection->end(why);
  tasks_.stop();
  co_await tasks_.join();
  while (calls_ > 0) co_await call_ended_.wait();
  outgoing_.clear();
  incoming_.clear();
}

}  // namespace chordfs
