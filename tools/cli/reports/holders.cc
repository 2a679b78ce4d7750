#include "tools/cli/reports/holders.h"

namespace chordfs::cli {

awaitable<Result<std::shared_ptr<const PlacementTable>>> fetch_table(Client& client, ArcNumber arc) {
  wire::Query query;
  query.mutable_get_placement();
  const auto answer = co_await client.query(arc, std::move(query));
  // Version 0.2 does not know the question.
  if (!answer && answer.code() != Errc::bad_message) co_return answer.error();
  if (!answer || !answer->has_placement()) co_return nullptr;
  CO_TRY(auto table, PlacementTable::parse(answer->placement()));
  co_return std::make_shared<const PlacementTable>(std::move(table));
}

awaitable<Result<std::vector<wire::Peer>>> Holders::of(std::string block) {
  const auto arc = client_.arc_of_block(block);
  if (!tables_.contains(arc)) {
    CO_TRY(tables_[arc], co_await fetch_table(client_, arc));
  }
  std::vector<wire::Peer> holders;
  if (const auto& table = tables_[arc])
    for (const auto node : table->row_of(block).holders()) holders.push_back(table->nodes[node].peer());
  co_return holders;
}

}  // namespace chordfs::cli
