/* A voter's key file. What is read or written here is durable when `done` is told OK. */
#pragma once

#include "meta/security/seal.h"

struct seal_disk {
    struct env *env;                                          /* in, once */
    char path[ENV_PATH_BYTES_MAX - 8];                        /* in, once */
    void (*done)(struct seal_disk *disk, enum status status); /* in, once: never inside submit */
    struct seal_file file;                                    /* in for write, out of read */

    /* private */
    struct env_req req;
    struct env_file *handle;
    enum status status;
    bool is_writing;
    size_t size_bytes;
    uint8_t bytes[SEAL_FILE_BYTES_MAX + 1];
    char path_new[ENV_PATH_BYTES_MAX];
};

/* NOT_FOUND, CORRUPT, DENIED, IO. */
void seal_disk_read(struct seal_disk *disk);
/* By rename: a power cut leaves the old file or the new one. FULL, DENIED, NOT_FOUND, IO. */
void seal_disk_write(struct seal_disk *disk);
