/* A client connection of the classic protocol, with the JSON headers and signatures of Apache's
 * Java client. It ignores the requests that a server sends. */
#pragma once

#include "base/env.h"
#include "base/reader.h"

#define BENCH_REMOTING_FIELDS_MAX   16
#define BENCH_REMOTING_NUMBER_BYTES 24

/* The caller adds the fields in the order of their keys, because the signature needs that order. */
struct bench_remoting_request {
    int code;
    uint32_t opaque;
    bool is_one_way;
    struct bytes body;

    /* private */
    unsigned count;
    const char *keys[BENCH_REMOTING_FIELDS_MAX], *values[BENCH_REMOTING_FIELDS_MAX];
    char numbers[BENCH_REMOTING_FIELDS_MAX][BENCH_REMOTING_NUMBER_BYTES];
};

struct bench_remoting_answer {
    int code;
    uint32_t opaque;
    struct bytes header, body;
};

struct bench_remoting {
    struct env *env;      /* in: borrowed */
    struct hmac_key *key; /* in: borrowed */
    void (*on_open)(struct bench_remoting *link);
    void (*on_answer)(struct bench_remoting *link, const struct bench_remoting_answer *answer);
    void (*on_close)(struct bench_remoting *link, enum status reason); /* may free the link */

    /* private */
    struct env_req connect;
    struct env_stream *stream;
    struct conn *conn;
    uint8_t *input;
    size_t input_bytes, input_capacity;
    bool is_malformed;
};

void bench_remoting_open(struct bench_remoting *link, const struct env_address *address);
/* Precondition: on_open() was called, and on_close() was not. */
void bench_remoting_close(struct bench_remoting *link);
/* The key and the value are borrowed until the request is written. */
void bench_remoting_put_text(
    struct bench_remoting_request *request, const char *key, const char *value);
void bench_remoting_put_number(
    struct bench_remoting_request *request, const char *key, uint64_t value);
void bench_remoting_write(
    struct bench_remoting *link, const struct bench_remoting_request *request);
/* Returns the number after `key`, which ends with its colon or its opening quote, or -1. */
int64_t bench_remoting_number(struct bytes header, const char *key);
