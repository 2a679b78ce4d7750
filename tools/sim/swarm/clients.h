#pragma once
// Clients: the machines that have the ring mounted, and their programs. A machine that has unmounted or died mounts
// again. Owner: the swarm, which calls stop() and waits for is_idle() before it ends. Thread: the world's.

#include <deque>
#include <vector>

#include "tools/sim/swarm/program.h"

namespace chordfs::swarm {

class Clients {
 public:
  explicit Clients(Run& run);

  /// Mounts the ring on every machine that has no mount, and starts programs where none run.
  void start();
  /// Programs close their files and end. The mounts stay.
  void stop();
  bool is_idle() const;
  /// Says what the mounts are doing whose programs have not ended.
  std::string activities();

  /// Returns null if no mount is up.
  Client* any();
  Client* on(const SimHost* host);
  std::vector<SimHost*> hosts();
  /// Its programs end, it unmounts, and its machine mounts again.
  void remount(Client& client);
  /// The mount proposes to delete these blocks, whoever has written them.
  void drop_blocks(Client& client, std::deque<std::string> blocks);
  void power_off(Client& client, Duration reboot);
  void power_off_all();

 private:
  void start(std::size_t machine);
  void end(Client& client);
  void probe_caches(File& file);
  awaitable<void> probe_attributes(Client& client, File& file);
  awaitable<void> unmount_and_start(Client& client);
  awaitable<void> drop(Client& client, std::deque<std::string> blocks);

  Run& run_;
  Rng rng_;
  std::deque<Client> all_;
  std::vector<Client*> machines_;
  std::deque<Program> programs_;
  std::size_t tasks_ = 0;  ///< Those that are no programs.
  bool is_running_ = false;
};

}  // namespace chordfs::swarm
