#include "daemon/arc/news/news_log.h"

#include <spdlog/spdlog.h>

namespace chordfs {

void NewsLog::tell(bool warns, std::string text) {
  spdlog::log(warns ? spdlog::level::warn : spdlog::level::info, "{}", text);
  auto& line = lines_.emplace_back();
  line.set_at(runtime_.wall_now() / 1'000'000'000);
  line.set_warns(warns);
  line.set_text(std::move(text));
  if (lines_.size() > kNewsLinesMax) lines_.pop_front();
}

}  // namespace chordfs
