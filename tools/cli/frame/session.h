#pragma once
// Session: one connection of the command to a ring, and what is done over it. Ends well however it ends: done, failed,
// or interrupted by SIGINT, SIGTERM or SIGHUP; a second signal names what is not undone yet, and ends the process.
//
// Owner: a subcommand. Thread: main's, which runs the event loop inside. Errors: printed as one line on stderr,
// `chordfs SUBCOMMAND: what happened, to what, what to do`; the exit code is returned.

#include <functional>
#include <string>
#include <vector>

#include "fuse/fs/filesystem.h"
#include "proto/client/ring_client.h"
#include "proto/rpc/stream/guard.h"
#include "tools/cli/frame/subcommand.h"
#include "tools/tree/undo.h"

namespace chordfs::cli {

/// Gives an exit code or an error. Cancelled when a signal comes.
using ClientWork = std::function<awaitable<Result<int>>(RingClient&)>;
int with_client(const Shared& shared, ClientWork work);
/// The same for work that changes which keys the command itself shows.
using KeyWork = std::function<awaitable<Result<int>>(RingClient&, Guard&)>;
int with_keys(const Shared& shared, KeyWork work);

enum class Opens { nothing, files };  ///< Whether files are opened or changed: that needs a session of the ring.
using FileWork = std::function<awaitable<Result<int>>(FileSystem&, Undo&)>;
int with_files(const Shared& shared, Opens opens, FileWork work);
/// For work that asks single nodes, and also reads the tree.
using TreeWork = std::function<awaitable<Result<int>>(RingClient&, FileSystem&)>;
int with_client_and_files(const Shared& shared, TreeWork work);

/// Returns the host and the process, for people.
std::string session_name();
/// The exit code for an error.
int code_of(const Error& error);

}  // namespace chordfs::cli
