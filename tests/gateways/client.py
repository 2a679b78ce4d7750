"""Lets a shell script keep files open and locked through several kinds of clients.

    client.py ADDRESS PORT

Each connection gets a process, and so a lock owner, of its own. Its first line is a directory or a URL (nfs:// or smb://).
Each further line is a method of the client with its arguments. The reply is one line: a result, "ok", or an error's name.
"""
import ctypes
import ctypes.util
import errno
import fcntl
import hashlib
import os
import random
import re
import socketserver
import subprocess
import sys

USER = 4321
CHUNK_BYTES = 1 << 19
LOCK_BYTES = 100


class ProtocolError(Exception):
    pass


class Client:
    """Subclasses provide the system calls. A client has at most one file open."""

    def store(self, path, data):
        self.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
        try:
            offset = 0
            while offset < len(data):
                offset += self.pwrite(data[offset:offset + CHUNK_BYTES], offset)
        finally:
            self.close()

    def load(self, path):
        self.open(path, os.O_RDONLY)
        try:
            data = b""
            while chunk := self.pread(len(data)):
                data += chunk
            return data
        finally:
            self.close()

    def put(self, path, text):
        self.store(path, text.encode())

    def get(self, path):
        return self.load(path).decode()

    def fill(self, path, mib):
        data = random.randbytes(int(mib) << 20)
        self.store(path, data)
        return hashlib.sha256(data).hexdigest()

    def checksum(self, path):
        return hashlib.sha256(self.load(path)).hexdigest()

    def write(self, offset, text):
        self.pwrite(text.encode(), int(offset))

    def read(self):
        return self.pread(0).decode()

    def ls(self, path):
        return " ".join(sorted(name for name in self.names(path) if name not in (".", "..")))


class Posix(Client):
    mkdir, rename, unlink, names = os.mkdir, os.rename, os.unlink, os.listdir

    def __init__(self, directory):
        os.chdir(directory)
        os.setgid(USER)
        os.setuid(USER)

    def open(self, path, flags=os.O_RDWR):
        self.fd = os.open(path, flags, 0o644)

    def close(self):
        os.close(self.fd)

    def fsync(self):
        os.fsync(self.fd)

    def pread(self, offset):
        return os.pread(self.fd, CHUNK_BYTES, offset)

    def pwrite(self, data, offset):
        return os.pwrite(self.fd, data, offset)

    def lock(self):
        fcntl.lockf(self.fd, fcntl.LOCK_EX | fcntl.LOCK_NB, LOCK_BYTES)

    def unlock(self):
        fcntl.lockf(self.fd, fcntl.LOCK_UN, LOCK_BYTES)

    def flock(self):
        fcntl.flock(self.fd, fcntl.LOCK_EX | fcntl.LOCK_NB)


class Libnfs(Client):
    """The argument order is that of libnfs 4 and 5."""
    TRY_LOCK = 1

    def __init__(self, url):
        self.lib = ctypes.CDLL(ctypes.util.find_library("nfs"))
        self.lib.nfs_init_context.restype = ctypes.c_void_p
        self.lib.nfs_get_error.restype = ctypes.c_char_p
        # struct nfs_url begins with the server and the path, and struct nfsdirent with a link and the name.
        self.lib.nfs_parse_url_dir.restype = self.lib.nfs_readdir.restype = ctypes.POINTER(ctypes.c_char_p)
        self.context, self.file = ctypes.c_void_p(self.lib.nfs_init_context()), ctypes.c_void_p()
        parts = self.lib.nfs_parse_url_dir(self.context, url.encode())
        self.lib.nfs_set_dircache(self.context, 0)
        # libnfs 4.0 cannot encode a large NFSv4 write.
        self.write_bytes_max = 3072 if "version=4" in url else CHUNK_BYTES
        self.call("mount", parts[0], parts[1])

    def call(self, name, *arguments):
        arguments = [f"/{argument}".encode() if isinstance(argument, str) else argument for argument in arguments]
        result = getattr(self.lib, f"nfs_{name}")(self.context, *arguments)
        if result < 0:
            # libnfs maps several statuses to one errno, so the name comes from its message.
            message = (self.lib.nfs_get_error(self.context) or b"").decode(errors="replace")
            status = re.search(r"(NFS|MNT)\dERR_\w+", message)
            raise ProtocolError(status[0] if status else errno.errorcode[-result])
        return result

    def open(self, path, flags=os.O_RDWR):
        # Over NFSv4, libnfs creates only exclusively.
        try:
            self.call("open", path, flags & ~os.O_CREAT, ctypes.byref(self.file))
        except ProtocolError:
            if not flags & os.O_CREAT:
                raise
            self.call("create", path, flags, 0o644, ctypes.byref(self.file))

    def close(self):
        self.call("close", self.file)

    def pread(self, offset):
        buffer = ctypes.create_string_buffer(CHUNK_BYTES)
        count = self.call("pread", self.file, ctypes.c_uint64(offset), ctypes.c_uint64(CHUNK_BYTES), buffer)
        return buffer.raw[:count]

    def pwrite(self, data, offset):
        data = data[:self.write_bytes_max]
        return self.call("pwrite", self.file, ctypes.c_uint64(offset), ctypes.c_uint64(len(data)), data)

    def lock(self):
        self.call("lockf", self.file, self.TRY_LOCK, ctypes.c_uint64(LOCK_BYTES))

    def size(self):
        end = ctypes.c_uint64()
        self.call("lseek", self.file, ctypes.c_int64(0), os.SEEK_END, ctypes.byref(end))
        return end.value

    def mkdir(self, path):
        self.call("mkdir", path)

    def rename(self, old, new):
        self.call("rename", old, new)

    def unlink(self, path):
        self.call("unlink", path)

    def names(self, path):
        directory = ctypes.c_void_p()
        self.call("opendir", path, ctypes.byref(directory))
        while entry := self.lib.nfs_readdir(self.context, directory):
            yield entry[1].decode()
        self.lib.nfs_closedir(self.context, directory)


class Smbclient(Client):
    """Each call is a session of its own, so no file stays open."""

    def __init__(self, url):
        self.share = url.removeprefix("smb:")
        self.run("pwd")

    def run(self, command, data=b""):
        done = subprocess.run(["smbclient", self.share, "-s", os.devnull, "-U", "alice%secret", "-t", "300", "-c", command],
                              input=data, capture_output=True, check=False)
        if status := re.search(rb"NT_STATUS_\w+", done.stdout + done.stderr):
            raise ProtocolError(status[0].decode())
        if done.returncode != 0:
            raise ProtocolError(repr(done.stdout + done.stderr))
        return done.stdout

    def store(self, path, data):
        self.run(f"put - {path}", data)

    def load(self, path):
        return self.run(f"get {path} -")

    def mkdir(self, path):
        self.run(f"mkdir {path}")

    def rename(self, old, new):
        self.run(f"rename {old} {new} -f")

    def unlink(self, path):
        self.run(f"del {path}")

    def names(self, path):
        return re.findall(r"^  (\S+)", self.run(f"ls {path}/*").decode(), re.MULTILINE)

    def versions(self, path):
        return " ".join(sorted(re.findall(r"^@GMT\S+", self.run(f"allinfo {path}").decode(), re.MULTILINE)))


class Session(socketserver.StreamRequestHandler):
    client = None

    def execute(self, word, *arguments):
        if self.client:
            return getattr(self.client, word)(*arguments)
        self.client = {"nfs:": Libnfs, "smb:": Smbclient}.get(word[:4], Posix)(word)

    def handle(self):
        for line in self.rfile:
            try:
                reply = self.execute(*line.decode().split())
            except OSError as error:
                reply = errno.errorcode[error.errno]
            except ProtocolError as error:
                reply = error
            self.wfile.write(f"{'ok' if reply is None else reply}\n".encode())


if __name__ == "__main__":
    with socketserver.ForkingTCPServer((sys.argv[1], int(sys.argv[2])), Session) as server:
        print("serving", flush=True)
        server.serve_forever()
