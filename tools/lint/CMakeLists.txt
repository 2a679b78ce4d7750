# Checks over the source text: they need no build.
find_program(CHORDFS_PYTHON python3 REQUIRED)

add_test(NAME lint_includes COMMAND ${CHORDFS_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/check_includes.py ${PROJECT_SOURCE_DIR})
add_test(NAME lint_includes_self_test COMMAND ${CHORDFS_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/check_includes_test.py)
add_test(NAME lint_citations COMMAND ${CHORDFS_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/check_citations.py ${PROJECT_SOURCE_DIR})
add_test(NAME lint_citations_self_test COMMAND ${CHORDFS_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/check_citations_test.py)
add_test(NAME lint_awaits COMMAND ${CHORDFS_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/check_awaits.py ${PROJECT_SOURCE_DIR})
add_test(NAME lint_awaits_self_test COMMAND ${CHORDFS_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/check_awaits_test.py)
add_test(NAME lint_format COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/check_format.sh)
set_tests_properties(lint_includes lint_includes_self_test lint_citations lint_citations_self_test lint_awaits
  lint_awaits_self_test lint_format PROPERTIES LABELS lint)

foreach(linter shellcheck flake8 mypy)
  add_test(NAME lint_${linter} COMMAND ${CHORDFS_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/check_scripts.py ${linter})
  set_tests_properties(lint_${linter} PROPERTIES LABELS lint SKIP_RETURN_CODE 77)
endforeach()

# These checks need a build, for headers that are generated. Once is enough: not under sanitizers, too.
if(NOT CHORDFS_SANITIZE)
  set(tidy ${CHORDFS_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/check_tidy.py)
  add_test(NAME lint_tidy COMMAND nice -n 15 ${tidy} --recent ${PROJECT_BINARY_DIR})
  # The cost makes ctest start this long entry early, so that the run does not end with it alone.
  set_tests_properties(lint_tidy PROPERTIES LABELS lint SKIP_RETURN_CODE 77 TIMEOUT 5400 COST 120)
  add_test(NAME lint_tidy_all COMMAND ${tidy} ${PROJECT_BINARY_DIR})
  set_tests_properties(lint_tidy_all PROPERTIES LABELS tidy SKIP_RETURN_CODE 77 TIMEOUT 5400 PROCESSORS 2)
  # A build without unity finds the missing includes by itself.
  if(CMAKE_UNITY_BUILD)
    add_test(NAME lint_alone COMMAND ${CHORDFS_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/check_alone.py ${PROJECT_BINARY_DIR})
    set_tests_properties(lint_alone PROPERTIES LABELS includes TIMEOUT 5400 PROCESSORS 2)
  endif()
  add_test(NAME lint_alone_self_test COMMAND ${CHORDFS_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/check_alone_test.py)
  set_tests_properties(lint_alone_self_test PROPERTIES LABELS includes)
endif()

add_test(NAME lint_history_self_test COMMAND ${CHORDFS_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/history_test.py)
add_test(NAME lint_scripts_self_test COMMAND ${CHORDFS_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/check_scripts_test.py)
add_test(NAME lint_tidy_self_test COMMAND ${CHORDFS_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/check_tidy_test.py)
set_tests_properties(lint_history_self_test lint_scripts_self_test lint_tidy_self_test PROPERTIES LABELS lint)
