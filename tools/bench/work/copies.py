"""A large file copied to the mount and back, as by hand."""

from processes import run
from work.streams import write_stream


def copies(stage):
    original, copy, back = f"{stage.memory}/original", f"{stage.folder}/copy", f"{stage.memory}/back"
    megabytes = write_stream(original, stage.scaled(256))
    with stage.timed("cp-to") as timing:
        run("cp", original, copy)
        timing.count = megabytes
    for _ in stage.passes("cp-from"):
        stage.cold()
        with stage.timed("cp-from") as timing:
            run("cp", copy, back)
            timing.count = megabytes
        run("cmp", original, back)
        run("rm", back)
