# `cmake --install` runs this script. It copies the shared libraries that a system need not have into lib/chordfs, and installs
# the licence of every library that is bundled or compiled into the programs.
set(prefix "$ENV{DESTDIR}${CMAKE_INSTALL_PREFIX}")

# libgcc_s counts as a part of glibc, which loads it to unwind threads. A bundled copy would shadow the system's.
set(from_system "^(ld-linux|lib(c|m|dl|rt|pthread|gcc_s|ssl|crypto|systemd)\\.so)")
set(programs ${BUILT}/chordfs-node ${BUILT}/chordfs-mount ${BUILT}/chordfs)
set(dpkg_query dpkg-query)
if(SYSROOT)
  list(APPEND dpkg_query --admindir=${SYSROOT}/dpkg)
  # GET_RUNTIME_DEPENDENCIES would prefer the libraries that this machine's ldconfig knows.
  set(bundled)
  set(needed ${programs})
  while(needed)
    execute_process(COMMAND objdump --private-headers ${needed} OUTPUT_VARIABLE headers COMMAND_ERROR_IS_FATAL ANY)
    string(REGEX MATCHALL "NEEDED +[^\n]+" needed "${headers}")
    list(TRANSFORM needed REPLACE "NEEDED +" "")
    list(FILTER needed EXCLUDE REGEX "${from_system}")
    list(TRANSFORM needed PREPEND ${SYSROOT}/usr/lib/${MULTIARCH}/)
    list(REMOVE_DUPLICATES needed)
    list(REMOVE_ITEM needed ${bundled})
    list(APPEND bundled ${needed})
  endwhile()
else()
  file(GET_RUNTIME_DEPENDENCIES RESOLVED_DEPENDENCIES_VAR bundled EXECUTABLES ${programs} PRE_EXCLUDE_REGEXES "${from_system}")
endif()
# The C++ library must be the compiler's, although the loader may find Debian's first.
list(FILTER bundled EXCLUDE REGEX "/libstdc\\+\\+\\.so")
foreach(library IN LISTS bundled LIBSTDCXX)
  get_filename_component(name ${library} NAME)
  file(REAL_PATH ${library} file)
  file(INSTALL ${file} DESTINATION ${CMAKE_INSTALL_PREFIX}/lib/chordfs RENAME ${name}
    FILE_PERMISSIONS OWNER_READ OWNER_WRITE GROUP_READ WORLD_READ TYPE FILE)
endforeach()

# The compiler's C++ library may come with 20 MB of debug information, and with a run path. That path would lead out of the
# installation, perhaps into a directory in which anybody may put a library.
file(RPATH_REMOVE FILE ${prefix}/lib/chordfs/libstdc++.so.6)
execute_process(COMMAND ${STRIP} --strip-unneeded ${prefix}/lib/chordfs/libstdc++.so.6 COMMAND_ERROR_IS_FATAL ANY)

# dpkg may know a file under /lib or under /usr/lib, so the patterns name only its last directory. Two libraries are headers.
set(patterns ${bundled} ${ARCHIVES} /usr/include/CLI/CLI.hpp /usr/include/toml++/toml.h)
list(TRANSFORM patterns REPLACE "^.*(/[^/]+/[^/]+)$" "*\\1")
execute_process(COMMAND ${dpkg_query} --search ${patterns} OUTPUT_VARIABLE owners RESULT_VARIABLE failed)
if(failed AND DEFINED ENV{CHORDFS_PACKAGE})
  message(FATAL_ERROR " A library does not come from a Debian package, so its licence cannot be shipped")
elseif(failed)
  message(STATUS "No licence texts: a library does not come from a Debian package")
  return()
endif()
string(REGEX REPLACE ": [^\n]*\n" ";" owners "${owners}")
execute_process(COMMAND ${dpkg_query} --show "--showformat=\${source:Package} \${source:Version} \${Package}\n" ${owners}
  OUTPUT_VARIABLE packages OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
string(REPLACE "\n" ";" packages "${packages}")

set(licences ${prefix}/share/doc/chordfs/licenses)
file(MAKE_DIRECTORY ${licences})
set(sources)
foreach(package IN LISTS packages)
  string(REPLACE " " ";" fields "${package}")
  list(POP_FRONT fields source source_version binary)
  file(COPY_FILE ${SYSROOT}/usr/share/doc/${binary}/copyright ${licences}/${source}.txt)
  list(APPEND sources "  ${source}=${source_version}")
endforeach()
# Every version of GCC has the same licence, whose text Debian's own C++ library brings.
file(COPY_FILE ${SYSROOT}/usr/share/doc/libstdc++6/copyright ${licences}/gcc.txt)
# Debian's copyright files refer to these texts, which other systems do not have.
foreach(name Apache-2.0 GPL-2 GPL-3 LGPL-2.1)
  file(COPY_FILE /usr/share/common-licenses/${name} ${licences}/${name}.txt)
endforeach()
list(REMOVE_DUPLICATES sources)
list(SORT sources)
list(JOIN sources "\n" SOURCES)
configure_file(${CMAKE_CURRENT_LIST_DIR}/licenses.txt.in ${licences}/README @ONLY)
