#include "daemon/web/metrics.h"

#include <gmock/gmock.h>

#include "tests/daemon/web/statuses.h"

namespace chordfs {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

std::string text_of(const wire::Status& status) {
  return metrics_of(status, Uuid(1, 2), ArcMap(1), 77);
}

TEST(Metrics, TellOfDiskAndMemory) {
  const auto text = text_of(statuses(3).front());
  EXPECT_THAT(text, HasSubstr("\nchordfs_disk_free_bytes 600\n"));
  EXPECT_THAT(text, HasSubstr("\nchordfs_store_bytes 100\n"));
  EXPECT_THAT(text, HasSubstr("\nchordfs_memory_bytes 77\n"));
  EXPECT_THAT(text, HasSubstr("version=\"9.9\""));
}

TEST(Metrics, TellOfCopiesWhereThisNodeLeads) {
  EXPECT_THAT(text_of(statuses(3).front()), HasSubstr("chordfs_led_arcs{copies=\"all\"} 1\n"));
  const auto text = text_of(statuses(3, 1).front());
  EXPECT_THAT(text, HasSubstr("chordfs_led_arcs{copies=\"all\"} 0\n"));
  EXPECT_THAT(text, HasSubstr("chordfs_led_arcs{copies=\"majority\"} 1\n"));
  EXPECT_THAT(text, HasSubstr("chordfs_arcs{state=\"voter\"} 1\n"));
}

TEST(Metrics, HistogramsAddUp) {
  wire::Status status;
  auto& request = *status.mutable_work()->add_requests();
  request.set_what("query");
  request.set_count(6);
  request.set_microseconds(1'500'000);
  for (const int took : {1, 2, 0, 0, 0, 0, 0, 0, 0, 0, 3}) request.add_took(static_cast<std::uint64_t>(took));
  const auto text = text_of(status);
  EXPECT_THAT(text, HasSubstr("chordfs_request_duration_seconds_bucket{kind=\"query\",le=\"0.0003\"} 3\n"));
  EXPECT_THAT(text, HasSubstr("chordfs_request_duration_seconds_bucket{kind=\"query\",le=\"3\"} 3\n"));
  EXPECT_THAT(text, HasSubstr("chordfs_request_duration_seconds_bucket{kind=\"query\",le=\"+Inf\"} 6\n"));
  EXPECT_THAT(text, HasSubstr("chordfs_request_duration_seconds_sum{kind=\"query\"} 1.5\n"));
}

TEST(Metrics, AMountCannotWriteLinesByItsName) {
  wire::Status status;
  auto& mount = *status.mutable_work()->add_mounts();
  mount.set_name("a\"} 1\nchordfs_nodes_lost 99\n\\");
  mount.set_bytes_read(5);
  const auto text = text_of(status);
  EXPECT_THAT(text, HasSubstr(R"(chordfs_mount_read_bytes_total{mount="a\"} 1\nchordfs_nodes_lost 99\n\\"} 5)"));
  EXPECT_THAT(text, Not(HasSubstr("\nchordfs_nodes_lost 99")));
}

}  // namespace
}  // namespace chordfs
