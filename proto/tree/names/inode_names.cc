#include "proto/tree/names/inode_names.h"

#include <algorithm>
#include <optional>

#include "proto/base/bytes.h"
#include "proto/base/result.h"
#include "proto/tree/records/keys.h"
#include "proto/wire/limits.h"

namespace chordfs::tree {

namespace {
bool counts(const State& state, const wire::NamePlace& place) {
  return place.dir() != 0 && supports(state.level(), feature::kAccounting);
}

bool is_first(const wire::Attr& attr, std::uint64_t dir, std::uint64_t hash) {
  return attr.has_name_hash() && attr.parent() == dir && attr.name_hash() == hash;
}

void make_first(State& state, wire::Inode& inode, std::uint64_t dir, std::uint64_t hash) {
  inode.mutable_attr()->set_parent(dir);
  inode.mutable_attr()->set_name_hash(hash);
  state.touched(inode);
}

std::optional<std::string> next_name_key(const Records& records, std::uint64_t ino) {
  std::optional<std::string> found;
  const auto range = keys_with_prefix(further_names_key(ino));
  records.scan(range.from, range.to, [&](std::string_view key, std::string_view) {
    found = key;
    return false;
  });
  return found;
}
}  // namespace

void add_name(State& state, wire::Inode& inode, const wire::NamePlace& place) {
  const auto& attr = inode.attr();
  if (!counts(state, place) || attr.ino() == kRootIno || is_first(attr, place.dir(), place.hash())) return;
  if (!attr.has_name_hash() || attr.type() == wire::FILE_DIRECTORY)
    make_first(state, inode, place.dir(), place.hash());
  else
    state.records().put(further_name_key(attr.ino(), place.dir(), place.hash()), {});
}

void remove_name(State& state, wire::Inode& inode, const wire::NamePlace& place) {
  auto& attr = *inode.mutable_attr();
  if (!counts(state, place) || !attr.has_name_hash()) return;
  if (!is_first(attr, place.dir(), place.hash()))
    return state.records().erase(further_name_key(attr.ino(), place.dir(), place.hash()));
  attr.clear_name_hash();
  state.touched(inode);
  const auto next = attr.nlink() == 0 ? std::nullopt : next_name_key(state.records(), attr.ino());
  if (!next) return;
  state.records().erase(*next);
  make_first(state, inode, read_u64(next->substr(9)), read_u64(next->substr(17)));
}

void move_name(State& state, wire::Inode& inode, const wire::NamePlace& from, const wire::NamePlace& to) {
  if (!counts(state, to)) return;
  if (is_first(inode.attr(), from.dir(), from.hash())) return make_first(state, inode, to.dir(), to.hash());
  remove_name(state, inode, from);
  add_name(state, inode, to);
}

bool has_name(const Records& records, const wire::Attr& attr, const wire::NamePlace& place) {
  return is_first(attr, place.dir(), place.hash()) ||
         records.get(further_name_key(attr.ino(), place.dir(), place.hash()));
}

std::vector<wire::NamePlace> names_of(const Records& records, const wire::Attr& attr, std::size_t names_max) {
  std::vector<wire::NamePlace> names;
  const auto add = [&](std::uint64_t dir, std::uint64_t hash) {
    names.emplace_back().set_dir(dir);
    names.back().set_hash(hash);
    return names.size() < names_max;
  };
  if (attr.nlink() == 0 || !attr.has_name_hash()) return names;
  if (!add(attr.parent(), attr.name_hash()) || attr.nlink() == 1 || attr.type() == wire::FILE_DIRECTORY) return names;
  const auto range = keys_with_prefix(further_names_key(attr.ino()));
  records.scan(range.from, range.to, [&](std::string_view key, std::string_view) {
    return add(read_u64(key.substr(9)), read_u64(key.substr(17)));
  });
  return names;
}

std::uint64_t covering_directory(const OwnArc& own_arc, const wire::Attr& attr) {
  if (attr.type() == wire::FILE_DIRECTORY) return attr.ino();
  return own_arc.is_home_of(attr.parent()) ? attr.parent() : 0;
}

// ---- The walk ----

bool is_splitting(const Records& records) {
  return has_any(records, "LS");
}

wire::QueryAnswer list_unnamed(const OwnArc& own_arc, const Records& records) {
  wire::QueryAnswer answer;
  if (is_splitting(records)) {
    answer.set_error(static_cast<std::uint32_t>(Errc::locked));
    return answer;
  }
  const auto settings = load_settings(records);
  answer.set_end(true);
  if (settings.walked()) return answer;
  const auto entries = keys_with_prefix("D");
  int looked = 0;
  const auto visit = [&](std::string_view key, std::string_view value) {
    if (looked++ == kWalkedAtOnce || answer.unnamed_size() == kUnnamedAtOnce) {
      answer.set_end(false);
      return false;
    }
    answer.set_go_on_from(std::string(key));
    const auto [hash, name] = entry_name_in(key);
    const auto ino = decode_entry(value).ino;
    wire::Inode inode;
    if (own_arc.is_home_of(ino) && load_inode(records, ino, inode) && is_first(inode.attr(), number_in(key), hash))
      return true;
    auto& entry = *answer.add_unnamed();
    entry.set_dir(number_in(key));
    entry.set_name(std::string(name));
    entry.set_expected(ino);
    return true;
  };
  records.scan(std::max(entries.from, settings.walked_to() + '\0'), entries.to, visit);
  return answer;
}

wire::Answer note_walked(MutableRecords& records, const wire::Walked& operation) {
  auto settings = load_settings(records);
  if (operation.end() || settings.walked()) {
    settings.set_walked(true);
    settings.clear_walked_to();
  } else if (operation.to().starts_with('D') && operation.to() > settings.walked_to()) {
    settings.set_walked_to(operation.to());
  }
  put_settings(records, settings);
  return {};
}

}  // namespace chordfs::tree
