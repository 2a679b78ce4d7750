# This file says what `cmake --install build` puts where, and how cpack makes the .deb, the .rpm and the archive.
include(GNUInstallDirs)
set(programs chordfs-node chordfs-mount chordfs)
install(TARGETS ${programs} RUNTIME)
install(FILES completion/chordfs.bash DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions RENAME chordfs)
install(FILES kubernetes/chart/files/alerts.yml monitoring/grafana-dashboard.json DESTINATION ${CMAKE_INSTALL_DATADIR}/chordfs/monitoring)
install(DIRECTORY manual DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/chordfs)

# A test build contains planted defects, so its packages get a version that sorts before the release and says so.
set(version ${PROJECT_VERSION})
if(CHORDFS_TESTS OR CHORDFS_SANITIZE)
  string(APPEND version "~testbuild")
endif()

# Debian 12's ISA-L for arm64 has text relocations. The loader makes its code writable to apply them, so the node would not
# start under systemd's MemoryDenyWriteExecute.
execute_process(COMMAND ${CMAKE_READELF} --dynamic ${ISAL_LINK_LIBRARIES} OUTPUT_VARIABLE isal_tags)
set(deny_write_execute yes)
if(isal_tags MATCHES "TEXTREL")
  set(deny_write_execute no)
endif()

set(CHORDFS_CONTACT "packages@chordfs.invalid" CACHE STRING "Mail address of who makes the package")
set(CHORDFS_MOUNT_HELPER_DIR "" CACHE PATH "Where mount.fuse.chordfs goes; empty: into sbin below the prefix")
install(CODE "set(HELPER_DIR \"${CHORDFS_MOUNT_HELPER_DIR}\")
  set(BUILT \"${PROJECT_BINARY_DIR}/bin\")
  set(EMULATOR \"${CMAKE_CROSSCOMPILING_EMULATOR}\")
  set(DENY_WRITE_EXECUTE ${deny_write_execute})
  set(VERSION ${version})
  set(CONTACT ${CHORDFS_CONTACT})")
install(SCRIPT install.cmake)
install(SCRIPT man.cmake)

if(NOT CHORDFS_SYSTEM_LIBRARIES)
  # The folder does not exist in the build tree, so programs there, and copies of them, load the system's libraries. Unlike
  # DT_RPATH, DT_RUNPATH does not apply to what the system's libraries load in turn.
  if(TARGET chordfs-csi)
    # build-image.sh puts the driver beside the programs.
    list(APPEND programs chordfs-csi)
  endif()
  set_target_properties(${programs} PROPERTIES INSTALL_RPATH "$ORIGIN/../lib/chordfs" BUILD_WITH_INSTALL_RPATH ON)
  set_property(TARGET ${programs} APPEND PROPERTY LINK_OPTIONS LINKER:--enable-new-dtags)
  get_property(archives GLOBAL PROPERTY CHORDFS_ARCHIVES)
  install(CODE "set(ARCHIVES \"${archives}\")
    set(GCC_VERSION ${CHORDFS_GCC_VERSION})
    set(LIBSTDCXX \"${CHORDFS_LIBSTDCXX}\")
    set(STRIP \"${CMAKE_STRIP}\")
    set(SYSROOT \"${CMAKE_SYSROOT}\")
    set(MULTIARCH ${CMAKE_LIBRARY_ARCHITECTURE})")
  install(SCRIPT bundle.cmake)
endif()

# Writes the script NAME, which consists of the shared functions and CALL.
function(scriptlet name call)
  file(READ service/scriptlets.sh functions)
  file(WRITE ${CMAKE_CURRENT_BINARY_DIR}/${name} "#!/bin/sh\n${functions}\n${call}\n")
  file(CHMOD ${CMAKE_CURRENT_BINARY_DIR}/${name}
    PERMISSIONS OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
endfunction()
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS service/scriptlets.sh)
scriptlet(deb/postinst [[if [ "$1" = configure ]; then after_install "$2"; else exclude_from_updatedb; fi]])
scriptlet(deb/prerm [[if [ "$1" = remove ]; then before_removal; fi]])
scriptlet(deb/postrm after_removal)
# rpm passes the number of versions that will be installed afterwards.
scriptlet(rpm/post [[if [ "$1" -gt 1 ]; then after_install upgrade; else after_install ""; fi]])
scriptlet(rpm/preun [[if [ "$1" -eq 0 ]; then before_removal; fi]])
scriptlet(rpm/postun after_removal)

# Programs need a glibc at least as new as the one that they were linked with. A sysroot is of the same Debian release.
execute_process(COMMAND getconf GNU_LIBC_VERSION OUTPUT_VARIABLE glibc ERROR_QUIET)
string(REGEX MATCH "[0-9]+\\.[0-9]+" glibc "${glibc}")

set(CPACK_GENERATOR DEB)
set(CPACK_VERBATIM_VARIABLES ON)
set(CPACK_PROJECT_CONFIG_FILE ${CMAKE_CURRENT_SOURCE_DIR}/generator.cmake)
set(CPACK_PACKAGE_NAME chordfs)
set(CPACK_PACKAGE_VERSION ${version})
set(CPACK_PACKAGE_FILE_NAME chordfs-${version}-linux-${CMAKE_SYSTEM_PROCESSOR})
set(CPACK_PACKAGE_VENDOR ChordFS)
set(CPACK_PACKAGE_CONTACT "ChordFS <${CHORDFS_CONTACT}>")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "Distributed POSIX filesystem without a master")
set(description "Every machine runs a node; the nodes form a ring in which each file is kept on\n\
several of them. A mount shows the whole ring as a directory, and goes on while\nnodes come, leave and die.")
set(CPACK_STRIP_FILES ON)

set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_DESCRIPTION "${description}")
set(CPACK_DEBIAN_PACKAGE_SECTION admin)
# The control files get their modes here, because CPack's strict permissions would make `triggers` executable.
foreach(name conffiles triggers)
  configure_file(debian/${name} deb/${name} COPYONLY NO_SOURCE_PERMISSIONS)
endforeach()
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA conffiles triggers postinst prerm postrm)
list(TRANSFORM CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA PREPEND ${CMAKE_CURRENT_BINARY_DIR}/deb/)

set(CPACK_RPM_FILE_NAME RPM-DEFAULT)
set(CPACK_RPM_PACKAGE_DESCRIPTION "${description}")
set(CPACK_RPM_PACKAGE_LICENSE "Apache-2.0 AND LGPL-2.1-only AND (GPL-3.0-or-later WITH GCC-exception-3.1) AND MIT \
AND BSD-2-Clause AND BSD-3-Clause AND BSL-1.0 AND Zlib AND bzip2-1.0.6")
set(CPACK_RPM_PACKAGE_GROUP "System/Filesystems")
set(CPACK_RPM_POST_INSTALL_SCRIPT_FILE ${CMAKE_CURRENT_BINARY_DIR}/rpm/post)
set(CPACK_RPM_PRE_UNINSTALL_SCRIPT_FILE ${CMAKE_CURRENT_BINARY_DIR}/rpm/preun)
set(CPACK_RPM_POST_UNINSTALL_SCRIPT_FILE ${CMAKE_CURRENT_BINARY_DIR}/rpm/postun)
set(CPACK_RPM_USER_FILELIST "%config(noreplace) /etc/chordfs/node.toml")
set(CPACK_RPM_EXCLUDE_FROM_AUTO_FILELIST_ADDITION /usr/sbin /usr/lib/systemd /usr/lib/systemd/system /usr/share/man
  /usr/share/man/man1 /usr/share/bash-completion /usr/share/bash-completion/completions)
# The files are final, and build-id links of the bundled libraries could collide with those of other packages.
set(CPACK_RPM_SPEC_MORE_DEFINE "%define __os_install_post %{nil}\n%define _build_id_links none")

if(CHORDFS_SYSTEM_LIBRARIES)
  set(CPACK_DEBIAN_PACKAGE_DEPENDS fuse3)
  set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
  set(CPACK_RPM_PACKAGE_REQUIRES /usr/bin/fusermount3)
else()
  # Automatic dependencies would require the bundled libraries, and would offer them to other packages. Debian 13's libssl3t64
  # provides libssl3, and glibc itself depends on libgcc_s.
  set(CPACK_DEBIAN_PACKAGE_DEPENDS "libc6 (>= ${glibc}), libssl3 (>= 3.0.0), libsystemd0, fuse3")
  set(CPACK_RPM_PACKAGE_AUTOREQPROV no)
  set(CPACK_RPM_PACKAGE_REQUIRES
    "glibc >= ${glibc}, libssl.so.3()(64bit), libcrypto.so.3()(64bit), libsystemd.so.0()(64bit), /usr/bin/fusermount3")
endif()

# Tests install a test build's package once and throw it away, so it keeps the default, gzip, which is much faster.
if(version STREQUAL PROJECT_VERSION)
  set(CPACK_DEBIAN_COMPRESSION_TYPE xz)
  set(CPACK_RPM_COMPRESSION_TYPE xz)
  set(CPACK_THREADS 0)
endif()
include(CPack)
