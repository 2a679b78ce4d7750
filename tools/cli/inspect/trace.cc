#include "tools/cli/inspect/trace.h"

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include <boost/json/parse.hpp>
#include <csignal>
#include <memory>

#include "tools/cli/inspect/trace_socket.h"
#include "tools/cli/inspect/trace_summary.h"
#include "tools/cli/output/streams.h"
#include "tools/cli/output/text.h"

namespace chordfs::cli {

namespace {
struct TraceOptions {
  std::string mount;
  std::uint32_t seconds = 0, slower_than_ms = 0;
  bool only_summary = false, json = false;
};

volatile std::sig_atomic_t trace_is_ending = 0;

/// The same signal again ends the process at once.
void end_trace_at_signals() {
  struct sigaction action{};
  action.sa_handler = [](int) { trace_is_ending = 1; };
  action.sa_flags = static_cast<int>(SA_RESTART | SA_RESETHAND);
  for (const int signal : {SIGINT, SIGTERM, SIGALRM}) sigaction(signal, &action, nullptr);
}

std::string traced_call_text(const boost::json::object& call) {
  const auto begun_ms = static_cast<std::int64_t>(call.at("time").as_double() * 1000);
  const auto* result = call.if_contains("result");
  auto text =
      fmt::format("{:%T}.{:03} {:>9.2f} ms  {:<16} {:<11} {:<7} {}", fmt::localtime(begun_ms / 1000), begun_ms % 1000,
                  call.at("milliseconds").as_double(), traced_process(call), call.at("call").as_string().c_str(),
                  result != nullptr ? result->as_string().c_str() : "WAITING", call.at("path").as_string().c_str());
  if (const auto* bytes = call.if_contains("bytes"); bytes != nullptr && bytes->as_int64() > 0)
    text += "  " + human(bytes->to_number<std::uint64_t>());
  const char* separator = "  <- ";
  for (const auto& wait : call.at("waits").as_array())
    text += fmt::format("{}{} ({:.2f} ms)", std::exchange(separator, "; "), wait.at("what").as_string().c_str(),
                        wait.at("milliseconds").as_double());
  return printable(text);
}

class TraceReader {
 public:
  explicit TraceReader(const TraceOptions& options) : options_(options) {}

  Result<void> run() {
    TRY(const auto socket, connect_to_trace_socket(options_.mount));
    // A working directory in the mount would keep it busy.
    std::ignore = chdir("/");
    end_trace_at_signals();
    auto done = follow(socket);
    if (has_begun_ && options_.json) print_json(summary_.to_json());
    if (has_begun_ && !options_.json) fmt::print("{}", summary_.text());
    return done;
  }

 private:
  static constexpr int kPollMs = 200, kSilentPollsMax = 50;

  Result<void> follow(const LocalSocket& socket) {
    std::string unread, buffer(64U << 10, '\0');
    for (int silent = 0; !has_ended_ && flush_output() == 0;) {
      if (trace_is_ending != 0) socket.shut_down_sending();
      pollfd readable{.fd = socket.descriptor(), .events = POLLIN, .revents = 0};
      if (poll(&readable, 1, kPollMs) <= 0) {
        if ((trace_is_ending != 0 || !has_begun_) && ++silent == kSilentPollsMax)
          return Error{Errc::timed_out, "the mount's process does not answer: see with ps whether it is stopped"};
        continue;
      }
      silent = 0;
      const auto size = socket.receive(buffer);
      if (size <= 0)
        return Error{
            Errc::unreachable,
            "the mount's process has ended, and the last calls may be missing: if it was restarted, trace it again"};
      unread.append(buffer, 0, static_cast<std::size_t>(size));
      std::size_t begin = 0;
      for (auto end = unread.find('\n'); end != std::string::npos; begin = end + 1, end = unread.find('\n', begin))
        TRY_VOID(take(std::string_view(unread).substr(begin, end - begin)));
      unread.erase(0, begin);
    }
    return {};
  }

  Result<void> take(std::string_view line) {
    const auto parsed = boost::json::parse(line);
    const auto& event = parsed.as_object();
    const auto& type = event.at("type").as_string();
    if (type == "refused") return Error{Errc::not_permitted, event.at("reason").as_string().c_str()};
    if (type == "begin") {
      has_begun_ = true;
      alarm(options_.seconds);
      fmt::print(stderr, "tracing {}; Ctrl-C ends with a summary\n", printable(options_.mount));
    } else if (type == "end") {
      has_ended_ = true;
    } else if (type == "dropped") {
      const auto calls = event.at("calls").to_number<std::uint64_t>();
      summary_.add_dropped(calls);
      fmt::print("{}\n", options_.json ? std::string(line)
                                       : fmt::format("calls dropped, because this command fell behind: {}", calls));
    } else if (type == "call" || type == "waiting") {
      if (type == "call") summary_.add(event);
      if ((type == "waiting" || !options_.only_summary) &&
          event.at("milliseconds").as_double() >= options_.slower_than_ms)
        fmt::print("{}\n", options_.json ? std::string(line) : traced_call_text(event));
    }
    return {};
  }

  const TraceOptions& options_;
  TraceSummary summary_;
  bool has_begun_ = false, has_ended_ = false;
};
}  // namespace

void add_trace(Program& program) {
  auto options = std::make_shared<TraceOptions>();
  const auto sub = add(
      program,
      {.name = "trace",
       .what = "Shows each call of a mount live, and sums them up by file and process",
       .example = "chordfs trace /mnt/dht --slower-than 10",
       .json =
           "one object on each line, with a type. call: time, pid, process, uid, call, path, milliseconds,\n"
           "waits[what, milliseconds], result, bytes. waiting: the same up to waits. dropped: calls. summary: calls,\n"
           "dropped, and by_call, by_file, by_process[name, calls, errors, milliseconds, milliseconds_max,\n"
           "bytes_read, bytes_written]"},
      [options](const Shared& shared) {
        options->json = shared.json;
        const auto done = TraceReader(*options).run();
        if (done) return kDone;
        flush_output();
        fmt::print(stderr, "chordfs trace: {}: {}\n", printable(options->mount), printable(done.error().context));
        return kFailed;
      });
  sub.option("MOUNT", options->mount, "A mount point of this machine").required();
  sub.option("--for", options->seconds, "End after this time: 30s, 5min (default: at Ctrl-C or the unmount)")
      .in_seconds(BareNumber::seconds)
      .value_name("TIME");
  sub.option("--slower-than", options->slower_than_ms,
             "Show only calls that take so many milliseconds; the summary has all")
      .value_name("MS");
  sub.flag("--summary", options->only_summary, "Show only the summary, and calls that hang");
}

}  // namespace chordfs::cli
