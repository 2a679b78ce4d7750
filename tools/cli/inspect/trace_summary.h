#pragma once
// TraceSummary sums the calls of a trace up by kind, file and process. Pure.
// Limits: beyond kNamesMax files or processes, the further ones share a row.

#include <array>
#include <boost/json/object.hpp>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace chordfs::cli {

/// Returns "cp[4711]" for a line of fuse/mount/serve/trace_protocol.h about a call.
std::string traced_process(const boost::json::object& call);

class TraceSummary {
 public:
  void add(const boost::json::object& call);
  void add_dropped(std::uint64_t calls) { dropped_ += calls; }

  /// Has only the rows with the most time.
  std::string text() const;
  boost::json::object to_json() const;

 private:
  static constexpr std::size_t kNamesMax = 100'000, kRowsShown = 10;

  struct Sum {
    std::uint64_t calls = 0, errors = 0, bytes_read = 0, bytes_written = 0;
    double milliseconds = 0, milliseconds_max = 0;
  };
  struct Group {
    std::string_view title, field;
    std::map<std::string, Sum> sums = {};

    void add(const std::string& name, const boost::json::object& call);
    std::vector<std::pair<std::string_view, Sum>> by_time() const;
  };

  std::array<Group, 3> groups_{{{"CALL", "by_call"}, {"FILE", "by_file"}, {"PROCESS", "by_process"}}};
  std::uint64_t calls_ = 0, dropped_ = 0;
};

}  // namespace chordfs::cli
