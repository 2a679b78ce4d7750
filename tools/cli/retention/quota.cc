#include <fmt/format.h>

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <map>
#include <set>

#include "proto/base/at_once.h"
#include "proto/base/text/utf8.h"
#include "proto/wire/posix/amount.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/frame/where.h"
#include "tools/cli/output/table.h"
#include "tools/cli/output/text.h"
#include "tools/tree/paths.h"
#include "tools/tree/sums.h"

namespace chordfs::cli {

namespace {
constexpr std::size_t kQuotasAskedAtOnce = 16;

struct QuotaAsked {
  std::string action, path;
  std::optional<std::int64_t> bytes, files;
};

struct QuotaLine {
  std::string path;
  wire::Amount limit, used;
};

awaitable<Result<QuotaLine>> read_quota(FileSystem& files, Ino dir) {
  CO_TRY(const auto answer, co_await read_sum(files.client(), dir));
  const auto path = co_await known_path(files.client(), dir);
  co_return QuotaLine{path.value_or(fmt::format("inode {:x}", dir)), answer.inode().attr().quota(), answer.sum()};
}

void print_quotas(const std::vector<QuotaLine>& lines, bool as_json) {
  const auto or_null = [](std::int64_t limit) { return limit == 0 ? boost::json::value() : boost::json::value(limit); };
  boost::json::array quotas;
  if (!as_json && lines.empty()) fmt::print("no quota is set\n");
  using enum Table::Align;
  Table table({{"USED", right}, {"SIZE LIMIT", right}, {"FILES", right}, {"FILE LIMIT", right}, {"PATH"}});
  for (const auto& [path, limit, used] : lines) {
    if (as_json)
      quotas.push_back(boost::json::object{{"path", utf8(path)},
                                           {"bytes", used.bytes()},
                                           {"bytes_max", or_null(limit.bytes())},
                                           {"files", used.files()},
                                           {"files_max", or_null(limit.files())}});
    else
      table.add({human(bytes_of(used)), limit.bytes() == 0 ? "-" : human(bytes_of(limit)), std::to_string(used.files()),
                 limit.files() == 0 ? "-" : std::to_string(limit.files()),
                 shown(path) + (fits(used, limit, limit) ? "" : "  (over its quota)")});
  }
  if (!as_json && !lines.empty()) fmt::print("{}", table.text());
  if (as_json) print_json({{"quotas", std::move(quotas)}});
}

/// `known` remembers the answers for the directories on the way.
awaitable<Result<bool>> is_below(Client& client, Ino dir, std::map<Ino, bool>& known) {
  std::set<Ino> way;
  for (; dir != 0 && !known.contains(dir) && way.insert(dir).second;) {
    const auto above = co_await read_sum(client, dir);
    if (!above && !removed_meanwhile(above.code())) co_return above.error();
    dir = above ? above->inode().attr().parent() : 0;
  }
  const bool is_inside = known.contains(dir) && known.at(dir);
  for (const auto one : way) known[one] = is_inside;
  co_return is_inside;
}

awaitable<Result<int>> show_quotas(FileSystem& files, std::string below, bool as_json) {
  auto& client = files.client();
  CO_TRY(const auto top, co_await resolve_directory(files, below));
  CO_TRY_VOID(co_await settle_sums(client));
  CO_TRY(const auto quotas, co_await list_quotas(client));
  std::map<Ino, bool> known{{top.ino(), true}};
  std::vector<const wire::QuotaUsage*> wanted;
  for (const auto& quota : quotas) {
    const auto& dir = quota.directory();
    const bool is_plain = top.ino() == kRootIno || dir.ino() == top.ino();
    const auto start = is_plain ? top.ino() : dir.parent();
    CO_TRY(const bool is_inside, co_await is_below(client, start, known));
    if (is_inside) wanted.push_back(&quota);
  }
  std::vector<QuotaLine> lines;
  CO_TRY_VOID(co_await at_once(client.runtime(), wanted.size(), kQuotasAskedAtOnce,
                               [&](std::size_t i) -> awaitable<Result<void>> {
                                 const auto& dir = wanted[i]->directory();
                                 if (auto path = co_await known_path(client, dir.ino()))
                                   lines.push_back({*std::move(path), dir.quota(), wanted[i]->sum()});
                                 co_return Result<void>();
                               }));
  std::ranges::sort(lines, {}, &QuotaLine::path);
  print_quotas(lines, as_json);
  co_return kDone;
}

awaitable<Result<int>> change_quota(FileSystem& files, QuotaAsked asked, bool as_json) {
  auto& client = dynamic_cast<RingClient&>(files.client());
  CO_TRY(const auto dir, co_await resolve_directory(files, asked.path));
  // A mirror has its primary's quotas.
  if (const auto writable = co_await files.check_writable(dir.ino()); !writable)
    co_return about(asked.path, writable.error());
  wire::Amount limit;
  if (asked.action == "set") {
    limit.set_bytes(asked.bytes.value_or(dir.quota().bytes()));
    limit.set_files(asked.files.value_or(dir.quota().files()));
  } else if (!dir.has_quota()) {
    co_return Error{Errc::not_found, printable(asked.path) + ": it has no quota: see chordfs quota ls"};
  }
  const bool limits = !is_zero(limit);
  if (auto done = co_await enforce_quota(client, dir.ino(), limit); !done) co_return about(asked.path, done.error());
  std::vector<QuotaLine> lines;
  if (limits) {
    CO_TRY(const bool is_empty, co_await is_unused(client, dir.ino()));
    if (!is_empty) CO_TRY_VOID(co_await settle_sums(client));
    CO_TRY(lines.emplace_back(), co_await read_quota(files, dir.ino()));
  }
  if (limits || as_json)
    print_quotas(lines, as_json);
  else
    fmt::print("{} has no quota now\n", shown(asked.path));
  co_return kDone;
}

int quota(QuotaAsked asked, Shared shared) {
  if ((asked.action == "set") != (asked.bytes || asked.files))
    return wrong_usage(shared, "quota set needs --size, --files or both; ls and rm take neither");
  if (asked.action != "ls" && asked.path.empty()) return wrong_usage(shared, "name a directory");
  asked.path = asked.path.empty() ? "/" : path_of(asked.path, shared);
  return with_files(shared, asked.action == "ls" ? Opens::nothing : Opens::files, [&](FileSystem& files, Undo&) {
    return asked.action == "ls" ? show_quotas(files, asked.path, shared.json) : change_quota(files, asked, shared.json);
  });
}
}  // namespace

void add_quota(Program& program) {
  auto asked = std::make_shared<QuotaAsked>();
  const auto sub =
      add(program,
          {.name = "quota",
           .what = "Sets, lists or removes directory quotas",
           .example = "chordfs quota set /mnt/dht/projects --size 500G --files 1M",
           .json = "one object: quotas[path, bytes, bytes_max, files, files_max]; null where there is no limit"},
          [asked](const Shared& shared) { return quota(*asked, shared); });
  sub.option(
         "ACTION", asked->action,
         "set: set a quota; ls: list the quotas of PATH and its subdirectories; rm: remove the quota, not the files")
      .required()
      .one_of({"set", "ls", "rm"});
  sub.option("PATH", asked->path, "A directory");
  sub.option(
         "--size", asked->bytes,
         "Limit on the total size of the files, not counting extra replicas: 500G, 2T (powers of 1024); 0: no limit")
      .value_name("SIZE")
      .in_bytes()
      .at_most(kQuotaMax);
  sub.option("--files", asked->files,
             "Limit on the number of files, directories and links: 5000, 200k, 1M (powers of 1000); 0: no limit")
      .value_name("COUNT")
      .in_thousands()
      .at_most(kQuotaMax);
}

}  // namespace chordfs::cli
