# `cmake --install` runs this script. It copies the shared libraries that a system need not have into lib/chordfs, and installs
# the licence of every library that is bundled or compiled into the programs.
set(prefix "$ENV{DESTDIR}${CMAKE_INSTALL_PREFIX}")

# libgcc_s counts as a part of glibc, which loads it to unwind threads. A bundled copy would shadow the system's.
file(GET_RUNTIME_DEPENDENCIES RESOLVED_DEPENDENCIES_VAR bundled
  EXECUTABLES ${BUILT}/chordfs-node ${BUILT}/chordfs-mount ${BUILT}/chordfs
  PRE_EXCLUDE_REGEXES "^ld-linux" "^lib(c|m|dl|rt|pthread|gcc_s|ssl|crypto|systemd)\\.so")
foreach(library IN LISTS bundled)
  get_filename_component(name ${library} NAME)
  file(REAL_PATH ${library} file)
  file(INSTALL ${file} DESTINATION ${CMAKE_INSTALL_PREFIX}/lib/chordfs RENAME ${name}
    FILE_PERMISSIONS OWNER_READ OWNER_WRITE GROUP_READ WORLD_READ TYPE FILE)
endforeach()

# dpkg may know a file under /lib or under /usr/lib, so the patterns name only its last directory. Two libraries are headers.
set(patterns ${bundled} ${ARCHIVES} /usr/include/CLI/CLI.hpp /usr/include/toml++/toml.h)
list(TRANSFORM patterns REPLACE "^.*(/[^/]+/[^/]+)$" "*\\1")
execute_process(COMMAND dpkg-query --search ${patterns} OUTPUT_VARIABLE owners RESULT_VARIABLE failed)
if(failed AND DEFINED ENV{CHORDFS_PACKAGE})
  message(FATAL_ERROR " A library does not come from a Debian package, so its licence cannot be shipped")
elseif(failed)
  message(STATUS "No licence texts: a library does not come from a Debian package")
  return()
endif()
string(REGEX REPLACE ": [^\n]*\n" ";" owners "${owners}")
execute_process(COMMAND dpkg-query --show "--showformat=\${source:Package} \${source:Version} \${Package}\n" ${owners}
  OUTPUT_VARIABLE packages OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
string(REPLACE "\n" ";" packages "${packages}")

set(licences ${prefix}/share/doc/chordfs/licenses)
file(MAKE_DIRECTORY ${licences})
set(sources)
foreach(package IN LISTS packages)
  string(REPLACE " " ";" fields "${package}")
  list(POP_FRONT fields source source_version binary)
  file(COPY_FILE /usr/share/doc/${binary}/copyright ${licences}/${source}.txt)
  list(APPEND sources "  ${source}=${source_version}")
endforeach()
# Debian's copyright files refer to these texts, which other systems do not have.
foreach(name Apache-2.0 GPL-2 GPL-3 LGPL-2.1)
  file(COPY_FILE /usr/share/common-licenses/${name} ${licences}/${name}.txt)
endforeach()
list(REMOVE_DUPLICATES sources)
list(SORT sources)
list(JOIN sources "\n" SOURCES)
configure_file(${CMAKE_CURRENT_LIST_DIR}/licenses.txt.in ${licences}/README @ONLY)
