"""Fills directories with small files, several at a time, until there is no room for more.

    fill_small.py DIRECTORY...

Contents and attributes of such files stand in their inodes' records. Any error but ENOSPC is a failure.
"""
import errno
import os
import sys
import threading

made, wrong = [], []


def fill(directory):
    try:
        while True:
            path = f"{directory}/{len(made)}-{threading.get_ident()}"
            with open(path, "xb") as f:
                f.write(os.urandom(4000))
            os.setxattr(path, "user.random", os.urandom(50000))
            made.append(path)
    except OSError as error:
        if error.errno != errno.ENOSPC:
            wrong.append(error)


writers = [threading.Thread(target=fill, args=(directory,)) for directory in sys.argv[1:] * 2]
for writer in writers:
    writer.start()
for writer in writers:
    writer.join()
if wrong:
    sys.exit(f"FAILED: writers heard {wrong}")
print(f"{len(made)} small files")
