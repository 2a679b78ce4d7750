#!/usr/bin/env bash
# Installs the Debian 12 or Debian 13 packages that ChordFS needs. It needs root only if a package is missing, and does
# nothing otherwise, so every other script may call it first. GCC 16 and CMake 4.4 are newer than Debian's, and must be
# in PATH already.
#
#   packaging/install-build-deps.sh [--list] [build|package|csi|test|docker|gateways|released]
#
#   build     what compiling and running the three programs needs
#   package   that, and what making the .deb, the .rpm and the archive needs
#   csi       that, and gRPC for the CSI driver
#   test      that, and what the tests and lints need (the default)
#   docker    that, and Docker for tests/mount/containers/docker.sh, which is not in the quick tier
#   gateways  what `test` installs, and NFS and SMB servers and clients for tests/gateways
#   released  what `test` installs, and the compiler of versions 0.1 to 0.4, for tests/released/make.sh
#   --list    prints the package names and installs nothing
set -euo pipefail

say() { echo "install-build-deps: $*" >&2; }

list=
[ "${1-}" != --list ] || { list=yes; shift; }
purpose=${1-test}
if [ $# -gt 1 ] || [[ ! $purpose =~ ^(build|package|csi|test|docker|gateways|released)$ ]]; then
  echo "usage: $0 [--list] [build|package|csi|test|docker|gateways|released]" >&2
  exit 2
fi

tests=yes
[[ $purpose != @(build|package|csi) ]] || tests=

# shellcheck source=/dev/null
system=$(. /etc/os-release 2>/dev/null && echo "${ID-linux} ${VERSION_ID-}") || system=unknown
case $system in
  'debian 12') boost=1.81 docker_packages=(docker.io containerd) compose=(docker-compose) ;;
  'debian 13') boost=1.83 docker_packages=(docker.io docker-cli containerd) compose=() ;;
  *)
    say "this script knows Debian 12 and 13, and this system is $system. Install the libraries that packaging/README.md" \
      "lists, then run: cmake -S . -B build -G Ninja && cmake --build build"
    exit 1
    ;;
esac

packages=(
  binutils libc6-dev ninja-build pkg-config protobuf-compiler fuse3
  "libboost$boost-dev" "libboost-json$boost-dev" libprotobuf-dev libssl-dev libfuse3-dev librocksdb-dev libisal-dev
  libjemalloc-dev libspdlog-dev libfmt-dev libcli11-dev libtomlplusplus-dev libsystemd-dev prometheus-cpp-dev
  # RocksDB's static library needs these.
  libgflags-dev libsnappy-dev zlib1g-dev libbz2-dev liblz4-dev libzstd-dev
)
[ "$purpose" = build ] || packages+=(help2man dpkg-dev file rpm xz-utils)
[[ $purpose = @(build|package) ]] || packages+=(libgrpc++-dev protobuf-compiler-grpc)
[ -z "$tests" ] || packages+=(
  # The test builds use a compiler cache and a faster linker.
  ccache lld git ca-certificates time
  # The fuzzers and the line coverage need Clang.
  clang-22 libclang-rt-22-dev llvm-22
  # The lints use these.
  clang-format-22 clang-tidy-22 shellcheck flake8 mypy lintian
  # The tests themselves use these.
  libgtest-dev libgmock-dev librapidcheck-dev python3 acl attr fio iproute2 openssl procps tar
  # tests/mount runs these programs on a ring.
  googletest make postgresql restic rsync vim-tiny
  # tests/mount/containers runs the volume plugin and the image, and maps ports.
  podman runc socat
  # tests/kubernetes calls the CSI driver, and runs pods.
  python3-grpcio python3-protobuf busybox
  # tests/mount/commands/machines.sh boots containers with systemd, and slows down a disk with strace.
  systemd-container strace
  # tests/mount/crashes/power_loss.sh makes filesystems that lose power.
  btrfs-progs e2fsprogs xfsprogs
  # tests/mount/commands/web.sh opens a node's page in a browser.
  chromium
  # `chordfs-sim plot` draws with gnuplot.
  gnuplot-nox
  # tests/packaging installs into minimal Debian systems, and shows that CMake refuses their GCC.
  debootstrap debian-archive-keyring g++
)
# tests/mount/posix/old_kernel.sh runs Debian's kernel as a program, which does not exist for arm64.
[[ -z $tests || $(dpkg --print-architecture) != amd64 ]] || packages+=(user-mode-linux)
[ "$purpose" != gateways ] || packages+=(
  smbclient libnfs-dev kmod
  # The servers need these libraries. The names of the -dev packages are the same in both releases.
  libntirpc-dev liburcu-dev libnfsidmap1 libdbus-1-3 libwrap0
)
[ "$purpose" != released ] || packages+=(clang-19 lld-19)
# dockerd needs the library.
[ "$purpose" != docker ] || packages+=(libdevmapper1.02.1 "${compose[@]}")
[ -z "$list" ] || { printf '%s\n' "${packages[@]}"; exit 0; }

missing=()
for package in "${packages[@]}"; do
  [[ $(dpkg-query -W -f='${db:Status-Status} ' "$package" 2>/dev/null) =~ (^| )installed ]] || missing+=("$package")
done
# tests/packaging/alerts.sh needs promtool. Its package would start a Prometheus server, so only that program is unpacked.
promtool=
[ -z "$tests" ] || command -v promtool >/dev/null || promtool=promtool
# Docker's packages would start an engine, which changes the firewall, and would replace a Docker from elsewhere. So they too
# are only unpacked, into a directory that is not in PATH.
docker_home=/usr/local/lib/chordfs-tests/docker
[ "$purpose" = docker ] && [ ! -e "$docker_home" ] || docker_packages=()
# The gateways' packages would enable services that listen on every address, so they are only unpacked too. smbd runs only with
# the libraries of its own version, so it is unpacked again when those have changed.
gateways_home=/usr/local/lib/chordfs-tests/gateways
gateway_packages=(nfs-ganesha nfs-ganesha-vfs rpcbind samba samba-common-bin samba-vfs-modules)
samba_version() { dpkg-query -W -f='${Version}' samba-libs 2>/dev/null; }
[ "$purpose" = gateways ] && [ ! -e "$gateways_home/samba-$(samba_version)" ] || gateway_packages=()
[ $((${#missing[@]} + ${#docker_packages[@]} + ${#gateway_packages[@]})) -gt 0 ] || [ -n "$promtool" ] || exit 0

if [ "$(id -u)" -ne 0 ]; then
  say "these packages are missing; run this script as root, or install them: ${missing[*]} $promtool"
  [ ${#docker_packages[@]} -eq 0 ] || say "the programs of ${docker_packages[*]} are missing in $docker_home"
  [ ${#gateway_packages[@]} -eq 0 ] || say "the programs of ${gateway_packages[*]} are missing in $gateways_home"
  exit 1
fi

# PostgreSQL's package would create a cluster and start it, but the tests create their own. The setting that prevents this
# exists only while apt runs, so that a PostgreSQL installed later behaves as usual.
if [[ " ${missing[*]} " = *' postgresql '* ]]; then
  settings=/etc/postgresql-common/createcluster.d
  trap 'rm -f "$settings/chordfs.conf"; rmdir --ignore-fail-on-non-empty "$settings" "${settings%/*}"' EXIT
  mkdir -p "$settings"
  echo 'create_main_cluster = false' >"$settings/chordfs.conf"
fi

say "installing ${#missing[@]} packages and their dependencies: ${missing[*]}"
export DEBIAN_FRONTEND=noninteractive
unpacked=0 set_up=0
# An unrelated repository that is down must not stop the installation, and apt-get install reports what is really missing.
apt-get update -qq || say "apt-get update failed; going on with the package lists that are there"
if [ -n "$promtool" ]; then
  download=$(mktemp -d)
  chmod 777 "$download"
  if apt-cache show promtool >/dev/null 2>&1; then
    missing+=(promtool)
  else
    (cd "$download" && apt-get download -qq prometheus)
    dpkg-deb --fsys-tarfile "$download"/prometheus_*.deb | tar -x -C /usr/local/bin --strip-components=3 ./usr/bin/promtool
  fi
  rm -r "$download"
fi
# Extracts the packages into $download/files.
unpack() {
  download=$(mktemp -d)
  # apt downloads as this user. Nobody else may write here, because root runs these programs.
  chown _apt "$download"
  (cd "$download" && apt-get download -qq "$@")
  for package in "$download"/*.deb; do dpkg-deb --extract "$package" "$download/files"; done
}
if [ ${#docker_packages[@]} -gt 0 ]; then
  say "unpacking ${docker_packages[*]} into $docker_home"
  unpack "${docker_packages[@]}"
  # The engine writes to /etc/docker, so the test mounts a tmpfs there.
  mkdir -p "$docker_home.new" /etc/docker
  find "$download"/files/usr/{bin,sbin} -type f -exec cp -t "$docker_home.new" {} +
  mv -T "$docker_home.new" "$docker_home"
  rm -r "$download"
fi
# This brings installed libraries to the version that is downloaded below.
[ ${#gateway_packages[@]} -eq 0 ] || missing+=(samba-libs)
# Debian's runc conflicts with Docker's own containerd.io, which apt must not remove unasked.
LC_ALL=C apt-get install -y -q --no-remove --no-install-recommends "${missing[@]}" | while IFS= read -r line; do
  case $line in
    'Need to get '* | 'Fetched '*) say "$line" ;;
    'Unpacking '*) ((++unpacked % 25)) || say "$unpacked packages are unpacked" ;;
    'Setting up '*) ((++set_up % 25)) || say "$set_up packages are set up" ;;
  esac
done
if [ ${#gateway_packages[@]} -gt 0 ]; then
  say "unpacking ${gateway_packages[*]} into $gateways_home"
  unpack "${gateway_packages[@]}"
  rm -rf "$gateways_home"
  mkdir -p "$gateways_home"
  mv "$download/files/usr" "$gateways_home"
  # Debian 12's packages have some files outside /usr.
  for directory in "$download"/files/{lib,sbin}; do [ ! -d "$directory" ] || cp -a "$directory" "$gateways_home/usr"; done
  touch "$gateways_home/samba-$(samba_version)"
  rm -r "$download"
fi
