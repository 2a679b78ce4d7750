#include "proto/rpc/stream/threaded_stream.h"

#include <boost/asio/post.hpp>
#include <chrono>
#include <utility>
#include <vector>

#include "proto/rpc/os/io_threads.h"

namespace chordfs {

namespace {
/// The event loop hears of a frame's progress this often, because it ends connections on which nothing moves.
constexpr Duration kReportEvery = 10ms;

template <class Buffer>
void consume(std::vector<Buffer>& buffers, std::size_t bytes) {
  for (auto& buffer : buffers) {
    const auto taken = std::min(bytes, buffer.size());
    buffer += taken;
    bytes -= taken;
  }
  std::erase_if(buffers, [](const Buffer& buffer) { return buffer.size() == 0; });
}

awaitable<void> receive(Stream& stream, std::vector<asio::mutable_buffer> into, std::size_t expected,
                        Stream::Moved& all) {
  const auto until = std::chrono::steady_clock::now() + kReportEvery;
  do {
    const auto [error, bytes] = co_await stream.read_some(into);
    // An error after some bytes is met again by the next read.
    if (error && all.bytes == 0) all.error = error;
    if (error) co_return;
    all.bytes += bytes;
    consume(into, bytes);
  } while (all.bytes < expected && !into.empty() && std::chrono::steady_clock::now() < until);
}

awaitable<void> send(Stream& stream, std::vector<asio::const_buffer> from, Stream::Moved& all) {
  while (!from.empty() && !all.error) {
    const auto [error, bytes] = co_await stream.write_some(from);
    all = {error, all.bytes + bytes};
    consume(from, bytes);
  }
}

class ThreadedStream final : public Stream {
 public:
  ThreadedStream(std::unique_ptr<Stream> stream, asio::any_io_executor thread) : stream_(std::move(stream)) {
    move_to(std::move(thread));
  }
  ThreadedStream(const ThreadedStream&) = delete;
  ThreadedStream& operator=(const ThreadedStream&) = delete;
  ThreadedStream(ThreadedStream&&) = delete;
  ThreadedStream& operator=(ThreadedStream&&) = delete;
  // NOLINTNEXTLINE(bugprone-exception-escape): posting throws only without memory, which ends the process anyway.
  ~ThreadedStream() override {
    asio::post(thread_, [last = std::move(stream_)] {});
  }

  awaitable<Result<Sender>> open() override { co_return Error{Errc::invalid, "the stream is open already"}; }
  awaitable<Moved> read_some(std::span<const asio::mutable_buffer> into) override { return read_expected(into, 0); }
  awaitable<Moved> read_expected(std::span<const asio::mutable_buffer> into, std::size_t expected) override {
    Moved moved;
    co_await IoThreads::run(thread_, receive(*stream_, {into.begin(), into.end()}, expected, moved),
                            [this] { close(); });
    co_return moved;
  }
  awaitable<Moved> write_some(std::span<const asio::const_buffer> from) override {
    Moved moved;
    co_await IoThreads::run(thread_, send(*stream_, {from.begin(), from.end()}, moved), [this] { close(); });
    co_return moved;
  }
  void close() override {
    asio::post(thread_, [stream = stream_] { stream->close(); });
  }
  void move_to(asio::any_io_executor thread) final {
    stream_->move_to(thread);
    thread_ = std::move(thread);
  }

 private:
  std::shared_ptr<Stream> stream_;  ///< Only thread_ calls it.
  asio::any_io_executor thread_;
};
}  // namespace

std::unique_ptr<Stream> threaded_stream(std::unique_ptr<Stream> stream, asio::any_io_executor thread) {
  return std::make_unique<ThreadedStream>(std::move(stream), std::move(thread));
}

}  // namespace chordfs
