"""A peer without manners, on real sockets: hostile_peer.py PORT KIND [COUNT].

Ends with 0 once the node did what it should (`silent`, `crowd` and `half_handshakes` run until they are killed, and say
`open N` before). Waits are long, because only a node that never does it is wrong. Some kinds are members of the ring: with
the key in $CHORDFS_KEYS.
"""
import io
import os
import pathlib
import random
import re
import resource
import select
import socket
import ssl
import struct
import sys
import time

PATIENCE = 300  # Seconds; a net, no measurement.
ARCS = int(os.environ.get("CHORDFS_TEST_ARCS") or 256)
MAGIC = 0x43685246
FEATURES = pathlib.Path(__file__).parents[3] / "proto/wire/features.h"
VERSION = int(re.search(r"kLevelCurrent = (\d+)", FEATURES.read_text())[1])


def field(number, wire_type, data):
    return bytes([number << 3 | wire_type]) + data


def text(number, data):
    length = bytearray()
    size = len(data)
    while size >= 0x80:
        length.append(size & 0x7F | 0x80)
        size >>= 7
    length.append(size)
    return field(number, 2, bytes(length) + data)


def frame(header, payload_bytes=0):
    return struct.pack(">II", len(header), payload_bytes) + header


def hello(version=VERSION, program=b"hostile"):
    return frame(text(2, field(1, 5, struct.pack("<I", MAGIC)) + field(2, 0, bytes([version]))
                      + field(3, 0, bytes([version])) + text(4, program)))


def request(kind=b"\x52\x00", ring=b"", payload_bytes=0):
    """`kind`: an encoded field of wire.Request, by default an empty ping (10)."""
    return frame(field(1, 1, struct.pack("<Q", 1)) + text(3, (text(1, ring) if ring else b"") + kind), payload_bytes)


PUT_BLOCK = b"\xf2\x01\x00"


def connect(port):
    return socket.create_connection(("127.0.0.1", port), timeout=PATIENCE)


def tls():
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def join(port):
    """A connection of a member."""
    context = tls()
    context.load_cert_chain(next(pathlib.Path(os.environ["CHORDFS_KEYS"]).glob("*.pem")))
    return context.wrap_socket(connect(port))


def send(peer, data):
    try:
        peer.sendall(data)
    except (BrokenPipeError, ConnectionResetError, ssl.SSLError):
        pass  # Cut already: reading says so too.


def read_until_cut(peer):
    """What came until the node closed the connection."""
    got = b""
    try:
        while data := peer.recv(65536):
            got += data
    except (ConnectionResetError, ssl.SSLError):
        pass
    return got


def is_cut(peer):
    readable, _, _ = select.select([peer], [], [], 0)
    try:
        return bool(readable) and not peer.recv(65536)
    except (ConnectionResetError, ssl.SSLError):
        return True


def sends_and_is_cut(data):
    def run(port, count):
        for _ in range(count):
            with connect(port) as peer:
                send(peer, data() if callable(data) else data)
                read_until_cut(peer)
    return run


def drips(open_to, beginning, drip):
    """`beginning`, then one byte a second until it is cut."""
    def run(port, _):
        with open_to(port) as peer:
            send(peer, beginning)
            end = time.monotonic() + PATIENCE
            position = 0
            while not is_cut(peer):
                if time.monotonic() > end:
                    sys.exit("still not cut")
                send(peer, drip[position:position + 1] or b"x")
                position += 1
                time.sleep(1)
    return run


def other_ring(port, _):
    """Refused by an answer; the connection goes on."""
    with join(port) as peer:
        peer.sendall(hello() + request(ring=b"0123456789abcdef") * 2)
        got = b""
        while got.count(b"another ring") < 2:
            data = peer.recv(65536)
            if not data:
                sys.exit("cut instead of answered")
            got += data


def half_frames(port, count):
    """Each holds as much memory as one frame can, and goes no further."""
    peers = []
    for _ in range(count):
        peer = join(port)
        peer.sendall(hello() + request(PUT_BLOCK, payload_bytes=4 << 20) + bytes((4 << 20) - 1))
        peers.append(peer)
    for peer in peers:
        read_until_cut(peer)


def stranger(port, _):
    """Says Hello as a program does, and is told why it gets nothing."""
    with connect(port) as peer:
        peer.sendall(hello() + request())
        got = b""
        while b"you have no key for ring" not in got:
            data = peer.recv(65536)
            if not data:
                sys.exit("cut instead of answered")
            got += data


def list_sessions(port, _):
    """Prints the sessions of the arcs that the node leads. Needs a node's key."""
    with join(port) as peer:
        peer.sendall(hello())
        for arc in range(ARCS):
            peer.sendall(request(b"\xb2\x01" + text(0, field(1, 0, varint(arc)) + text(2, text(8, b"")))[1:]))
            for (session,) in struct.iter_unpack("<Q", inner(answer(peer), 4, 22, 16)):  # reply.query.sessions
                print(session)


def close_sessions(port, _):
    """Wants the sessions on its standard input closed, which are others'."""
    refused = 0
    with join(port) as peer:
        peer.sendall(hello())
        for session in set(map(int, sys.stdin)):
            close = text(9, field(1, 1, struct.pack("<Q", session)))  # Operation.close_session
            peer.sendall(request(b"\xaa\x01" + text(0, field(1, 0, varint(session * ARCS >> 64)) + text(2, close))[1:]))
            refused += b"opened with another key" in answer(peer)
    print("refused", refused)


def drop_blocks(port, _):
    """Wants the blocks deleted whose files are named on its standard input. Prints those that the node leads."""
    with join(port) as peer:
        peer.sendall(hello())
        for name in sys.stdin.read().split():
            arc, block = struct.unpack(">I24s", bytes.fromhex(name))
            peer.sendall(request(b"\x82\x02" + text(0, field(1, 0, varint(arc)) + text(2, block))[1:]))
            if b"does not lead" not in answer(peer):
                print(name)


def inner(message, *numbers):
    """The bytes of a field in nested messages; none if it is absent."""
    for number in numbers:
        rest, message = io.BytesIO(message), b""
        while tag := read_varint(rest):
            size = {1: 8, 5: 4}.get(tag & 7) or read_varint(rest)
            value = rest.read(size) if tag & 7 else b""
            if tag >> 3 == number:
                message = value
    return message


def read_varint(stream):
    byte = int.from_bytes(stream.read(1), "little")
    return byte if byte < 0x80 else byte & 0x7F | read_varint(stream) << 7


def varint(number):
    return bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + varint(number >> 7)


def answer(peer):
    """The next frame that is no Hello."""
    while True:
        sizes = struct.unpack(">II", receive(peer, 8))
        body = receive(peer, sum(sizes))
        if not body.startswith(b"\x12"):
            return body


def receive(peer, size):
    got = b""
    while len(got) < size:
        data = peer.recv(size - len(got))
        if not data:
            sys.exit("cut instead of answered")
        got += data
    return got


def client_hello():
    """How a program with a key begins, and what it must answer to before it is let in."""
    out = ssl.MemoryBIO()
    try:
        tls().wrap_bio(ssl.MemoryBIO(), out).do_handshake()
    except ssl.SSLWantReadError:
        return out.read()


def crowd(greeting):
    def run(port, count):
        _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
        if hard != resource.RLIM_INFINITY:
            count = min(count, hard - 64)
        peers = []
        for _ in range(count):
            peer = connect(port)
            send(peer, greeting() if callable(greeting) else greeting)
            peers.append(peer)
        print("open", len(peers), flush=True)
        while True:
            time.sleep(3600)
    return run


KINDS = {
    "garbage": sends_and_is_cut(lambda: b"\xff" + os.urandom(random.randrange(8, 4000))),
    "http": sends_and_is_cut(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"),
    "version": sends_and_is_cut(hello(version=99, program=b"from the\x1b[31m future\n")),
    "not_utf8": sends_and_is_cut(hello(program=b"\xff\xfe")),
    "over_the_cap": sends_and_is_cut(hello() + struct.pack(">II", (4 << 20) + 1, 0)),
    "other_ring": other_ring,
    "slow_frame": drips(join, hello() + request(PUT_BLOCK, payload_bytes=1 << 20), b""),
    "slow_hello": drips(connect, b"", hello()),
    "half_frames": half_frames,
    "silent": crowd(b""),
    "crowd": crowd(hello()),
    "half_handshakes": crowd(client_hello),
    "stranger": stranger,
    "list_sessions": list_sessions,
    "close_sessions": close_sessions,
    "drop_blocks": drop_blocks,
}

if __name__ == "__main__":
    KINDS[sys.argv[2]](int(sys.argv[1]), int(sys.argv[3]) if len(sys.argv) > 3 else 1)
