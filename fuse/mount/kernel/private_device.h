#pragma once
// A notification may wait uninterruptibly for a page or inode that an unanswered request keeps locked. If the whole
// mount is killed then, that thread cannot end, and keeps /dev/fuse open: the kernel never fails the request, and the
// mount and its programs hang for ever.

namespace chordfs::mount {

/// Gives the calling thread a descriptor table of its own, in which `device` is a clone (FUSE_DEV_IOC_CLONE). The death
/// of the other threads then closes the original, which fails the requests that were read from it. Afterwards the
/// thread can only notify the kernel and wake the event loop. Where a clone is not permitted, it keeps the original.
void use_private_device(int device);
/// The same for a thread that sends no notification, and so keeps no device.
void close_inherited_descriptors();

}  // namespace chordfs::mount
