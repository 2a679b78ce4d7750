# Completion of the `chordfs` command in bash: subcommands, options, files here and paths in the ring.
# Source it, or install it as /usr/share/bash-completion/completions/chordfs. tests/mount/commands/completion.sh checks that it
# knows every subcommand and option that --help names.
# shellcheck shell=bash

_chordfs_options() {  # The options of a subcommand.
  case $1 in
    ring) echo --help --via --plain --json --drawing --no-drawing ;;
    status) echo --help --via --plain --json --watch --wait ;;
    watch) echo --help --via --plain --json --count ;;
    top) echo --help --via --plain --json ;;
    doctor) echo --help --via --plain --json ;;
    explain) echo --help --via --plain --json ;;
    trace) echo --help --via --plain --json --for --slower-than --summary ;;
    fingers) echo --help --via --plain --json ;;
    files) echo --help --via --plain --json --below ;;
    locate) echo --help --via --plain --json --trace ;;
    verify) echo --help --via --plain --json --quick ;;
    can-stop) echo --help --via --plain --json --zone --host --any ;;
    maintenance) echo --help --via --plain --json --zone --host --for --end --force ;;
    leave) echo --help --via --plain --force --no-wait --cancel ;;
    csi) echo --help --via --plain --storage-class ;;
    forget) echo --help --via --plain --force ;;
    recover) echo --help --via --plain --yes ;;
    upgrade) echo --help --via --plain --check --force ;;
    invite) echo --help --via --plain --json --read-only --uses --for ;;
    join) echo --help --via --plain --json --replace ;;
    setup) echo --help --via --plain --listen --advertise --port --data --replace --config ;;
    keys) echo --help --via --plain --json --log ;;
    revoke) echo --help --via --plain --force --only --token ;;
    volume-plugin) echo --help --via --plain --socket --notes ;;
    secure) echo --help --via --plain --close --force ;;
    ls) echo --help --via --plain --json --long -l ;;
    cat) echo --help --via --plain ;;
    put) echo --help --via --plain --limit --recursive -r ;;
    get) echo --help --via --plain --limit --recursive -r --resume ;;
    mkdir) echo --help --via --plain --parents -p ;;
    mv) echo --help --via --plain ;;
    rm) echo --help --via --plain --recursive -r ;;
    trash) echo --help --via --plain --json --recursive -r ;;
    restore) echo --help --via --plain --json --recursive -r --dry-run -n --at --to ;;
    timeouts) echo --help --via --plain --json --lock --session ;;
    keep-deleted) echo --help --via --plain --json ;;
    snapshot) echo --help --via --plain --json --every --keep --paths --null --renames --to ;;
    mirror) echo --help --via --plain --json --from --every --keep --rate --force --full --restart ;;
    du) echo --help --via --plain --json --check ;;
    quota) echo --help --via --plain --json --size --files ;;
    replicas | coding) echo --help --via --plain --json --no-wait --force ;;
    disk) echo --help --via --plain --json --no-wait --force --tags ;;
    class) echo --help --via --plain --json --disks --replicas --code --then --after --name --new-only --dry-run --ageing --aging --no-wait --force ;;
    repair-rate | rebalance) echo --help --via --plain --json ;;
    '') echo --help --version ;;
  esac
}
_chordfs_subcommands='ring status watch top doctor explain trace fingers files locate verify can-stop maintenance leave forget recover upgrade invite join setup keys revoke secure ls cat put get mkdir mv rm trash restore keep-deleted snapshot mirror du quota replicas timeouts class coding disk repair-rate rebalance volume-plugin csi'

# What a typed word means once the shell has read it: "two\ words" is "two words". Sets `plain`. Never eval: the word may
# hold whatever the names in the ring hold.
_chordfs_plain() {
  local rest=$1
  plain=''
  while [[ $rest == *\\* ]]; do
    plain+=${rest%%\\*}
    rest=${rest#*\\}
    plain+=${rest:0:1}
    rest=${rest:1}
  done
  plain+=$rest
}

# Paths in the ring that begin with $1. Whoever presses Tab does not wait for a ring that does not answer. Everybody who
# can write to the ring chooses names: they are quoted, so that the shell runs nothing that stands in them.
_chordfs_paths() {
  local plain directory=/ name
  _chordfs_plain "$1"
  [[ $plain == */* ]] && directory=${plain%/*}/
  while IFS= read -r name; do
    [[ $directory == / && $plain != /* ]] || name=$directory$name
    [[ $name == "$plain"* ]] || continue
    printf -v name %q "$name"
    COMPREPLY+=("$name")
  done < <(timeout "${CHORDFS_COMPLETION_SECONDS:-2}" chordfs ls "$directory" ${via:+--via "$via"} 2>/dev/null </dev/null)
  # A directory is gone into, not left.
  [[ ${#COMPREPLY[@]} -ne 1 || ${COMPREPLY[0]} != */ ]] || compopt -o nospace 2>/dev/null || true
}

_chordfs_local() {  # Files of this machine.
  local name
  while IFS= read -r name; do COMPREPLY+=("$name"); done < <(compgen -f -- "$1")
  compopt -o filenames 2>/dev/null || true
}

# The nodes of the ring: their addresses. A node names its own host: what no address is made of is not offered.
_chordfs_nodes() {
  local node
  while IFS= read -r node; do
    if [[ $node == "$1"* && $node =~ ^[][A-Za-z0-9.:_%-]+$ ]]; then COMPREPLY+=("$node"); fi
  done < <(timeout "${CHORDFS_COMPLETION_SECONDS:-2}" chordfs ring --no-drawing ${via:+--via "$via"} 2>/dev/null </dev/null | awk 'NR > 2 { print $3 }')
  # Without the word before the colon, which bash has taken already.
  declare -F __ltrim_colon_completions >/dev/null && __ltrim_colon_completions "$1" || true
}

_chordfs() {
  local current=${COMP_WORDS[COMP_CWORD]} previous=${COMP_WORDS[COMP_CWORD - 1]} subcommand='' via='' place=0 i
  COMPREPLY=()
  # The subcommand, the nodes named by --via, and how many arguments stand before the present one.
  for ((i = 1; i < COMP_CWORD; ++i)); do
    case ${COMP_WORDS[i]} in
      --via) via=${COMP_WORDS[++i]} ;;
      --limit | --count | --below | --uses | --for | --at | --to | --from | --rate | --every | --keep | --size | --files | --lock | --session | --slower-than | --disks | --replicas | --code | --then | --after | --name) ((++i)) ;;
      -?*) ;;
      *) if [[ -z $subcommand ]]; then subcommand=${COMP_WORDS[i]}; else ((++place)); fi ;;
    esac
  done
  case $previous in
    --via | --limit | --count | --uses | --for | --at | --from | --rate | --every | --keep | --size | --files | --lock | --session | --slower-than | --disks | --replicas | --code | --then | --after | --name) return ;;
    --below | --to) _chordfs_paths "$current"; return ;;
  esac
  if [[ $current == -?* ]]; then
    mapfile -t COMPREPLY < <(compgen -W "$(_chordfs_options "$subcommand")" -- "$current")
    return
  fi
  case $subcommand:$place in
    :* | help:0) mapfile -t COMPREPLY < <(compgen -W "$_chordfs_subcommands" -- "$current") ;;
    put:0 | get:1 | trace:0 | volume-plugin:0) _chordfs_local "$current" ;;
    put:1 | get:0 | ls:0 | locate:0 | explain:0 | mv:[01] | cat:* | rm:* | mkdir:*) _chordfs_paths "$current" ;;
    trash:0 | restore:0 | du:0 | quota:1 | class:1 | csi:1 | snapshot:1 | mirror:1 | invite:1) _chordfs_paths "$current" ;;
    snapshot:0)
      mapfile -t COMPREPLY < <(compgen -W 'ls diff rm restore' -- "$current")
      _chordfs_paths "$current"
      ;;
    mirror:0) mapfile -t COMPREPLY < <(compgen -W 'add set status run sync pause resume verify demote promote rm release' -- "$current") ;;
    csi:0) mapfile -t COMPREPLY < <(compgen -W 'secrets manifests' -- "$current") ;;
    quota:0) mapfile -t COMPREPLY < <(compgen -W 'set ls rm' -- "$current") ;;
    replicas:0) mapfile -t COMPREPLY < <(compgen -W '1 3 5 7' -- "$current") ;;
    invite:0) mapfile -t COMPREPLY < <(compgen -W 'mount admin node mirror' -- "$current") ;;
    disk:0) mapfile -t COMPREPLY < <(compgen -W 'ls add adopt drain forget tag' -- "$current") ;;
    class:0) mapfile -t COMPREPLY < <(compgen -W 'ls create change get set unset apply' -- "$current") ;;
    coding:0) mapfile -t COMPREPLY < <(compgen -W 'off 2+1 4+2 8+3' -- "$current") ;;
    rebalance:0) mapfile -t COMPREPLY < <(compgen -W 'pause resume' -- "$current") ;;
    disk:1 | fingers:0 | files:0 | can-stop:* | maintenance:* | leave:0 | forget:0) _chordfs_nodes "$current" ;;
  esac
}
complete -F _chordfs chordfs
