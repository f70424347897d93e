# A program of its own, so that the nodes need no libcurl.
tide_library(tide_provisioner SOURCES *.c core/*.c EXCEPT main.c USES tide_admin PkgConfig::libcurl)
tide_program(tidemq-provisioner SOURCES main.c USES tide_provisioner tide_program)
tide_test(provisioner_tests SOURCES tests/*.c USES tide_provisioner)
