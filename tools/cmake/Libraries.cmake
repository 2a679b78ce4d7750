# The libraries that the programs use, as imported targets.
#
# Installed programs take only glibc, OpenSSL and libsystemd from the system. Every other library is linked statically here if
# Debian ships an archive of it and its licence allows that; packaging/bundle.cmake installs the rest beside the programs.

# Debian is the only system whose archives, and what these need in turn, are known.
if(EXISTS /etc/debian_version)
  set(elsewhere OFF)
else()
  set(elsewhere ON)
endif()
option(CHORDFS_SYSTEM_LIBRARIES "Use the system's shared libraries, and bundle none" ${elsewhere})
if(CHORDFS_SANITIZE)
  set(CHORDFS_SYSTEM_LIBRARIES ON)
endif()

if(NOT CHORDFS_SYSTEM_LIBRARIES)
  set(Boost_USE_STATIC_LIBS ON)
endif()
find_package(Boost 1.81 CONFIG REQUIRED COMPONENTS json)
find_package(Protobuf REQUIRED)
find_package(OpenSSL 3 REQUIRED)
find_package(spdlog REQUIRED)
find_package(CLI11 REQUIRED)
find_package(PkgConfig REQUIRED)
# libfuse stays a shared library, because the LGPL lets users replace it.
pkg_check_modules(FUSE3 REQUIRED IMPORTED_TARGET fuse3)
pkg_check_modules(ROCKSDB REQUIRED IMPORTED_TARGET rocksdb)
pkg_check_modules(ISAL REQUIRED IMPORTED_TARGET libisal)
pkg_check_modules(SYSTEMD REQUIRED IMPORTED_TARGET libsystemd)
pkg_check_modules(TOML REQUIRED tomlplusplus)
pkg_check_modules(JEMALLOC REQUIRED IMPORTED_TARGET jemalloc)
# The CMake package of prometheus-cpp also requires what only its own web server needs, so pkg-config finds it instead.
pkg_check_modules(PROMETHEUS REQUIRED IMPORTED_TARGET prometheus-cpp-core)

# The store decodes RocksDB's memtable entries and log blocks, and its durability depends on when RocksDB calls a listener.
# A major version is listed here only after store_test and tests/mount/crashes/power_loss.sh have passed with it.
set(tested_rocksdb_versions 7 9)
option(CHORDFS_UNTESTED_ROCKSDB "Accept any version of RocksDB, in order to test it" OFF)
string(REGEX MATCH "^[0-9]+" rocksdb_major "${ROCKSDB_VERSION}")
if(NOT rocksdb_major IN_LIST tested_rocksdb_versions AND NOT CHORDFS_UNTESTED_ROCKSDB)
  list(JOIN tested_rocksdb_versions " or " tested)
  # CMake does not wrap a message that begins with a space.
  message(FATAL_ERROR " RocksDB ${ROCKSDB_VERSION} is untested and may lose data: use version ${tested}, or see packaging/README.md")
endif()

if(CHORDFS_SYSTEM_LIBRARIES)
  return()
endif()

# Sets OUT to the paths of the static libraries named, and records them so that their licences are installed.
function(chordfs_find_archives out)
  set(paths)
  foreach(name IN LISTS ARGN)
    find_library(CHORDFS_ARCHIVE_${name} lib${name}.a)
    mark_as_advanced(CHORDFS_ARCHIVE_${name})
    if(NOT CHORDFS_ARCHIVE_${name})
      message(FATAL_ERROR " lib${name}.a is missing: run packaging/install-build-deps.sh build, or pass -DCHORDFS_SYSTEM_LIBRARIES=ON")
    endif()
    list(APPEND paths ${CHORDFS_ARCHIVE_${name}})
  endforeach()
  set_property(GLOBAL APPEND PROPERTY CHORDFS_ARCHIVES ${paths})
  set(${out} ${paths} PARENT_SCOPE)
endfunction()

chordfs_find_archives(archives rocksdb gflags snappy z bz2 lz4 zstd)
# The system's libsystemd and OpenSSL load compression libraries of their own, and must not bind to the copies in a program.
set_target_properties(PkgConfig::ROCKSDB PROPERTIES INTERFACE_LINK_LIBRARIES "${archives}"
  INTERFACE_LINK_OPTIONS "LINKER:--exclude-libs=libz.a:libbz2.a:liblz4.a:libzstd.a")

chordfs_find_archives(archives protobuf)
set_target_properties(protobuf::libprotobuf PROPERTIES IMPORTED_LOCATION ${archives} IMPORTED_LOCATION_RELEASE ${archives}
  IMPORTED_LOCATION_DEBUG ${archives})

# The linker takes only those members of an archive that are referred to, and a program need not call malloc by itself.
chordfs_find_archives(archives jemalloc_pic)
set_target_properties(PkgConfig::JEMALLOC PROPERTIES INTERFACE_LINK_LIBRARIES "${archives}"
  INTERFACE_LINK_OPTIONS "LINKER:--undefined=malloc")

chordfs_find_archives(archives boost_json boost_container)
