"""The rows of the table: what each is called on the command line and in the table, and how its figure is made."""

import dataclasses


@dataclasses.dataclass(frozen=True)
class Row:
    name: str  # as typed after --rows
    text: str  # as printed
    unit: str  # "/s", "files/s", "MB/s": more is better. "s", "ms": less is better
    work: str  # the function of the folder work/ that measures it, with all its other rows

    @property
    def counted(self):
        """What its operations are called."""
        return {"MB/s": "MB", "files/s": "file"}.get(self.unit, "operation")

    def value(self, count, seconds):
        """The figure for so many operations (files, megabytes) in so many seconds."""
        if self.unit.endswith("/s"):
            return count / seconds
        return seconds / count * (1000 if self.unit == "ms" else 1)


_CHANGES = ("mkdir", "rmdir", "create", "rename", "unlink")
_SHARING = (("append", "append", "append lines to one log"), ("ranges", "ranges", "write 64 KiB ranges of one file"),
            ("sessions", "sessions", "lock, read and rewrite session files"), ("mail", "mail", "deliver mail"),
            ("jobs", "jobs", "write, read and remove job files"), ("files", "small_files", "write small files in one directory"),
            ("sqlite", "sqlite_readers", "select from one SQLite database"))

# Rows of one work stand together, in the order in which it measures them.
ROWS = (
    *(Row(name, name, "/s", "names") for name in _CHANGES),
    *(Row(f"{name}-by-4", f"{name}, 4 processes", "/s", "names_by_4") for name in _CHANGES),
    Row("home-create", "create in a top-level directory", "/s", "homes"),
    Row("home-create-by-16", "create in 16 top-level directories, 16 processes", "/s", "homes_by_16"),
    Row("create-30k", "create files of 30 KB", "files/s", "small_writes"),
    Row("append-fsync", "appends of 32 KiB, fsync each", "/s", "small_writes"),
    Row("create-4k", "create files of 4 KiB", "files/s", "files"),
    Row("stat-cold", "stat them, cold", "files/s", "files"),
    Row("read-cold", "read them, cold", "files/s", "files"),
    Row("ls-lR", "ls -lR, cold", "files/s", "files"),
    Row("rm-rf", "rm -rf", "files/s", "files"),
    Row("git-clone", "git clone", "files/s", "trees"),
    Row("git-status", "git status, warm", "s", "trees"),
    Row("git-status-cold", "git status, cold", "s", "trees"),
    Row("tar-x", "tar -x", "files/s", "trees"),
    Row("old-checkout", "existing tree: git checkout", "files/s", "existing"),
    Row("old-rsync", "existing tree: rsync over it", "files/s", "existing"),
    Row("old-grep", "existing tree: grep -r", "files/s", "existing"),
    Row("old-create-30k", "existing tree: 30 KB beside each file", "files/s", "existing"),
    Row("old-mkdir", "existing tree: mkdir", "/s", "existing"),
    Row("old-chmod", "existing tree: chmod -R", "files/s", "existing"),
    Row("old-rm", "existing tree: rm -rf", "files/s", "existing"),
    Row("shared-create", "two mounts create in one directory", "/s", "shared"),
    Row("dir-create", "large directory: create", "/s", "directory"),
    Row("dir-list", "large directory: list, cold", "/s", "directory"),
    Row("dir-find", "large directory: look up, cold", "/s", "directory"),
    Row("dir-miss", "large directory: look up in vain", "/s", "directory"),
    Row("stream-write", "stream written, fsync", "MB/s", "streams"),
    Row("stream-read", "stream read, cold", "MB/s", "streams"),
    Row("streams-write", "4 streams written, fsync", "MB/s", "streams_by_4"),
    Row("streams-read", "4 streams read, cold", "MB/s", "streams_by_4"),
    Row("cp-to", "cp to the mount", "MB/s", "copies"),
    Row("cp-from", "cp from the mount, cold", "MB/s", "copies"),
    Row("random-read-4k", "random reads of 4 KiB, cold", "/s", "blocks"),
    Row("random-read-128k", "random reads of 128 KiB, cold", "/s", "blocks"),
    Row("random-read-4k-by-32", "random reads of 4 KiB, depth 32, cold", "/s", "blocks"),
    Row("random-write-fsync", "random writes of 4 KiB, fsync each", "/s", "blocks"),
    Row("random-write", "random writes of 4 KiB, one fsync", "/s", "blocks"),
    Row("image-read", "overwritten image read in order, first pass", "MB/s", "image"),
    Row("image-reread", "overwritten image read in order, second pass", "MB/s", "image"),
    Row("shuffled-read", "training set read shuffled, first pass", "MB/s", "training"),
    Row("shuffled-reread", "training set read shuffled, second pass", "MB/s", "training"),
    Row("sqlite-delete", "SQLite transactions, rollback journal", "/s", "databases"),
    Row("sqlite-wal", "SQLite transactions, write-ahead log", "/s", "databases"),
    Row("seen", "another mount sees an overwrite", "ms", "overwrites"),
    *(Row(f"shared-{name}", f"two mounts {text}", "/s", f"{work}_by_2") for name, work, text in _SHARING),
    Row("follow-delay", "a follower sees a new line", "ms", "follow"),
    Row("follow-busy", "a follower reads a busy log", "/s", "follow"),
    *(Row(f"shared-{name}-by-8", f"eight mounts {text}", "/s", f"{work}_by_8") for name, work, text in _SHARING),
)
BY_NAME = {row.name: row for row in ROWS}
