/* The classic gateway of a node, and its connections. A connection belongs to the instance of its
 * first authenticated request. Until then it is a stranger, which gets little time and memory. */
#pragma once

#include "compute/broker/tenant.h"
#include "compute/compute_tenants.h"
#include "net/remoting/core/remoting_frame.h"
#include "compute/gateway/remoting/message/remoting_encode.h"
#include "compute/gateway/remoting/remoting.h"

#define REMOTING_ADDRESS_BYTES 56 /* "[IPv6]:port" */

struct remoting {
    struct broker *broker;          /* borrowed */
    struct env *env;                /* borrowed */
    const struct reach *reach;      /* borrowed */
    struct remoting_note *notes;    /* see remoting_notes.h; NULL: there has been none */
    struct remoting_mapped *mapped; /* see remoting_mapped.h; NULL: no host has asked */
    struct remoting_peer *peers;
    struct remoting_host store_host; /* see remoting_store_host() */

    /* The state of the gateway's parts. Each is created and ended in remoting.c. */
    struct remoting_address *address;
    struct remoting_spare_pair *spare_pairs;
    struct remoting_clients *clients;
    struct remoting_buffers *buffers;
    struct remoting_checks *checks;
    struct remoting_forward *forward;
    struct remoting_outdated *outdated; /* the checks that still gather queues; it may be empty */

    /* private */
    uint32_t op_count, task_count;
    uint32_t finishing_count;                  /* the ops that are TENANT_FINISHING */
    struct sharing trails;                     /* of all connections */
    uint64_t request_bytes;                    /* of all ops */
    struct sharing input_bytes;                /* of incomplete frames */
    uint64_t changes_ns[COMPUTE_TENANT_SLOTS]; /* an instance has used its rate until then */
    uint64_t unreachable_count;                /* routes that named a loopback address in vain */
    void (*done)(void *context);               /* set while the gateway closes */
    void *done_context;
    struct env_timer finishing;
};

/* A request to a client that expects a response. It is the caller's memory until `done`. */
struct remoting_peer_call {
    uint64_t until_ns; /* in */
    /* in: runs once, never inside remoting_peer_call(). `response` is valid until it returns, and
     * is NULL after a timeout or if the connection has closed. */
    void (*done)(struct remoting_peer_call *call, const struct remoting_frame *response);

    /* private */
    struct remoting_peer *peer; /* NULL: the connection has closed */
    int32_t opaque;
    struct env_timer timer;
    struct remoting_peer_call *prev, *next;
};

struct remoting_peer {
    struct remoting *remoting;
    uint64_t id; /* random and not 0, so no other connection of the cluster has it */
    char address[REMOTING_ADDRESS_BYTES];
    uint64_t host_hash; /* of the address without its port */
    struct access_source source;
    bool is_loopback, is_secure;
    bool is_billed;            /* the client is outside internal-networks */
    bool is_closing;           /* no more frames are read or written */
    bool is_gone;              /* the client has closed it, and its last frames are being read */
    struct access_grant grant; /* of its last authenticated request; instance 0: a stranger */
    uint8_t language;          /* of its last request, like the next two */
    int32_t version;
    bool is_binary;
    uint32_t serial;                /* of the last message that it sent */
    struct remoting_client *client; /* what its heartbeats say; NULL: it has sent none */
    struct remoting_trail *trails;  /* see remoting_trail.h */
    uint64_t requester;             /* see remoting_forward_note_requester(); 0: none */
    struct remoting_buffer *buffer; /* see remoting_buffer.h; NULL: no send waits */
    uint64_t attended_until_ns;     /* see remoting_buffer_go.c */
    uint64_t *welcomed_groups;      /* owned; see remoting_welcome.c */
    uint32_t welcomed_count;
    bool is_slowed; /* that buffer is full, so reading pauses */
    struct remoting_peer *prev, *next;

    /* private to remoting_op.c */
    struct tenant *tenant;
    struct remoting_op *ops;
    uint32_t op_count, stranger_count;
    uint64_t busy_bytes;       /* of its ops that do not wait for messages */
    bool is_producer;          /* its first request was a send */
    uint64_t holding_until_ns; /* so long its client may hold a lock or a delivery, or be sending */
    struct overload_sender sender;
    bool is_overloading; /* its last send was refused for that */
    bool was_refused;    /* a request of it was refused */

    /* private to remoting_peer.c */
    struct conn *conn; /* NULL: closed */
    uint8_t *input;    /* the beginning of a frame, or whole frames while reading is paused */
    size_t input_bytes, input_capacity;
    size_t skip_bytes; /* the rest of a frame that was refused */
    struct remoting_output *output;
    size_t output_bytes;
    struct instance_id account; /* for which its buffers and trails count; 0: a stranger */
    struct remoting_peer_call *calls;
    int32_t opaque;
    uint64_t opened_ns;
    uint64_t needed_until_ns; /* see remoting_peer_keep() */
    uint64_t reset_ns;        /* the latest time for that; 0: it still has requests */
    bool is_released;         /* it ends with a reset: see remoting_release() */
    uint64_t active_ns;       /* when a frame was last read */
    uint64_t frame_ns;        /* when the incomplete frame began */
    uint64_t wrote_ns;        /* when waiting output last made progress */
    uint64_t gone_ns;         /* when `is_gone` was set */
    bool is_reading, is_paused;
    bool is_ending; /* it reads no more, and closes behind its answers */
    struct env_timer timer;
    uint64_t timer_ns; /* when that fires; 0: it is not running */
    void (*closed)(void *context);
    void *context;
};

/* ---- remoting.c ------------------------------------------------------------------------------ */

/* Returns the address for this peer's messages and ids (remoting_address.h, remoting_mapped.h). */
struct remoting_host remoting_store_host(const struct remoting_peer *peer);
/* A task is work that belongs to no op, and delays the close of the gateway. */
void remoting_task_begin(struct remoting *remoting);
void remoting_task_end(struct remoting *remoting);
/* Finishes the close of the gateway, if it is closing and nothing is left. */
void remoting_step_close(struct remoting *remoting);

/* ---- remoting_peer.c ------------------------------------------------------------------------- */

/* Sends a one-way request to the client. Returns false if the connection is closing or
 * congested. */
bool remoting_peer_tell(struct remoting_peer *peer, const struct remoting_out *request);
void remoting_peer_call(struct remoting_peer *peer, const struct remoting_out *request,
    struct remoting_peer_call *call);
/* Returns true if the client has so much to read that it should get no more messages now. */
bool remoting_peer_is_congested(const struct remoting_peer *peer);
/* Returns true if a pull's messages should not be sent, for that reason or for lack of memory. */
bool remoting_peer_is_full(const struct remoting_peer *peer);

/* Counts an answer that is not ready to be written as unread output, or takes it back. */
void remoting_peer_expect_output(struct remoting_peer *peer, size_t size_bytes, bool is_expected);

/* For remoting_op.c and remoting.c. */
void remoting_peer_write(struct remoting_peer *peer, const struct remoting_out *frame,
    int32_t opaque, uint32_t flags, bool is_binary);
void remoting_peer_on_response(struct remoting_peer *peer, const struct remoting_frame *response);
/* An op has ended. If the connection has closed, the peer may be freed. */
void remoting_peer_on_op_end(struct remoting_peer *peer);
/* The connection has been authenticated for the first time. */
void remoting_peer_on_admitted(struct remoting_peer *peer);
/* The client has sent a one-way message or waits for a reply. A reset could lose either, so a
 * leaving node does not release the connection for a while. */
void remoting_peer_keep(struct remoting_peer *peer);
/* Stops reading. The connection closes when its requests are answered. */
void remoting_peer_end(struct remoting_peer *peer);
