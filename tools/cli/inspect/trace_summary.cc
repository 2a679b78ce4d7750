#include "tools/cli/inspect/trace_summary.h"

#include <fmt/format.h>

#include <algorithm>
#include <boost/json/array.hpp>

#include "tools/cli/output/table.h"
#include "tools/cli/output/text.h"

namespace chordfs::cli {

std::string traced_process(const boost::json::object& call) {
  const auto pid = call.at("pid").as_int64();
  return pid == 0 ? "-" : fmt::format("{}[{}]", call.at("process").as_string().c_str(), pid);
}

void TraceSummary::add(const boost::json::object& call) {
  ++calls_;
  auto& [kinds, files, processes] = groups_;
  kinds.add(call.at("call").as_string().c_str(), call);
  files.add(call.at("path").as_string().c_str(), call);
  processes.add(traced_process(call), call);
}

void TraceSummary::Group::add(const std::string& name, const boost::json::object& call) {
  auto& sum = sums[sums.size() < kNamesMax || sums.contains(name) ? name : "(others)"];
  const auto took = call.at("milliseconds").as_double();
  ++sum.calls;
  if (call.at("result").as_string() != "OK") ++sum.errors;
  (call.at("call").as_string() == "read" ? sum.bytes_read : sum.bytes_written) +=
      call.at("bytes").to_number<std::uint64_t>();
  sum.milliseconds += took;
  sum.milliseconds_max = std::max(sum.milliseconds_max, took);
}

std::vector<std::pair<std::string_view, TraceSummary::Sum>> TraceSummary::Group::by_time() const {
  std::vector<std::pair<std::string_view, Sum>> rows(sums.begin(), sums.end());
  std::ranges::sort(rows, std::greater(), [](const auto& row) { return row.second.milliseconds; });
  return rows;
}

std::string TraceSummary::text() const {
  auto text = fmt::format("\ncalls: {} traced, {} dropped\n", calls_, dropped_);
  if (calls_ == 0) return text;
  for (const auto& group : groups_) {
    std::vector<Table::Column> columns;
    for (const auto* title : {"CALLS", "ERRORS", "TOTAL MS", "MAX MS", "READ", "WRITTEN"})
      columns.push_back({title, Table::Align::right, 9});
    columns.push_back({group.title});
    Table table(std::move(columns));
    auto rows = group.by_time();
    rows.resize(std::min(rows.size(), kRowsShown));
    for (const auto& [name, sum] : rows)
      table.add({std::to_string(sum.calls), std::to_string(sum.errors), fmt::format("{:.2f}", sum.milliseconds),
                 fmt::format("{:.2f}", sum.milliseconds_max), human(sum.bytes_read), human(sum.bytes_written),
                 printable(name)});
    text += "\n" + table.text();
    if (group.sums.size() > rows.size()) text += fmt::format("and {} more\n", group.sums.size() - rows.size());
  }
  return text;
}

boost::json::object TraceSummary::to_json() const {
  boost::json::object summary{{"type", "summary"}, {"calls", calls_}, {"dropped", dropped_}};
  for (const auto& group : groups_) {
    auto& rows = summary[group.field].emplace_array();
    for (const auto& [name, sum] : group.by_time())
      rows.push_back(boost::json::object{{"name", std::string(name)},
                                         {"calls", sum.calls},
                                         {"errors", sum.errors},
                                         {"milliseconds", sum.milliseconds},
                                         {"milliseconds_max", sum.milliseconds_max},
                                         {"bytes_read", sum.bytes_read},
                                         {"bytes_written", sum.bytes_written}});
  }
  return summary;
}

}  // namespace chordfs::cli
