"""A mount knows an NFS server by the name of its process."""
import concurrent.futures
import pathlib

NFS_SERVER = "ganesha.nfsd"


def call_as(program, call, *arguments):
    """The call runs in a new thread, because the mount remembers a thread's program for a moment."""
    command = pathlib.Path("/proc/self/comm")
    own = command.read_text().strip()
    command.write_text(program)
    try:
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            return thread.submit(call, *arguments).result()
    finally:
        command.write_text(own)
