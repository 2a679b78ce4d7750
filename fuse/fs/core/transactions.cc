#include "fuse/fs/core/transactions.h"

#include <utility>

#include "proto/wire/limits.h"

namespace chordfs::fs {

const wire::Attr* attr_in(const wire::Answer& answer, Ino ino) {
  const wire::Attr* last = nullptr;
  for (const auto& attr : answer.attrs())
    if (attr.ino() == ino) last = &attr;
  return last;
}

wire::Transaction transaction_of(const Client& client, Ino ino, wire::Step step) {
  wire::Transaction transaction;
  auto& part = *transaction.add_parts();
  part.set_arc(client.arc_of_ino(ino));
  *part.add_steps() = std::move(step);
  return transaction;
}

std::vector<wire::Transaction> transactions_of(std::map<ArcNumber, std::vector<wire::Step>> steps) {
  std::vector<wire::Transaction> transactions;
  for (auto& [arc, all] : steps)
    for (std::size_t i = 0; i < all.size(); ++i) {
      if (i % kStepsPerPartMax == 0) transactions.emplace_back().add_parts()->set_arc(arc);
      *transactions.back().mutable_parts(0)->add_steps() = std::move(all[i]);
    }
  return transactions;
}

}  // namespace chordfs::fs
