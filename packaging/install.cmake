# Runs at `cmake --install`, when the prefix is known: what names its own place, or lies outside /usr in a package.
# Nothing is written outside the prefix; below /usr, configuration is in /etc, as Debian has it.
set(root "$ENV{DESTDIR}")
if(CMAKE_INSTALL_PREFIX STREQUAL "/usr")
  set(ETC /etc/chordfs)
else()
  set(ETC ${CMAKE_INSTALL_PREFIX}/etc/chordfs)
endif()
set(BIN ${CMAKE_INSTALL_PREFIX}/bin)

message(STATUS "Installing: ${root}${ETC}/node.toml")
file(INSTALL ${CMAKE_CURRENT_LIST_DIR}/service/node.toml DESTINATION ${ETC})
# A unit names absolute paths, and an archive does not know where it will be unpacked.
if("$ENV{CHORDFS_PACKAGE}" MATCHES "^(DEB|RPM)?$")
  foreach(unit chordfs-node chordfs-ageing chordfs-mirror chordfs-volume-plugin)
    configure_file(${CMAKE_CURRENT_LIST_DIR}/service/${unit}.service.in
      "${root}${CMAKE_INSTALL_PREFIX}/lib/systemd/system/${unit}.service" @ONLY)
  endforeach()
  file(INSTALL ${CMAKE_CURRENT_LIST_DIR}/service/chordfs-ageing.timer DESTINATION ${CMAKE_INSTALL_PREFIX}/lib/systemd/system)
endif()

# mount(8) and umount(8) look for their helpers in /sbin, which is /usr/sbin, and nowhere else.
if(NOT HELPER_DIR)
  set(HELPER_DIR ${CMAKE_INSTALL_PREFIX}/sbin)
  if(NOT CMAKE_INSTALL_PREFIX STREQUAL "/usr")
    message(STATUS "For mount -t fuse.chordfs: ln -s ${BIN}/chordfs-mount /usr/sbin/mount.fuse.chordfs")
    message(STATUS "For umount: ln -s ${BIN}/chordfs-mount /usr/sbin/umount.fuse.chordfs")
  endif()
endif()
file(MAKE_DIRECTORY "${root}${HELPER_DIR}")
file(RELATIVE_PATH program ${HELPER_DIR} ${BIN}/chordfs-mount)
# The kernel lists every mount as fuse.chordfs, also after `mount -t chordfs`, so umount(8) needs one helper.
foreach(helper mount.chordfs mount.fuse.chordfs umount.fuse.chordfs)
  file(CREATE_LINK ${program} "${root}${HELPER_DIR}/${helper}" SYMBOLIC)
endforeach()

# What every Debian package has.
if("$ENV{CHORDFS_PACKAGE}" STREQUAL "DEB")
  set(doc "${root}/usr/share/doc/chordfs")
  file(MAKE_DIRECTORY ${doc})
  configure_file(${CMAKE_CURRENT_LIST_DIR}/debian/copyright ${doc}/copyright COPYONLY)
  configure_file(${CMAKE_CURRENT_LIST_DIR}/debian/changelog.in ${doc}/changelog @ONLY)
  configure_file(${CMAKE_CURRENT_LIST_DIR}/debian/lintian-overrides ${root}/usr/share/lintian/overrides/chordfs COPYONLY)
  execute_process(COMMAND gzip -9nf ${doc}/changelog COMMAND_ERROR_IS_FATAL ANY)
endif()
