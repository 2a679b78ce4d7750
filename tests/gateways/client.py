"""Lets a shell script keep files open and locked through several kinds of clients.

    client.py ADDRESS PORT

Each connection gets a process, and so a lock owner, of its own. Its first line is a directory or a URL (nfs://, smb://, or
http(s):// for S3). Each further line is a method of the client with its arguments. The reply is one line: a result, "ok", or
an error's name.
"""
import contextlib
import ctypes
import ctypes.util
import errno
import fcntl
import hashlib
import http.client
import os
import random
import re
import socketserver
import subprocess
import sys
import tempfile
import urllib.parse

USER = 4321
CHUNK_BYTES = 1 << 19
LOCK_BYTES = 100
TIMEOUT_SECONDS = 300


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
        self.lib.nfs_set_timeout(self.context, TIMEOUT_SECONDS * 1000)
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
        except ProtocolError as error:
            if not flags & os.O_CREAT or "NOENT" not in str(error):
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
        self.program = ["smbclient", url.removeprefix("smb:"), "-s", os.devnull, "-U", "alice%secret", "-t", str(TIMEOUT_SECONDS)]
        self.session = None
        self.run("pwd")

    def start(self, *command):
        return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)

    def log_in(self):
        """Begins the next call's session now. The timeout applies only once smbclient has connected."""
        self.session = self.start("stdbuf", "-oL", *self.program)
        os.write(self.session.stdin.fileno(), b"pwd\n")
        next(line for line in self.session.stdout if b"Current directory" in line)

    def run(self, command):
        process, typed = (self.session, f"{command}\n") if self.session else (self.start(*self.program, "-c", command), "")
        self.session = None
        output, errors = process.communicate(typed.encode())
        if status := re.search(rb"NT_STATUS_\w+", output + errors):
            raise ProtocolError(status[0].decode())
        if process.returncode != 0:
            raise ProtocolError(repr(output + errors))
        return output

    def store(self, path, data):
        with tempfile.NamedTemporaryFile(buffering=0) as file:
            file.write(data)
            self.upload(file.name, path)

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

    def streams(self, path):
        return " ".join(sorted(re.findall(r"^stream: \[:([^:]+):", self.run(f"allinfo {path}").decode(), re.MULTILINE)))

    def upload(self, file, path):
        self.run(f"put {file} {path}")

    def versions(self, path):
        return " ".join(sorted(re.findall(r"^@GMT\S+", self.run(f"allinfo {path}").decode(), re.MULTILINE)))


class S3(Client):
    """A path is BUCKET/KEY. Only s3.sh runs this file with a Python that has boto3."""

    def __init__(self, url, secret="SECRET_KEY", checksums="when_supported"):
        import boto3
        import botocore.config
        config = botocore.config.Config(signature_version="s3v4", retries={"total_max_attempts": 1}, read_timeout=TIMEOUT_SECONDS,
                                        request_checksum_calculation=checksums)
        self.s3 = boto3.client("s3", endpoint_url=url, aws_access_key_id="ACCESS_KEY", aws_secret_access_key=secret,
                               region_name="us-east-1", config=config)

    def call(self, name, path, **arguments):
        place = dict(zip(("Bucket", "Key"), path.split("/", 1))) if path else {}
        try:
            return getattr(self.s3, name)(**place, **arguments)
        except self.s3.exceptions.ClientError as error:
            raise ProtocolError(error.response["Error"]["Code"]) from error

    def store(self, path, data):
        self.call("put_object", path, Body=data)

    def load(self, path):
        return self.call("get_object", path)["Body"].read()

    def mkdir(self, bucket):
        self.call("create_bucket", bucket)

    def rmdir(self, bucket):
        self.call("delete_bucket", bucket)

    def buckets(self):
        return " ".join(sorted(bucket["Name"] for bucket in self.call("list_buckets", "")["Buckets"]))

    def rename(self, old, new):
        self.call("copy_object", new, CopySource=old)
        self.unlink(old)

    def unlink(self, path):
        self.call("delete_object", path)

    def names(self, path):
        bucket, _, prefix = f"{path}/".partition("/")
        arguments = {"Prefix": prefix, "Delimiter": "/", "MaxKeys": 400}
        while True:
            page = self.call("list_objects_v2", bucket, **arguments)
            yield from (entry["Key"].removeprefix(prefix) for entry in page.get("Contents", []))
            yield from (entry["Prefix"].removeprefix(prefix) for entry in page.get("CommonPrefixes", []))
            if not page["IsTruncated"]:
                return
            arguments["ContinuationToken"] = page["NextContinuationToken"]

    def range(self, path, span):
        return self.call("get_object", path, Range=f"bytes={span}")["Body"].read().decode()

    def put_with(self, path, text, parameter, value):
        self.call("put_object", path, Body=text.encode(), **{parameter: {"note": value} if parameter == "Metadata" else value})

    def metadata(self, path):
        head = self.call("head_object", path)
        return " ".join([head["ContentType"], *head["Metadata"].values()])

    def tag(self, path):
        self.call("put_object_tagging", path, Tagging={"TagSet": [{"Key": "colour", "Value": "red"}]})

    def make_private(self, path):
        self.call("put_object_acl", path, ACL="private")

    def keep_versions(self, bucket):
        self.call("put_bucket_versioning", bucket, VersioningConfiguration={"Status": "Enabled"})

    def begin_parts(self, path):
        self.parts = []
        return self.call("create_multipart_upload", path)["UploadId"]

    def put_part(self, path, upload, number, file):
        with open(file, "rb") as body:
            part = self.call("upload_part", path, UploadId=upload, PartNumber=int(number), Body=body)
        self.parts.append({"PartNumber": int(number), "ETag": part["ETag"]})

    def complete_parts(self, path, upload):
        parts = sorted(self.parts, key=lambda part: part["PartNumber"])
        self.call("complete_multipart_upload", path, UploadId=upload, MultipartUpload={"Parts": parts})

    def abort_parts(self, path, upload):
        self.call("abort_multipart_upload", path, UploadId=upload)

    def put_first_half(self, path, letter):
        bucket, key = path.split("/", 1)
        url = urllib.parse.urlsplit(self.s3.generate_presigned_url("put_object", {"Bucket": bucket, "Key": key}))
        self.half = letter.encode() * (2 << 20)
        self.connection = http.client.HTTPConnection(url.netloc)
        self.connection.request("PUT", f"{url.path}?{url.query}", self.half, {"Content-Length": 2 * len(self.half)})

    def put_second_half(self):
        self.connection.send(self.half)
        return self.connection.getresponse().status

    def hang_up(self):
        self.connection.close()

    def put_many(self, bucket, log):
        """Each object holds its key. The log gets the keys that were acknowledged before the server went away."""
        import botocore.exceptions
        with open(log, "w", buffering=1) as acknowledged, contextlib.suppress(botocore.exceptions.BotoCoreError):
            for key in range(10000):
                self.put(f"{bucket}/{key}", f"{key}\n")
                print(key, file=acknowledged)


class Session(socketserver.StreamRequestHandler):
    client = None

    def execute(self, word, *arguments):
        if self.client:
            return getattr(self.client, word)(*arguments)
        self.client = {"nfs:": Libnfs, "smb:": Smbclient, "http": S3}.get(word[:4], Posix)(word, *arguments)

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
