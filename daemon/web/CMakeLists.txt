# The page becomes a string of the program.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS page.html)
file(READ page.html page)
file(CONFIGURE OUTPUT page_text.cc @ONLY CONTENT [=[
#include "daemon/web/page.h"

namespace chordfs {
const std::string_view kPage = R"page(@page@)page";
}  // namespace chordfs
]=])

chordfs_library(chordfs_web
  SOURCES metrics.cc page.cc quota_list.cc ring_json.cc web.cc web_request.cc web_server.cc ${CMAKE_CURRENT_BINARY_DIR}/page_text.cc
  DEPENDS chordfs_overview chordfs_rpc OpenSSL::Crypto PkgConfig::PROMETHEUS)
