"""Two mounts fill one directory, which is split over arcs meanwhile, while a third process lists it.

    split.py DIRECTORY SAME_DIRECTORY_BY_ANOTHER_MOUNT FILES
"""
import os
import sys
import threading
import time

from settings import sized

here, there, count = sys.argv[1], sys.argv[2], int(sys.argv[3])
acknowledged = [set(), set()]
failures = []


def fill(mount, which):
    try:
        for number in range(count):
            name = f"{which}-{number:05d}"
            if number % 10 == 0:
                os.mkdir(f"{mount}/{name}")
            elif number % 10 == 1:
                os.link(f"{mount}/../linked", f"{mount}/{name}")
            elif number % 10 == 2:
                with open(f"{mount}/{name}.new", "x", encoding="ascii") as f:
                    f.write(name)
                os.rename(f"{mount}/{name}.new", f"{mount}/{name}")
            else:
                with open(f"{mount}/{name}", "x", encoding="ascii") as f:
                    f.write(name)
            acknowledged[which].add(name)
    except OSError as error:
        failures.append(f"mount {which}, name {number}: {error}")


def check_listing(mount):
    before = acknowledged[0].copy() | acknowledged[1].copy()
    listed = os.listdir(mount)
    if len(listed) != len(set(listed)):
        failures.append(f"{len(listed) - len(set(listed))} names are listed twice")
    if not before <= set(listed):
        failures.append(f"{len(before - set(listed))} names are missing in a listing, of {len(before)}")


with open(f"{here}/../linked", "x", encoding="ascii"):
    pass
threads = [threading.Thread(target=fill, args=(mount, which)) for which, mount in enumerate((here, there))]
for thread in threads:
    thread.start()
listings = 0
while any(thread.is_alive() for thread in threads) and not failures:
    check_listing(here if listings % 2 else there)
    listings += 1
    time.sleep(sized(0.1, 0))
for thread in threads:
    thread.join()
for mount in (here, there):
    check_listing(mount)
    for name in sorted(acknowledged[0] | acknowledged[1]):
        status = os.lstat(f"{mount}/{name}")
        if name.endswith("3"):
            with open(f"{mount}/{name}", encoding="ascii") as f:
                if f.read() != name:
                    failures.append(f"contents of {name}")
        if name.endswith("1") and status.st_nlink != 1 + 2 * (count // 10):
            failures.append(f"{name} has {status.st_nlink} links")
print(f"{2 * count} names by two mounts, listed {listings} times meanwhile")
for failure in failures[:10]:
    print("FAILED:", failure)
sys.exit(1 if failures else 0)
