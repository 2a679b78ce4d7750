#include "daemon/arc/log_reader.h"

#include <fmt/format.h>

#include "daemon/arc/keys.h"
#include "daemon/arc/log_writer.h"

namespace chordfs {

Error damaged_state(ArcNumber arc) {
  return {Errc::corrupt, fmt::format("the Raft state of arc {} is damaged", arc)};
}

awaitable<Result<std::vector<LogEntry>>> read_log(Disk& disk, LogRange range, std::size_t bytes_max) {
  struct Read {
    std::vector<LogEntry> entries;
    bool is_damaged = false;
  };
  const auto read = std::make_shared<Read>();
  CO_TRY_VOID(co_await disk.read([read, range, bytes_max](const RecordView& view) {
    std::size_t bytes = 0;
    view.scan(keys::log(range.arc, range.first), keys::log(range.arc, range.last + 1),
              [&](std::string_view key, std::string_view stored) {
                const auto index = read_u64(key.substr(keys::kPrefixBytes));
                if (index != range.first + read->entries.size()) return false;
                auto entry = decode_entry(range.arc, index, stored);
                read->is_damaged = !entry;
                if (entry) read->entries.push_back(*std::move(entry));
                bytes += stored.size();
                return !read->is_damaged && bytes < bytes_max;
              });
  }));
  if (read->is_damaged) co_return damaged_state(range.arc);
  co_return std::move(read->entries);
}

awaitable<Result<RaftLog>> load_log(Disk& disk, ArcNumber arc, RaftLog log, std::uint64_t applied) {
  struct Loaded {
    RaftLog log;
    bool is_sound = true;
  };
  const auto loaded = std::make_shared<Loaded>(std::move(log));
  CO_TRY_VOID(co_await disk.read([loaded, arc, applied](const RecordView& view) {
    view.scan(keys::log(arc, loaded->log.base() + 1), keys::end_of_arc('l', arc),
              [&](std::string_view key, std::string_view stored) {
                const auto index = read_u64(key.substr(keys::kPrefixBytes));
                auto entry = decode_entry(arc, index, stored);
                loaded->is_sound = entry && index == loaded->log.last() + 1 && loaded->log.append(*std::move(entry));
                if (loaded->is_sound && index <= applied) loaded->log.evict(index);
                return loaded->is_sound;
              });
  }));
  if (!loaded->is_sound || applied > loaded->log.last()) co_return damaged_state(arc);
  co_return std::move(loaded->log);
}

}  // namespace chordfs
