#include "proto/tree/lifetime/released_texts.h"

#include <algorithm>
#include <array>

namespace chordfs::tree {

namespace {
struct Rewording {
  std::string_view now, released;
};

constexpr auto kRewordings = std::to_array<Rewording>({
    {"malformed request: the lock's type or range is invalid", "not a lock"},
    {"another process holds a conflicting lock", "somebody else's lock"},
    {"the file's extended attributes would be too large together", "too many attributes for one inode"},
    {"malformed write: its data lies outside of its block", "an extent that is neither within its block nor loose"},
    {"the written data ends beyond 2^63 bytes", "an extent beyond 2^63 bytes"},
    {"the file or directory was deleted", "the inode is gone"},
    {"a directory cannot be written or truncated", "contents of a directory"},
    {"only a regular file can be written or truncated", "contents of what is no regular file"},
    {"the file is immutable or append-only", "it is immutable, or may only be appended to"},
    {"the file's size would exceed 2^63 bytes", "a size over 2^63 bytes"},
    {"a directory with thousands of entries cannot be made immutable or append-only",
     "a directory of thousands of entries is not made immutable"},
    {"malformed request: a write cannot span several arcs", "a block in a transaction of several parts"},
    {"malformed write: its block belongs to another file", "a block of another inode"},
    {"the block was stored by another mount, or before this one reconnected", "a block of another session"},
    {"the file changed while its data was being compacted", "what was copied has changed since"},
    {"malformed write: it has both inline data and blocks", "pieces and extents at once"},
    {"the file is too large to be stored with its metadata", "the contents are not, or not to be, in the record"},
    {"another mount has written the file in the meantime", "another session has written it since"},
    {"the appended data ends beyond 2^63 bytes", "appended beyond 2^63 bytes"},
    {"the range to allocate is empty", "a range without a byte"},
    {"the range to allocate ends beyond 2^63 bytes", "a range beyond 2^63 bytes"},
    {"the file has no truncated data left to remove", "nothing is to be cleaned"},
    {"malformed request: only a mount can take a lock", "a lock without a session of its own"},
    {"the name of the extended attribute is empty or too long", "an attribute's name"},
    {"the value of the extended attribute exceeds 64 KiB", "an attribute's value over 64 KiB"},
    {"malformed request: the extended attributes are not sorted by name", "attributes that are not in order"},
    {"the new file's POSIX ACL is not valid", "an access control list that is none"},
    {"the value is not a valid POSIX ACL", "no access control list"},
    {"the extended attribute already exists", "an attribute of this name"},
    {"the extended attribute to replace does not exist", "nothing to replace"},
    {"the extended attribute to remove does not exist", "no attribute of this name"},
    {"malformed request: the new inode has no file type", "a new inode without a type"},
    {"the target of the symbolic link exceeds 4095 bytes", "a target over 4095 bytes"},
    {"malformed request: a symbolic link needs a target, and other files have none",
     "a target is for symbolic links, and for all"},
    {"malformed request: only a regular file can be created with contents", "contents of no file"},
    {"malformed request: the new file's contents exceed its size", "contents beyond the size"},
    {"malformed request: the new inode has a wrong link count", "a new inode with the links of an old one"},
    {"the new file's size exceeds 2^63 bytes", "a new file over 2^63 bytes"},
    {"malformed request: the inode number belongs to another arc", "the inode's number is of another arc"},
    {"the inode number is already in use", "an inode of this number"},
    {"the file was deleted, so it cannot get a new link", "the inode has no name left"},
    {"the file is no longer in the trash", "it has left the trash"},
    {"malformed request: a file that is restored needs a name", "an inode is revived with a name"},
    {"a directory cannot have hard links", "a second name for a directory"},
    {"the root directory cannot be removed", "the root stays"},
    {"the directory is not empty", "the directory has entries"},
    {"the directory was split, and this name is in another arc", "the name is of another partition"},
    {"the directory is split over several arcs", "it is partitioned"},
    {"this arc does not have that part of the directory", "no such partition is here"},
    {"malformed request: the directory is to be split outside of this arc's part", "a split beyond the partition"},
    {"malformed request: this part of the directory is not meant for this arc", "no partition for this arc"},
    {"malformed request: an entry does not belong to this part of the directory", "an entry beyond the partition"},
    {"the directory has no such part", "no such partition"},
    {"the directory cannot be split into more parts", "the directory lies in as many partitions as there may be"},
    {"the directory is still split into several parts", "the directory lies in several partitions"},
    {"the name now refers to another file", "the name stands for something else"},
    {"malformed request: it has too many changes", "too many steps"},
    {"the request has an unknown kind of change", "a step of unknown kind"},
    {"the parent is not a directory", "an entry in what is no directory"},
    {"the mount no longer has the directory's delegation", "the session's delegation has ended"},
    {"malformed request: only a mount can get a directory's delegation", "a directory for no session"},
    {"the directory has changed since the mount read it", "the directory is not as the session knows it"},
    {"malformed request: only a mount can get a file's delegation", "an inode for no session"},
    {"the file name exceeds 255 bytes", "a name over 255 bytes"},
    {"the file name is not valid", "not a name"},
    {"malformed request: the directory entry has no inode", "an entry for nothing"},
    {"malformed request: the lock for moving directories is in another arc", "dirmove is held in the root's arc"},
    {"a quota cannot be negative", "a limit below nothing"},
    {"malformed request: a share of a quota needs a mount, and cannot be negative",
     "a ceiling for no session, or below nothing"},
    {"malformed request: the change belongs to another arc", "a part for another arc"},
});
}  // namespace

std::string_view released_text(std::string_view text) {
  const auto* found = std::ranges::find(kRewordings, text, &Rewording::now);
  return found == kRewordings.end() ? text : found->released;
}

}  // namespace chordfs::tree
