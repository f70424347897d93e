/* Typed calls to the metadata service: finds the leader (asks the addresses in turn, follows
 * NOT_LEADER's hint), repeats what is safe to repeat (the same command with the same request id)
 * until its deadline, keeps the Watch stream open. One per node or tool.
 *
 * Metadata nodes come and go. The client learns their addresses from the rows that it watches and
 * from hints, and drops those of removed nodes: it goes on when all that it began with are gone. */
#pragma once

#include "net/proto/meta_rpc.h"
#include "net/rpc/rpc_client.h"

#define META_CLIENT_ADDRESSES_MAX 8
#define META_CLIENT_PLACES_MAX    (2 * META_CLIENT_ADDRESSES_MAX) /* given and learned ones */
#define META_CLIENT_TEXT_BYTES    1024 /* of a list of them; it fits a setting */

struct meta_client;

/* "host:port[,host:port]" of the metadata nodes that there are now, for the next start. */
typedef void (*meta_client_addresses_cb)(void *context, const char *addresses);

struct meta_client_options {
    struct env *env;
    struct env_address addresses[META_CLIENT_ADDRESSES_MAX];
    uint32_t address_count;
    struct tls_context *tls;               /* borrowed */
    struct uuid cluster;                   /* zero: learned from the first answer (tools) */
    meta_client_addresses_cb on_addresses; /* whenever the watch shows others; may be NULL */
    void *addresses_context;
};

/* "host:port[,host:port]" into `options`. INVALID: not that, none, or too many. */
MUST_USE enum status meta_client_parse(const char *text, struct meta_client_options *options);

struct meta_client *meta_client_create(const struct meta_client_options *options);
void meta_client_close(struct meta_client *meta, void (*closed)(void *context), void *context);

/* For who knows better and does not watch: these are asked from now on. `count` > 0. */
void meta_client_set_addresses(
    struct meta_client *meta, const struct env_address *addresses, uint32_t count);

/* The connection to one metadata node, for a call that every voter has to get. NULL: this place is
 * not in use. `place` is below META_CLIENT_PLACES_MAX, and the result is valid for this turn. */
struct rpc_client *meta_client_place(const struct meta_client *meta, uint32_t place);
/* The node whose row has the address of that place; zero if the watch has shown none. */
struct uuid meta_client_place_node(const struct meta_client *meta, uint32_t place);

struct meta_client_call;
typedef void (*meta_client_cb)(struct meta_client_call *call);

struct meta_client_call {
    uint16_t method;             /* in: any but WATCH */
    struct meta_command command; /* in, for COMMAND; slices borrowed until done; request id is
                                  * filled in when it is zero */
    struct meta_renew renew;     /* in, for RENEW */
    struct bytes payload;        /* in, for SHARES and later ones; borrowed until done */
    uint64_t deadline_ns;        /* in */
    meta_client_cb done;         /* in */
    void *context;               /* in */
    enum status status;          /* out; UNCERTAIN class only if no attempt was answered */
    struct meta_answer answer;   /* out for COMMAND; slices valid until done returns */
    struct meta_renew_result renew_result;
    struct meta_status_result status_result;
    uint64_t barrier_index;
    struct bytes result; /* out for the same: not checked; valid until done returns */

    /* private */
    struct meta_client *meta;
    uint64_t begun_ns;
    struct rpc_call rpc;
    struct env_timer timer;
    struct meta_client_call *prev, *next;
    uint32_t target;
    uint32_t attempt_count;
    bool uncertain;
    bool waiting; /* no attempt is in flight: the timer begins the next */
};

void meta_client_call(struct meta_client *meta, struct meta_client_call *call);

struct meta_client_watch_handlers {
    /* A snapshot begins, or begins again before its end: rows that are not repeated until then are
     * gone. */
    void (*on_snapshot_begin)(void *context);
    void (*on_row)(const struct meta_row *row, void *context); /* slices borrowed until return */
    /* After the rows of one item: state as of `index`. is_snapshot: it was the snapshot's end. */
    void (*on_index)(uint64_t index, uint64_t time_ms, bool is_snapshot, void *context);
    void *context;
};

/* One per client; reconnects for ever (another voter when one fails); handlers borrowed. */
void meta_client_watch(
    struct meta_client *meta, const struct meta_client_watch_handlers *handlers, bool with_secrets);
/* Who is told, with the handlers' context, when this node is revoked (revoked.h). */
void meta_client_watch_revoked(
    struct meta_client *meta, void (*on_revoked)(struct bytes why, void *context));
/* The index that the watch has reached. */
uint64_t meta_client_watch_index(const struct meta_client *meta);
