#include "tools/csi/mounter/state_directory.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <spdlog/spdlog.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <fstream>
#include <sstream>

#include "fuse/mount/restart/replace.h"
#include "tools/cli/frame/subprocess.h"

namespace chordfs::csi {

namespace {
namespace files = std::filesystem;

std::size_t hash_of(const files::path& file) {
  std::ostringstream contents;
  contents << std::ifstream(file, std::ios::binary).rdbuf();
  return std::hash<std::string_view>()(contents.view());
}

std::string version_of(const files::path& program, const files::path& libraries) {
  auto sum = hash_of(program);
  std::error_code none_bundled;
  for (const auto& library : files::directory_iterator(libraries, none_bundled)) sum += hash_of(library);
  return fmt::format("{:016x}", sum);
}

/// Otherwise a power cut could leave empty programs under a valid name.
Result<void> sync_tree(const files::path& top) {
  for (const auto& entry : files::recursive_directory_iterator(top)) {
    const Descriptor file(::open(entry.path().c_str(), O_RDONLY | O_CLOEXEC));
    if (::fsync(file.number()) != 0) return cli::os_error(entry.path(), errno);
  }
  return {};
}
}  // namespace

Result<StateDirectory> StateDirectory::open(const files::path& path, const std::string& role) {
  std::error_code failed;
  if (files::create_directories(path / "mounts", failed); failed) return cli::os_error(path, failed.value());
  // The mounts show the whole ring, and are not for the host's users.
  if (::chmod((path / "mounts").c_str(), S_IRWXU) != 0) return cli::os_error(path / "mounts", errno);
  const auto lock_path = path / (role + ".lock");
  Descriptor lock(::open(lock_path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, S_IRUSR | S_IWUSR));
  if (lock.number() < 0) return cli::os_error(lock_path, errno);
  if (::lockf(lock.number(), F_TLOCK, 0) != 0) {
    spdlog::info("waiting for the other {} of {} to end", role, path.string());
    if (::lockf(lock.number(), F_LOCK, 0) != 0) return cli::os_error(lock_path, errno);
  }
  return StateDirectory(files::canonical(path), std::move(lock));
}

std::vector<std::string> StateDirectory::mount_names() const {
  std::vector<std::string> names;
  std::error_code none;
  for (const auto& entry : files::directory_iterator(path_ / "keys", none)) names.push_back(entry.path().filename());
  return names;
}

void StateDirectory::remove_mount(const std::string& name) const {
  ::umount2(mount_point(name).c_str(), MNT_DETACH | UMOUNT_NOFOLLOW);
  ::rmdir(mount_point(name).c_str());
  std::error_code ignored;
  files::remove_all(keys_of(name), ignored);
}

std::string StateDirectory::own_mount_program() {
  return files::path(mount::running_program()).replace_filename("chordfs-mount");
}

Result<void> StateDirectory::install_mount_program() const try {
  const files::path program = own_mount_program(), libraries = program.parent_path() / "../lib/chordfs";
  const auto all = path_ / "programs", installed = all / version_of(program, libraries), staged = all / "staged";
  files::remove_all(staged);
  if (!files::exists(installed)) {
    for (const char* folder : {"bin", "lib"}) files::create_directories(staged / folder);
    files::copy(program, staged / "bin");
    if (files::exists(libraries)) files::copy(libraries, staged / "lib/chordfs");
    TRY_VOID(sync_tree(staged));
    files::rename(staged, installed);
  }
  files::create_directory_symlink(installed.filename(), staged);
  files::rename(staged, all / "current");
  for (const auto& entry : files::directory_iterator(all)) {
    if (entry.is_symlink() || entry.path() == installed || entry.path() == staged) continue;
    // A version must not keep its name once a part of it is gone.
    files::rename(entry, staged);
    files::remove_all(staged);
  }
  return {};
} catch (const files::filesystem_error& error) {
  return {Errc::io_error, error.what()};
}

std::string StateDirectory::runnable_mount_program() const {
  // The host directory may be noexec, or the copy may need a newer glibc than this image has.
  auto installed = installed_mount_program();
  if (::access(installed.c_str(), X_OK) == 0 && cli::run_program({installed, "--version"}).code == 0) return installed;
  spdlog::warn("{} cannot be run, so mounts are upgraded only with the mounter", installed);
  return own_mount_program();
}

}  // namespace chordfs::csi
