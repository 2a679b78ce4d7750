#pragma once
// A program that ends in good order at a signal may get that signal again: systemd and timeout(1) send it to each
// process of a group, and a mount's keeper passes its own on. When the last asio::signal_set for it has gone, that
// signal would kill the process, and a program that has done all that it should would end as a failure.

#include <initializer_list>

namespace chordfs {

/// From now until the process ends, these signals reach every asio::signal_set that has them, and do nothing else.
void survive_signals(std::initializer_list<int> signals);

}  // namespace chordfs
