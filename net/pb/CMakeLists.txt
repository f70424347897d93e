# The schemas of the client port, as C by protoc-c: target tide_pb. Generated files are included as
# <apache/rocketmq/v2/service.pb-c.h>, and are not held to our warnings.
find_program(PROTOC_C protoc-c REQUIRED)
set(protos google/protobuf/timestamp google/protobuf/duration apache/rocketmq/v2/definition
    apache/rocketmq/v2/service apache/rocketmq/v2/admin)
set(out "${CMAKE_CURRENT_BINARY_DIR}/generated")
file(MAKE_DIRECTORY "${out}")
set(sources "")
set(inputs "")
foreach(proto IN LISTS protos)
    list(APPEND inputs "${CMAKE_CURRENT_SOURCE_DIR}/${proto}.proto")
    list(APPEND sources "${out}/${proto}.pb-c.c")
    list(APPEND headers "${out}/${proto}.pb-c.h")
endforeach()
add_custom_command(OUTPUT ${sources} ${headers}
    COMMAND ${PROTOC_C} -I "${CMAKE_CURRENT_SOURCE_DIR}" "--c_out=${out}" ${inputs}
    DEPENDS ${inputs} VERBATIM)
add_library(tide_pb STATIC ${sources})
target_include_directories(tide_pb SYSTEM PUBLIC "${out}")
target_compile_options(tide_pb PRIVATE -w -fvisibility=hidden -fno-omit-frame-pointer)
target_link_libraries(tide_pb PUBLIC PkgConfig::libprotobuf_c)
add_custom_target(tide_pb_headers DEPENDS ${headers})
add_dependencies(tide_pb tide_pb_headers)
