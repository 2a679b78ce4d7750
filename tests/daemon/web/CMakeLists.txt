chordfs_test(web_test
  SOURCES metrics_test.cc page_test.cc ring_json_test.cc
  DEPENDS chordfs_web
  LABEL unit)
