"""The command line."""

import argparse

from rows import BY_NAME, ROWS
from targets import TARGETS, USUAL

_DESCRIPTION = """\
Measures ChordFS beside GlusterFS, MooseFS and Ceph on this machine, one after the other, and prints a table.
By default each has three servers and three copies. Whatever is started, mounted or written is gone afterwards.
"""


def _names(known):
    """Reads a list with commas between the names."""
    def parse(text):
        names = list(dict.fromkeys(text.split(",")))
        for name in names:
            if name not in known:
                raise argparse.ArgumentTypeError(f"there is no {name!r}; there are: {', '.join(known)}")
        return names
    return parse


def _above_zero(kind):
    def parse(text):
        try:
            number = kind(text)
        except ValueError:
            number = 0
        if not 0 < number <= 1000:
            raise argparse.ArgumentTypeError(f"{text!r} is not a number above 0 and up to 1000")
        return number
    return parse


def parse(arguments):
    parser = argparse.ArgumentParser(prog="tools/bench/run.sh", description=_DESCRIPTION, allow_abbrev=False,
                                     formatter_class=argparse.RawDescriptionHelpFormatter,
                                     epilog=f"Rows: {', '.join(row.name for row in ROWS)}")
    parser.add_argument("--only", metavar="TARGET,…", type=_names(TARGETS), default=list(USUAL),
                        help=f"of {', '.join(TARGETS)} (default: {','.join(USUAL)})")
    parser.add_argument("--rows", metavar="ROW,…", type=_names(BY_NAME), default=list(BY_NAME), help="see below (default: all)")
    parser.add_argument("--rounds", metavar="N", type=_above_zero(int), default=3,
                        help="how often each row is measured on each target (default: 3)")
    parser.add_argument("--scale", metavar="X", type=_above_zero(float), default=1.0,
                        help="times the usual sizes, counts and durations; 0.05 is a quick look (default: 1)")
    parser.add_argument("--round-trip", metavar="MS", type=_above_zero(float), default=0.0,
                        help="puts a round trip of so many milliseconds between the mounts and the servers (default: none)")
    parser.add_argument("--node-round-trip", metavar="MS", type=_above_zero(float), default=0.0,
                        help="the same between the servers (default: none)")
    parser.add_argument("--sync-delay", metavar="MS", type=_above_zero(float), default=0.0,
                        help="each fsync and fdatasync of a server takes so many milliseconds longer (default: none)")
    parser.add_argument("--flush-time", metavar="MS", type=_above_zero(float), default=0.0,
                        help="each server's disk runs one flush at a time, of so many milliseconds; flushes are counted "
                             "(default: none)")
    parser.add_argument("--json", metavar="FILE", help="write all figures to this file, too")
    parser.add_argument("--dir", metavar="DIR", default="/var/tmp",
                        help="where the scratch directory is made: the disk that is measured (default: /var/tmp)")
    parser.add_argument("--keep", action="store_true", help="leave the scratch directory, with all logs")
    return parser.parse_args(arguments)
