"""Changes a byte of a fragment file and then its checksums, as a fault of memory before the write would."""

import pathlib
import struct
import sys

PIECE = 16384


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return struct.pack(">I", crc ^ 0xFFFFFFFF)


path = pathlib.Path(sys.argv[1])
old = path.read_bytes()
fragment = bytearray(old[len(old) % 4096:])
fragment[100] ^= 1
header = old[:44] + crc32c(fragment) + b"".join(crc32c(fragment[at:at + PIECE]) for at in range(0, len(fragment), PIECE))
path.write_bytes(header + crc32c(header) + fragment)
