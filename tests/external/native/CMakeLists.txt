# C-level tests of the parts that decide on bytes, under ASan and UBSan.
# cmake -S native -B BUILD -DLABKIT_SANITIZE=ON && cmake --build BUILD && ctest --test-dir BUILD
foreach(subject wire log path)
  add_executable(test_${subject} test_${subject}.c
    ${CMAKE_SOURCE_DIR}/${subject}.c ${CMAKE_SOURCE_DIR}/lk.c)
  add_dependencies(test_${subject} numbers)
  target_include_directories(test_${subject} PRIVATE ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
  target_link_libraries(test_${subject} PRIVATE labkit_warnings)
  target_compile_options(test_${subject} PRIVATE
    -O1 -g -fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer)
  target_link_options(test_${subject} PRIVATE -fsanitize=address,undefined)
  add_test(NAME ${subject} COMMAND test_${subject})
endforeach()
