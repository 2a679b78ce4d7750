#pragma once
// run.py includes this in the files that it patches, and replaces each MUTANT with MUTANT_IS_ON("its name").
//   CHORDFS_MUTANTS          the names of the mutants that are on, with commas between them
//   CHORDFS_MUTANTS_REACHED  a directory that gets an entry for each of these whose MUTANT is evaluated
// Thread: any.

#include <sys/stat.h>

#include <cerrno>
#include <cstdlib>
#include <string>

namespace chordfs::mutants {

/// Returns true if the mutant is on.
inline bool reach(const std::string& name) {
  const char* names = std::getenv("CHORDFS_MUTANTS");
  if (names == nullptr || !("," + std::string(names) + ",").contains("," + name + ",")) return false;
  if (const char* reached = std::getenv("CHORDFS_MUTANTS_REACHED")) {
    const int error = errno;
    // mkdir needs no file descriptor, and some tests leave none.
    ::mkdir((std::string(reached) + "/" + name).c_str(), S_IRWXU);
    errno = error;
  }
  return true;
}

}  // namespace chordfs::mutants

#define MUTANT_IS_ON(name)                                     \
  ([] {                                                        \
    static const bool is_on = ::chordfs::mutants::reach(name); \
    return is_on;                                              \
  }())
