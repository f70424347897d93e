# Prints and verifies what the roles keep on disk.
tide_library(tide_dump SOURCES dump_identity.c dump_journal.c dump_meta.c USES tide_storage tide_meta)
tide_program(tidedump SOURCES main.c USES tide_dump)
tide_test(tidedump_tests
    SOURCES tests/test_dump_journal.c ../../storage/tests/segment_store_fixture.c
    USES tide_dump tide_env_sim)
