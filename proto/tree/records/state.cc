#include "proto/tree/records/state.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>

#include <algorithm>
#include <limits>

#include "proto/base/bytes.h"
#include "proto/base/check.h"
#include "proto/tree/records/history.h"
#include "proto/tree/records/keys.h"
#include "proto/wire/limits.h"
#include "proto/wire/posix/ctime.h"
#include "proto/wire/posix/preallocation.h"

namespace chordfs::tree {

Usage load_usage(const Records& records) {
  auto value = records.get(usage_key());
  if (!value) return {};
  CHECK(value->size() == 40, "{} bytes", value->size());
  std::string_view in = *value;
  return {read_u64(in), read_u64(in.substr(8)), read_u64(in.substr(16)), read_u64(in.substr(24)),
          read_u64(in.substr(32))};
}

namespace {
std::string encode(const Usage& usage) {
  std::string value;
  for (auto number : {usage.inodes, usage.bytes, usage.outbox, usage.orphans, usage.outbox_next})
    append_u64(value, number);
  return value;
}
}  // namespace

wire::Settings load_settings(const Records& records) {
  wire::Settings settings;
  if (const auto value = records.get(settings_key()))
    CHECK(settings.ParseFromString(*value), "settings of {} bytes", value->size());
  return settings;
}

void put_settings(MutableRecords& records, const wire::Settings& settings) {
  records.put(settings_key(), serialize(settings));
}

std::uint32_t level_of(const Records& records) {
  return std::max(load_settings(records).level(), kLevelFirst);
}

void put_level(MutableRecords& records, std::uint32_t level) {
  auto settings = load_settings(records);
  settings.set_level(level);
  put_settings(records, settings);
}

std::vector<std::uint64_t> inodes_of_session(const Records& records, const std::string& prefix,
                                             std::size_t& inodes_max) {
  std::vector<std::uint64_t> inos;
  if (inodes_max == 0) return inos;
  const auto range = keys_with_prefix(prefix);
  records.scan(range.from, range.to, [&](std::string_view key, std::string_view) {
    inos.push_back(read_u64(key.substr(9)));
    return inos.size() < inodes_max;
  });
  inodes_max -= inos.size();
  return inos;
}

bool has_any(const Records& records, const std::string& prefix) {
  bool found = false;
  auto range = keys_with_prefix(prefix);
  records.scan(range.from, range.to, [&](std::string_view, std::string_view) {
    found = true;
    return false;
  });
  return found;
}

void erase_all(MutableRecords& records, const std::string& prefix) {
  std::vector<std::string> keys;
  const auto range = keys_with_prefix(prefix);
  records.scan(range.from, range.to, [&](std::string_view key, std::string_view) {
    keys.emplace_back(key);
    return true;
  });
  for (const auto& key : keys) records.erase(key);
}

std::uint64_t load_number(const Records& records, std::string_view key) {
  const auto value = records.get(key);
  return value ? read_u64(*value) : 0;
}

void put_number(MutableRecords& records, std::string_view key, std::uint64_t number) {
  std::string value;
  append_u64(value, number);
  records.put(key, std::move(value));
}

Entry decode_entry(std::string_view value) {
  CHECK(value.size() == 9, "{} bytes", value.size());
  return {read_u64(value), static_cast<wire::FileType>(value[8])};
}

bool load_inode(const Records& records, std::uint64_t ino, wire::Inode& inode) {
  auto value = records.get(inode_key(ino));
  if (!value) return false;
  CHECK(inode.ParseFromString(*value), "inode {:x}", ino);
  return true;
}

bool load_contents(const Records& records, wire::Inode& inode) {
  const auto bytes = inode.attr().allocated();
  if (!inode.inline_data().empty() || bytes <= kContentsInRecordMax || bytes > kInlineBytesMax) return false;
  auto value = records.get(contents_key(inode.attr().ino()));
  if (!value) return false;
  inode.set_inline_data(*std::move(value));
  return true;
}

std::string serialize(const google::protobuf::MessageLite& message) {
  std::string bytes(message.ByteSizeLong(), '\0');
  {
    google::protobuf::io::ArrayOutputStream stream(bytes.data(), static_cast<int>(bytes.size()));
    google::protobuf::io::CodedOutputStream out(&stream);
    out.SetSerializationDeterministic(true);
    message.SerializeWithCachedSizes(&out);
  }
  return bytes;
}

State::State(const OwnArc& own_arc, const Records& records, std::int64_t now)
    : own_arc_(own_arc),
      now_(now),
      moment_(std::clamp<std::int64_t>(now, 0, std::numeric_limits<std::int64_t>::max() / 2)),
      below_(records),
      overlay_(below_),
      usage_(load_usage(records)),
      usage_before_(usage_) {}

const wire::Settings& State::settings() const {
  if (!settings_) settings_ = load_settings(overlay_);
  return *settings_;
}

std::uint32_t State::level() const {
  return std::max(settings().level(), kLevelFirst);
}

bool State::keeps_books() const {
  return supports(level(), feature::kAccounting) && !settings().mirror();
}

std::uint64_t State::last_cut() const {
  if (!last_cut_) last_cut_ = load_history(overlay_).last_cut;
  return *last_cut_;
}

wire::Inode* State::inode(std::uint64_t ino) {
  auto* inode = bare_inode(ino);
  auto& contents = inodes_.at(ino).contents;
  if (inode && !contents) contents = load_contents(overlay_, *inode) ? inode->inline_data() : std::string();
  return inode;
}

wire::Inode* State::bare_inode(std::uint64_t ino) {
  auto [at, is_new] = inodes_.try_emplace(ino);
  auto& cached = at->second;
  if (is_new) {
    cached.present = load_inode(overlay_, ino, cached.inode);
    cached.counted = share_of(cached.inode);
  }
  return cached.present ? &cached.inode : nullptr;
}

void State::create_inode(wire::Inode inode) {
  auto& cached = inodes_[inode.attr().ino()];
  CHECK(!cached.present, "inode {:x}", inode.attr().ino());
  cached = {.present = true, .dirty = true, .inode = std::move(inode), .contents = ""};
  ++usage_.inodes;
  usage_.bytes += cached.inode.attr().allocated();
}

void State::erase_inode(std::uint64_t ino) {
  CHECK(inode(ino), "inode {:x}", ino);
  auto& cached = inodes_[ino];
  if (!cached.contents->empty()) overlay_.erase(contents_key(ino));
  --usage_.inodes;
  usage_.bytes -= cached.inode.attr().allocated();
  cached = {};
  overlay_.erase(inode_key(ino));
}

void State::changed(wire::Inode& inode) {
  auto* attr = inode.mutable_attr();
  // A mount's journal may be replayed after an upgrade, and then needs the version from before its changes.
  if (inode.counted_from() == 0 && (supports(level(), feature::kChangeCounters) || settings().mirror()))
    inode.set_counted_from(attr->version());
  attr->set_version(attr->version() + 1);
  inodes_.at(attr->ino()).dirty = true;
}

void State::changed(wire::Inode& inode, std::int64_t at) {
  inode.mutable_attr()->set_ctime(ctime_after(inode.attr().ctime(), at));
  changed(inode);
}

void State::accessed(wire::Inode& inode, std::int64_t at) {
  inode.mutable_attr()->set_atime(at);
  inodes_.at(inode.attr().ino()).dirty = true;
}

void State::set_writer(wire::Inode& inode, std::uint64_t session) {
  auto* attr = inode.mutable_attr();
  if (attr->writer() != session) writers_.try_emplace(attr->ino(), attr->writer()).first->second.now = session;
  attr->set_writer(session);
  attr->set_written_as(session == 0 ? 0 : attr->version());
  inodes_.at(attr->ino()).dirty = true;
}

void State::allocate(wire::Inode& inode, std::uint64_t offset, std::int64_t bytes) {
  auto* attr = inode.mutable_attr();
  if (!attr->preallocated().empty() && supports(level(), feature::kPreallocation)) {
    const auto covered = preallocated_within(*attr, offset, offset + static_cast<std::uint64_t>(std::abs(bytes)));
    attr->set_unwritten(bytes > 0 ? attr->unwritten() - covered : attr->unwritten() + covered);
  }
  attr->set_allocated(attr->allocated() + static_cast<std::uint64_t>(bytes));
  usage_.bytes += static_cast<std::uint64_t>(bytes);
}

bool State::entry(std::uint64_t dir, std::string_view name, Entry& found) const {
  auto value = overlay_.get(entry_key(dir, name));
  if (!value) return false;
  found = decode_entry(*value);
  return true;
}

void State::put_entry(std::uint64_t dir, std::string_view name, const Entry& entry) {
  std::string value;
  append_u64(value, entry.ino);
  value.push_back(static_cast<char>(entry.type));
  overlay_.put(entry_key(dir, name), std::move(value));
}

void State::erase_entry(std::uint64_t dir, std::string_view name) {
  overlay_.erase(entry_key(dir, name));
}

bool State::has_entries(std::uint64_t dir) {
  const auto* inode = this->inode(dir);
  if (inode && !inode->partitioned() && inode->entries() == 0) return false;
  bool found = false;
  auto range = entry_keys(dir);
  overlay_.scan(range.from, range.to, [&](std::string_view, std::string_view) {
    found = true;
    return false;
  });
  return found;
}

bool State::is_orphan(std::uint64_t ino) const {
  return overlay_.get(orphan_key(ino)).has_value();
}

void State::add_orphan(std::uint64_t ino) {
  if (is_orphan(ino)) return;
  overlay_.put(orphan_key(ino), "");
  ++usage_.orphans;
}

void State::erase_orphan(std::uint64_t ino) {
  overlay_.erase(orphan_key(ino));
  --usage_.orphans;
}

void State::note_cuts(const wire::Inode& inode, std::string ranges) {
  const auto ino = inode.attr().ino();
  const bool noted = is_orphan(ino);
  if (ranges.empty() && inode.attr().nlink() > 0) {
    if (noted) erase_orphan(ino);
    return;
  }
  overlay_.put(orphan_key(ino), std::move(ranges));
  if (!noted) ++usage_.orphans;
}

void State::add_to_outbox(std::string_view block) {
  overlay_.put(outbox_key(usage_.outbox_next++), std::string(block));
  ++usage_.outbox;
}

void State::clear_outbox(std::uint64_t seq) {
  auto key = outbox_key(seq);
  if (!overlay_.get(key)) return;
  overlay_.erase(key);
  --usage_.outbox;
}

void State::put_contents_apart(Cached& cached) {
  auto& inode = cached.inode;
  const bool apart =
      inode.inline_data().size() > kContentsInRecordMax && supports(level(), feature::kSeparateInlineData);
  const auto key = contents_key(inode.attr().ino());
  if (apart && inode.inline_data() != *cached.contents) overlay_.put(key, std::move(*inode.mutable_inline_data()));
  if (apart)
    inode.clear_inline_data();
  else if (!cached.contents->empty())
    overlay_.erase(key);
}

void State::count(Cached& cached, SumChanges& changes) const {
  const auto share = share_of(cached.inode);
  if (share != cached.counted && keeps_books()) changes.move(cached.counted, share);
  cached.counted = share;
}

void State::count(const wire::Inode& inode) {
  SumChanges changes;
  count(inodes_.at(inode.attr().ino()), changes);
  changes.write_to(overlay_);
}

void State::commit(MutableRecords& records) && {
  SumChanges changes;
  for (auto& [ino, cached] : inodes_) {
    if (!cached.present || !cached.dirty) continue;
    count(cached, changes);
    if (cached.contents) put_contents_apart(cached);
    overlay_.put(inode_key(ino), serialize(cached.inode));
  }
  changes.write_to(overlay_);
  for (const auto& [ino, writer] : writers_) {
    if (writer.before == writer.now || settings().mirror()) continue;
    if (writer.before != 0) overlay_.erase(writing_session_key(writer.before, ino));
    if (writer.now != 0) overlay_.put(writing_session_key(writer.now, ino), {});
  }
  if (usage_ != usage_before_) overlay_.put(usage_key(), encode(usage_));
  std::move(overlay_).write_to(records);
}

}  // namespace chordfs::tree
