# What `cmake --install build` puts where, and the Debian package: `cpack --config build/CPackConfig.cmake -B build`.
include(GNUInstallDirs)
install(TARGETS chordfs-node chordfs-mount chordfs RUNTIME)
install(FILES completion/chordfs.bash DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions RENAME chordfs)
install(DIRECTORY monitoring DESTINATION ${CMAKE_INSTALL_DATADIR}/chordfs)
install(FILES ../tools/cli/KEEPING.md DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/chordfs)

set(CHORDFS_CONTACT "packages@chordfs.invalid" CACHE STRING "Mail address of who makes the package")
set(CHORDFS_MOUNT_HELPER_DIR "" CACHE PATH "Where mount.fuse.chordfs goes; empty: into sbin below the prefix")
install(CODE "set(HELPER_DIR \"${CHORDFS_MOUNT_HELPER_DIR}\")
  set(BUILT \"${PROJECT_BINARY_DIR}/bin\")
  set(VERSION ${PROJECT_VERSION})
  set(CONTACT ${CHORDFS_CONTACT})")
install(SCRIPT install.cmake)
install(SCRIPT man.cmake)

set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_NAME chordfs)
set(CPACK_PACKAGE_CONTACT "ChordFS <${CHORDFS_CONTACT}>")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "One POSIX filesystem out of several machines, without a master")
set(CPACK_DEBIAN_PACKAGE_DESCRIPTION "Every machine runs a node; the nodes form a ring in which each file is kept on\n\
several of them. A mount shows the whole ring as a directory, and goes on while\nnodes come, leave and die.")
set(CPACK_SET_DESTDIR ON)  # For /etc.
set(CPACK_INSTALL_PREFIX /usr)
set(CPACK_STRIP_FILES ON)
set(CPACK_DEBIAN_PACKAGE_SECTION admin)
set(CPACK_DEBIAN_PACKAGE_DEPENDS "fuse3, adduser")
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA ${CMAKE_CURRENT_SOURCE_DIR}/debian/conffiles
  ${CMAKE_CURRENT_SOURCE_DIR}/debian/postinst ${CMAKE_CURRENT_SOURCE_DIR}/debian/prerm
  ${CMAKE_CURRENT_SOURCE_DIR}/debian/postrm)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
include(CPack)
