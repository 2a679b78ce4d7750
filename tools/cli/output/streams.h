#pragma once
// fmt::print() throws if a write fails, which would abort a command half-way through its work. So standard output and
// standard error drop what they cannot write, and the command reports that at its end. Thread: the main one.

namespace chordfs::cli {

/// Call this before anything is printed.
void defer_output_errors();
/// Flushes standard output. Returns the errno of its first write that has failed, or 0.
int flush_output();

}  // namespace chordfs::cli
