#include "tools/sim/load/found_tree.h"

#include <fmt/format.h>

#include <algorithm>
#include <deque>

namespace chordfs {

namespace {
constexpr std::size_t kPageEntries = 50;
constexpr std::size_t kReadBytes = 128U << 10;

awaitable<Result<std::string>> read_whole(FileSystem& files, Ino ino) {
  CO_TRY(auto opened, co_await files.open(ino));
  std::string contents;
  for (;;) {
    auto piece = co_await files.read(opened.handle, contents.size(), kReadBytes);
    if (!piece) {
      co_await files.release(opened.handle);
      co_return piece.error();
    }
    if (piece->empty()) break;
    contents += piece->view();
  }
  co_await files.release(opened.handle);
  co_return contents;
}

void check_links(FoundTree& tree) {
  for (const auto& [ino, node] : tree.nodes) {
    bool is_directory = node.attr.type() == wire::FILE_DIRECTORY;
    auto expected = is_directory ? 2 + node.directories : node.names.size();
    if (node.attr.nlink() != expected)
      tree.violations.push_back(fmt::format("inode {:x} has nlink {} instead of {}", ino, node.attr.nlink(), expected));
    if (is_directory && node.names.size() > 1)
      tree.violations.push_back(fmt::format("directory {:x} has {} names", ino, node.names.size()));
  }
}

awaitable<Result<std::vector<DirectoryEntry>>> list(FileSystem& files, Ino dir) {
  std::vector<DirectoryEntry> all;
  std::uint64_t cookie = 0;
  for (;;) {
    CO_TRY(auto page, co_await files.read_directory(dir, cookie, kPageEntries, false));
    if (page.empty()) co_return all;
    cookie = page.back().cookie;
    std::move(page.begin(), page.end(), std::back_inserter(all));
  }
}
}  // namespace

awaitable<Result<FoundTree>> walk_tree(FileSystem& files) {
  FoundTree tree;
  CO_TRY(tree.nodes[kRootIno].attr, co_await files.get_attributes(kRootIno));
  std::deque<Ino> directories{kRootIno};
  while (!directories.empty()) {
    auto dir = directories.front();
    directories.pop_front();
    CO_TRY(auto entries, co_await list(files, dir));
    for (const auto& entry : entries) {
      bool met = tree.nodes.contains(entry.ino);
      auto& node = tree.nodes[entry.ino];
      if (!node.names.emplace(dir, entry.name).second)
        tree.violations.push_back(fmt::format("{} is listed twice in {:x}", entry.name, dir));
      if (entry.type == wire::FILE_DIRECTORY) ++tree.nodes[dir].directories;
      if (met) continue;
      auto attr = co_await files.get_attributes(entry.ino);
      if (removed_meanwhile(attr.code())) {
        tree.violations.push_back(
            fmt::format("{} in {:x} is a name without its inode {:x}", entry.name, dir, entry.ino));
        tree.nodes.erase(entry.ino);
        continue;
      }
      if (!attr) co_return attr.error();
      node.attr = *attr;
      if (attr->type() != entry.type)
        tree.violations.push_back(fmt::format("{} in {:x} is of another type than its inode", entry.name, dir));
      if (attr->type() == wire::FILE_DIRECTORY) {
        directories.push_back(entry.ino);
        if (attr->parent() != dir)
          tree.violations.push_back(
              fmt::format("directory {:x} in {:x} names {:x} its parent", entry.ino, dir, attr->parent()));
        continue;
      }
      auto contents = co_await read_whole(files, entry.ino);
      if (!contents)
        co_return Error{contents.code(),
                        fmt::format("reading {} {:x}: {}", entry.name, entry.ino, contents.error().context)};
      tree.nodes[entry.ino].contents = std::move(*contents);
    }
  }
  check_links(tree);
  co_return tree;
}

}  // namespace chordfs
