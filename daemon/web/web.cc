#include "daemon/web/web.h"

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/serialize.hpp>

#include "daemon/web/metrics.h"
#include "daemon/web/page.h"
#include "daemon/web/ring_json.h"
#include "proto/base/at_end.h"
#include "proto/base/text/utf8.h"
#include "proto/rpc/endpoint.h"

namespace chordfs {

namespace {

/// Silent nodes make a look at the ring slow, and Prometheus gives up after 10 s. The next scrape gets that look.
constexpr Duration kScrapeWaitMax = 2s, kRingMetricsAgeMax = 3min;
WebAnswer answer_of(std::string type, Result<std::string> body) {
  if (!body) return {.status = 503, .body = body.error().text() + "\n"};
  return {.type = std::move(type), .body = *std::move(body)};
}

boost::json::array news_json(const wire::NodeWork& work) {
  boost::json::array lines;
  for (const auto& line : work.news())
    lines.push_back(boost::json::object{{"at", line.at()}, {"warns", line.warns()}, {"text", utf8(line.text())}});
  return lines;
}
}  // namespace

Web::Web(Runtime& runtime, std::vector<std::string> names, Sources sources)
    : runtime_(runtime),
      sources_(std::move(sources)),
      page_{.type = "text/html; charset=utf-8", .body = std::string(kPage), .policy = policy_of(kPage)},
      server_(runtime, std::move(names), [this](std::string path) { return answer(std::move(path)); }) {}

awaitable<void> Web::stop() {
  co_await server_.stop();
  tasks_.stop();
  co_await tasks_.join();
  co_await quotas_.stop();
  co_await sources_.client->stop();
}

awaitable<WebAnswer> Web::answer(std::string path) {
  if (path == "/") co_return page_;
  if (path == "/metrics") co_return answer_of("text/plain; version=0.0.4; charset=utf-8", co_await metrics());
  if (path == "/status.json") co_return answer_of("application/json", co_await ring());
  co_return WebAnswer{.status = 404, .body = "not found: the pages are /, /status.json and /metrics\n"};
}

awaitable<Result<std::string>> Web::metrics() {
  CO_TRY(const auto status, co_await sources_.status());
  auto text = metrics_of(status, sources_.client->ring(), sources_.client->arcs(), sources_.memory());

  // If every node asked all others, the cost would grow with the square of the ring.
  const auto leads_arc_0 = [](const auto& row) { return row.arc() == 0 && !row.members().empty(); };
  if (std::ranges::none_of(status.arcs(), leads_arc_0)) co_return text;
  if (!tasks_.stopping() && (ring_metrics_.empty() || runtime_.now() >= ring_metrics_at_ + kLookEvery)) {
    if (tasks_.size() == 0) tasks_.spawn("look at the ring", look_for_metrics());
    co_await measured_.wait_for(runtime_, kScrapeWaitMax);
  }
  co_return runtime_.now() < ring_metrics_at_ + kRingMetricsAgeMax ? text + ring_metrics_ : text;
}

awaitable<void> Web::look_for_metrics() {
  if (const auto health = co_await look_at_health(*sources_.client)) {
    ring_metrics_ = metrics_of(*health);
    ring_metrics_at_ = runtime_.now();
  }
  measured_.notify_all();
}

awaitable<Result<std::string>> Web::ring() {
  while (looking_) co_await looked_.wait();
  if (seen_.empty() || runtime_.now() >= seen_at_ + kLookEvery) CO_TRY_VOID(co_await look());
  co_return seen_;
}

awaitable<Result<void>> Web::look() {
  looking_ = true;
  const AtEnd end([this] {
    looking_ = false;
    looked_.notify_all();
  });
  CO_TRY(const auto status, co_await sources_.status());
  CO_TRY(const auto look, co_await look_at_ring(*sources_.client));
  seen_at_ = runtime_.now();
  filling_.left(look.health.bytes_left(), seen_at_);
  auto object = ring_json(look, filling_);
  object["asked"] = utf8(endpoint_of(status.peer()).text());
  object["at"] = static_cast<double>(runtime_.wall_now()) / 1e9;
  object["news"] = news_json(status.work());
  object["quotas"] = co_await quotas_.get();
  seen_ = boost::json::serialize(object);
  co_return Result<void>();
}

}  // namespace chordfs
