# The HTTP API of the console.
tide_library(tide_api SOURCES *.c USES tide_mirror)
tide_test(api_tests SOURCES tests/*.c USES tide_api)
tide_fuzz(fuzz_api_request SOURCES fuzz/fuzz_api_request.c CORPUS fuzz/corpus_api_request USES tide_api)
