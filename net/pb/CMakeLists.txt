# The schemas of the client port, as C by protoc-c: target tide_pb. Generated files are included as
# <apache/rocketmq/v2/service.pb-c.h>, and are not held to our warnings.
set(protos google/protobuf/timestamp google/protobuf/duration apache/rocketmq/v2/definition
    apache/rocketmq/v2/service apache/rocketmq/v2/admin grpc/health/v1/health
    grpc/reflection/v1/reflection tide/outline)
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
    # Before version 1.4, protoc-c begins the name of each struct and enum with an underscore.
    COMMAND sed -E -i "s/(struct|enum) +_/\\1 /" ${headers}
    DEPENDS ${inputs} VERBATIM)
# The same schemas as descriptors, for server reflection (net/grpc/grpc_schemas.c).
set(served ${inputs} "${CMAKE_CURRENT_SOURCE_DIR}/grpc/reflection/v1alpha/reflection.proto")
list(REMOVE_ITEM served "${CMAKE_CURRENT_SOURCE_DIR}/tide/outline.proto")
set(schemas "${out}/schemas.bin")
set(TIDE_SCHEMAS "${schemas}" PARENT_SCOPE)
add_custom_command(OUTPUT "${schemas}"
    COMMAND ${PROTOC_C} -I "${CMAKE_CURRENT_SOURCE_DIR}" --include_imports "--descriptor_set_out=${schemas}" ${served}
    DEPENDS ${served} VERBATIM)
add_library(tide_pb STATIC ${sources})
target_include_directories(tide_pb SYSTEM PUBLIC "${out}")
target_compile_options(tide_pb PRIVATE -w -fvisibility=hidden -fno-omit-frame-pointer)
target_link_libraries(tide_pb PUBLIC PkgConfig::libprotobuf_c)
add_custom_target(tide_pb_headers DEPENDS ${headers} "${schemas}")
add_dependencies(tide_pb tide_pb_headers)
