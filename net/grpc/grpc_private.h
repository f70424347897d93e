/* What the files of the gRPC server share: grpc_server.c (connections), grpc_call.c (calls) and
 * grpc_admit.c (their memory). *
 * A call's object lives from its request headers until its stream's end was delivered; the handler
 * is told the end earlier when the deadline passes, and then only the wire is waited for. */
#pragma once

#include "base/fair_share.h"
#include "net/grpc/grpc.h"
#include "net/grpc/grpc_metadata.h"
#include "net/grpc/grpc_packer.h"
#include "net/grpc/grpc_server.h"
#include "net/grpc/h2.h"

#define GRPC_BACKLOG_BYTES MIB(4)      /* above it no call of the session is writable */
#define GRPC_NARROW_NS     1000000000u /* windows stay narrow so long after a wait */

/* The object behind a struct grpc_call. */
struct grpc_call_state {
    struct grpc_call call;
    struct grpc_call_state *prev, *next; /* of the session, or spare */
    struct grpc_call_state *waiting_prev, *waiting_next;
    struct grpc_call_state *unfinished_prev, *unfinished_next; /* of the server */
    struct h2_stream *stream;
    struct arena arena;
    struct grpc_reader reader;
    struct env_timer deadline;
    struct grpc_metadata *metadata; /* a reference */
    struct bytes message;           /* UNARY, SERVER_STREAM: the one */
    uint8_t *owned;                 /* what `message` may point into, if not into the arena */
    size_t header_bytes;
    uint64_t counted_group; /* whose account has `counted_bytes` */
    size_t charged_bytes;   /* of the session's budget */
    size_t coming_bytes;    /* of these, while its message is not whole and has its turn */
    size_t counted_bytes;   /* of the server's: while it is not whole */
    size_t hold_bytes;      /* of the server's: the handler has it */
    size_t answered_bytes;  /* of the server's: it is answered and not over */
    size_t unread_bytes;    /* kept, their credit not given back */
    enum status end_reason; /* OK: what the stream says */
    bool is_gzip;
    bool is_last;    /* nothing follows what is read now */
    bool is_passing; /* `message` stands in what is read now */
    bool has_message;
    bool is_dispatched; /* the handler knows the call */
    bool is_headed;     /* response headers are on their way */
    bool is_finished;   /* by the handler or by us */
    bool is_told;       /* on_end was called */
    bool is_waiting;    /* until the session may hold it */
    bool is_unfinished;
    bool is_drain_wanted;
};

/* Whether admitted messages move, while others wait for them. */
struct grpc_turn {
    struct env_timer timer;
    size_t came_bytes;
    uint32_t ping_count;
    bool has_moved; /* any admitted message, also one whose turn has lapsed */
};

struct grpc_session {
    struct grpc_server *server; /* borrowed */
    struct env *env;            /* borrowed */
    struct grpc_session *prev, *next;
    struct conn *conn; /* NULL: gone */
    struct h2 *h2;
    uint64_t number;
    uint64_t read_group;
    bool is_refused; /* see grpc_call_mark_refused() */
    void (*closed)(void *context);
    void *closed_context;
    struct grpc_call_state *calls, *waiting;
    struct grpc_metadata *metadata; /* of its newest call */
    struct grpc_arrival *arrivals;  /* by ping; those of the next one last */
    uint64_t ping;                  /* the newest that was sent */
    uint32_t call_count;
    size_t held_bytes;        /* charged to calls */
    size_t coming_bytes;      /* of these, for messages that are not whole */
    size_t waiting_bytes;     /* unread, of those that wait */
    uint64_t waited_ns;       /* when the last one began to */
    size_t backlog_bytes;     /* as of the last flush */
    size_t answered_bytes;    /* of its calls that are answered and not over */
    size_t untaken_bytes;     /* the same as of the last flush: what the server counts */
    bool is_cut;              /* its answered calls are not counted any more */
    uint64_t taken_bytes;     /* given to conn so far */
    uint64_t delivered_bytes; /* of these, what had left at the last look */
    uint64_t looked_ns;
    uint64_t idle_since_ns;
    uint64_t idle_ms;     /* it gets a GOAWAY after so long without a call */
    uint64_t armed_at_ns; /* the timer's; UINT64_MAX: not armed */
    struct env_timer timer;
    struct grpc_turn turn;
    struct env_req flush_req;
    bool is_flush_due; /* flush_req is in flight */
    bool is_feeding;
    bool is_above; /* GRPC_BACKLOG_BYTES */
    bool is_closing;
    bool is_secure, is_loopback;
    bool has_had_request;
    char peer[ENV_HOST_BYTES_MAX + 16];
};

struct grpc_server {
    struct grpc_server_options options;
    struct mem *mem;     /* borrowed */
    struct bytes *paths; /* of the methods */
    struct grpc_session *sessions;
    uint32_t session_count, call_count, spare_count;
    struct grpc_call_state *spare;
    uint64_t session_number;
    struct grpc_call_state *unfinished;  /* requests that are not whole, oldest first */
    struct fair_ledger unfinished_bytes; /* by read group */
    size_t hold_bytes;                   /* of requests that handlers have */
    size_t answered_bytes;
    size_t backlog_bytes;  /* of all sessions, as of their last flush */
    struct env_timer look; /* for readers that stopped, while memory is short */
    bool is_looking;
    uint64_t shed_count;
    bool is_closing;
    struct env_timer linger;
    struct env_req done_req;
    void (*done)(void *context);
    void *done_context;
    struct grpc_packer packer; /* of the answer that is being sent */
};

/* Of a session's h2; their context is the session. */
extern const struct h2_handlers grpc_call_handlers;
/* Tells the handler, if it waits to write and may. */
void grpc_call_drain(struct grpc_call_state *state);
/* A refusal of ours: the handler, if it knows the call, hears INVALID. */
void grpc_call_fail(struct grpc_call_state *state, enum grpc_code code, const char *text);
/* Its headers and message are not wanted any more. */
void grpc_call_empty(struct grpc_server *server, struct grpc_call_state *state);

/* Bytes that come on (`read_bytes` of them just now) for a message that is not whole: may its
 * connection hold all of it? */
void grpc_admit_more(struct grpc_call_state *state, size_t read_bytes);
/* The message is whole, so it is here, whether it was admitted or not. */
void grpc_admit_whole(struct grpc_call_state *state, size_t size_bytes);
void grpc_admit_charge(struct grpc_call_state *state, size_t size_bytes);
/* The message was handled. */
void grpc_admit_release(struct grpc_call_state *state);
/* What the call holds has changed. Sheds the oldest unfinished requests when all hold too much: it
 * may be this one. */
void grpc_admit_count(struct grpc_call_state *state);
/* The request is whole and goes to its handler. False: handlers hold too much. */
bool grpc_admit_hold(struct grpc_call_state *state);
/* It was answered; it is over when the answer has left. */
void grpc_admit_answered(struct grpc_call_state *state);
void grpc_admit_close(struct grpc_call_state *state);

/* Output was queued: it leaves after the feed that is running, or at the end of the turn. */
void grpc_session_flush_later(struct grpc_session *session);
/* One PING at a time: the one before is answered. */
void grpc_session_ping(struct grpc_session *session);
/* Returns true if the connection must read its answers before it may begin more calls. */
bool grpc_session_is_congested(const struct grpc_session *session);
/* Counts and logs that `what` goes for the memory of all. */
void grpc_session_shed(const struct grpc_session *session, const char *what, size_t held_bytes);
void grpc_session_on_late_reset(struct h2 *h2, int32_t id, void *context);
