#include "tools/cli/volumes/volume_store.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <boost/json/parse.hpp>
#include <charconv>
#include <chrono>
#include <climits>
#include <fstream>
#include <system_error>

#include "proto/base/at_end.h"
#include "proto/base/descriptor.h"
#include "proto/base/text/words.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/settings.h"
#include "tools/cli/frame/subprocess.h"
#include "tools/cli/frame/where.h"
#include "tools/cli/output/text.h"
#include "tools/cli/volumes/child_call.h"
#include "tools/cli/volumes/removal_check.h"

namespace chordfs::cli {
namespace {

using VolumePath = std::filesystem::path;

/// Docker gives up after a minute. The ring gets longer for an unknown name, which another host may just have created.
constexpr std::chrono::milliseconds kKnownVolumeTimeout{3'000}, kUnknownVolumeTimeout{30'000};
constexpr std::chrono::milliseconds kRequestTimeout{50'000};

enum class Presence : std::uint8_t { unknown, present, absent };

Error failure_at(const VolumePath& path, std::error_code code = {errno, std::generic_category()}) {
  return {Errc::io_error, fmt::format("{}: {}", printable(path.string()), code.message())};
}

std::string first_line_of(const VolumePath& file) {
  std::string line;
  std::getline(std::ifstream(file), line);
  return line;
}

/// Returns a name for this machine that stays the same across boots.
std::string this_host() {
  std::array<char, HOST_NAME_MAX + 1> name{};
  gethostname(name.data(), name.size() - 1);
  auto host = fmt::format("{}-{:06x}", name.data(), name_hash(first_line_of("/etc/machine-id")) & 0xffffffU);
  std::ranges::replace(host, '/', '_');
  return host;
}

std::string this_boot() {
  return first_line_of("/proc/sys/kernel/random/boot_id");
}

/// A use is named HOST@USER.BOOT.NUMBER. Version 0.4 has a file HOST@USER instead.
std::string name_of_user(const std::string& user) {
  return fmt::format("{}@{:016x}", this_host(), name_hash(user));
}

std::string boot_tag() {
  return fmt::format(".{:016x}.", name_hash(this_boot()));
}

std::string host_of(const std::string& use) {
  return use.substr(0, use.rfind('@'));
}

/// A file of version 0.4 holds the boot ID, and on a second line the count, which is 1 if it is missing. Returns 0 for
/// an earlier boot, and for an empty file.
Result<std::uint64_t> read_use_count(const VolumePath& use) {
  const int file = ::open(use.c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
  if (file < 0) return failure_at(use);
  const AtEnd closed([file] { ::close(file); });
  std::array<char, 128> bytes{};
  const auto length = ::read(file, bytes.data(), bytes.size());
  if (length < 0) return failure_at(use);
  const std::string_view text(bytes.data(), static_cast<std::size_t>(length));
  const auto boot = text.substr(0, text.find('\n'));
  if (boot != this_boot()) return std::uint64_t{0};
  std::uint64_t count = 1;
  if (boot.size() < text.size()) std::from_chars(text.begin() + boot.size() + 1, text.end(), count);
  return count;
}

Result<std::vector<std::string>> names_in(const VolumePath& folder) {
  std::vector<std::string> names;
  std::error_code failed;
  for (std::filesystem::directory_iterator entry(folder, failed), end; !failed && entry != end; entry.increment(failed))
    names.push_back(entry->path().filename().string());
  if (failed && failed != std::errc::no_such_file_or_directory) return failure_at(folder, failed);
  return names;
}

Result<void> make_folder(const VolumePath& folder) {
  std::error_code failed;
  std::filesystem::create_directories(folder, failed);
  if (failed) return failure_at(folder, failed);
  return {};
}

Result<void> remove_use(const VolumePath& use) {
  if (::unlink(use.c_str()) != 0 && errno != ENOENT) return failure_at(use);
  return {};
}

/// Runs `work` while this host alone may create, remove or begin to use the volume. Each volume locks one byte of a
/// file.
template <class Work>
auto with_volume_locked(const VolumePath& directory, const std::string& name, const Work& work) -> decltype(work()) {
  TRY_VOID(check_volume_name(name));
  const auto path = directory / kVolumeLockFile;
  const int file = ::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, S_IRUSR | S_IWUSR);
  if (file < 0) return failure_at(path);
  const AtEnd closed([file] { ::close(file); });
  struct flock lock{};
  lock.l_type = F_WRLCK;
  lock.l_start = static_cast<off_t>(lock_offset(name));
  lock.l_len = 1;
  if (::fcntl(file, F_SETLKW, &lock) != 0) return failure_at(path);
  auto result = work();
  // The engine must not hear of a change that a crash of this machine could still lose.
  if (::fsync(file) != 0 && result) return failure_at(path);
  return result;
}

}  // namespace

Result<void> VolumeStore::check_mounted() const {
  if (!is_in_mount(directory_.string()))
    return {Errc::invalid, fmt::format("{} is not on a ChordFS mount: mount a directory of the ring there",
                                       printable(directory_.string()))};
  if (struct stat status{}; ::stat((directory_ / ".").c_str(), &status) != 0) return failure_at(directory_);
  return {};
}

Result<void> VolumeStore::check_answers() const {
  const auto is_mounted = call_in_child(kRequestTimeout, [&] { return static_cast<bool>(check_mounted()); });
  if (!is_mounted.has_value())
    return {Errc::io_error, fmt::format("{}: the ring does not answer", printable(directory_.string()))};
  // The child cannot hand over its error.
  return *is_mounted ? Result<void>() : check_mounted();
}

Result<VolumePath> VolumeStore::path_of(const std::string& name) const {
  TRY_VOID(check_volume_name(name));
  auto path = directory_ / name;
  struct stat status{};
  const bool exists = ::lstat(path.c_str(), &status) == 0;
  if (!exists && errno != ENOENT) return failure_at(path);
  // A symbolic link would hand a container any directory of the host.
  if (!exists || !S_ISDIR(status.st_mode)) return {Errc::not_found, "no such volume: " + name};
  return path;
}

Result<VolumePath> VolumeStore::find(const std::string& name) const {
  TRY_VOID(check_volume_name(name));
  const auto presence = call_in_child(known_.contains(name) ? kKnownVolumeTimeout : kUnknownVolumeTimeout, [&] {
    const auto mounted = check_mounted();
    const auto path = mounted ? path_of(name) : mounted.error();
    return path ? Presence::present : path.code() == Errc::not_found ? Presence::absent : Presence::unknown;
  });
  if (presence == Presence::absent) {
    known_.erase(name);
    return {Errc::not_found, "no such volume: " + name};
  }
  // refresh_known() reports a disk that takes no names.
  if (presence == Presence::present) std::ignore = known_.add(name);
  if (presence == Presence::present || known_.contains(name)) return directory_ / name;
  return {Errc::io_error, fmt::format("cannot look for volume {}: the ring does not answer, or is not mounted at {}",
                                      name, printable(directory_.string()))};
}

Result<void> VolumeStore::refresh_known() const {
  TRY_VOID(check_mounted());
  auto unlisted = known_.all();
  TRY(const auto names, list());
  for (const auto& name : names)
    if (unlisted.erase(name) == 0)
      if (const auto failed = known_.add(name)) return failure_at(known_.folder(), failed);
  // find() forgets a volume only if the ring says that it is gone.
  for (const auto& name : unlisted) std::ignore = find(name);
  return {};
}

Result<std::vector<std::string>> VolumeStore::list() const {
  std::vector<std::string> names;
  std::error_code failed;
  for (std::filesystem::directory_iterator entry(directory_, failed), end; !failed && entry != end;
       entry.increment(failed)) {
    // The type comes with the entry, so the ring is not asked for each volume.
    auto name = entry->path().filename().string();
    std::error_code removed;
    if (check_volume_name(name) && !entry->is_symlink(removed) && entry->is_directory(removed))
      names.push_back(std::move(name));
  }
  if (failed) return failure_at(directory_, failed);
  std::ranges::sort(names);
  return names;
}

/// Runs this program, and returns its output.
static Result<std::string> run_command(std::vector<std::string> words) {
  words.insert(words.begin(), "/proc/self/exe");
  auto ended = run_program(words, {}, Complaints::in_output);
  if (ended.code != 0) return {Errc::io_error, std::string(trimmed(ended.output))};
  return std::move(ended.output);
}

static Result<void> check_same_class(const std::string& name, const std::string& path, const std::string& wanted) {
  TRY(const auto found, run_command({"class", "get", path, "--json"}));
  boost::system::error_code error;
  const auto parsed = boost::json::parse(found, error);
  if (const auto* own = parsed.find_pointer("/class", error); own != nullptr && *own == boost::json::value(wanted))
    return {};
  return {Errc::exists, fmt::format("volume {} exists with another class. To change it, run `chordfs class set {} {}`",
                                    name, shell_word(path), wanted)};
}

Result<void> VolumeStore::prepare(const VolumePath& path, const VolumeOptions& options) const {
  constexpr std::uint32_t kKeep = -1;
  if (::mkdir(path.c_str(), S_IRWXU) != 0 ||
      ::chown(path.c_str(), options.uid.value_or(kKeep), options.gid.value_or(kKeep)) != 0 ||
      ::chmod(path.c_str(), options.mode.value_or(kVolumeModeDefault)) != 0)
    return failure_at(path);
  if (!options.storage_class.empty())
    TRY_VOID(run_command({"class", "set", path.string(), options.storage_class, "--new-only"}));
  if (options.bytes == 0 && options.files == 0) return {};
  TRY_VOID(run_command({"quota", "set", path.string(), "--size", std::to_string(options.bytes), "--files",
                        std::to_string(options.files)}));
  return {};
}

Result<void> VolumeStore::create(const std::string& name, const VolumeOptions& options) const {
  return with_volume_locked(directory_, name, [&]() -> Result<void> {
    if (const auto path = path_of(name)) {
      if (!options.storage_class.empty()) TRY_VOID(check_same_class(name, path->string(), options.storage_class));
      struct statvfs space{};
      if (::statvfs(path->c_str(), &space) != 0) return failure_at(*path);
      if (options.bytes == 0 || space.f_blocks == options.bytes / space.f_frsize) return {};
      return {Errc::exists,
              fmt::format("volume {} exists with another size. To change it, run `chordfs quota set {} --size {}`",
                          name, shell_word(path->string()), options.bytes)};
    }
    const auto unfinished = directory_ / unfinished_name(name);
    ::rmdir(unfinished.c_str());
    const AtEnd removed([&] { ::rmdir(unfinished.c_str()); });
    TRY_VOID(prepare(unfinished, options));
    // At the first use, a quota may have no room for it.
    TRY_VOID(make_folder(uses_of(name)));
    if (::rename(unfinished.c_str(), (directory_ / name).c_str()) != 0) return failure_at(directory_ / name);
    std::ignore = known_.add(name);
    return {};
  });
}

Result<bool> VolumeStore::link_use(const std::string& name, const std::string& user_name, std::uint64_t number) const {
  const auto use = uses_of(name) / fmt::format("{}{}{}", user_name, boot_tag(), number);
  if (::link((directory_ / kVolumeLockFile).c_str(), use.c_str()) == 0) return true;
  if (errno != EEXIST) return failure_at(use);
  return false;
}

Result<void> VolumeStore::add_use(const std::string& name, const std::string& user_name) const {
  for (std::uint64_t number = 1;; ++number) {
    TRY(const auto is_new, link_use(name, user_name, number));
    if (is_new) return {};
  }
}

Result<void> VolumeStore::refresh_own_uses(const std::string& name) const {
  TRY(const auto uses, names_in(uses_of(name)));
  const auto host = this_host(), boot = boot_tag();
  for (const auto& use : uses) {
    if (host_of(use) != host || use.contains(boot)) continue;
    // The close of a link to the lock file would release the lock.
    if (!use.substr(host.size()).contains('.')) {
      TRY(auto count, read_use_count(uses_of(name) / use));
      // An interrupted conversion has made some of these links.
      for (; count > 0; --count) TRY_VOID(link_use(name, use, count));
    }
    TRY_VOID(remove_use(uses_of(name) / use));
  }
  return {};
}

Result<void> VolumeStore::check_unused(const std::string& name) const {
  TRY_VOID(refresh_own_uses(name));
  TRY(const auto uses, names_in(uses_of(name)));
  if (uses.empty()) return {};
  return {Errc::busy,
          fmt::format("a container on {} uses volume {}. If that container has ended, run `rm {}`",
                      printable(host_of(uses.front())), name, shell_word((uses_of(name) / uses.front()).string()))};
}

Result<void> VolumeStore::remove(const std::string& name) const {
  return with_volume_locked(directory_, name, [&]() -> Result<void> {
    const auto path = path_of(name);
    // The engine of each host removes the volume from its own list.
    if (path.code() == Errc::not_found) return {};
    TRY_VOID(path);
    TRY_VOID(check_unused(name));
    TRY_VOID(check_removable(name, *path));
    std::error_code failed;
    for (const auto& tree : {*path, uses_of(name)})
      if (std::filesystem::remove_all(tree, failed); failed) return failure_at(tree, failed);
    known_.erase(name);
    return {};
  });
}

Result<VolumePath> VolumeStore::begin_use(const std::string& name, const std::string& user) const {
  return with_volume_locked(directory_, name, [&]() -> Result<VolumePath> {
    TRY(auto path, path_of(name));
    TRY_VOID(make_folder(uses_of(name)));
    TRY_VOID(refresh_own_uses(name));
    TRY_VOID(add_use(name, name_of_user(user)));
    return path;
  });
}

Result<void> VolumeStore::end_use(const std::string& name, const std::string& user) const {
  // The lock's fsync also flushes what the container has written, so that one on another host can take over.
  return with_volume_locked(directory_, name, [&]() -> Result<void> {
    TRY_VOID(refresh_own_uses(name));
    TRY(const auto uses, names_in(uses_of(name)));
    const auto user_name = name_of_user(user);
    const auto use = std::ranges::find_if(uses, [&](const std::string& one) { return one.starts_with(user_name); });
    return use != uses.end() ? remove_use(uses_of(name) / *use) : Result<void>();
  });
}

}  // namespace chordfs::cli
