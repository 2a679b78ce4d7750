"""The workloads of the torture test, by name. workload.py says what one consists of."""
from .appends import Appends
from .counters import Counters
from .followers import Followers
from .handover import Handover
from .held_lock import HeldLock
from .jobs import Jobs
from .lock_file import LockFile
from .moving_directory import MovingDirectory
from .program import Program
from .replace import Replace
from .results import Results
from .rewrites import Rewrites
from .rotation import Rotation
from .slices import Slices
from .timed_waiter import TimedWaiter

WORKLOADS = {workload.name: workload for workload in (Appends, Counters, Followers, Handover, HeldLock, Jobs, LockFile,
                                                      MovingDirectory, Program, Replace, Results, Rewrites, Rotation, Slices,
                                                      TimedWaiter)}
