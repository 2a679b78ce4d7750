"""Prints a TCP port of 127.0.0.1 that nobody uses, other than those given as arguments.

Below the range that outgoing connections take theirs from, as the port of its page is (--web): a node that is killed
finds both free again."""
import random
import socket
import sys

with open("/proc/sys/net/ipv4/ip_local_port_range", encoding="ascii") as f:
    last = int(f.read().split()[0])
PAGE = 10000  # How far above its own port a node shows its page.
last = last if last > 10000 + PAGE else 32768
# Nor those where these nodes show their pages, and the other way round.
taken = {int(port) + away for port in sys.argv[1:] for away in (0, PAGE, -PAGE)}


def is_free(number):
    with socket.socket() as probe:
        try:
            probe.bind(("127.0.0.1", number))
        except OSError:
            return False
    return True


while True:
    port = random.randrange(10000, last - PAGE)
    if port not in taken and is_free(port) and is_free(port + PAGE):
        print(port)
        break
