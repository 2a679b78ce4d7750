#include "fuse/mount/serve/call_trace.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>

#include "proto/base/text/printable.h"
#include "proto/base/text/utf8.h"

namespace chordfs::mount {

namespace {
std::string json_string(std::string_view text) {
  std::string out = "\"";
  for (const char c : utf8(text)) {
    if (c == '"' || c == '\\' || static_cast<unsigned char>(c) < ' ')
      out += fmt::format("\\u{:04x}", static_cast<unsigned>(c));
    else
      out += c;
  }
  return out + '"';
}

std::string json_milliseconds(Duration duration) {
  return fmt::format("{}.{:03}", duration / 1ms, duration / 1us % 1000);
}
}  // namespace

CallTrace::Call::Call(CallTrace& trace, const Request& request, Ino ino, std::string name)
    : trace_(trace),
      operation_(request.name()),
      ino_(ino),
      name_(std::move(name)),
      thread_(request.process()),
      uid_(request.sent_uid()),
      begun_(request.begun() == Time() ? trace.runtime_.now() : request.begun()) {
  trace.unanswered_.push_back(*this);
}

void CallTrace::Call::note_task() {
  if (!is_linked()) return;
  // The task has run up to its first wait, so it is the youngest call.
  const auto& all = trace_.runtime_.activities();
  const auto task = std::find_if(all.rbegin(), all.rend(), [](const Activity& one) {
    return one.kind() == Activity::Kind::call || one.kind() == Activity::Kind::long_call;
  });
  if (task != all.rend()) coroutine_ = task->coroutine();
}

std::string CallTrace::Call::words() const {
  const auto named = name_.empty() ? std::string() : fmt::format("\"{}\" in ", printable(name_));
  return fmt::format("of {}inode {} for process {}", named, ino_, thread_);
}

void CallTrace::Call::replying(Request::Outcome outcome) {
  unlink();
  if (!trace_.is_on()) return;
  const auto line = [&] {
    const char* result = outcome.error == 0 ? "OK" : strerrorname_np(outcome.error);
    return fmt::format(R"({{"type":"call",{},"result":"{}","bytes":{}}}{})", trace_.fields_of(*this, waits_),
                       result != nullptr ? result : "?", outcome.bytes, '\n');
  };
  trace_.tracers_.send(line, 1);
}

void CallTrace::start(std::string_view device) {
  tracers_.listen(device, [this] {
    for (auto& call : unanswered_) call.report_at_ = {};
    if (!runtime_.on_activity_end()) tasks_.spawn("trace calls", watch_while_on());
  });
}

awaitable<void> CallTrace::stop() {
  co_await tracers_.stop();
  tasks_.stop();
  co_await tasks_.join();
}

awaitable<void> CallTrace::watch_while_on() {
  runtime_.on_activity_end() = [this](const Activity& activity) { note_end(activity); };
  const AtEnd off([this] { runtime_.on_activity_end() = nullptr; });
  while (is_on()) {
    report_hanging();
    co_await runtime_.sleep(kLookEvery);
    processes_ = Lru<pid_t, pid_t>(kThreadsMax);  // Thread IDs are reused.
  }
}

void CallTrace::note_end(const Activity& activity) {
  if (activity.kind() != Activity::Kind::wait || !activity.has_coroutine()) return;
  const auto call = std::ranges::find(unanswered_, activity.coroutine(), &Call::coroutine_);
  if (call != unanswered_.end()) add_wait(call->waits_, activity);
}

void CallTrace::add_wait(std::vector<Wait>& waits, const Activity& wait) const {
  auto what = wait.words();
  if (what.empty()) return;
  auto same = std::ranges::find(waits, what, &Wait::what);
  if (same == waits.end()) same = waits.insert(same, Wait{std::move(what)});
  same->took += runtime_.now() - wait.begun();
  std::ranges::sort(waits, std::greater(), &Wait::took);
  if (waits.size() > kWaitsMax) waits.pop_back();
}

void CallTrace::report_hanging() {
  const auto now = runtime_.now();
  for (auto& call : unanswered_) {
    if (now < std::max(call.begun_ + kHangsAfter, call.report_at_)) continue;
    call.report_at_ = now + kRepeatEvery;
    const auto line = [&] {
      std::vector<Wait> waits;
      for (const auto& one : runtime_.activities())
        if (one.kind() == Activity::Kind::wait && one.has_coroutine() && one.coroutine() == call.coroutine_)
          add_wait(waits, one);
      return fmt::format(R"({{"type":"waiting",{}}}{})", fields_of(call, waits), '\n');
    };
    tracers_.send(line, 0);
  }
}

std::string CallTrace::path_of(const Call& call) const {
  auto path = call.name_.empty() || call.operation_.ends_with("xattr") ? std::string() : "/" + call.name_;
  for (auto ino = call.ino_; ino != subtree_.top();) {
    // Renames by other mounts leave old names behind, which may even form a cycle.
    constexpr std::size_t kNamesMax = 8;
    const auto names = inodes_.names_of(ino, kNamesMax);
    if (names.empty() || path.size() > kPathBytesMax) return fmt::format("<inode {}>{}", ino, path);
    const auto& latest = std::ranges::max_element(names, {}, [](const auto& one) { return one.second; })->first;
    path.insert(0, "/" + latest.name);
    ino = latest.dir;
  }
  return path.empty() ? "/" : path;
}

std::string CallTrace::fields_of(Call& call, const std::vector<Wait>& waits) {
  const auto took = runtime_.now() - call.begun_;
  const auto begun = Duration(runtime_.wall_now()) - took;
  if (!processes_.contains(call.thread_)) processes_.put(call.thread_, process_of(call.thread_));
  const auto process = *processes_.find(call.thread_);
  // The name is read for each call, because execve(2) changes it.
  if (call.command_.empty() && process > 0) call.command_ = command_of(process);
  call.uid_ = uid_of(call.thread_, call.uid_);
  std::string list;
  for (const auto& wait : waits)
    list += fmt::format(R"({}{{"what":{},"milliseconds":{}}})", list.empty() ? "" : ",", json_string(wait.what),
                        json_milliseconds(wait.took));
  return fmt::format(
      R"("time":{}.{:06},"pid":{},"process":{},"uid":{},"call":"{}","path":{},"milliseconds":{},"waits":[{}])",
      begun / 1s, begun / 1us % 1'000'000, process, json_string(call.command_), call.uid_, call.operation_,
      json_string(path_of(call)), json_milliseconds(took), list);
}

}  // namespace chordfs::mount
