# The tests of storage classes source this after lib.sh and coding_lib.sh.
# shellcheck shell=bash disable=SC2154,SC2034

d=$work/data
arcs=8
# Each node has a small first disk for its metadata, and the further disks NAME.disk-ssd and NAME.disk-hdd.
two_disks() {  # two_disks SSD-MB HDD-MB NAME...
  local name
  for name in "${@:3}"; do
    small_disks 96 "$name"
    small_disks "$1" "$name.disk-ssd"
    small_disks "$2" "$name.disk-hdd"
  done
}
# A tmpfs passes for an SSD.
tag_disks() {
  local name
  for name in "$@"; do
    chordfs disk tag "$(peer "$name")" "$d/$name" meta >/dev/null
    chordfs disk tag "$(peer "$name")" "$d/$name.disk-hdd" hdd >/dev/null
  done
}
class_field() { chordfs class ls --json | field "next(c['$2'] for c in j['classes'] if c['name'] == '$1')"; }
classes_are_calm() { is_calm && holds "all(c['settled'] for c in j['classes'])"; }

# Classes are numbered from 1, in the order of their creation. The number stands before the arc in a block file's name.
class_files() { block_files -regextype posix-extended -regex ".*/(.{4})?000$1.{52}" "${@:2}"; }  # class_files NUMBER [FIND-TEST...]
class_mib() { class_files "$1" -printf '%s\n' | awk '{ sum += $1 } END { print int(sum / 2^20) }'; }
lies_only_on() { [ -n "$(class_files "$1")" ] && [ -z "$(class_files "$1" -not -path "*.disk-$2*")" ]; }  # NUMBER ssd|hdd
has_no_blocks() { [ -z "$(class_files "$1")" ]; }
classes_of_file() { chordfs class get "$1" --json | field "' '.join(sorted(j['bytes']))"; }
