# One libFuzzer program for each C file here, linked with all of the shim under ASan and UBSan.
add_library(fuzzed STATIC ${SHIM_SOURCES} ${CMAKE_SOURCE_DIR}/frames.c)
set_source_files_properties(${CMAKE_SOURCE_DIR}/main.c PROPERTIES HEADER_FILE_ONLY ON)
add_dependencies(fuzzed numbers)
target_include_directories(fuzzed PUBLIC ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
target_compile_definitions(fuzzed PUBLIC _GNU_SOURCE)
target_compile_options(fuzzed PUBLIC
  -O1 -g -fsanitize=fuzzer-no-link,address,undefined -fno-sanitize-recover=all)
target_link_options(fuzzed PUBLIC -fsanitize=fuzzer,address,undefined)

file(GLOB TARGET_SOURCES CONFIGURE_DEPENDS *.c)
foreach(source ${TARGET_SOURCES})
  get_filename_component(name ${source} NAME_WE)
  add_executable(fuzz_${name} ${source})
  target_link_libraries(fuzz_${name} PRIVATE fuzzed)
endforeach()
