#include "fuse/fs/cache/snapshots.h"

#include <algorithm>
#include <vector>

#include "proto/base/bytes.h"
#include "proto/client/whole_ring.h"
#include "proto/snapshots/catalog.h"
#include "proto/wire/limits.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/settings.h"

namespace chordfs::fs {

namespace {
constexpr std::size_t kSnapshotAnswerCost = 400;
constexpr std::uint32_t kListMode = 0555;

/// The same question about another inode, at a cut.
wire::Query query_at(wire::Query query, Ino ino, std::uint64_t cut) {
  query.set_at(cut);
  if (query.has_lookup()) query.mutable_lookup()->set_dir(ino);
  if (query.has_read_dir()) query.mutable_read_dir()->set_dir(ino);
  if (query.has_get_inode()) query.mutable_get_inode()->set_ino(ino);
  if (query.has_read_map()) query.mutable_read_map()->set_ino(ino);
  return query;
}

wire::Query attr_query(Ino ino, std::uint64_t cut) {
  wire::Query query;
  query.set_at(cut);
  query.mutable_get_inode()->set_ino(ino);
  return query;
}

/// Describes a symbolic link to the directory's snapshot whose name has this hash.
awaitable<Result<wire::QueryAnswer>> link_to_snapshot(Client& client, Ino dir, std::uint64_t hash, Ino link) {
  wire::SnapshotQuery query;
  query.mutable_list()->set_dir(dir);
  query.mutable_list()->set_from_hash(hash);
  query.mutable_list()->set_entries_max(1);
  CO_TRY(const auto page, co_await query_snapshots(client, std::move(query)));
  if (page.snapshots().empty() || name_hash(page.snapshots(0).name()) != hash)
    co_return Error{Errc::bad_handle, "the snapshot was removed"};
  const auto& snapshot = page.snapshots(0);
  wire::QueryAnswer answer;
  answer.mutable_inode()->set_target(snapshot.name());
  auto& attr = *answer.mutable_inode()->mutable_attr();
  attr.set_ino(link);
  attr.set_type(wire::FILE_SYMLINK);
  attr.set_mode(0777);
  attr.set_nlink(1);
  attr.set_size(snapshot.name().size());
  attr.set_mtime(snapshot.at());
  attr.set_ctime(snapshot.at());
  co_return answer;
}
}  // namespace

Snapshots::Snapshots(Client& client, Memos& memos, std::size_t answer_bytes)
    : client_(client), memos_(memos), answers_(answer_bytes) {
  for (auto& memo : memos_.inherit(memo::Head::kInSnapshot)) {
    const auto noted = memo.head().in_snapshot();
    const What what{noted.ino(), noted.snapshot(), noted.cut(), noted.top(), noted.name_hash()};
    numbers_[noted.number()] = {what, std::move(memo)};
  }
}

// ---- Numbers ----

Ino Snapshots::number_of(const What& what) const {
  std::string both;
  append_u64(both, what.snapshot);
  append_u64(both, what.ino);
  const auto within_arc = ~std::uint64_t{0} >> client_.arcs().bits();
  return (what.ino & ~within_arc) | std::max(name_hash(both) & within_arc, kRootIno + 1);
}

Ino Snapshots::st_ino_of(Ino ino) const {
  if (!has(ino)) return ino;
  const auto& what = numbers_.at(ino).what;
  // The list of snapshots has no name, and neither has what a worker of an earlier version has handed out.
  if (what.name_hash == 0 || what.cut == 0) return ino;
  std::string all;
  for (const auto part : {what.top, what.name_hash, what.ino}) append_u64(all, part);
  return std::max(name_hash(all), kRootIno + 1);
}

Ino Snapshots::hand_out(const What& what) {
  const auto ino = number_of(what);
  const auto [at, is_new] = numbers_.try_emplace(ino);
  at->second.used = true;
  if (!is_new) return ino;
  memo::Head head;
  auto& noted = *head.mutable_in_snapshot();
  noted.set_number(ino);
  noted.set_ino(what.ino);
  noted.set_snapshot(what.snapshot);
  noted.set_cut(what.cut);
  noted.set_top(what.top);
  noted.set_name_hash(what.name_hash);
  at->second = {what, memos_.put(head)};
  return ino;
}

void Snapshots::tidy(const std::function<bool(Ino)>& is_referred_to) {
  for (auto one = numbers_.begin(); one != numbers_.end();) {
    const auto current = one++;
    if (!std::exchange(current->second.used, false) && !is_referred_to(current->first)) numbers_.erase(current);
  }
}

wire::Attr Snapshots::list_of(Ino dir) {
  wire::Attr attr;
  attr.set_ino(hand_out({.ino = dir, .top = dir}));
  attr.set_type(wire::FILE_DIRECTORY);
  attr.set_mode(kListMode);
  attr.set_nlink(1);  // To find(1): the number of sub-directories is not known.
  attr.set_parent(dir);
  attr.set_version(1);
  attr.set_no_xattrs(true);
  // The list has no record of its changes, and an NFS client keeps its names, also absent ones, while the times stay.
  constexpr std::int64_t kTimeStep = std::chrono::nanoseconds(30s).count();
  const auto now = client_.runtime().wall_now() / kTimeStep * kTimeStep;
  attr.set_mtime(now);
  attr.set_ctime(now);
  return attr;
}

void Snapshots::show(const What& about, wire::Attr& attr) {
  attr.set_parent(attr.ino() == about.top ? list_of(about.top).ino() : number_of(about.with(attr.parent())));
  attr.set_ino(hand_out(about.with(attr.ino())));
  attr.clear_writer();
  attr.clear_has_snapshots();
}

void Snapshots::show(const What& about, wire::QueryAnswer& answer) {
  const auto show_entry = [&](wire::DirEntry& entry) {
    entry.set_ino(hand_out(about.with(entry.ino())));
    if (entry.has_attr()) show(about, *entry.mutable_attr());
  };
  if (answer.has_attr()) show(about, *answer.mutable_attr());
  if (answer.inode().has_attr()) show(about, *answer.mutable_inode()->mutable_attr());
  if (answer.has_entry()) show_entry(*answer.mutable_entry());
  for (auto& entry : *answer.mutable_entries()) show_entry(entry);
}

Result<wire::QueryAnswer> Snapshots::shown(const What& about, wire::QueryAnswer answer) {
  if (answer.error() != 0) return Error{static_cast<Errc>(answer.error()), answer.context()};
  show(about, answer);
  return answer;
}

// ---- Questions ----

std::optional<Result<wire::QueryAnswer>> Snapshots::known(Ino ino, const wire::Query& query) {
  const auto about = numbers_.at(ino).what;
  const auto* confirmed = confirmed_.find(about.snapshot);
  if (confirmed == nullptr || client_.runtime().now() >= *confirmed + kSnapshotBelievedFor) return std::nullopt;
  const auto* answer = answers_.find(query_at(query, about.ino, about.cut).SerializeAsString());
  return answer ? std::optional(shown(about, *answer)) : std::nullopt;
}

/// What a listing or a lookup says of an inode also answers the questions that follow it.
void Snapshots::remember(const What& about, const wire::Query& query, const wire::QueryAnswer& answer) {
  const auto put = [this](const wire::Query& asked, wire::QueryAnswer said) {
    auto key = asked.SerializeAsString();
    const auto cost = 2 * key.size() + 2 * said.ByteSizeLong() + kSnapshotAnswerCost;
    answers_.put(key, std::move(said), cost);
  };
  const auto put_attr = [&](const wire::Attr& attr) {
    wire::QueryAnswer said;
    *said.mutable_inode()->mutable_attr() = attr;
    // A symbolic link's target is missing here.
    if (attr.type() != wire::FILE_SYMLINK) put(attr_query(attr.ino(), about.cut), std::move(said));
  };
  if (query.has_lookup() || query.has_get_inode()) put(query, answer);
  if (answer.has_attr()) put_attr(answer.attr());
  if (!query.read_dir().plus()) return;
  for (const auto& entry : answer.entries()) {
    wire::Query lookup;
    lookup.mutable_lookup()->set_name(entry.name());
    lookup.mutable_lookup()->set_contents(true);
    wire::QueryAnswer said;
    said.mutable_entry()->set_ino(entry.ino());
    said.mutable_entry()->set_type(entry.type());
    if (entry.has_attr()) put_attr(*said.mutable_attr() = entry.attr());
    put(query_at(std::move(lookup), about.ino, about.cut), std::move(said));
  }
}

awaitable<Result<wire::QueryAnswer>> Snapshots::ask(Ino ino, wire::Query query) {
  if (auto answer = known(ino, query)) co_return *std::move(answer);
  const auto about = numbers_.at(ino).what;
  if (about.snapshot == 0) co_return co_await ask_list(about, std::move(query));
  if (about.cut != 0) co_return co_await ask_arc(about, std::move(query));
  if (!query.has_get_inode()) co_return Error{Errc::not_directory, "it is a symbolic link"};
  co_return co_await link_to_snapshot(client_, about.ino, about.name_hash, ino);
}

awaitable<Result<wire::QueryAnswer>> Snapshots::ask_arc(What about, wire::Query query) {
  query = query_at(std::move(query), about.ino, about.cut);
  Result<wire::QueryAnswer> answer;
  if (query.has_lookup() || query.has_read_dir()) {
    if (!readers_.contains(about.snapshot))
      readers_.put(about.snapshot, std::make_shared<DirectoryReader>(client_, about.cut, about.top,
                                                                     DirectoryReader::LostNames::skip_with_warning));
    const auto reader = *readers_.find(about.snapshot);
    answer = co_await reader->look(query);
  } else {
    auto sent = query;
    sent.set_at_dir(about.top);
    answer = co_await client_.look(client_.arc_of_ino(about.ino), std::move(sent));
  }
  if (!answer) co_return answer;
  if (answer->error() == 0 || static_cast<Errc>(answer->error()) == Errc::not_found) {
    confirmed_.put(about.snapshot, client_.runtime().now());
    remember(about, query, *answer);
  }
  co_return shown(about, *std::move(answer));
}

/// Snapshots come and go, and a name may soon stand for another one. So arc 0 is asked each time.
awaitable<Result<wire::QueryAnswer>> Snapshots::ask_list(What list, wire::Query query) {
  wire::QueryAnswer answer;
  if (query.has_get_inode()) {
    *answer.mutable_inode()->mutable_attr() = list_of(list.ino);
    co_return answer;
  }
  if (!query.has_lookup() && !query.has_read_dir())
    co_return Error{Errc::is_directory, "the list of snapshots is a directory"};
  wire::SnapshotQuery ask;
  auto& wanted = *ask.mutable_list();
  wanted.set_dir(list.ino);
  wanted.set_name(query.lookup().name());
  wanted.set_entries_max(query.read_dir().entries_max());
  wanted.set_from_hash(hash_after(query.read_dir().after()));
  do {
    CO_TRY(const auto page, co_await query_snapshots(client_, ask));
    for (const auto& snapshot : page.snapshots()) {
      if (snapshot.cut() == 0) continue;
      const auto hash = name_hash(snapshot.name());
      auto& entry = query.has_lookup() ? *answer.mutable_entry() : *answer.add_entries();
      // A mirror's `latest` is a symbolic link. Its number has no cut, and the hash of its target.
      const bool is_link = query.has_lookup() && snapshot.name() != wanted.name();
      entry.set_name(is_link ? wanted.name() : snapshot.name());
      entry.set_ino(hand_out(is_link ? What{list.ino, ~snapshot.id(), 0, list.ino, hash}
                                     : What{list.ino, snapshot.id(), snapshot.cut(), list.ino, hash}));
      entry.set_type(is_link ? wire::FILE_SYMLINK : wire::FILE_DIRECTORY);
      entry.set_cookie(cookie_of(hash));
    }
    wanted.set_from(page.next());
  } while (answer.entries().empty() && !wanted.from().empty());
  if (query.has_lookup() && !answer.has_entry()) co_return Error{Errc::not_found, "no such snapshot"};
  answer.set_end(wanted.from().empty());
  co_return answer;
}

}  // namespace chordfs::fs
