"""Programs write into one directory with a quota, through several mounts, until each is refused.

    quota_writers.py LIMIT PROGRAMS DIRECTORY...

Each DIRECTORY is the same one, as a mount shows it. Ends with 1 if more than LIMIT bytes were taken, if a program was
refused while a tenth of them was free, if it heard anything but EDQUOT, or if bytes that were taken are not there.
"""
import errno
import multiprocessing
import os
import random
import sys


def write_until_refused(number, folder, taken, results):
    chance = random.Random(number)
    os.makedirs(folder := f"{folder}/{number}/below")
    try:
        for name in range(1_000_000):
            file = os.open(f"{folder}/{name}", os.O_WRONLY | os.O_CREAT)
            for _ in range(chance.choice([1, 3, 40])):
                written = os.write(file, bytes([number]) * chance.choice([500, 4096, 131072]))
                with taken.get_lock():
                    taken.value += written
            os.close(file)
    except OSError as error:
        results.put((error.errno, taken.value))


def main():
    limit, programs, folders = int(sys.argv[1]), int(sys.argv[2]), sys.argv[3:]
    taken, results = multiprocessing.Value("q", 0), multiprocessing.Queue()
    writers = [
        multiprocessing.Process(target=write_until_refused, args=(number, folders[number % len(folders)], taken, results))
        for number in range(programs)
    ]
    for writer in writers:
        writer.start()
    refusals = [results.get(timeout=600) for _ in writers]
    for writer in writers:
        writer.join()
    there = sum(os.stat(f"{top}/{name}").st_size for top, _, names in os.walk(folders[0]) for name in names)
    first = min(at for _, at in refusals)
    print(f"the first refusal at {first / limit:.1%} of the limit; {taken.value / limit:.1%} were taken")
    if errors := {errno.errorcode[code] for code, _ in refusals} - {"EDQUOT"}:
        sys.exit(f"programs heard {errors}")
    if there != taken.value:
        sys.exit(f"{taken.value} bytes were taken, {there} are there")
    if taken.value > limit or first < 0.9 * limit:
        sys.exit("the limit did not hold, or a program was refused early")


if __name__ == "__main__":
    main()
