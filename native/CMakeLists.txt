cmake_minimum_required(VERSION 3.20)
project(labkit_native LANGUAGES NONE)

# The course is installed with the package (labkit/records/course/course_location.py finds it).
if(SKBUILD AND NOT SKBUILD_STATE STREQUAL "editable")
  install(DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR}/../notebooks ${CMAKE_CURRENT_SOURCE_DIR}/../exercises
          DESTINATION labkit/records/course/builtin
          PATTERN __pycache__ EXCLUDE PATTERN .ipynb_checkpoints EXCLUDE)
  install(FILES ${CMAKE_CURRENT_SOURCE_DIR}/../course.toml DESTINATION labkit/records/course/builtin)
  # Messages refer to the manual's pages (labkit/base/manual.py).
  install(DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR}/../docs DESTINATION labkit
          FILES_MATCHING PATTERN "*.md" PATTERN "*.png" PATTERN site EXCLUDE PATTERN __pycache__ EXCLUDE)
  # `labkit source` and the views show the core's functions (labkit/views/source).
  file(GLOB SHOWN_SOURCES ${CMAKE_CURRENT_SOURCE_DIR}/*.c ${CMAKE_CURRENT_SOURCE_DIR}/*.h)
  install(FILES ${SHOWN_SOURCES} DESTINATION labkit/native)
endif()

# Jupyter enables labkit's server extension through this file (labkit/jupyter/server).
if(SKBUILD_DATA_DIR)
  install(FILES ${CMAKE_CURRENT_SOURCE_DIR}/../labkit/jupyter/server/server_config.json
          DESTINATION ${SKBUILD_DATA_DIR}/etc/jupyter/jupyter_server_config.d RENAME labkit.json)
  # JupyterLab takes the defaults of its settings from here, also under a hub.
  install(FILES ${CMAKE_CURRENT_SOURCE_DIR}/../labkit/jupyter/server/default_settings.json
          DESTINATION ${SKBUILD_DATA_DIR}/etc/jupyter/labconfig/default_setting_overrides.d
          RENAME labkit.json)
  # IPython runs this in each new kernel, so that a lesson's cell finds its directory after a restart.
  install(FILES ${CMAKE_CURRENT_SOURCE_DIR}/../labkit/jupyter/magics/_ipython_startup.py
          DESTINATION ${SKBUILD_DATA_DIR}/etc/ipython/startup RENAME 50-labkit.py)
  # JupyterLab and Notebook load prebuilt front-end extensions from this directory.
  install(DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR}/../labkit/jupyter/labextension/
          DESTINATION ${SKBUILD_DATA_DIR}/share/jupyter/labextensions/labkit)
endif()

# Containers need Linux. Elsewhere labkit is only a client of another engine, and needs no compiler.
if(NOT CMAKE_SYSTEM_NAME STREQUAL "Linux")
  return()
endif()
enable_language(C)

# Two things are built from one set of sources: the cffi module labkit.host.isolation._core, which
# runs inside the daemon, and labkit-shim, a static program that runs beside every container.

option(LABKIT_SANITIZE "Build the C test programs under ASan and UBSan, and nothing else" OFF)
option(LABKIT_FUZZ "Build the fuzz targets, which need clang, and nothing else" OFF)

# This is off by default: a newer compiler's new warning must not stop an installation.
option(LABKIT_WERROR "Treat warnings as errors" ${LABKIT_SANITIZE})

set(CMAKE_C_STANDARD 11)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS ON)
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release)
endif()
find_package(Python 3.11 REQUIRED COMPONENTS Interpreter)

add_library(labkit_warnings INTERFACE)
target_compile_options(labkit_warnings INTERFACE
  -Wall -Wextra -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wvla -Wformat=2
  -fno-common -fstack-protector-strong -fvisibility=hidden)
if(LABKIT_WERROR)
  target_compile_options(labkit_warnings INTERFACE -Werror)
endif()
target_compile_definitions(labkit_warnings INTERFACE _GNU_SOURCE)

# The constants of the messages between Python and C are generated from one Python file.
set(NUMBERS ${CMAKE_CURRENT_BINARY_DIR}/numbers.h)
set(NUMBERS_SOURCE ${CMAKE_CURRENT_SOURCE_DIR}/../labkit/host/isolation/wirenumbers.py)
add_custom_command(
  OUTPUT ${NUMBERS}
  COMMAND ${Python_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/make_numbers.py
          ${NUMBERS_SOURCE} ${NUMBERS}
  DEPENDS make_numbers.py ${NUMBERS_SOURCE}
  VERBATIM)
add_custom_target(numbers DEPENDS ${NUMBERS})

file(GLOB SHIM_SOURCES CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.c)
list(FILTER SHIM_SOURCES EXCLUDE REGEX "/(spawn|frames|hello|pause|userns)\\.c$")
set(CORE_SOURCES spawn.c frames.c)

if(LABKIT_FUZZ)
  add_subdirectory(${CMAKE_CURRENT_SOURCE_DIR}/../tests/external/native/fuzz ${CMAKE_CURRENT_BINARY_DIR}/fuzz)
  return()
endif()
if(LABKIT_SANITIZE)
  enable_testing()
  add_subdirectory(${CMAKE_CURRENT_SOURCE_DIR}/../tests/external/native ${CMAKE_CURRENT_BINARY_DIR}/tests)
  return()
endif()

include(CheckCSourceCompiles)
set(CMAKE_REQUIRED_LINK_OPTIONS -static)
check_c_source_compiles("int main(void) { return 0; }" LABKIT_LINKS_STATICALLY)
unset(CMAKE_REQUIRED_LINK_OPTIONS)
if(NOT LABKIT_LINKS_STATICALLY)
  unset(LABKIT_LINKS_STATICALLY CACHE)  # so that the next attempt checks again
  message(FATAL_ERROR "Cannot build labkit-shim: ${CMAKE_C_COMPILER} cannot link static programs. "
                      "Install the static C library (`make packages` names its package).")
endif()

include(CheckSymbolExists)
check_symbol_exists(MOUNT_ATTR_NOSYMFOLLOW linux/mount.h LABKIT_HAS_KERNEL_HEADERS)
if(NOT LABKIT_HAS_KERNEL_HEADERS)
  unset(LABKIT_HAS_KERNEL_HEADERS CACHE)
  message(FATAL_ERROR "Cannot build labkit-shim: ${CMAKE_C_COMPILER} lacks the headers of Linux "
                      "5.14 or newer. Set CC to a compiler that has them, or install a wheel.")
endif()

add_executable(labkit-shim ${SHIM_SOURCES})
add_dependencies(labkit-shim numbers)
target_include_directories(labkit-shim PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(labkit-shim PRIVATE labkit_warnings)
target_compile_options(labkit-shim PRIVATE -Os -ffunction-sections -fdata-sections)
# These files handle all container output, so they are optimized for speed, the rest for size.
set_source_files_properties(log.c streams.c PROPERTIES COMPILE_OPTIONS -O2)
target_link_options(labkit-shim PRIVATE -static -s -Wl,--gc-sections -Wl,-z,noexecstack)
# These applets are linked into the same binary; each is skipped if its source is absent.
foreach(applet anchor box oci)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${applet}.c)
    string(TOUPPER ${applet} upper)
    target_compile_definitions(labkit-shim PRIVATE LABKIT_HAVE_${upper})
  endif()
endforeach()

# The only programs in two images, the hello-world stand-in and the pod sandbox, and the program
# that creates user namespaces.
foreach(program hello pause userns)
  add_executable(labkit-${program} ${program}.c)
  target_link_libraries(labkit-${program} PRIVATE labkit_warnings)
  target_compile_options(labkit-${program} PRIVATE -Os)
  target_link_options(labkit-${program} PRIVATE -static -s)
endforeach()

find_package(Python 3.11 REQUIRED COMPONENTS Interpreter Development.Module
             ${SKBUILD_SABI_COMPONENT})
set(CFFI_SOURCE ${CMAKE_CURRENT_BINARY_DIR}/_core.c)
add_custom_command(
  OUTPUT ${CFFI_SOURCE}
  COMMAND ${Python_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/make_core.py
          ${CMAKE_CURRENT_SOURCE_DIR}/core.h ${CFFI_SOURCE}
  DEPENDS make_core.py core.h
  VERBATIM)
add_library(labkit_core STATIC ${CORE_SOURCES})
set_target_properties(labkit_core PROPERTIES POSITION_INDEPENDENT_CODE ON)
target_include_directories(labkit_core PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(labkit_core PRIVATE labkit_warnings)
if(SKBUILD_SABI_VERSION)
  python_add_library(_core MODULE WITH_SOABI USE_SABI ${SKBUILD_SABI_VERSION} ${CFFI_SOURCE})
else()
  python_add_library(_core MODULE WITH_SOABI ${CFFI_SOURCE})
endif()
target_include_directories(_core PRIVATE ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(_core PRIVATE labkit_core)

install(TARGETS _core DESTINATION labkit/host/isolation)
install(TARGETS labkit-shim labkit-hello labkit-pause labkit-userns
        DESTINATION labkit/host/isolation/bin)
