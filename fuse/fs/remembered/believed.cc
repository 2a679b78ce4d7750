#include "fuse/fs/remembered/believed.h"

namespace chordfs::fs {

bool Believed::is_doubted(const Beliefs& beliefs, Ino ino) const {
  auto told = beliefs.find(ino);
  return told != beliefs.end() && client_.runtime().now() < told->second.doubted_until;
}

Duration Believed::tell(const wire::Attr& attr, Ino dir, const std::string& name) {
  const bool is_directory = attr.type() == wire::FILE_DIRECTORY;
  if (is_directory ? is_doubted(told_, attr.ino()) : dir == 0 || is_doubted(files_, dir)) return {};
  if (dir != 0 && (is_doubted(told_, dir) || !answers_.will_know(dir, name, kBelievedMax))) return {};
  // Of a file the kernel believes the name only.
  if (is_directory && !answers_.about(attr.ino(), kBelievedMax)) return {};
  const auto until = client_.runtime().now() + kBelievedMax;
  (is_directory ? told_[attr.ino()] : files_[dir]).until = until;
  if (dir != 0) told_[dir].until = until;
  return kBelievedFor;
}

bool Believed::recalled(Ino ino) {
  auto told = told_.find(ino);
  if (told == told_.end()) return true;
  const auto now = client_.runtime().now();
  told->second.doubted_until = now + kDoubtedFor;
  return now >= told->second.until;
}

awaitable<void> Believed::wait_for(const Beliefs& beliefs, Ino ino) {
  auto told = beliefs.find(ino);
  const auto now = client_.runtime().now();
  if (told != beliefs.end() && now < told->second.until) co_await client_.runtime().sleep(told->second.until - now);
}

awaitable<void> Believed::moved(Ino ino, Ino from) {
  files_[from].doubted_until = client_.runtime().now() + kDoubtedFor;
  co_await wait_for(files_, from);
  co_await wait_for(told_, ino);
}

void Believed::tidy() {
  const auto is_over = [now = client_.runtime().now()](const auto& one) {
    return now >= one.second.until && now >= one.second.doubted_until;
  };
  std::erase_if(told_, is_over);
  std::erase_if(files_, is_over);
}

}  // namespace chordfs::fs
