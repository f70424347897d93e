# What `cmake --install` puts where. A component is a Debian package: meta, storage, compute, tools.
include(GNUInstallDirs)
set(deploy "${CMAKE_SOURCE_DIR}/tools/deploy")

# The prefix may be given as late as `cmake --install --prefix`, so the unit is written then.
# Later code of the same component can use the variable `settings`.
function(tide_install_unit name component)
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
        file(READ \"${deploy}/systemd/${name}\" unit)
        string(REPLACE /usr/bin/tidemq \"\${prefix}/${CMAKE_INSTALL_BINDIR}/tidemq\" unit \"\${unit}\")
        string(REPLACE /usr/libexec/ \"\${prefix}/libexec/\" unit \"\${unit}\")
        string(REPLACE /etc/tidemq \"\${settings}\" unit \"\${unit}\")
        file(WRITE \"${CMAKE_BINARY_DIR}/${name}\" \"\${unit}\")
        file(INSTALL \"${CMAKE_BINARY_DIR}/${name}\" DESTINATION \"\${units}\"
            FILE_PERMISSIONS OWNER_READ OWNER_WRITE GROUP_READ WORLD_READ)" COMPONENT ${component})
endfunction()

foreach(role meta storage compute)
    install(TARGETS tidemq-${role} COMPONENT ${role})
    tide_install_unit(tidemq-${role}.service ${role})
    # Settings that an operator has edited stay.
    install(CODE "
        if(NOT EXISTS \"\$ENV{DESTDIR}\${settings}/${role}.conf\")
            file(INSTALL \"${deploy}/config/${role}.conf\" DESTINATION \"\${settings}\"
                FILE_PERMISSIONS OWNER_READ OWNER_WRITE GROUP_READ)
        endif()" COMPONENT ${role})
endforeach()

install(TARGETS tidectl tidedump tidebench COMPONENT tools)
if(TARGET tidemq-provisioner)
    install(TARGETS tidemq-provisioner COMPONENT tools)
endif()

# The unit of a mirror. It has no settings until an operator copies the example.
install(PROGRAMS "${deploy}/systemd/tidemq-mirror" DESTINATION libexec COMPONENT tools)
install(FILES "${deploy}/config/mirror.conf" DESTINATION ${CMAKE_INSTALL_DATADIR}/tidemq COMPONENT tools)
tide_install_unit(tidemq-mirror@.service tools)

install(FILES "${deploy}/prometheus/prometheus.yml" "${deploy}/prometheus/alerts.yml" "${deploy}/grafana/tidemq.json"
    DESTINATION ${CMAKE_INSTALL_DATADIR}/tidemq COMPONENT tools)
install(DIRECTORY docs/examples/testcontainers DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/tidemq-tools/manual/examples
    COMPONENT tools FILES_MATCHING PATTERN "*.java" PATTERN pom.xml PATTERN target EXCLUDE)
install(DIRECTORY docs/ DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/tidemq-tools/manual COMPONENT tools
    FILES_MATCHING PATTERN "*.md" PATTERN "*.svg" PATTERN examples EXCLUDE)

# tidectl writes its man pages and completion scripts itself, which a cross-built one can do only in an emulator.
# Debian's zsh looks in another folder below /usr than below any other prefix.
if(NOT CMAKE_CROSSCOMPILING OR CMAKE_CROSSCOMPILING_EMULATOR)
    install(CODE "
        set(tidectl ${CMAKE_CROSSCOMPILING_EMULATOR} \"${CMAKE_BINARY_DIR}/bin/tidectl\")
        set(share \"\$ENV{DESTDIR}\${CMAKE_INSTALL_PREFIX}/${CMAKE_INSTALL_DATADIR}\")
        set(bash bash-completion/completions/tidectl)
        set(fish fish/vendor_completions.d/tidectl.fish)
        set(zsh zsh/site-functions/_tidectl)
        if(CMAKE_INSTALL_PREFIX STREQUAL /usr)
            set(zsh zsh/vendor-completions/_tidectl)
        endif()
        foreach(shell bash fish zsh)
            get_filename_component(folder \"\${share}/\${\${shell}}\" DIRECTORY)
            file(MAKE_DIRECTORY \"\${folder}\")
            execute_process(COMMAND \${tidectl} completion \${shell}
                OUTPUT_FILE \"\${share}/\${\${shell}}\" COMMAND_ERROR_IS_FATAL ANY)
            file(CHMOD \"\${share}/\${\${shell}}\" PERMISSIONS OWNER_READ OWNER_WRITE GROUP_READ WORLD_READ)
        endforeach()
        file(MAKE_DIRECTORY \"\${share}/man/man1\")
        execute_process(COMMAND \${tidectl} dev man \"\${share}/man/man1\" COMMAND_ERROR_IS_FATAL ANY)
        " COMPONENT tools)
endif()
