#include "proto/fsck/replica_check.h"

#include <algorithm>
#include <memory>
#include <optional>

#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/client/whole_ring.h"
#include "proto/fsck/arc_queries.h"
#include "proto/fsck/copies.h"
#include "proto/fsck/holder_check.h"
#include "proto/rpc/endpoint.h"

namespace chordfs::fsck {

namespace {
constexpr int kRounds = 8, kRoundsPerWalk = 3;
constexpr Duration kPause = 150ms;
constexpr Duration kCallTimeout = 10s;
/// A node hashes some 100 MB of records in a second. The timeout grows, so that a node that freezes meanwhile does not
/// cost the longest one.
constexpr Duration kHashTimeoutFirst = 10s, kHashTimeoutMax = 10min;
/// Blocks are read at least so fast.
constexpr double kBytesPerSecondMin = 4e6;
/// Identifiers that one answer may bring: as many buckets are asked for at once as stay below it on the whole.
constexpr std::size_t kBucketsAtOnce = 16;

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

/// Asks the nodes at the same time. One that fails has no reply.
awaitable<Result<std::vector<std::optional<Reply>>>> ask_all(RingClient& client, std::vector<Endpoint> nodes,
                                                             Request request, Duration timeout) {
  std::vector<std::optional<Reply>> replies(nodes.size());
  const auto ask = [&](std::size_t i) -> awaitable<Result<void>> {
    auto reply = answered(co_await client.call(nodes[i], request, timeout));
    if (ends_check(reply.code())) co_return reply.error();
    if (reply) replies[i] = *std::move(reply);
    co_return Result<void>();
  };
  CO_TRY_VOID(co_await at_once(client.runtime(), nodes.size(), nodes.size(), ask));
  co_return replies;
}

class ReplicaCheck {
 public:
  ReplicaCheck(RingClient& client, const Options& options, std::set<std::string>& silent, Report& report)
      : client_(client), options_(options), given_up_(silent), report_(report) {}

  awaitable<Result<void>> run(std::vector<wire::Status> statuses) {
    take(std::move(statuses));
    CO_TRY_VOID(co_await at_once(client_.runtime(), report_.arcs, kArcsAtOnce, [this](std::size_t arc) {
      options_.progress(Phase::replicas, arc, report_.arcs);
      return one(static_cast<ArcNumber>(arc));
    }));
    for (const auto& status : statuses_) {
      report_.blocks += status.blocks().blocks();
      report_.block_bytes += status.blocks().bytes();
    }
    co_return Result<void>();
  }

 private:
  void take(std::vector<wire::Status> statuses) {
    statuses_ = std::move(statuses);
    members_ = members_of(statuses_);
    old_nodes_.clear();
    for (const auto& status : statuses_)
      if (!status.has_blocks()) old_nodes_.insert(endpoint_of(status.peer()).text());
  }

  void found(Finding::Kind kind, ArcNumber arc, std::string node = "", std::string block = "") {
    report_.findings.push_back({kind, arc, std::move(node), std::move(block)});
  }

  /// Returns how long an old node needs to read the arc's blocks.
  Duration time_for_blocks(const Members& members) const {
    if (options_.depth == Depth::metadata || old_nodes_.empty()) return {};
    auto seconds = static_cast<double>(members.block_bytes) / kBytesPerSecondMin;
    return std::chrono::duration_cast<Duration>(std::chrono::duration<double>(std::min(seconds, 1e6)));
  }

  struct Asked {
    Members members;
    std::set<std::string> nodes;   ///< Of these, those that are asked.
    std::set<std::string> silent;  ///< Of these, those that did not answer in the last round.
    Copies copies;
    std::map<std::string, wire::ArcHash> last;
    bool read = false;  ///< Their blocks: once is enough.
    bool only_records = false;
    Duration timeout = kHashTimeoutFirst;

    bool agree() const {
      return silent.empty() && copies.records(nodes) == Copies::Verdict::equal &&
             copies.blocks(nodes) == Copies::Verdict::equal;
    }
  };

  awaitable<Result<void>> one(ArcNumber arc) {
    std::shared_ptr<const PlacementTable> table;
    Asked asked;
    bool has_leader = false;
    for (int round = 0; round < kRounds; ++round) {
      if (round > 0) co_await client_.runtime().sleep(kPause * round);
      REACHED_IF(round > 0, "verify compares an arc again");
      if (round > 0 && (!has_leader || !asked.silent.empty() || round % kRoundsPerWalk == 0)) {
        CO_TRY(auto statuses, co_await client_.walk(false));
        take(std::move(statuses));
      }
      take_members(arc, asked);
      has_leader = !asked.members.nodes.empty();
      if (has_leader && !table) {
        const auto fetched = co_await fetch_table(client_, arc);
        if (ends_check(fetched.code())) co_return fetched.error();
        has_leader = fetched.has_value();
        if (fetched) table = *fetched;
      }
      asked.only_records = table != nullptr;
      if (has_leader) CO_TRY_VOID(co_await hashes(arc, asked));
      if (asked.copies.records(asked.nodes) == Copies::Verdict::differ) break;
      // Where one arc has no leader for long, others are not waited for.
      if (has_leader ? asked.agree() : leaderless_) break;
    }
    if (!has_leader) {
      leaderless_ = true;
      found(Finding::Kind::no_leader, arc);
      co_return Result<void>();
    }
    CO_TRY_VOID(co_await tell(arc, std::move(asked)));
    if (!table) co_return Result<void>();
    CO_TRY_VOID(co_await compare(std::move(table)));
    for (ClassNumber number = 1; number < count_classes(classes_in(statuses_)); ++number) {
      const auto fetched = co_await fetch_table(client_, {arc, number});
      if (ends_check(fetched.code())) co_return fetched.error();
      if (fetched && *fetched) {
        CO_TRY_VOID(co_await compare(*fetched));
      } else {
        found(Finding::Kind::changing, arc);
      }
    }
    co_return Result<void>();
  }

  awaitable<Result<void>> compare(std::shared_ptr<const PlacementTable> table) {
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

  awaitable<Result<void>> hashes(ArcNumber arc, Asked& asked) {
    bool read = options_.depth == Depth::blocks && !asked.read && !old_nodes_.empty();
    Request request;
    request.header.mutable_arc_hash()->set_arc(arc);
    request.header.mutable_arc_hash()->set_read_blocks(read);
    request.header.mutable_arc_hash()->set_only_records(asked.only_records);
    // An older node hashes at the index that it has applied, and the others can only meet it there.
    request.header.mutable_arc_hash()->set_at_common_index(
        std::ranges::all_of(asked.last, [](const auto& one) { return one.second.at_common_index(); }));
    auto nodes = endpoints(asked);
    const auto timeout = asked.timeout + time_for_blocks(asked.members);
    const auto until = client_.runtime().now() + timeout;
    CO_TRY(const auto replies, co_await ask_all(client_, nodes, std::move(request), timeout));
    if (client_.runtime().now() >= until) asked.timeout = std::min(3 * asked.timeout, kHashTimeoutMax);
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
    co_return Result<void>();
  }

  awaitable<Result<void>> tell(ArcNumber arc, Asked asked) {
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
    if (asked.copies.blocks(asked.nodes) != Copies::Verdict::equal)
      CO_TRY_VOID(co_await block_by_block(arc, endpoints(asked)));
    co_return Result<void>();
  }

  /// Which blocks they are. Silence about some of them is no finding of its own: the hashes did differ.
  awaitable<Result<void>> block_by_block(ArcNumber arc, std::vector<Endpoint> nodes) {
    Request request;
    request.header.mutable_block_sums()->set_arc(arc);
    CO_TRY(const auto replies, co_await ask_all(client_, nodes, std::move(request), kCallTimeout));
    std::vector<wire::BlockSums> sums;
    for (const auto& reply : replies) sums.push_back(reply ? reply->header.block_sums() : wire::BlockSums());
    auto buckets = differing_buckets(sums);
    std::set<Finding> findings;
    for (std::size_t from = 0; from < buckets.size(); from += kBucketsAtOnce) {
      Request names;
      names.header.mutable_block_sums()->set_arc(arc);
      for (std::size_t i = from; i < std::min(buckets.size(), from + kBucketsAtOnce); ++i)
        names.header.mutable_block_sums()->add_buckets(buckets[i]);
      CO_TRY(const auto lists, co_await ask_all(client_, nodes, std::move(names), kCallTimeout));
      std::map<std::string, Held> held;
      for (std::size_t i = 0; i < lists.size(); ++i) {
        if (!lists[i]) continue;
        auto& blocks = held[nodes[i].text()];
        for (const auto& block : lists[i]->header.block_sums().blocks()) blocks[block.block()] = block.length();
      }
      std::ranges::move(compare_blocks(arc, held), std::inserter(findings, findings.end()));
    }
    // They agree by now, or cannot be told apart: no proof either way.
    if (findings.empty() && !buckets.empty()) found(Finding::Kind::changing, arc);
    report_.findings.insert(report_.findings.end(), findings.begin(), findings.end());
    co_return Result<void>();
  }

  RingClient& client_;
  const Options& options_;
  std::set<std::string>& given_up_;  ///< Nodes that did not answer, however often they were asked.
  Report& report_;
  std::vector<wire::Status> statuses_;
  std::set<std::string> old_nodes_;  ///< Before version 0.3 a node reads its blocks only while it hashes an arc.
  std::map<ArcNumber, Members> members_;
  bool leaderless_ = false;  ///< Some arc had no leader all the while.
};
}  // namespace

awaitable<Result<void>> compare_replicas(RingClient& client, const Options& options, std::vector<wire::Status> statuses,
                                         std::set<std::string>& silent, Report& report) {
  ReplicaCheck check(client, options, silent, report);
  co_return co_await check.run(std::move(statuses));
}

}  // namespace chordfs::fsck
