#include "tools/sim/load/script.h"

#include <fmt/format.h>

#include <utility>

namespace chordfs {

namespace {
constexpr Caller kScriptUser{1000, 1000};
constexpr std::uint32_t kScriptMode = 0604;
constexpr std::size_t kReadAtOnce = 1U << 20;

/// In turn: for the inode's record, a loose extent, and a block.
std::string contents_of_round(std::uint64_t round) {
  std::string contents(100 + round % 3 * 15'000, static_cast<char>('a' + round % 26));
  return contents;
}

std::string line_of_round(std::uint64_t round) {
  return fmt::format("{:500}\n", round);
}

wire::FileLock lock_by(std::uint64_t owner, wire::FileLock::Type type) {
  wire::FileLock lock;
  lock.set_owner(owner);
  lock.set_type(type);
  lock.set_end(9);
  return lock;
}

Result<void> must_hold(bool holds, std::string otherwise) {
  if (holds) return {};
  return Error{Errc::corrupt, std::move(otherwise)};
}

awaitable<Result<Bytes>> whole_contents(FileSystem& files, Ino ino) {
  CO_TRY(const auto opened, co_await files.open(ino));
  auto bytes = co_await files.read(opened.handle, 0, kReadAtOnce);
  co_await files.release(opened.handle);
  co_return bytes;
}
}  // namespace

std::string Script::next() const {
  return fmt::format("{}, round {}, step {}", name_, round_, std::to_underlying(step_));
}

awaitable<Result<Opened>> Script::call(FileSystem& files, CallNumber number) const {
  const NewObject directory{.type = wire::FILE_DIRECTORY, .mode = 0755}, file{.mode = 0644};
  if (step_ == Step::create_log) co_return co_await files.create(top_, "log", file, kScriptUser, number);
  if (step_ == Step::create) co_return co_await files.create(directory_, "new", file, kScriptUser, number);
  if (step_ == Step::make_top || step_ == Step::make_directory) {
    CO_TRY(auto made, co_await files.make(top_ == 0 ? kRootIno : top_, name_, directory, kScriptUser, number));
    co_return Opened{.attr = std::move(made)};
  }
  CO_TRY_VOID(co_await plain_call(files, number));
  co_return Opened();
}

awaitable<Result<void>> Script::plain_call(FileSystem& files, CallNumber number) const {
  const auto ino = file_.attr.ino();
  const auto handle = file_.handle;
  switch (step_) {
    case Step::scribble:
      co_return co_await files.write(handle, 40'000, Bytes::copy("to be cut off"), number);
    case Step::truncate:
      CO_TRY_VOID(co_await files.set_attributes(ino, {.size = 0, .goes_on = true}, number));
      break;
    case Step::lock:
    case Step::unlock:
      CO_TRY_VOID(co_await files.lock(
          handle, lock_by(1, step_ == Step::lock ? wire::FileLock::EXCLUSIVE : wire::FileLock::NONE), nullptr));
      break;
    case Step::write:
      co_return co_await files.write(handle, 0, Bytes::take(contents_of_round(round_)), number);
    case Step::set_mode:
      CO_TRY_VOID(co_await files.set_attributes(ino, {.mode = kScriptMode}, number));
      break;
    case Step::append:
      co_return co_await files.append(log_.handle, logged_.size(), Bytes::take(line_of_round(round_)), 0, number);
    case Step::set_xattr:
      co_return co_await files.set_xattr(ino, "user.once", "", SetXattr::create, number);
    case Step::find_lock:
    case Step::find_no_lock: {
      const bool expected = step_ == Step::find_lock;
      CO_TRY(const auto found, co_await files.test_lock(handle, lock_by(2, wire::FileLock::SHARED)));
      co_return must_hold(found.has_value() == expected, expected ? "the lock is gone" : "the lock stays");
    }
    case Step::read: {
      CO_TRY(const auto bytes, co_await files.read(handle, 0, kReadAtOnce));
      co_return must_hold(bytes.view() == contents_of_round(round_), "it reads something else than it wrote");
    }
    case Step::remove_xattr:
      co_return co_await files.remove_xattr(ino, "user.once", number);
    case Step::link:
      CO_TRY_VOID(co_await files.link(ino, directory_, "second", number));
      break;
    case Step::close:
      co_return co_await files.close(handle, 1);
    case Step::release:
      co_await files.release(handle);
      break;
    case Step::rename:
      co_return co_await files.rename(directory_, "new", top_, std::to_string(round_), Rename::no_replace, {}, number);
    case Step::unlink:
      co_return co_await files.unlink(directory_, "second", number);
    case Step::remove_directory:
      co_return co_await files.remove_directory(top_, name_, number);
    default:
      break;
  }
  co_return Result<void>();
}

void Script::answered(const Opened& answer) {
  if (step_ == Step::make_top) top_ = answer.attr.ino();
  if (step_ == Step::create_log) log_ = answer;
  if (step_ == Step::make_directory) directory_ = answer.attr.ino();
  if (step_ == Step::create) file_ = answer;
  if (step_ == Step::append) logged_ += line_of_round(round_);
  if (step_ == Step::remove_directory) ++round_;
  step_ = step_ == Step::remove_directory ? Step::make_directory : static_cast<Step>(std::to_underlying(step_) + 1);
}

awaitable<Result<void>> Script::check(FileSystem& files) const {
  if (round_ == 0) co_return Result<void>();
  const auto rounds = round_;
  const auto told = logged_.size();
  CO_TRY(const auto log, co_await files.lookup(top_, "log"));
  CO_TRY(const auto lines, co_await whole_contents(files, log.ino()));
  const auto at_most = logged_ + (step_ == Step::append ? line_of_round(round_) : "");
  CO_TRY_VOID(must_hold(lines.size() >= told && at_most.starts_with(lines.view()),
                        fmt::format("the log has {} bytes, not the {} that were appended", lines.size(), told)));
  for (std::uint64_t round = 0; round < rounds; ++round) {
    CO_TRY(const auto attr, co_await files.lookup(top_, std::to_string(round)));
    CO_TRY(const auto bytes, co_await whole_contents(files, attr.ino()));
    CO_TRY_VOID(must_hold(attr.mode() == kScriptMode && attr.nlink() == 1 && bytes.view() == contents_of_round(round),
                          fmt::format("file {} is not as it was made", round)));
  }
  co_return Result<void>();
}

}  // namespace chordfs
