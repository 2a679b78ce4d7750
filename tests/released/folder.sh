# Sourced by whatever needs the released versions. It sets $releases, their commits, and $released_folder, which has a
# folder for each (make.sh describes them).
# shellcheck shell=bash disable=SC2034

releases=(d29bb0b 0e667dd 52decf3 1938fd8)
checkout=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../..")
# Several checkouts may share this folder, so no script writes to it.
shared_released_folder=$(realpath -m "$checkout/../shared/released")
if [ -n "${CHORDFS_RELEASED-}" ]; then
  released_folder=$(realpath -m "$CHORDFS_RELEASED")
elif [ -d "$shared_released_folder" ]; then
  released_folder=$shared_released_folder
else
  released_folder=$checkout/build-test/released
fi
# lib.sh restarts a test and changes its directory, so a relative path would not last.
export CHORDFS_RELEASED=$released_folder

# need_release RELEASE skips a mount test unless that release is there. The store is the last thing that make.sh writes.
need_release() {
  [ -e "$released_folder/$1/store.tar.xz" ] || skip "release $1 is not in $released_folder: run tests/released/make.sh"
}
