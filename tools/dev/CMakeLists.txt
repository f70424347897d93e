# The supervisor of a local cluster.
tide_library(tide_dev SOURCES *.c USES tide_admin tide_seal)
tide_test(dev_tests SOURCES tests/*.c USES tide_dev)
