// This part of the TreeService hands the records of delegated directories to their holder.
#include <algorithm>
#include <limits>
#include <set>
#include <utility>

#include "daemon/node/metadata/tree_service.h"
#include "daemon/node/shared/propose.h"
#include "proto/state/defects.h"
#include "proto/wire/limits.h"

namespace chordfs {

namespace {
template <class Message, class Predicate>
void erase_where(google::protobuf::RepeatedPtrField<Message>& messages, Predicate is_unwanted) {
  messages.erase(std::remove_if(messages.begin(), messages.end(), is_unwanted), messages.end());
}
}  // namespace

void TreeService::drop_busy_requests(Session session, wire::Part& part) const {
  erase_where(*part.mutable_steps(), [&](const wire::Step& step) {
    return step.own().if_idle() && leases_.is_leased_to_other(step.own().dir(), session);
  });
}

awaitable<void> TreeService::add_pages(const wire::Part& part, Leases::Changer holder, wire::Answer& answer) {
  wire::Query query;
  auto& read = *query.mutable_read_delegated();
  read.set_entries_max(kDirEntriesPerPageMax);
  for (const auto& attr : answer.attrs())
    if (attr.type() == wire::FILE_DIRECTORY && attr.writer() == holder.session) read.add_dirs(attr.ino());
  if (read.dirs().empty()) co_return;
  // After an error the mount asks for the pages itself.
  if (auto found = co_await read_delegated(part.arc(), std::move(query), holder, Arcs::Confirmed::lately))
    *answer.mutable_pages() = std::move(*found->mutable_pages());
}

awaitable<Result<wire::QueryAnswer>> TreeService::read_delegated(ArcNumber arc, wire::Query query,
                                                                 Leases::Changer holder, Arcs::Confirmed confirmed) {
  const bool recalls = query.read_delegated().recall();
  CO_TRY(auto answer, co_await ask(arcs_, arc, std::move(query), holder.within, confirmed));
  erase_where(*answer.mutable_pages(),
              [&](const wire::DelegatedPage& page) { return page.directory().attr().writer() != holder.session; });
  if (planted(Defect::file_lease_not_recalled)) co_return answer;
  std::set<std::uint64_t> inos;
  for (auto& page : *answer.mutable_pages()) {
    // A mount that only reads a file keeps its cache until the holder needs that part of the directory.
    erase_where(*page.mutable_files(), [&](const wire::DelegatedPage::File& file) {
      return !recalls && leases_.is_leased_to_other(file.inode().attr().ino(), holder.session);
    });
    for (const auto& file : page.files()) inos.insert(file.inode().attr().ino());
  }
  // The records stay current during the recall, because any change by another session would wait for the holder.
  Leases::Change change(leases_, arc, std::move(inos));
  holder.number = std::numeric_limits<std::uint64_t>::max();
  CO_TRY_VOID(co_await change.recall(holder));
  co_return answer;
}

}  // namespace chordfs
