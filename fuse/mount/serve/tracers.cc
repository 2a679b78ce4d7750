#include "fuse/mount/serve/tracers.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <boost/asio/posix/stream_descriptor.hpp>
#include <cerrno>
#include <cstring>

#include "fuse/mount/caller/rights.h"
#include "fuse/mount/kernel/owners.h"
#include "fuse/mount/serve/trace_protocol.h"

namespace chordfs::mount {

void Tracers::listen(std::string_view device, std::function<void()> on_admitted) {
  if (auto listener = LocalSocket::listen(fmt::format("{}{:x}", trace_socket_prefix(device), runtime_.random())))
    tasks_.spawn("wait for tracers", accept(*std::move(listener), std::move(on_admitted)));
  else
    spdlog::warn("cannot open the socket for chordfs trace: {}", std::strerror(errno));
}

awaitable<void> Tracers::stop() {
  tasks_.stop();
  co_await tasks_.join();
  for (auto& tracer : tracers_) {
    tracer.end();
    tracer.flush();
  }
  tracers_.clear();
}

awaitable<void> Tracers::accept(LocalSocket listener, std::function<void()> on_admitted) {
  asio::posix::stream_descriptor readable(runtime_.executor(), listener.descriptor());
  const AtEnd release([&] { readable.release(); });
  for (;;) {
    co_await readable.async_wait(asio::posix::descriptor_base::wait_read, asio::use_awaitable);
    if (auto socket = listener.accept()) {
      if (const auto reason = why_refused(*socket); !reason.empty()) {
        socket->send(fmt::format(R"({{"type":"refused","reason":"{}"}})", reason) + '\n');
      } else {
        const auto tracer = tracers_.insert(tracers_.end(), Tracer{*std::move(socket), "{\"type\":\"begin\"}\n"});
        tasks_.spawn("feed a tracer", feed(tracer));
        on_admitted();
      }
    }
    // Any user can connect, and must not keep the mount busy with that.
    co_await runtime_.sleep(kFlushEvery);
  }
}

std::string_view Tracers::why_refused(const LocalSocket& socket) const {
  const auto peer = socket.peer();
  const bool is_known =
      peer && (owners().users.same() || text_of("/proc/sys/kernel/overflowuid") != fmt::format("{}\n", peer->uid));
  const auto caller = is_known ? rights_of(peer->pid, peer->uid) : Rights();
  const auto own = own_rights();
  const bool is_allowed =
      may_control(caller, own) || (is_known && peer->pid != 0 && is_hidden_root(caller, own, rights_of(1, 0)));
  if (!is_allowed) return "only root and the user who mounted it may trace it, and not from another container";
  return tracers_.size() < kTracersMax ? "" : "too many commands are tracing it: end one of them";
}

awaitable<void> Tracers::feed(std::list<Tracer>::iterator tracer) {
  while (tracer->flush()) co_await runtime_.sleep(kFlushEvery);
  tracers_.erase(tracer);
}

void Tracers::send(const std::function<std::string()>& line, std::uint64_t calls) {
  std::string text;
  for (auto& tracer : tracers_) {
    if (tracer.has_ended) continue;
    if (tracer.queue.size() >= kQueueBytesMax) {
      tracer.dropped += calls;
      continue;
    }
    if (text.empty()) text = line();
    tracer.queue += text;
  }
}

void Tracers::Tracer::report_dropped() {
  if (dropped > 0) queue += fmt::format(R"({{"type":"dropped","calls":{}}})", std::exchange(dropped, 0)) + '\n';
}

void Tracers::Tracer::end() {
  report_dropped();
  if (!std::exchange(has_ended, true)) queue += "{\"type\":\"end\"}\n";
}

bool Tracers::Tracer::flush() {
  if (char ignored = 0; socket.receive({&ignored, 1}) == 0) end();
  if (queue.empty()) return true;
  const auto sent = socket.send(queue);
  if (sent < 0) return errno == EAGAIN;
  queue.erase(0, static_cast<std::size_t>(sent));
  if (queue.size() < kQueueBytesMax) report_dropped();
  return !has_ended || !queue.empty();
}

}  // namespace chordfs::mount
