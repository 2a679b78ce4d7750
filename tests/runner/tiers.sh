# tests/run.sh sources this file. It defines the quick tier and the shares of the deep tier; tests/README.md describes them.
# shellcheck shell=bash disable=SC2154

# shellcheck disable=SC2034  # tests/run.sh reads it.
shares=(swarm asan fuzz exhaustive sizes timed packages debian13 programs seeds lived_in faults asan_sim ring_seeds includes
  kubernetes gateways arm64 arm64_unit arm64_files mutants sweep_{1..10})
programs=(chordfs-node chordfs-mount chordfs)
address_sanitizer=address,undefined
needs_docker='^mount_docker$'

# The last two options save time. A test that is run by hand shows whole stacks of where memory was allocated and freed.
export ASAN_OPTIONS=detect_stack_use_after_return=1:detect_leaks=1:malloc_context_size=8:allocator_release_to_os_interval_ms=-1
export UBSAN_OPTIONS=print_stacktrace=1
export TSAN_OPTIONS=suppressions=$PWD/tests/tsan.supp

# make_releases NAME [RELEASE...] builds those released versions that are missing, so that their tests are not skipped.
make_releases() { phase "$1-releases" tests/released/make.sh "${@:2}" || true; }

# needs TARGET... builds what the running share needs of build-test. The target build.ninja only configures it.
needs() { build "$share-needs" build-test "" "$@"; }

# Mount tests spend much of their time waiting, so everything else is built and run beside them at the lowest priority.
quick_tier() {
  build build-programs build-test "" "${programs[@]}" || return
  (
    renice -n 19 "$BASHPID" >/dev/null
    # The labels are excluded rather than selected, so that a test with a new label cannot go unnoticed.
    build_more build-tests build-test all && touch "$results/built" &&
      check unit-sim-lint build-test -LE '^(mount|csi|exhaustive|tidy|includes|timed|packages|debian13|kubernetes|gateways|arm64|mutants)$'
  ) >"$results/beside.log" 2>&1 &
  local beside=$!
  check mount build-test/tests/mount -j $((2 * jobs)) -E "$needs_docker" -LE '^deep$'
  # These tests have real rings too, but need the whole build.
  while [ ! -e "$results/built" ] && kill -0 "$beside" 2>/dev/null; do sleep 1; done
  [ ! -e "$results/built" ] || check csi build-test/tests/kubernetes -j $((2 * jobs)) -L '^csi$'
  tail -n +1 -f --pid="$beside" "$results/beside.log"
  wait "$beside"
}

share_asan() {
  build asan-build build-asan "$address_sanitizer" tests_unit || return
  CHORDFS_SIM_SEEDS=1 check asan build-asan -L '^unit$'
}

share_fuzz() {
  CXX=clang++-22 build fuzz-build build-fuzz "$address_sanitizer,fuzzer-no-link" tests_fuzz && check fuzz build-fuzz -L '^fuzz$'
}

share_asan_sim() {
  build asan-sim-build build-asan "$address_sanitizer" tests_asan || return
  # Instrumented code is ten times slower, so each scenario gets one seed.
  CHORDFS_SIM_SEEDS=1 check asan-sim build-asan -L '^asan$'
}

share_programs() {
  build asan-programs-build build-asan "$address_sanitizer" "${programs[@]}" && check asan-programs build-asan -L '^sanitized$'
  build tsan-build build-tsan thread tests_tsan && check tsan build-tsan -L '^tsan$'
}

share_exhaustive() {
  needs all || return
  check exhaustive build-test -L '^(exhaustive|tidy)$'
}

share_mutants() {
  needs build.ninja || return
  check mutants build-test -L '^mutants$'
}

share_includes() {
  needs all || return
  check includes build-test -L '^includes$'
}

# many_seeds NAME TARGET CTEST-OPTION... runs simulations from a random first seed.
many_seeds() {
  local first=${CHORDFS_SIM_FIRST_SEED:-$(first_seed "$1")}
  needs "$2" || return
  echo "The first seed is $first."
  CHORDFS_TEST_FULL=1 CHORDFS_SIM_FIRST_SEED=$first check "$1" build-test -L '^sim$' "${@:3}"
}
share_swarm() { CHORDFS_SIM_SEEDS=300 many_seeds swarm scenarios_test -R '^swarm_test'; }
# A release needs 10,000 seeds. They are ten shares, so that an interruption loses only one.
for part in {1..10}; do eval "share_sweep_$part() { CHORDFS_SIM_SEEDS=1000 many_seeds sweep_$part scenarios_test -R '^swarm_test'; }"; done
share_seeds() { many_seeds seeds scenarios_test -R '^(scenarios|swarm)_test'; }
share_ring_seeds() { many_seeds ring_seeds tests_sim -E '^(scenarios|swarm)_test'; }

# The full-size tests are too long for one share, so those in these folders have their own.
fault_folders='coherence|crashes|membership'

share_sizes() {
  needs "${programs[@]}" || return
  CHORDFS_TEST_FULL=1 check sizes build-test -j $((jobs + 1)) -L '^sized$' -LE "^(timed|$fault_folders)\$"
}

share_faults() {
  needs "${programs[@]}" || return
  make_releases faults 0e667dd 52decf3 1938fd8
  CHORDFS_TEST_FULL=1 check faults build-test -j $((jobs + 1)) -L '^sized$' -L "^($fault_folders)\$" -LE '^timed$'
}

share_lived_in() {
  local release
  needs "${programs[@]}" || return
  make_releases lived_in 0e667dd 52decf3 1938fd8
  for release in 1938fd8 52decf3 0e667dd; do
    CHORDFS_TEST_LIVED_IN=$release check "lived_in-$release" build-test -j "$jobs" -L '^lived_in$'
  done
}

share_timed() {
  needs "${programs[@]}" tests_timed || return
  make_releases timed d29bb0b
  CHORDFS_TEST_FULL=1 CHORDFS_TEST_TIMED=1 check timed build-test -j 1 -L '^timed$'
}

share_packages() {
  needs "${programs[@]}" || return
  check packages build-test -L '^packages$'
  phase install-docker packaging/install-build-deps.sh docker && check docker build-test -R "$needs_docker"
}

share_debian13() {
  needs build.ninja || return
  check debian13 build-test -L '^debian13$'
}

share_kubernetes() {
  needs "${programs[@]}" chordfs-csi || return
  phase install-kubernetes tests/kubernetes/install.sh && check kubernetes build-test -j 1 -L '^kubernetes$'
}

share_gateways() {
  needs "${programs[@]}" || return
  phase install-gateways tests/gateways/install.sh && check gateways build-test -L '^gateways$'
}

share_arm64() {
  needs "${programs[@]}" || return
  make_releases arm64
  check arm64 build-test -j 1 -L '^arm64$'
}

build_for_arm64() {  # build_for_arm64 NAME TARGET...
  phase "$1-sysroot" packaging/arm64/sysroot.sh || return
  CMAKE_TOOLCHAIN_FILE=$PWD/packaging/arm64/toolchain.cmake build "$1-build" build-arm64-test "" "${@:2}"
}

# Emulated code is some fifteen times slower, so the longest unit tests have a share of their own.
file_tests='^(tree|tree_model|fs|store)_test$'

share_arm64_unit() {
  build_for_arm64 arm64-unit tests_unit && check arm64-unit build-arm64-test -L '^unit$' -E "$file_tests"
}

share_arm64_files() {
  build_for_arm64 arm64-files {tree,tree_model,fs,store}_test && check arm64-files build-arm64-test -R "$file_tests"
}
