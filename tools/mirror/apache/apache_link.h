/* A connection to one server of Apache RocketMQ, and the calls that are made on it. The link dials
 * when it has a call, signs each request, and ends every call with an answer or a problem. After a
 * failure it ends all its calls, and the next call dials again. */
#pragma once

#include "net/remoting/core/remoting_frame.h"
#include "net/address.h"
#include "tools/mirror/mirror_source.h"

/* The requests that the mirror makes. None of them changes the source. */
enum apache_request {
    APACHE_PULL = 11,
    APACHE_TOPICS = 21,
    APACHE_SETTINGS = 26,
    APACHE_RUNTIME = 28,
    APACHE_MAX_OFFSET = 30,
    APACHE_MIN_OFFSET = 31,
    APACHE_COMMITS = 43,
    APACHE_DELAY_OFFSETS = 45,
    APACHE_TIMER_PROGRESS = 60,
    APACHE_TIMER_COUNTS = 61,
    APACHE_BROKERS = 106,
    APACHE_GROUPS = 201,
    APACHE_TOPIC_BOUNDS = 202,
    APACHE_CONSUMERS = 203,
    APACHE_TOPIC_GROUPS = 300,
    APACHE_PRODUCERS = 328,
    APACHE_POP_MODES = 402,
};

/* What all links of one source share. */
struct apache_client {
    struct admin *admin;
    struct tls_context *tls; /* NULL: no TLS */
    char *tls_name;          /* NULL: the dialled host */
    char *access_key;        /* NULL: requests are not signed */
    struct hmac_key *secret;
    uint64_t timeout_ms;
    uint32_t conn_count; /* with those that are closing */
    bool is_closing;     /* the tool is woken when the last connection has closed */
};

/* Exactly one of `answer` and `problem` is set. Both are borrowed until the function returns. */
typedef void (*apache_call_cb)(
    void *context, const struct remoting_frame *answer, const struct mirror_problem *problem);

struct apache_call;

#define APACHE_TITLE_BYTES (NAME_BYTES_MAX + ADDRESS_TEXT_BYTES + 16)

struct apache_link {
    struct apache_client *client;
    struct bytes broker;            /* borrowed; its name, or empty for a name server */
    struct env_address address;     /* port 0: the broker has no master */
    char title[APACHE_TITLE_BYTES]; /* "broker a at 10.0.0.1:10911" */
    bool is_down;                   /* it has failed, and has not answered since */
    struct mirror_problem problem;  /* of its last failure */

    /* private */
    struct apache_wire *wire;
    struct apache_call *queued, *sent; /* a list, and a map by `opaque` */
    uint32_t busy_count;               /* sent calls that the server does not hold back */
    uint32_t last_opaque;
    uint64_t failed_ms;
    struct env_timer timer;
    bool is_timer_running;
};

void apache_link_init(struct apache_link *link, struct apache_client *client, struct bytes broker,
    const struct env_address *address);
/* Drops the link's calls without a callback. Its connection closes a moment later. */
void apache_link_deinit(struct apache_link *link);
/* Gives the link another address. Its calls fail. */
void apache_link_move(struct apache_link *link, const struct env_address *address);

/* Sends a request, to which it adds the credentials. The server may hold the request back for
 * `hold_ms`. `done` is called once, and never from inside this function. The result is valid until
 * then. */
struct apache_call *apache_link_call(struct apache_link *link, struct remoting_out *request,
    uint32_t hold_ms, apache_call_cb done, void *context);
/* The call's callback will not be called. */
void apache_link_cancel(struct apache_link *link, struct apache_call *call);
