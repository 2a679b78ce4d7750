#include "fuse/mount/kernel/subtree.h"

#include <fmt/format.h>

#include <filesystem>

#include "proto/base/text/printable.h"
#include "proto/base/text/words.h"

namespace chordfs::mount {

awaitable<Result<Subtree>> find_subtree(FileSystem& files, fs::Memos& memos, std::string path, fs::Memo& memo) {
  Ino top = kRootIno;
  std::string reached;
  for (const auto& name : std::filesystem::path(path).relative_path()) {
    reached += "/" + name.string();
    const auto attr = co_await files.lookup(top, name.string());
    if (attr.code() == Errc::not_found)
      co_return Error{Errc::not_found,
                      fmt::format("the ring has no directory {}. To create it, run `chordfs mkdir -p {}`",
                                  printable(reached), shell_word(path))};
    if (!attr) co_return attr.error();
    // Following a symbolic link would let every user who may write there choose what root mounts.
    if (attr->type() != wire::FILE_DIRECTORY)
      co_return Error{Errc::not_directory,
                      fmt::format("{} in the ring is {}: name a directory", printable(reached),
                                  attr->type() == wire::FILE_SYMLINK ? "a symbolic link" : "a file")};
    top = attr->ino();
  }
  if (top != kRootIno) {
    memo::Head head;
    head.set_top(top);
    memo = memos.put(head);
  }
  co_return Subtree(top);
}

Subtree inherit_subtree(fs::Memos& memos, fs::Memo& memo) {
  for (auto& found : memos.inherit(memo::Head::kTop)) memo = std::move(found);
  return Subtree(memo ? memo.head().top() : kRootIno);
}

}  // namespace chordfs::mount
