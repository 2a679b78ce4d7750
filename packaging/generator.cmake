# cpack reads this file once for each kind of package. install.cmake runs in the same process, and learns the kind from it.
set(ENV{CHORDFS_PACKAGE} ${CPACK_GENERATOR})
if(CPACK_GENERATOR MATCHES "^(DEB|RPM)$")
  # These packages have files in /etc, outside the prefix.
  set(CPACK_SET_DESTDIR ON)
  set(CPACK_INSTALL_PREFIX /usr)
  set(CPACK_PACKAGE_RELOCATABLE OFF)
else()
  set(CPACK_SET_DESTDIR OFF)
endif()
