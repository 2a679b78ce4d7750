#pragma once
// These functions build transactions and read their answers. They are pure.

#include <map>
#include <vector>

#include "fuse/fs/ino.h"
#include "proto/client/client.h"

namespace chordfs::fs {

/// Returns the last attributes of this inode in the answer, or null.
const wire::Attr* attr_in(const wire::Answer& answer, Ino ino);
/// Returns a transaction with this one step, for the arc of the inode.
wire::Transaction transaction_of(const Client& client, Ino ino, wire::Step step);
/// Returns one transaction for each arc, or several for an arc with more than kStepsPerPartMax steps.
std::vector<wire::Transaction> transactions_of(std::map<ArcNumber, std::vector<wire::Step>> steps);

}  // namespace chordfs::fs
