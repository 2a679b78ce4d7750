"""A second bridge whose frames reach the first one late. A cable that is plugged into it has a long round trip.

Not every kernel has netem, so a thread carries the frames between two TAP devices.
"""
import collections
import fcntl
import os
import select
import struct
import threading
import time

from network import add_bridge, ip

DEVICE = "/dev/net/tun"
ONE_WAY_SECONDS = 0.035
FRAME_BYTES_MAX = 1 << 16
TUNSETIFF, IFF_TAP, IFF_NO_PI = 0x400454CA, 0x0002, 0x1000  # <linux/if_tun.h>


def add_tap(name, bridge):
    """The device goes when its descriptor is closed."""
    tap = os.open(DEVICE, os.O_RDWR)
    fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TAP | IFF_NO_PI))
    ip("link", "set", name, "master", bridge, "up")
    return tap


def carry(one, other):
    in_flight = collections.deque()
    while True:
        timeout = max(0.0, in_flight[0][0] - time.monotonic()) if in_flight else None
        for tap in select.select([one, other], [], [], timeout)[0]:
            in_flight.append((time.monotonic() + ONE_WAY_SECONDS, other if tap == one else one, os.read(tap, FRAME_BYTES_MAX)))
        while in_flight and in_flight[0][0] <= time.monotonic():
            os.write(*in_flight.popleft()[1:])


class DelayLine:
    def __init__(self, network):
        self.bridge = f"{network.tag}s"
        add_bridge(self.bridge)
        taps = add_tap(f"{network.tag}t0", network.bridge), add_tap(f"{network.tag}t1", self.bridge)
        threading.Thread(target=carry, args=taps, daemon=True).start()

    @staticmethod
    def possible():
        return os.access(DEVICE, os.R_OK | os.W_OK)

    def close(self):
        ip("link", "del", self.bridge, check=False)
