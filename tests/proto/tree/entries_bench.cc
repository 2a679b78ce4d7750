// Prints how long one log entry holds up its arc if the entry does much, or the arc already holds much. It counts CPU
// time, because the machine may have other work. build-test/tests/entries_bench [locks|commits|files|partition]
#include <fmt/format.h>

#include <ctime>

#include "daemon/arc/arc_records.h"
#include "daemon/store/real_disk.h"
#include "proto/wire/posix/names.h"
#include "tests/daemon/store/temporary_directory.h"
#include "tests/daemon/store/test_runtime.h"
#include "tests/proto/tree/world.h"

namespace chordfs::tree_test {
namespace {

class Bench {
 public:
  Bench() : disk_(*RealDisk::open(runtime_, directory_.path())) {
    update([this](MutableRecords& records) { tree_.create(0, records); });
  }

  wire::Answer apply(const wire::Operation& operation) {
    wire::Answer answer;
    update([&](MutableRecords& records) {
      CHECK(answer.ParseFromString(tree_.apply(0, records, ++index_, operation.SerializeAsString())));
    });
    return answer;
  }
  wire::Answer execute(StepList steps, std::uint64_t session = 0) {
    wire::Operation operation;
    operation.set_now(1000);
    *operation.mutable_execute() = part(0, std::move(steps));
    ++seq_;
    if (session != 0) *operation.mutable_identity() = identity(session, seq_, seq_);
    return apply(operation);
  }
  std::uint64_t open_session() {
    wire::Operation operation;
    operation.mutable_open_session()->set_name("bench");
    return apply(operation).session();
  }
  double last() const { return last_; }
  void said(const std::string& what) const { fmt::print("{:60} {:8.2f} ms\n", what, last_); }

 private:
  void update(const std::function<void(MutableRecords&)>& work) {
    const auto begun = std::clock();
    CHECK(runtime_.run(disk_->update([&](const RecordView& view) {
      Overlay overlay(view);
      ArcRecords records(0, overlay);
      work(records);
      return overlay.take();
    })));
    last_ = 1000.0 * static_cast<double>(std::clock() - begun) / CLOCKS_PER_SEC;
  }

  TemporaryDirectory directory_;
  TestRuntime runtime_;
  std::unique_ptr<RealDisk> disk_;
  Tree tree_{ArcMap(0), kLevelCurrent};
  std::uint64_t index_ = 0, seq_ = 0;
  double last_ = 0;
};

wire::Step lock(std::uint64_t ino, std::uint64_t owner, std::uint64_t at) {
  wire::Step step;
  auto& set = *step.mutable_set_lock();
  set.set_ino(ino);
  set.mutable_lock()->set_type(wire::FileLock::EXCLUSIVE);
  set.mutable_lock()->set_owner(owner);
  set.mutable_lock()->set_start(at);
  set.mutable_lock()->set_end(at);
  return step;
}

void locks(std::uint64_t count, std::uint64_t owners) {
  Bench bench;
  const auto session = bench.open_session();
  bench.execute({create(10)});
  double sum = 0;
  std::uint64_t since = 0;
  for (std::uint64_t i = 1; i <= count; ++i) {
    if (auto answer = bench.execute({lock(10, i % owners, 2 * i)}, session); answer.error() != 0) {
      fmt::print("lock {}: {}\n", i, answer.context());
      break;
    }
    sum += bench.last();
    ++since;
    if (i == 100 || i == 1000 || i == 2000 || i % 10000 == 0) {
      fmt::print("locks by {} owners: {}..{}: {:.3f} ms each\n", owners, i - since, i,
                 sum / static_cast<double>(since));
      sum = 0;
      since = 0;
    }
  }
  if (owners == 1) {
    auto unlock = lock(10, 0, 0);
    unlock.mutable_set_lock()->mutable_lock()->set_type(wire::FileLock::NONE);
    unlock.mutable_set_lock()->mutable_lock()->set_end(count);
    CHECK(bench.execute({unlock}, session).error() == 0);
    bench.said("half of them are unlocked at once");
  }
  wire::Operation close;
  close.mutable_close_session()->set_session(session);
  bench.apply(close);
  bench.said("the session with these locks is closed");
}

void commits() {
  for (const std::uint64_t size : {500, 1000, 2000, 4000, 16000}) {
    Bench bench;
    const auto session = bench.open_session();
    bench.execute({create(10)});
    for (const char* what : {"new", "over others"}) {
      std::vector<wire::Extent> extents;
      for (std::uint64_t i = 0; i < size; ++i) {
        auto one = extent(8192 * i, 4096, 0, 4096 * (i % 1000));
        one.set_block(block(i / 1000 + (what[0] == 'n' ? 1 : 1000), 10, session));
        extents.push_back(one);
      }
      auto step = write_extents(10, {});
      for (auto& one : extents) *step.mutable_commit()->add_extents() = one;
      step.mutable_commit()->set_size_at_least(8192 * size);
      if (auto answer = bench.execute({step}, session); answer.error() != 0) fmt::print("{}\n", answer.context());
      bench.said(fmt::format("commit of {} extents, {}", size, what));
    }
  }
}

void open_files(std::uint64_t count) {
  Bench bench;
  const auto session = bench.open_session();
  for (std::uint64_t i = 0; i < count; ++i) {
    auto write = write_piece(10 + i, 0, "x");
    write.mutable_commit()->set_goes_on(true);
    auto answer = bench.execute({create(10 + i), write}, session);
    CHECK(answer.error() == 0, "{}", answer.context());
  }
  wire::Operation close;
  close.mutable_close_session()->set_session(session);
  bench.apply(close);
  bench.said(fmt::format("the session that writes {} files is closed", count));
}

void partition(std::uint64_t count) {
  Bench bench;
  const auto session = bench.open_session();
  bench.execute({create(10, wire::FILE_DIRECTORY)});
  for (std::uint64_t i = 0; i < count; ++i)
    CHECK(bench.execute({create(100 + i), insert(10, fmt::format("a name of some length {}", i), 100 + i)}, session)
              .error() == 0);
  wire::Step divide;
  divide.mutable_partition_directory()->set_dir(10);
  CHECK(bench.execute({divide}).error() == 0);
  bench.said("made a directory of one partition");
  wire::Step split, take, note;
  split.mutable_split_partition()->set_dir(10);
  split.mutable_split_partition()->set_end(kNameHashMax);
  split.mutable_split_partition()->set_at(std::uint64_t{1} << 62);
  take.mutable_take_partition()->set_dir(10);
  take.mutable_take_partition()->set_from(std::uint64_t{1} << 62);
  take.mutable_take_partition()->set_end(kNameHashMax);
  auto answer = bench.execute({split, take});
  if (answer.error() != 0) fmt::print("{}\n", answer.context());
  bench.said(fmt::format("half of {} names are moved", count));
}

}  // namespace
}  // namespace chordfs::tree_test

int main(int argc, char** argv) {
  using namespace chordfs::tree_test;
  const std::string what = argc > 1 ? argv[1] : "";
  if (what.empty() || what == "locks")
    for (const std::uint64_t owners : {1, 100, 100'000}) locks(60'000, owners);
  if (what.empty() || what == "commits") commits();
  if (what.empty() || what == "files") open_files(100'000);
  if (what.empty() || what == "partition") partition(8'193);
}
