/* Reads a bucket for a command that blocks. It has no way to write. A function that returns an int
 * returns an enum admin_code. */
#pragma once

#include "storage/s3/s3_client.h"
#include "tools/admin/admin.h"

struct bucket_reader {
    struct admin *admin; /* borrowed */
    const char *url;     /* borrowed */

    /* private */
    struct s3_client *client;
    struct s3_client_counts counts;
    struct s3_call call;
    bool is_done;
    uint8_t *out;
    size_t got_bytes;
    void (*visit)(void *context, const struct s3_object *object);
    void *context;
};

/* Precondition: the env has HTTP, and the settings are valid. They are borrowed. */
void bucket_reader_open(
    struct bucket_reader *reader, struct admin *admin, const struct bucket_settings *settings);
void bucket_reader_close(struct bucket_reader *reader);
/* `*size_bytes` is the size of the range, and then how much of it the object has. That is 0 for a
 * missing object. */
int bucket_reader_get(struct bucket_reader *reader, const char *key, uint64_t position,
    uint8_t *out, size_t *size_bytes);
/* Visits the keys that begin with `prefix`, in order. With `is_brief`, it reads only one page. */
int bucket_reader_list(struct bucket_reader *reader, const char *prefix, bool is_brief,
    void (*visit)(void *context, const struct s3_object *object), void *context);
