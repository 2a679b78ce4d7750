#include "daemon/web/quota_list.h"

#include <algorithm>
#include <functional>
#include <vector>

#include "proto/base/text/utf8.h"
#include "proto/client/whole_ring.h"

namespace chordfs {
namespace {

double share_used(const wire::QuotaUsage& quota) {
  const auto share = [](std::int64_t used, std::int64_t most) {
    return most > 0 ? static_cast<double>(used) / static_cast<double>(most) : 0;
  };
  const auto& limit = quota.directory().quota();
  return std::max(share(quota.sum().bytes(), limit.bytes()), share(quota.sum().files(), limit.files()));
}

}  // namespace

awaitable<void> QuotaList::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

awaitable<boost::json::object> QuotaList::get() {
  if (client_.runtime().now() >= fresh_until_) {
    fresh_until_ = Time::max();
    tasks_.spawn("read quotas", refresh());
    co_await refreshed_.wait_for(client_.runtime(), kWaitMax);
  }
  co_return known_;
}

awaitable<void> QuotaList::refresh() {
  if (auto fresh = co_await read()) known_ = *std::move(fresh);
  fresh_until_ = client_.runtime().now() + kFreshFor;
  refreshed_.notify_all();
}

awaitable<Result<boost::json::object>> QuotaList::read() {
  CO_TRY(const auto settings, co_await read_settings(client_));
  if (!settings.quotas()) co_return known_;
  CO_TRY(auto quotas, co_await list_quotas(client_));
  const auto count = quotas.size();
  std::ranges::sort(quotas, std::greater(), share_used);
  quotas.resize(std::min(quotas.size(), kQuotasShown));
  boost::json::array rows;
  for (const auto& quota : quotas) {
    const auto& attr = quota.directory();
    const auto path = co_await known_path(client_, attr.ino());
    rows.push_back(boost::json::object{{"path", utf8(path.value_or("?"))},
                                       {"bytes", quota.sum().bytes()},
                                       {"bytes_max", attr.quota().bytes()},
                                       {"files", quota.sum().files()},
                                       {"files_max", attr.quota().files()}});
  }
  co_return boost::json::object{{"count", count}, {"fullest", std::move(rows)}};
}

}  // namespace chordfs
