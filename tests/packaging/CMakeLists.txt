add_test(NAME packaging_configure COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/configure.sh)
set_tests_properties(packaging_configure PROPERTIES LABELS configure)

# These tests make builds of their own, so they depend on no target. Each label is one share of the deep tier.
add_test(NAME packaging_try COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/try.sh)
add_test(NAME packaging_packages COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/packages.sh)
add_test(NAME packaging_debian13 COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/debian13.sh)

set_tests_properties(packaging_try packaging_packages packaging_debian13 PROPERTIES
  SKIP_RETURN_CODE 77 TIMEOUT 3600 RUN_SERIAL ON)
set_tests_properties(packaging_try packaging_packages PROPERTIES LABELS packages)
set_tests_properties(packaging_debian13 PROPERTIES LABELS debian13)
# The packages are made of the release build that try.sh leaves in build/.
set_tests_properties(packaging_packages PROPERTIES DEPENDS packaging_try)

add_test(NAME alerts COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/alerts.sh)
set_tests_properties(alerts PROPERTIES LABELS lint SKIP_RETURN_CODE 77)
