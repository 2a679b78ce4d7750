// chordfs verify: all nodes read their blocks. Then every member of every arc hashes its records, and here the hashes
// are compared. An arc in which they do not agree is asked again, a few times, because it may be changing. Then its
// blocks are compared among their holders, or among its members while it has no placement table. Last, the blocks of
// each file are looked for.

#include <fmt/format.h>

#include <algorithm>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <memory>
#include <optional>

#include "proto/base/at_once.h"
#include "proto/base/text/utf8.h"
#include "proto/rpc/endpoint.h"
#include "tools/cli/frame/paths.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/output/text.h"
#include "tools/cli/reports/block_check.h"
#include "tools/cli/reports/compare.h"
#include "tools/cli/reports/file_check.h"
#include "tools/cli/reports/holders.h"

namespace chordfs::cli {

namespace json = boost::json;

namespace {
constexpr int kRounds = 8;
constexpr Duration kPause = 150ms;
constexpr Duration kCallTimeout = 10s;
/// A node hashes some 100 MB of records in a second. One that is silent has not been listed, and is not asked.
constexpr Duration kHashTimeout = 10min;
/// Blocks are read at least so fast.
constexpr double kBytesPerSecondMin = 4e6;
/// Identifiers that one answer may bring: as many buckets are asked for at once as stay below it on the whole.
constexpr std::size_t kBucketsAtOnce = 16;
constexpr std::size_t kFindingsPrinted = 40;
constexpr std::size_t kArcsAtOnce = 16;

struct Report {
  std::size_t arcs = 0, copies = 0, filling = 0;
  std::uint64_t blocks = 0, block_bytes = 0;  ///< Of all copies.
  std::vector<Finding> findings;
};

/// Members of an arc that are to be equal, and how many bytes of blocks the leader has.
struct Members {
  std::vector<Endpoint> nodes;
  std::size_t filling = 0;
  std::uint64_t block_bytes = 0, term = 0;
};

std::map<ArcNumber, Members> members_of(const std::vector<wire::Status>& statuses) {
  std::map<ArcNumber, Members> arcs;
  for (const auto& status : statuses)
    for (const auto& row : status.arcs()) {
      if (row.members().empty()) continue;  // Only a leader names them.
      auto& members = arcs[row.arc()];
      if (!members.nodes.empty() && members.term >= row.term()) continue;
      members = {.nodes = {}, .filling = 0, .block_bytes = row.block_bytes(), .term = row.term()};
      for (const auto& member : row.members()) {
        // A learner on its way is no copy yet.
        if (member.learner() && !member.complete())
          ++members.filling;
        else
          members.nodes.push_back(endpoint_of(member.peer()));
      }
    }
  return arcs;
}

/// One question to several nodes at the same time.
struct Round {
  Request request;
  Duration timeout{};
  std::vector<Endpoint> nodes;
  std::vector<std::optional<Reply>> replies;
};

awaitable<void> ask(RingClient& client, std::shared_ptr<Round> round, std::size_t number) {
  // When it is cancelled, this ends quietly: whoever waits for all of them is cancelled, too.
  try {
    auto reply = answered(co_await client.call(round->nodes[number], round->request, round->timeout));
    if (reply) round->replies[number] = *std::move(reply);
  } catch (const boost::system::system_error&) {
  }
}

awaitable<void> ask_from(RingClient& client, std::shared_ptr<Round> round, std::size_t number) {
  using namespace asio::experimental::awaitable_operators;
  if (number + 1 < round->nodes.size())
    co_await (ask(client, round, number) && ask_from(client, round, number + 1));
  else
    co_await ask(client, round, number);
}

awaitable<std::vector<std::optional<Reply>>> ask_all(RingClient& client, std::vector<Endpoint> nodes, Request request,
                                                     Duration timeout) {
  auto round = std::make_shared<Round>(Round{std::move(request), timeout, std::move(nodes), {}});
  round->replies.resize(round->nodes.size());
  if (!round->nodes.empty()) co_await ask_from(client, round, 0);
  co_return std::move(round->replies);
}

class Verify {
 public:
  enum class Depth { hashes, every_byte };

  Verify(RingClient& client, FileSystem& files, Depth depth) : client_(client), files_(files), depth_(depth) {}

  awaitable<Result<void>> all() {
    CO_TRY_VOID(co_await look());
    report_.arcs = client_.arcs().count();
    if (depth_ == Depth::every_byte) {
      CO_TRY(report_.findings, co_await scrub_nodes(client_, std::vector(statuses_)));
    }
    CO_TRY_VOID(co_await at_once(client_.runtime(), report_.arcs, kArcsAtOnce, [this](std::size_t arc) {
      show_status(fmt::format("comparing arc {} of {}, {} found", arc, report_.arcs, report_.findings.size()));
      return one(static_cast<ArcNumber>(arc));
    }));
    for (const auto& status : statuses_) {
      report_.blocks += status.blocks().blocks();
      report_.block_bytes += status.blocks().bytes();
    }
    auto& findings = report_.findings;
    if (depth_ == Depth::every_byte && !leaderless_) {
      CO_TRY(auto lost, co_await check_files(files_));
      std::ranges::move(lost, std::back_inserter(findings));
    }
    std::ranges::sort(findings, {},
                      [](const Finding& one) { return std::tie(one.arc, one.node, one.block, one.kind); });
    // A replica that is bad is missing as well, and counts once.
    std::ranges::reverse(findings);
    findings.erase(std::ranges::unique(findings, {},
                                       [](const Finding& one) {
                                         return std::tuple(one.arc, one.node, one.block,
                                                           one.block.empty() ? one.kind : Finding::Kind::block_bad);
                                       })
                       .begin(),
                   findings.end());
    std::ranges::reverse(findings);
    co_return Result<void>();
  }
  const Report& report() const { return report_; }

 private:
  awaitable<Result<void>> look() {
    CO_TRY(statuses_, co_await client_.walk(false));
    members_ = members_of(statuses_);
    old_nodes_.clear();
    for (const auto& status : statuses_)
      if (!status.has_blocks()) old_nodes_.insert(address(status.peer()));
    co_return Result<void>();
  }

  void found(Finding::Kind kind, ArcNumber arc, std::string node = "", std::string block = "") {
    report_.findings.push_back({kind, arc, std::move(node), std::move(block)});
  }

  Duration time_for(const Members& members) const {
    if (depth_ == Depth::hashes || old_nodes_.empty()) return kHashTimeout;
    auto seconds = static_cast<double>(members.block_bytes) / kBytesPerSecondMin;
    return kHashTimeout + std::chrono::duration_cast<Duration>(std::chrono::duration<double>(std::min(seconds, 1e6)));
  }

  struct Asked {
    Members members;
    std::set<std::string> nodes;   ///< Of these, those that are asked.
    std::set<std::string> silent;  ///< Of these, those that did not answer in the last round.
    Copies copies;
    std::map<std::string, wire::ArcHash> last;
    bool read = false;  ///< Their blocks: once is enough.
    bool only_records = false;

    bool agree() const {
      return silent.empty() && copies.records(nodes) == Copies::Verdict::equal &&
             copies.blocks(nodes) == Copies::Verdict::equal;
    }
  };

  awaitable<Result<void>> one(ArcNumber arc) {
    std::shared_ptr<const PlacementTable> table;
    if (!members_[arc].nodes.empty()) {
      const auto fetched = co_await fetch_table(client_, arc);
      if (!fetched) found(Finding::Kind::no_leader, arc);
      if (!fetched) co_return Result<void>();
      table = *fetched;
    }
    Asked asked;
    for (int round = 0; round < kRounds; ++round) {
      if (round > 0) {
        co_await client_.runtime().sleep(kPause * round);
        CO_TRY_VOID(co_await look());
      }
      take_members(arc, asked);
      asked.only_records = table != nullptr;
      co_await hashes(arc, asked);
      if (asked.copies.records(asked.nodes) == Copies::Verdict::differ) break;
      // Where one arc has no leader for long, others are not waited for.
      if (asked.members.nodes.empty() ? leaderless_ : asked.agree()) break;
    }
    leaderless_ = leaderless_ || asked.members.nodes.empty();
    co_await tell(arc, std::move(asked));
    if (!table) co_return Result<void>();
    CO_TRY(auto findings, co_await compare_holders(client_, std::move(table), given_up_));
    std::ranges::move(findings, std::back_inserter(report_.findings));
    co_return Result<void>();
  }

  void take_members(ArcNumber arc, Asked& asked) {
    asked.members = members_[arc];
    std::set<std::string> nodes;
    for (const auto& node : asked.members.nodes)
      if (std::ranges::none_of(statuses_, [&](const auto& status) { return endpoint_of(status.peer()) == node; }))
        given_up_.insert(node.text());
      else if (!given_up_.contains(node.text()))
        nodes.insert(node.text());
    if (nodes != asked.nodes) asked = {.members = asked.members, .nodes = std::move(nodes), .silent = {}, .copies = {}};
    asked.silent.clear();
  }

  static std::vector<Endpoint> endpoints(const Asked& asked) {
    auto nodes = asked.members.nodes;
    std::erase_if(nodes, [&](const Endpoint& node) { return !asked.nodes.contains(node.text()); });
    return nodes;
  }

  awaitable<void> hashes(ArcNumber arc, Asked& asked) {
    bool read = depth_ == Depth::every_byte && !asked.read && !old_nodes_.empty();
    Request request;
    request.header.mutable_arc_hash()->set_arc(arc);
    request.header.mutable_arc_hash()->set_read_blocks(read);
    request.header.mutable_arc_hash()->set_only_records(asked.only_records);
    auto nodes = endpoints(asked);
    auto replies = co_await ask_all(client_, nodes, std::move(request), time_for(asked.members));
    for (std::size_t i = 0; i < replies.size(); ++i) {
      auto name = nodes[i].text();
      if (!replies[i]) {
        asked.silent.insert(name);
        continue;
      }
      asked.copies.add(name, replies[i]->header.arc_hash());
      asked.last[name] = replies[i]->header.arc_hash();
    }
    asked.read = asked.read || (read && asked.silent.empty());
  }

  awaitable<void> tell(ArcNumber arc, Asked asked) {
    if (asked.members.nodes.empty()) {
      found(Finding::Kind::no_leader, arc);
      co_return;
    }
    report_.copies += asked.last.size();
    report_.filling += asked.members.filling;
    for (const auto& [node, hash] : asked.last) {
      if (!old_nodes_.contains(node)) continue;
      report_.blocks += hash.blocks();
      report_.block_bytes += hash.block_bytes();
    }
    // One that was asked so often is not waited for at every other arc.
    given_up_.insert(asked.silent.begin(), asked.silent.end());
    for (const auto& node : asked.members.nodes)
      if (given_up_.contains(node.text())) found(Finding::Kind::no_answer, arc, node.text());
    for (const auto& node : asked.copies.with_other_records()) found(Finding::Kind::records_differ, arc, node);
    for (const auto& [node, bad] : asked.copies.bad_blocks())
      for (const auto& block : bad) found(Finding::Kind::block_bad, arc, node, block);
    // Those that answered are compared, whoever else did not.
    for (const auto& node : asked.silent) asked.nodes.erase(node);
    if (asked.copies.records(asked.nodes) == Copies::Verdict::changing) found(Finding::Kind::changing, arc);
    if (asked.copies.blocks(asked.nodes) != Copies::Verdict::equal) co_await block_by_block(arc, endpoints(asked));
  }

  /// Which blocks they are. Silence about some of them is no finding of its own: the hashes did differ.
  awaitable<void> block_by_block(ArcNumber arc, std::vector<Endpoint> nodes) {
    Request request;
    request.header.mutable_block_sums()->set_arc(arc);
    auto replies = co_await ask_all(client_, nodes, std::move(request), kCallTimeout);
    std::vector<wire::BlockSums> sums;
    for (const auto& reply : replies) sums.push_back(reply ? reply->header.block_sums() : wire::BlockSums());
    auto buckets = differing_buckets(sums);
    std::size_t before = report_.findings.size();
    for (std::size_t from = 0; from < buckets.size(); from += kBucketsAtOnce) {
      Request names;
      names.header.mutable_block_sums()->set_arc(arc);
      for (std::size_t i = from; i < std::min(buckets.size(), from + kBucketsAtOnce); ++i)
        names.header.mutable_block_sums()->add_buckets(buckets[i]);
      auto lists = co_await ask_all(client_, nodes, std::move(names), kCallTimeout);
      std::map<std::string, Held> held;
      for (std::size_t i = 0; i < lists.size(); ++i) {
        if (!lists[i]) continue;
        auto& blocks = held[nodes[i].text()];
        for (const auto& block : lists[i]->header.block_sums().blocks()) blocks[block.block()] = block.length();
      }
      std::ranges::move(compare_blocks(arc, held), std::back_inserter(report_.findings));
    }
    // They agree by now, or cannot be told apart: no proof either way.
    if (report_.findings.size() == before && !buckets.empty()) found(Finding::Kind::changing, arc);
  }

  RingClient& client_;
  FileSystem& files_;
  Depth depth_;
  std::vector<wire::Status> statuses_;
  std::set<std::string> old_nodes_;  ///< Before version 0.3 a node reads its blocks only while it hashes an arc.
  std::map<ArcNumber, Members> members_;
  std::set<std::string> given_up_;  ///< Nodes that did not answer, however often they were asked.
  bool leaderless_ = false;         ///< Some arc had no leader all the while.
  Report report_;
};

json::object to_json(const Report& report, const Paths& paths, bool quick) {
  json::array findings;
  for (const auto& finding : report.findings) {
    const auto path = paths.of.find(ino_of(finding));
    findings.push_back(json::object{{"arc", finding.arc},
                                    {"kind", name_of(finding.kind)},
                                    {"node", utf8(finding.node)},
                                    {"block", finding.block},
                                    {"path", path == paths.of.end() ? "" : utf8(path->second)}});
  }
  return {{"arcs", report.arcs},
          {"copies", report.copies},
          {"being_filled", report.filling},
          {"blocks", report.blocks},
          {"block_bytes", report.block_bytes},
          {"blocks_read", !quick},
          {"equal", report.findings.empty()},
          {"findings", std::move(findings)}};
}

std::string file_of(Ino ino, const Paths& paths) {
  if (const auto path = paths.of.find(ino); path != paths.of.end()) return printable(path->second);
  return paths.whole_tree ? "a file that was removed" : fmt::format("the file that `find MOUNT -inum {}` names", ino);
}

void print(const Report& report, const Paths& paths, bool quick) {
  std::set<std::string> sequels;
  std::size_t printed = 0, single = 0;
  std::map<std::string, std::size_t> silent;
  for (const auto& finding : report.findings) {
    if (auto sequel = sequel_of(finding.kind); !sequel.empty()) sequels.insert(std::move(sequel));
    if (finding.kind == Finding::Kind::no_answer) {
      ++silent[finding.node];
      continue;
    }
    if (++single > kFindingsPrinted) continue;
    ++printed;
    fmt::print("arc {}: {}{}\n", finding.arc, finding.node.empty() ? "" : printable(finding.node) + " ",
               text_of(finding));
    if (const auto ino = ino_of(finding); ino != 0) fmt::print("  in {}\n", file_of(ino, paths));
  }
  if (single > printed) fmt::print("and {} more: --json has all\n", single - printed);
  for (const auto& [node, arcs] : silent)
    fmt::print("{} {} ({} arcs)\n", printable(node), text_of({.kind = Finding::Kind::no_answer}), arcs);
  for (const auto& sequel : sequels) fmt::print("{}\n", sequel);
  fmt::print("{} arcs, {} copies of them, {} blocks with {}{}: {}\n", report.arcs, report.copies, report.blocks,
             human(report.block_bytes), quick ? ", not read" : ", all read",
             report.findings.empty() ? "all equal" : fmt::format("{} findings", report.findings.size()));
  if (report.filling > 0) fmt::print("{} copies are being made and were left out\n", report.filling);
}

awaitable<Result<int>> verify(RingClient& client, FileSystem& files, bool quick, bool as_json) {
  Verify verify(client, files, quick ? Verify::Depth::hashes : Verify::Depth::every_byte);
  auto done = co_await verify.all();
  std::set<Ino> concerned;
  for (const auto& finding : verify.report().findings)
    if (const auto ino = ino_of(finding); done && ino != 0) concerned.insert(ino);
  const auto paths = co_await find_paths(files, std::move(concerned));
  show_status("");
  CO_TRY_VOID(std::move(done));
  if (as_json)
    print_json(to_json(verify.report(), paths, quick));
  else
    print(verify.report(), paths, quick);
  co_return verify.report().findings.empty() ? kDone : kFailed;
}
}  // namespace

void add_verify(Program& program) {
  auto quick = std::make_shared<bool>(false);
  const auto sub = add(
      program,
      {.name = "verify",
       .what = "Scrubs the ring: compares all replicas, and reads every block",
       .example = "chordfs verify --via 6000",
       .json = "one object: arcs, copies, being_filled, blocks, block_bytes, blocks_read (bool), equal (bool),\n"
               "findings[arc, kind (no_leader, no_answer, changing, records_differ, block_missing,\n"
               "block_differs, block_bad, block_lost, files_unchecked), node, block, path].\n"
               "Ends with 1 also if something was found"},
      [quick](const Shared& shared) {
        return with_client_and_files(
            shared, [&](RingClient& client, FileSystem& files) { return verify(client, files, *quick, shared.json); });
      });
  sub.flag("--quick", *quick, "Compare hashes only; read no block");
}

}  // namespace chordfs::cli
