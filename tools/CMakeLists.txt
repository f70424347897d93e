foreach(tool admin mirror backup dev api tidectl tidedump tidebench provisioner)
    if(EXISTS "${CMAKE_CURRENT_SOURCE_DIR}/${tool}/CMakeLists.txt")
        add_subdirectory(${tool})
    endif()
endforeach()

# What a cluster needs to run, without tests and benchmarks: `ninja programs`.
add_custom_target(programs)
foreach(program tidemq-meta tidemq-storage tidemq-compute tidectl tidemq-provisioner)
    if(TARGET ${program})
        add_dependencies(programs ${program})
    endif()
endforeach()
