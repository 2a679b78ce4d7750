#include "fuse/fs/cache/believed.h"

#include "proto/state/defects.h"

namespace chordfs::fs {

bool Believed::is_doubted(const Beliefs& beliefs, Ino ino) const {
  auto told = beliefs.find(ino);
  return told != beliefs.end() && client_.runtime().now() < told->second.doubted_until;
}

Duration Believed::tell(const wire::Attr& attr, Ino dir, const std::string& name) {
  const auto ino = attr.ino();
  const bool is_file = attr.type() != wire::FILE_DIRECTORY;
  if (is_doubted(told_, ino) || is_doubted(told_, dir) || (is_file && (dir == 0 || is_doubted(files_, dir)))) return {};
  if (!answers_.will_know(attr, kBelievedMax) || (dir != 0 && !answers_.will_know({dir, name}, ino, kBelievedMax)))
    return {};
  const auto until = client_.runtime().now() + kBelievedMax;
  told_[ino] = {.until = until, .file_of = is_file ? dir : 0};
  if (dir != 0) told_[dir].until = until;
  return kBelievedFor;
}

Time Believed::until(Ino ino) const {
  const auto told = told_.find(ino);
  return told == told_.end() || planted(Defect::kernel_not_waited_for) ? Time() : told->second.until;
}

bool Believed::holds(Ino ino) const {
  return client_.runtime().now() < until(ino) && !is_doubted(told_, ino);
}

bool Believed::recalled(Ino ino) {
  auto told = told_.find(ino);
  if (told == told_.end()) return true;
  const auto now = client_.runtime().now();
  told->second.doubted_until = now + kDoubtedFor;
  if (now >= until(ino)) return true;
  // The other mount is likely to change the next file, too.
  if (told->second.file_of != 0) files_[told->second.file_of].doubted_until = now + kDoubtedFor;
  return false;
}

awaitable<void> Believed::wait_for(Ino ino) {
  const auto left = until(ino) - client_.runtime().now();
  if (left > Duration()) co_await client_.runtime().sleep(left);
}

bool Believed::follow_move(Ino ino, const EntryPlace& to) {
  const auto end = until(ino);
  const auto left = end - client_.runtime().now();
  if (left <= Duration()) return true;
  if (!answers_.will_know(to, ino, left)) return false;
  auto& directory = told_[to.dir];
  directory.until = std::max(directory.until, end);
  return true;
}

awaitable<void> Believed::wait_after_move(Ino ino, Ino from) {
  files_[from].doubted_until = client_.runtime().now() + kDoubtedFor;
  co_await wait_for(ino);
}

void Believed::tidy() {
  const auto is_over = [now = client_.runtime().now()](const auto& one) {
    return now >= one.second.until && now >= one.second.doubted_until;
  };
  erase_if(told_, is_over);
  erase_if(files_, is_over);
}

}  // namespace chordfs::fs
