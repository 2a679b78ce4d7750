#include "tools/cli/frame/node_file.h"

#include <fmt/format.h>

#include <algorithm>
#include <fstream>
#include <optional>
#include <sstream>
#include <utility>

#include "proto/base/process/command_line.h"
#include "proto/rpc/endpoint.h"

namespace chordfs::cli {

namespace {
constexpr std::string_view kBlank = " \t";

std::string_view without_blanks(std::string_view text) {
  const auto first = text.find_first_not_of(kBlank);
  return first == std::string_view::npos ? std::string_view() : text.substr(first);
}

bool sets(std::string_view line, std::string_view name) {
  line = without_blanks(line);
  return line.starts_with(name) && without_blanks(line.substr(name.size())).starts_with('=');
}
}  // namespace

std::string with_option(std::string text, std::string_view name, std::string_view value) {
  const auto wanted = fmt::format("{} = {}", name, value);
  std::optional<std::pair<std::size_t, std::size_t>> shown;
  for (std::size_t at = 0; at < text.size();) {
    const auto end = std::min(text.find('\n', at), text.size());
    const auto line = std::string_view(text).substr(at, end - at);
    if (sets(line, name)) return text.replace(at, end - at, wanted);
    if (!shown && line.starts_with('#') && sets(line.substr(1), name)) shown = {at, end - at};
    at = end + 1;
  }
  if (shown) return text.replace(shown->first, shown->second, wanted);
  if (!text.empty() && !text.ends_with('\n')) text += '\n';
  return text + wanted + '\n';
}

std::string node_in(std::string_view text) {
  const auto config = parse_config(text).value_or(Config());
  const auto port = parse_endpoint(config.value_of("port"));
  if (!port) return {};
  if (const auto advertised = parse_endpoint(config.value_of("advertise"), port->port)) return advertised->text();
  const auto listens = parse_listen_address(config.value_of("listen"), port->port);
  return listens ? listens->text() : std::to_string(port->port);
}

std::string node_of_machine() {
  std::ostringstream text;
  text << std::ifstream(kNodeFile).rdbuf();
  return node_in(text.view());
}

}  // namespace chordfs::cli
