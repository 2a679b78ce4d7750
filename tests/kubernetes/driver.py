"""Starts the driver's roles, and calls them as Kubernetes would. As a program: driver.py SOCKET METHOD JSON."""

import contextlib
import itertools
import json
import os
import pathlib
import signal
import subprocess
import sys
import time

import csi_pb2
import grpc
from google.protobuf import json_format

BIN = pathlib.Path(os.environ["CHORDFS_BIN"])
MIB = 1 << 20
_METHODS = {method.name: method for service in csi_pb2.DESCRIPTOR.services_by_name.values() for method in service.methods}
_HANG_SECONDS = 600
_BEGUN = time.monotonic()


class Refused(Exception):
    def __init__(self, code, text):
        super().__init__(f"{code}: {text}")
        self.code, self.text = code, text


def call(socket, name, request):
    method = _METHODS[name]
    message = json_format.ParseDict(request, getattr(csi_pb2, method.input_type.name)())
    # A shared connection would stay in its backoff after a restart of the driver.
    with grpc.insecure_channel(f"unix:{socket}", [("grpc.use_local_subchannel_pool", 1)]) as channel:
        try:
            answer = channel.unary_unary(f"/{method.containing_service.full_name}/{name}")(message.SerializeToString(),
                                                                                           timeout=_HANG_SECONDS)
        except grpc.RpcError as error:
            raise Refused(error.code().name, error.details()) from None
    return getattr(csi_pb2, method.output_type.name).FromString(answer)


def call_until_final(socket, name, request):
    end = time.monotonic() + _HANG_SECONDS
    while True:
        try:
            return call(socket, name, request)
        except Refused as refusal:
            if refusal.code not in ("ABORTED", "UNAVAILABLE") or time.monotonic() > end:
                raise
            time.sleep(0.5)


@contextlib.contextmanager
def refused(code, words):
    try:
        yield
    except Refused as refusal:
        assert refusal.code == code and words in refusal.text, f"not {code} with '{words}', but {refusal}"
    else:
        raise AssertionError(f"not refused with {code} and '{words}'")


@contextlib.contextmanager
def fails_with(number):
    try:
        yield
    except OSError as error:
        assert error.errno == number, error
    else:
        raise AssertionError(f"no '{os.strerror(number)}'")


@contextlib.contextmanager
def frozen(pids):
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)


def wait_until(what, condition):
    end = time.monotonic() + _HANG_SECONDS
    while not condition():
        assert time.monotonic() < end, f"gave up waiting: {what}"
        time.sleep(0.05)


def run_steps(*steps):
    for step in steps:
        step()
        print(f"{time.monotonic() - _BEGUN:4.0f}s  {step.__name__.replace('_', ' ')}", flush=True)


def chordfs(*words):
    return subprocess.run([BIN / "chordfs", *words], check=True, stdout=subprocess.PIPE, text=True).stdout


def issue_keys():
    """Writes each Secret into a directory of its name, as the kubelet does."""
    for secret in json.loads(chordfs("csi", "secrets", "/k8s"))["items"]:
        for name, text in secret["stringData"].items():
            path = pathlib.Path(secret["metadata"]["name"], name)
            path.parent.mkdir(exist_ok=True)
            path.touch(0o400)
            path.write_text(text)


def capability(*flags, mode="MULTI_NODE_MULTI_WRITER"):
    return {"mount": {"mount_flags": list(flags)}, "access_mode": {"mode": mode}}


class Role:
    _numbers = itertools.count()

    def __init__(self, role, *options, socket=None):
        self.socket, self.programs = socket, BIN
        self._words = [role, *options, *(["--socket", socket, "--via", os.environ["CHORDFS_VIA"]] if socket else [])]
        self.start()

    def start(self):
        role = self._words[0]
        self.log = pathlib.Path(f"log/mount-{role}.{next(self._numbers):02}.log")
        with self.log.open("w") as log:
            self.process = subprocess.Popen([self.programs / "chordfs-csi", *self._words], stderr=log, stdout=log,
                                            env=os.environ | {"CHORDFS_KEYS": os.path.abspath(f"chordfs-{role}")})
        self.wait_for_line("serving at")

    def wait_for_line(self, words):
        wait_until(f"'{words}' in {self.log}", lambda: words in self.log.read_text() or self.process.poll() is not None)
        assert words in self.log.read_text(), self.log.read_text()

    def stop(self, number=signal.SIGTERM):
        self.process.send_signal(number)
        assert self.process.wait(_HANG_SECONDS) == (0 if number == signal.SIGTERM else -number)

    def once(self, method, **request):
        return call(self.socket, method, request)

    def __call__(self, method, **request):
        return call_until_final(self.socket, method, request)


if __name__ == "__main__":
    print(json_format.MessageToJson(call_until_final(sys.argv[1], sys.argv[2], json.loads(sys.argv[3]))))
