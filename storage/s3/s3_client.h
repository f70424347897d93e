/* A client for the four S3 calls that cold segments need. It signs each request, reads the
 * credentials file again when they rotate, and retries temporary failures until the timeout. */
#pragma once

#include "base/env.h"
#include "net/proto/bucket.h"

#define S3_KEY_BYTES 200u /* with the terminator */

enum s3_method { S3_GET, S3_PUT, S3_DELETE, S3_LIST };

struct s3_object {
    char key[S3_KEY_BYTES];
    uint64_t size_bytes;
    uint32_t etag_crc;
    bool is_archived; /* Its storage class needs a restore before a read. */
};

/* The days after which the server deletes or archives an object; 0: no such rule is known. */
struct s3_rules {
    uint32_t expiry_days, archive_days;
};

/* All keys are relative to the URL's prefix. */
struct s3_call {
    enum s3_method method;    /* in */
    char key[S3_KEY_BYTES];   /* in; LIST: the beginning of the wanted keys */
    char after[S3_KEY_BYTES]; /* in, LIST: only later keys are wanted; may be empty */
    struct bytes body;        /* in, PUT: borrowed until done() */
    uint64_t position;        /* in, GET */
    uint32_t size_bytes;      /* in, GET: of the range; at least 1 */
    uint64_t timeout_ms;      /* in: for all attempts together */
    uint32_t attempts_max;    /* in; 0: only the timeout limits the retries */
    /* in, PUT: the limit on the upload rate does not delay this call. Its bytes still count. */
    bool is_urgent;
    /* in, GET: reads the bucket's lifecycle rules instead of an object. A refusal means none. */
    bool is_lifecycle;
    /* in: never called inside submit. It may free the call or submit it again. */
    void (*done)(struct s3_call *call);

    /* out: OK, also for the DELETE of a missing object. NOT_FOUND: the bucket itself has answered a
     * GET with NoSuchKey. CANCELLED: the client is closing. UNAVAILABLE: see `outcome`. */
    enum status status;
    struct bucket_outcome outcome;
    /* The following results are valid until done() returns. */
    struct bytes data; /* out, GET: shorter than the range, or empty, only where the object ends */
    const struct s3_object *objects; /* out, LIST: ascending, without keys that are too long */
    uint32_t object_count;
    bool has_more;    /* out, LIST: later keys may exist. Then object_count is not 0 */
    int64_t ahead_ms; /* out: how far this node's clock is ahead of the server's; 0 if unknown */
    struct s3_rules
        rules; /* out: for the prefix, or as the response announces them for the object */
};

struct s3_client_counts {
    uint64_t requests[S3_LIST + 1]; /* attempts, by method */
    uint64_t failed_count;          /* of those */
    uint64_t sent_bytes, received_bytes;
};

struct s3_client;

/* Starts no thread and no timer before the first call. `counts` is borrowed. */
struct s3_client *s3_client_create(struct env *env, struct s3_client_counts *counts);
/* Copies valid settings. They apply from each call's next attempt on. */
void s3_client_configure(struct s3_client *client, const struct bucket_settings *settings);
/* Precondition: the client is configured, and is not closing. */
void s3_client_submit(struct s3_client *client, struct s3_call *call);
/* Ends all calls promptly with CANCELLED, frees the client and calls `closed`. None of that happens
 * inside this function, which may be called from a call's done(). */
void s3_client_close(struct s3_client *client, void (*closed)(void *context), void *context);
