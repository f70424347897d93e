# What `cmake --install` puts where. A component is a Debian package: meta, storage, compute, tools.
include(GNUInstallDirs)
set(deploy "${CMAKE_SOURCE_DIR}/tools/deploy")

foreach(role meta storage compute)
    install(TARGETS tidemq-${role} COMPONENT ${role})
    # The prefix may be given as late as `cmake --install --prefix`, so the unit is written then.
    # Settings that an operator has edited stay.
    install(CODE "
        set(prefix \"\${CMAKE_INSTALL_PREFIX}\")
        set(units \"\${prefix}/lib/systemd/system\")
        set(settings \"\${prefix}/etc/tidemq\")
        if(prefix STREQUAL /usr)
            set(units /lib/systemd/system)
        endif()
        if(prefix MATCHES \"^/usr(/local)?/?$\")
            set(settings /etc/tidemq)
        endif()
        file(READ \"${deploy}/systemd/tidemq-${role}.service\" unit)
        string(REPLACE /usr/bin/tidemq \"\${prefix}/${CMAKE_INSTALL_BINDIR}/tidemq\" unit \"\${unit}\")
        string(REPLACE /etc/tidemq \"\${settings}\" unit \"\${unit}\")
        file(WRITE \"${CMAKE_BINARY_DIR}/tidemq-${role}.service\" \"\${unit}\")
        file(INSTALL \"${CMAKE_BINARY_DIR}/tidemq-${role}.service\" DESTINATION \"\${units}\"
            FILE_PERMISSIONS OWNER_READ OWNER_WRITE GROUP_READ WORLD_READ)
        if(NOT EXISTS \"\$ENV{DESTDIR}\${settings}/${role}.conf\")
            file(INSTALL \"${deploy}/config/${role}.conf\" DESTINATION \"\${settings}\"
                FILE_PERMISSIONS OWNER_READ OWNER_WRITE GROUP_READ)
        endif()" COMPONENT ${role})
endforeach()

install(TARGETS tidectl tidedump tidebench COMPONENT tools)
if(TARGET tidemq-provisioner)
    install(TARGETS tidemq-provisioner COMPONENT tools)
endif()
install(DIRECTORY docs/ DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/tidemq-tools/manual COMPONENT tools
    FILES_MATCHING PATTERN "*.md" PATTERN "*.svg" PATTERN examples EXCLUDE)
