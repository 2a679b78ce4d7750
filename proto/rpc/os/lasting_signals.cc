#include "proto/rpc/os/lasting_signals.h"

#include <boost/asio/io_context.hpp>
#include <boost/asio/signal_set.hpp>

namespace chordfs {

void survive_signals(std::initializer_list<int> signals) {
  struct Holder {
    boost::asio::io_context never_run;
    boost::asio::signal_set set{never_run};
  };
  // Never destroyed: Asio keeps its handler for as long as any set has the signal.
  static auto* const holder = new Holder;
  for (const int signal : signals) holder->set.add(signal);
}

}  // namespace chordfs
