#include "proto/base/process/state_directory.h"

#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>

namespace chordfs {

namespace {
/// True if the directory belongs to this user, and nobody else may write in it.
bool is_own(const std::filesystem::path& directory) {
  struct stat found{};
  return ::lstat(directory.c_str(), &found) == 0 && S_ISDIR(found.st_mode) && found.st_uid == geteuid() &&
         (found.st_mode & (S_IWGRP | S_IWOTH)) == 0;
}
}  // namespace

std::filesystem::path state_directory() {
  if (geteuid() == 0) return "/var/lib";
  if (const char* state = std::getenv("XDG_STATE_HOME"); state && *state) return state;
  if (const char* home = std::getenv("HOME"); home && *home) return std::filesystem::path(home) / ".local/state";
  // Without HOME, version 0.1 kept its data in the temporary directory. Another user could have made the one that is
  // there, so its owner is checked.
  std::error_code none;
  if (auto temporary = std::filesystem::temp_directory_path(none); is_own(temporary / "chordfs")) return temporary;
  const passwd* user = getpwuid(geteuid());
  return user && *user->pw_dir ? std::filesystem::path(user->pw_dir) / ".local/state" : std::filesystem::path();
}

}  // namespace chordfs
