# Backup and restore.
tide_library(tide_backup SOURCES *.c core/*.c USES tide_admin tide_seal tide_cold_layout tide_s3)
tide_test(backup_tests SOURCES tests/*.c core/tests/*.c USES tide_backup)
target_link_options(backup_tests PRIVATE
    -Wl,--wrap=admin_meta_look,--wrap=admin_meta_command,--wrap=admin_meta_call_node)
tide_fuzz(fuzz_backup SOURCES fuzz/fuzz_backup.c CORPUS fuzz/corpus_backup USES tide_backup)
