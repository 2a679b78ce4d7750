#!/usr/bin/env bash
# write_store.sh RELEASE, for make.sh: three nodes of that release store files of every kind, and use the features that the
# release has. Their data becomes RELEASE/store.tar.xz. upgrade.sh and lived_in_lib.sh rely on the ports and the paths.
release=$1
# shellcheck source=tests/released/folder.sh
. "$(dirname "${BASH_SOURCE[0]}")/folder.sh"
released=$released_folder/$release
CHORDFS_BIN=$released
# The store is the same whichever tier asks for it first.
unset CHORDFS_TEST_FULL CHORDFS_TEST_TIMED CHORDFS_TEST_LIVED_IN CHORDFS_TEST_BRIEF CHORDFS_TEST_DIRSYNC
# shellcheck source=tests/mount/lib/lib.sh
. "$checkout/tests/mount/lib/lib.sh"

# Numbered lines differ in every block, and compress well in the archive.
lines() { head -c "$1" <(seq -f "%.0f of $1" inf); }

write_documents() {
  local name size
  for size in 0 1 4096 4097 70000 1048576 5242881; do lines $size >"size-$size"; done
  for name in ' spaces ' -dash $'caf\xc3\xa9' $'cafe\xcc\x81' $'not-utf8-\xff' "$(printf 'n%.0s' {1..255})"; do
    echo "$name" >"./$name"
  done
  lines 2500000 >overwritten
  lines 300000 | dd of=overwritten bs=300000 seek=3 iflag=fullblock conv=notrunc status=none
  lines 3000000 >truncated
  truncate -s 1500001 truncated
  truncate -s 4G sparse
  echo "beyond 32 bits" >>sparse
  ln -s "$(printf 'far/%.0s' {1..500})" long-link
  mkdir -p "$(printf 'deep/%.0s' {1..40})"
  for size in {1..50}; do lines "$size" >>append-only; done
  echo fixed >immutable
  if root_for "setting flags"; then
    chattr +a append-only
    chattr +i immutable
  fi
}

node_port=([node0]=6140 [node1]=6141 [node2]=6142)
start_ring node0 node1 node2
wait_whole node0
export CHORDFS_VIA
CHORDFS_VIA=$(peer node0)
[[ $release == d29bb0b || $release == 0e667dd ]] || chordfs coding 2+1 --force
mount_ring writer node0
top=$(at writer)

step "files of every kind"
mkdir "$top/docs"
(cd "$top/docs" && write_documents)
adorned_tree "$top/adorned"
wide_tree "$top/many" 900

stored=(node0 node1 node2 manifest.jsonl)
if [ "$release" != d29bb0b ]; then
  step "a quota, a snapshot, and a file in the trash"
  mkdir "$top/limited" "$top/kept"
  chordfs quota set /limited --size 10M
  seq 1000 >"$top/limited/file"
  seq 100000 >"$top/kept/changed"
  seq 2000 >"$top/kept/removed"
  sync "$top/kept/"*
  chordfs snapshot /kept 'then'
  echo shorter >"$top/kept/changed"
  rm "$top/kept/removed"
  stored+=(keys)
fi

step "the manifest, through a mount with empty caches"
remount_ring writer node0
python3 "$released_folder/tree-manifest.py" "$top" >"$work/data/manifest.jsonl"
unmount_ring writer
wait_until "all replicas are equal" 120 verifies node0
for node in node0 node1 node2; do stop_node "$node"; done
[ ! -d "$CHORDFS_KEYS" ] || cp -a "$CHORDFS_KEYS" "$work/data/keys"
XZ_OPT=-1 tar -C "$work/data" -cJf "$released/store.tar.xz.new" "${stored[@]}"
mv "$released/store.tar.xz"{.new,}
finish
