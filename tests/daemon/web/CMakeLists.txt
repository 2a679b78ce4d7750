chordfs_test(web_test
  SOURCES metrics_test.cc page_test.cc ring_json_test.cc web_request_test.cc web_server_test.cc
  DEPENDS chordfs_web
  LABEL unit)
