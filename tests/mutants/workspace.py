"""The patched copy of the working tree, and its build."""
import ctypes
import os
import subprocess

CLONE_NEWNS = 0x20000
BUILD = "build-test"


def update(root, copy, patched):
    """Rewrites only the files that differ, so that the build is incremental."""
    listing = subprocess.check_output(["git", "-C", root, "ls-files", "-z", "-co", "--exclude-standard"], text=True)
    paths = {path for path in listing.split("\0") if (root / path).is_file()}
    index = copy / "copied"
    for path in set(index.read_text().split("\0") if index.exists() else ()) - paths:
        (copy / path).unlink(missing_ok=True)
    index.write_text("\0".join(paths))
    for path in paths:
        source, target = root / path, copy / path
        wanted = patched[path].encode() if path in patched else source.read_bytes()
        if not target.exists() or target.read_bytes() != wanted:
            target.parent.mkdir(parents=True, exist_ok=True)
            target.write_bytes(wanted)
        target.chmod(source.stat().st_mode)


def enter(root, copy):
    """From now on this process sees the copy in place of the working tree."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS) != 0:
        raise OSError(ctypes.get_errno(), "cannot make a mount namespace: run this as root")
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    if (releases := root / BUILD / "released").is_dir():
        (copy / BUILD / "released").mkdir(parents=True, exist_ok=True)
        subprocess.run(["mount", "--bind", releases, copy / BUILD / "released"], check=True)
    subprocess.run(["mount", "--rbind", copy, root], check=True)
    os.chdir(root)


def build(target, jobs):
    if not os.path.exists(f"{BUILD}/build.ninja"):
        # A mutant need not be free of warnings.
        subprocess.run(["cmake", "-S", ".", "-B", BUILD, "-G", "Ninja", "-DCHORDFS_TESTS=ON", "-DCMAKE_CXX_FLAGS=-w"],
                       check=True, stdout=subprocess.DEVNULL)
    subprocess.run(["ninja", "-C", BUILD, "--quiet", "-k", "0", "-j", str(jobs), target], check=True)
