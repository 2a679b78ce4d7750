add_test(NAME packaging_configure COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/configure.sh)
set_tests_properties(packaging_configure PROPERTIES LABELS configure)

# These tests make builds of their own, so they depend on no target. Each label is one share of the deep tier.
add_test(NAME packaging_try COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/try.sh)
add_test(NAME packaging_packages COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/packages.sh)
add_test(NAME packaging_debian13 COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/debian13.sh)

set_tests_properties(packaging_try packaging_packages packaging_debian13 PROPERTIES
  SKIP_RETURN_CODE 77 TIMEOUT 7200 RUN_SERIAL ON)
set_tests_properties(packaging_try packaging_packages PROPERTIES LABELS packages)
set_tests_properties(packaging_debian13 PROPERTIES LABELS debian13)
# The packages are made of the release build that try.sh leaves in build/.
set_tests_properties(packaging_packages PROPERTIES DEPENDS packaging_try)

add_test(NAME alerts COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/alerts.sh)
set_tests_properties(alerts PROPERTIES LABELS lint SKIP_RETURN_CODE 77)

add_test(NAME arm64_packages COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/arm64/packages.sh)
set_tests_properties(arm64_packages PROPERTIES LABELS arm64 SKIP_RETURN_CODE 77 TIMEOUT 7200 FIXTURES_SETUP arm64_archive)
# timeout(1) lets a script remove its mounts and nodes, which ctest would not.
function(arm64_ring_test name script)
  add_test(NAME ${name} COMMAND timeout -k 60 1500 ${CMAKE_CURRENT_SOURCE_DIR}/arm64/${script} ${ARGN})
  set_tests_properties(${name} PROPERTIES LABELS arm64 SKIP_RETURN_CODE 77 TIMEOUT 1620 FIXTURES_REQUIRED arm64_archive
    ENVIRONMENT CHORDFS_BIN=${CMAKE_BINARY_DIR}/bin)
endfunction()
arm64_ring_test(arm64_ring ring.sh)
foreach(release d29bb0b 0e667dd 52decf3 1938fd8)
  arm64_ring_test(arm64_released_${release} released.sh ${release})
endforeach()

if(CMAKE_CROSSCOMPILING_EMULATOR)
  # ISA-L chooses its CRC code by the processor's model: one kind for the emulator's usual Neoverse N1, another for most others.
  chordfs_test_entry(arm64_folded_crc PROGRAM base_test LABEL unit FILTER Crc32c.*)
  set_tests_properties(arm64_folded_crc PROPERTIES ENVIRONMENT QEMU_CPU=cortex-a53)
endif()
