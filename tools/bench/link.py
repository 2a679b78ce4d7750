"""The network between the mounts and the servers of a world, with a round trip of a chosen length.

The mounts have a network namespace of their own, so that their traffic can be counted. Not every kernel has netem, so a thread
delays each packet between two TUN devices. What the servers send to each other can be delayed in the same way.
"""

import collections
import fcntl
import os
import pathlib
import select
import struct
import threading
import time

from processes import run

_NAMESPACE = "mounts"
_MOUNTS_ADDRESS = "10.9.0.2"
# The loopback interface has packets of this size too, and with smaller ones the thread would limit the streams.
_MTU = 65535
# These are from <linux/if_tun.h>.
_TUNSETIFF, _IFF_TUN, _IFF_NO_PI = 0x400454CA, 0x0001, 0x1000

# A command that begins with these words runs at the mounts' end of the link.
ON_FAR_SIDE = ("nsenter", f"--net=/run/netns/{_NAMESPACE}")


def _tun(name: str) -> int:
    device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(device, _TUNSETIFF, struct.pack("16sH22x", name.encode(), _IFF_TUN | _IFF_NO_PI))
    return device


def _forward(one: int, other: int, delay: float) -> None:
    """Passes the packets of each device to the other, in their order, `delay` seconds later."""
    under_way: collections.deque[tuple[float, int, bytes]] = collections.deque()
    while True:
        timeout = max(0.0, under_way[0][0] - time.monotonic()) if under_way else None
        for device in select.select({one, other}, [], [], timeout)[0]:
            under_way.append((time.monotonic() + delay, other if device == one else one, os.read(device, _MTU)))
        while under_way and under_way[0][0] <= time.monotonic():
            _, device, packet = under_way.popleft()
            os.write(device, packet)


def _configure_ends(servers_address: str) -> None:
    run("ip", "netns", "add", _NAMESPACE)
    run("ip", "link", "set", "to-servers", "netns", _NAMESPACE)
    run(*ON_FAR_SIDE, "ip", "link", "set", "lo", "up")
    for side, name, own, peer in (((), "to-mounts", servers_address, _MOUNTS_ADDRESS),
                                  (ON_FAR_SIDE, "to-servers", _MOUNTS_ADDRESS, servers_address)):
        run(*side, "ip", "address", "add", own, "peer", peer, "dev", name)
        run(*side, "ip", "link", "set", name, "mtu", str(_MTU), "up")


def connect(servers_address: str, round_trip: float) -> None:
    """Makes the mounts' end, `round_trip` seconds from the servers. The link works for as long as this process runs."""
    near, far = _tun("to-mounts"), _tun("to-servers")
    _configure_ends(servers_address)
    threading.Thread(target=_forward, args=(near, far, round_trip / 2), daemon=True).start()


def connect_directly(servers_address: str) -> None:
    """Makes the mounts' end without a delay, and without a thread that would take processor time."""
    run("ip", "link", "add", "name", "to-mounts", "type", "veth", "peer", "name", "to-servers")
    _configure_ends(servers_address)


def traffic() -> int:
    """Returns the bytes that have crossed the mounts' link in both directions, with their headers."""
    fields = pathlib.Path("/proc/net/dev").read_text(encoding="ascii").partition("to-mounts:")[2].split()
    return int(fields[0]) + int(fields[8])


def separate_servers(address: str, round_trip: float) -> None:
    """Routes what is sent from `address` to itself through a device that returns it half a round trip later."""
    loop = _tun("between")
    run("ip", "link", "set", "between", "mtu", str(_MTU), "up")
    for device in ("all", "between"):
        for setting, value in (("accept_local", "1"), ("rp_filter", "0")):
            pathlib.Path(f"/proc/sys/net/ipv4/conf/{device}/{setting}").write_text(value, encoding="ascii")
    # The table of local addresses comes first by default. "iif lo" selects packets that programs here have sent.
    run("ip", "rule", "add", "preference", "100", "lookup", "local")
    run("ip", "rule", "del", "preference", "0")
    run("ip", "rule", "add", "preference", "10", "iif", "lo", "to", address, "lookup", "10")
    run("ip", "route", "add", address, "dev", "between", "src", address, "table", "10")
    threading.Thread(target=_forward, args=(loop, loop, round_trip / 2), daemon=True).start()
