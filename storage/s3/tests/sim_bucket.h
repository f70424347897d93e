/* A simulated S3 bucket, which serves base/env_http.h for any number of simulated nodes. It checks
 * each request's signature, region and date. Its objects survive the crashes of nodes, and equal
 * seeds give equal runs.
 *
 * All keys here include the URL's prefix. A PUT that gives an existing key other bytes than its
 * previous PUT fails an assertion, unless the key is [PREFIX/]owner or is under [PREFIX/]probe/. */
#pragma once

#include "base/env_sim/env_sim.h"
#include "net/proto/bucket.h"

#define SIM_BUCKET_HOST "s3.test"
#define SIM_BUCKET_NAME "cold"
#define SIM_BUCKET_URL  "http://" SIM_BUCKET_HOST "/" SIM_BUCKET_NAME
/* The text of a credentials file that a new bucket accepts. */
#define SIM_BUCKET_CREDENTIALS                                                                     \
    "[default]\naws_access_key_id = sim\naws_secret_access_key = sim-secret\n"
/* The same with a process, which prints the credentials that the bucket accepts. */
#define SIM_BUCKET_PROCESS "[default]\ncredential_process = /issue --role 'the queue'\n"

/* Zero switches a fault off. */
struct sim_bucket_faults {
    bool is_down;
    bool is_refusing; /* AccessDenied */
    bool ignores_range;
    bool process_fails, process_hangs; /* the credential process */
    uint32_t slow_ms; /* added to each request; from ENV_HTTP_STALL_MS on, the response is lost */
    uint32_t page_objects_max;

    /* The rest are chances in a thousand requests. */
    uint32_t throttle;
    uint32_t spurious_404; /* NoSuchKey for the GET of an object that exists */
    uint32_t foreign_404;  /* a proxy's error page */
    uint32_t error_in_200;
    uint32_t lost_response; /* after the request has taken effect */
    uint32_t cut_transfer;  /* half of the response's body arrives, with or without an error */
    uint32_t empty_page;
};

/* A listing shows neither of the first two kinds of damage. */
enum sim_bucket_state {
    SIM_BUCKET_INTACT,
    SIM_BUCKET_ROTTEN,
    SIM_BUCKET_UNREADABLE,
    SIM_BUCKET_ARCHIVED
};

struct sim_bucket_object {
    char *key;
    uint8_t *data;
    size_t size_bytes;
    uint64_t put_hash; /* of the bytes before any damage */
    uint32_t etag;
    enum sim_bucket_state state;
};

enum sim_bucket_event { SIM_BUCKET_PUT, SIM_BUCKET_DELETE };
/* Runs after a node has stored an object, and before a node deletes one that exists. It must not
 * add or remove objects. */
typedef void (*sim_bucket_observer)(void *context, struct env *env, enum sim_bucket_event event,
    const struct sim_bucket_object *object);

struct sim_bucket;

/* `wall_ms` is the true time at this moment. In a new world, that is the option wall_start_ms. */
struct sim_bucket *sim_bucket_create(struct env_sim_world *world, uint64_t seed, uint64_t wall_ms);
void sim_bucket_destroy(struct sim_bucket *bucket);
/* Sets env->http and env->command. Call it after each start of a node. */
void sim_bucket_attach(struct sim_bucket *bucket, struct env *env);
/* Returns valid settings without a prefix. The caller writes the file to each node's disk. */
struct bucket_settings sim_bucket_settings(const char *credentials_file);
/* From now on, accepts only the default profile of a credentials file with this text. */
void sim_bucket_set_credentials(struct sim_bucket *bucket, const char *text);
/* Returns the faults, which the caller may change at any time. */
struct sim_bucket_faults *sim_bucket_faults(struct sim_bucket *bucket);
void sim_bucket_observe(struct sim_bucket *bucket, sim_bucket_observer observer, void *context);

/* Direct access, without faults and without the observer. Objects are in the order of their keys,
 * and a pointer to one is valid until the next put or delete. */
uint32_t sim_bucket_count(const struct sim_bucket *bucket);
const struct sim_bucket_object *sim_bucket_at(const struct sim_bucket *bucket, uint32_t index);
/* Returns NULL if there is no such object. */
const struct sim_bucket_object *sim_bucket_find(const struct sim_bucket *bucket, const char *key);
void sim_bucket_put(struct sim_bucket *bucket, const char *key, struct bytes data);
/* These need an existing object. */
void sim_bucket_spoil(struct sim_bucket *bucket, const char *key, enum sim_bucket_state state);
void sim_bucket_truncate(struct sim_bucket *bucket, const char *key, size_t size_bytes);
void sim_bucket_change(struct sim_bucket *bucket, const char *key, size_t position); /* one byte */
void sim_bucket_delete(struct sim_bucket *bucket, const char *key);
