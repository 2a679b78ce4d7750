"""The Python counterpart of may_lose in lib.sh."""
import os


def may_lose_inodes(mount, *paths):
    """The mount logs a loss under the inode's number if it cannot find the path, as after a removal."""
    with open(f"{os.environ['CHORDFS_TEST']}/log/may-lose-{mount}", "a") as names:
        for path in paths:
            inode = f"inode {os.stat(path).st_ino:x}"
            print(inode, f"{inode}/*", sep="\n", file=names)
