#include "proto/base/activity_report.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

namespace chordfs {

namespace {

using Kind = Activity::Kind;

std::string text_of(Duration age) {
  if (age < 100s) return fmt::format("{:.1f} s", std::chrono::duration<double>(age).count());
  if (age < 100min) return fmt::format("{} min", age / 1min);
  return fmt::format("{} h", age / 1h);
}

/// A wait outside of all tasks, such as one of main, gets a line of its own.
bool is_task(const Activity& activity) {
  return activity.kind() != Kind::wait || !activity.has_coroutine();
}

bool is_awaited(const Activity& activity) {
  return activity.kind() != Kind::task;
}

std::string waits_of(const Activity& task, const Activities& activities, Time now, std::string_view opening) {
  std::string waits;
  for (const auto& one : activities)
    if (one.kind() == Kind::wait && one.same_coroutine(task))
      waits += fmt::format("{} {} ({})", waits.empty() ? opening : ", for", one.words(), text_of(now - one.begun()));
  return waits;
}

std::string line_of(const Activity& task, const Activities& activities, Time now) {
  std::string line = text_of(now - task.begun()) + ":";
  if (task.kind() == Kind::wait) return line + " waits for " + task.words();
  line.append(" ").append(task.name());
  if (const auto words = task.words(); !words.empty()) line += " " + words;
  return line + waits_of(task, activities, now, ", waits for");
}

/// The tasks that have one name.
struct Tasks {
  std::vector<const Activity*> shown;
  std::size_t others = 0;
  Time others_since;
};

}  // namespace

std::vector<std::string> activity_report(const Activities& activities, Time now) {
  std::vector<std::string> lines;
  for (const bool awaited : {true, false}) {
    std::map<std::string_view, Tasks> by_name;
    for (const auto& one : activities) {
      if (!is_task(one) || is_awaited(one) != awaited) continue;
      auto& tasks = by_name[one.name()];
      if (tasks.shown.size() < kActivitiesShownEach) {
        tasks.shown.push_back(&one);
        lines.push_back(line_of(one, activities, now));
      } else if (tasks.others++ == 0) {
        tasks.others_since = one.begun();
      }
    }
    for (const auto& [name, tasks] : by_name)
      if (tasks.others > 0)
        lines.push_back(fmt::format("{}: {}, {} more, none older than this", text_of(now - tasks.others_since), name,
                                    tasks.others));
  }
  return lines;
}

std::string waits_of_task(const Activities& activities, std::string_view name, Time now) {
  const auto task = std::ranges::find(activities, name, &Activity::name);
  return task == activities.end() ? "" : waits_of(*task, activities, now, ", which waits for");
}

std::vector<std::string> late_calls(Activities& activities, Time now) {
  std::vector<std::string> lines;
  std::size_t others = 0;
  for (auto& call : activities) {
    if (call.begun() + kCallIsLate > now) break;
    if (call.kind() == Kind::task || call.kind() == Kind::long_call || call.told()) continue;
    call.set_told();
    if (lines.size() == kActivitiesShownEach) {
      if (call.kind() == Kind::call) ++others;
      continue;
    }
    // The first Activity of a coroutine is its task. What a task waits for is not logged if the task was logged before,
    // or may take long.
    const Activity* task = nullptr;
    bool is_news = true;
    for (const auto& one : activities) {
      if (&one == &call) break;
      if (!one.same_coroutine(call)) continue;
      if (!task) task = &one;
      if (one.told() || one.kind() == Kind::long_call) is_news = false;
    }
    if (is_news) lines.push_back(line_of(task ? *task : call, activities, now));
  }
  if (others > 0) lines.back() += fmt::format(" (and {} more)", others);
  return lines;
}

}  // namespace chordfs
