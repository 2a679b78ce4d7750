#pragma once
// umount(8) runs chordfs-mount as umount.fuse.chordfs. Linux ends a FUSE connection without asking the filesystem
// first, so the helper flushes the journal before it lets umount(8) do the rest.

#include <span>
#include <string_view>

namespace chordfs::mount {

bool is_unmount_helper(std::string_view program);

/// Takes the arguments that umount(8) gives to helpers: DIRECTORY [-flnrv] [-N NAMESPACE] [-t TYPE]. It returns an exit
/// code only if umount(8) cannot be run.
int run_unmount_helper(std::span<char*> arguments);

}  // namespace chordfs::mount
