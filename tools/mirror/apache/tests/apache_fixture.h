/* A name server and two brokers that answer as Apache RocketMQ does, on loopback and in the test's
 * own loop. Every broker has the topic "orders" with two queues, and the topics of the group
 * "billing". The shapes of the answers were taken from versions 4.9 and 5.5. */
#pragma once

#include <criterion/criterion.h>

#include "net/conn.h"
#include "tools/mirror/apache/apache_cluster.h"

#define FIXTURE_CONNS_MAX 8

/* A message to be encoded as Apache stores it. */
struct fixture_message {
    const char *topic, *properties;
    struct bytes body;
    uint64_t offset;
    uint32_t sys_flag;
    bool has_long_topic, has_wrong_crc;
};

/* A queue that the broker's table of topics does not show. */
struct fixture_hidden {
    const char *topic;
    uint32_t queue;
    uint64_t min_offset, max_offset;
};

struct fixture_peer {
    struct fixture_server *server;
    struct conn *conn;
    uint8_t input[64 << 10];
    size_t input_bytes;
};

struct fixture_server {
    const char *name; /* of a broker */
    struct env_listener *listener;
    struct env_req closing;
    struct env_address address;
    struct fixture_peer peers[FIXTURE_CONNS_MAX];

    bool is_unlisted, is_mute, packs_tables;
    bool guards_retries; /* as version 5.5 does with access control */
    int32_t refused_request, refusal_code;
    const char *refusal, *broken_body; /* either replaces the answer to `refused_request` */
    const char *topics;                /* more members of the table of topics */

    const char *settings;                /* more lines of its configuration */
    const struct fixture_hidden *hidden; /* ends with an entry without a topic */
    uint64_t checkpoint_offset; /* of a POP checkpoint among the pulled messages; 0: none */

    /* All its other queues are alike. */
    uint64_t min_offset, max_offset;
    uint64_t missing_offset, damaged_offset, large_offset; /* 0: none; large from there on */
    uint32_t pull_limit;

    uint32_t pull_count, outside_pull_count;
    char signature[64]; /* of the last request for the bounds of a topic */
};

struct fixture {
    struct admin admin;
    struct fixture_server name_server, brokers[2];
    struct mirror_source *source;
    struct mirror_catalog catalog;
    struct mirror_problem problem;
};

extern struct fixture fixture;

void apache_fixture_setup(void);
void apache_fixture_teardown(void);
/* Opens the source. Its first name server is one that has stopped. */
void apache_fixture_open(const char *access_key, const char *secret_key);
bool apache_fixture_catalog(const struct mirror_selection *selection);
void apache_fixture_start(struct fixture_server *server);
void apache_fixture_stop(struct fixture_server *server);
void apache_fixture_encode(struct writer *out, const struct fixture_message *message);
