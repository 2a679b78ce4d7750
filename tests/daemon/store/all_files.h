#pragma once
// all_files() lists every page of a Volume's files, and sorts the names.

#include <algorithm>
#include <string>
#include <vector>

#include "daemon/store/volume.h"

namespace chordfs {

template <class TestRuntime>
std::vector<std::string> all_files(TestRuntime& runtime, Volume& volume) {
  std::vector<std::string> names;
  FilePage page;
  do {
    page = *runtime.run(volume.list_files(page.next));
    names.insert(names.end(), page.names.begin(), page.names.end());
  } while (!page.next.empty());
  std::ranges::sort(names);
  return names;
}

}  // namespace chordfs
