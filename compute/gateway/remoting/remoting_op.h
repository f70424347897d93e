/* One request of a classic client. remoting_calls.def names the function that serves each code.
 *
 *   decode -> authenticate -> admit -> the call's function -> answer -> release
 *
 * A function answers exactly once, at once or from a callback, and does not touch the op after
 * that. Before it waits for a callback, it holds the request (request.h). If request_resume() then
 * returns false, the gateway has already answered, because the call's time was over.
 *
 * A closed connection abandons no running op: clients close right behind their last requests. The
 * answer to such a request, and to a one-way request, is dropped. If the client is gone before an
 * op runs, only a call with REMOTING_CALL_LAST and a one-way send are still carried out. */
#pragma once

#include "compute/broker/request.h"
#include "compute/gateway/remoting/message/remoting_encode.h"
#include "compute/gateway/remoting/message/remoting_intake.h"
#include "compute/gateway/remoting/remoting_peer.h"

/* For "%.*s", with a name that a client sent. */
#define REMOTING_TEXT(slice)                                                                       \
    (int)u64_min((slice).size_bytes, NAME_BYTES_MAX),                                              \
        (slice).size_bytes == 0 ? "" : (const char *)(slice).base

struct json_value;
struct remoting_op;
typedef void (*remoting_op_next)(struct remoting_op *op);

/* Flags of a call. */
#define REMOTING_CALL_SEND   1u   /* its refusals use the codes of a send */
#define REMOTING_CALL_BASIC  2u   /* it works below format 14 too */
#define REMOTING_CALL_GROUP  4u   /* it creates a missing group */
#define REMOTING_CALL_OPEN   8u   /* it also runs without credentials, as `is_stranger` */
#define REMOTING_CALL_LAST   16u  /* it also runs if its client is gone */
#define REMOTING_CALL_QUIET  32u  /* Go sends it one-way, but does not mark it so */
#define REMOTING_CALL_HOLDS  64u  /* its client then holds locks or deliveries */
#define REMOTING_CALL_URGENT 128u /* its client cannot work without it */

struct remoting_call {
    remoting_op_next run;
    uint32_t timeout_ms; /* shorter than the client's, which would close its connection */
    uint32_t flags;
};

struct remoting_op {
    struct request base; /* `until_ns` is a little before the call's timeout */
    struct remoting_frame frame;
    struct remoting *remoting;
    struct remoting_peer *peer; /* NULL: the connection is gone */
    bool is_stranger;           /* it has no grant, and `context` is a text that says why */

    /* The call's function may set these. `hurry` ends a wait for messages, because the connection
     * has closed, the node stops, or the client's subscription has changed. It may be called more
     * than once, and may answer. `cancel` is called when the op has been abandoned. */
    remoting_op_next hurry, cancel;
    void *context;
    enum remoting_code refusal_code; /* for the broker's next refusal; SUCCESS: the usual one */
    bool is_error_safe; /* every client may get the next refusal: see remoting_errors.h */

    /* private */
    const struct remoting_call *call;
    struct remoting_peer *origin; /* stays when the connection is gone */
    remoting_op_next on_confirmed;
    struct access_classic *credentials; /* in the arena; NULL unless they were signed ahead */
    size_t frame_bytes;
    size_t busy_bytes, counted_bytes; /* its shares of the peer's and the gateway's memory */
    struct env_timer timer;
    struct remoting_op *prev, *next;
};

#define CALL(code, function, timeout_ms, flags) void remoting_##function(struct remoting_op *op);
#include "compute/gateway/remoting/remoting_calls.def"
#undef CALL

static inline struct remoting_op *remoting_op_of(struct request *request)
{
    return CONTAINER_OF(request, struct remoting_op, base);
}

static inline struct bytes remoting_op_field(const struct remoting_op *op, const char *key)
{
    return remoting_frame_field(&op->frame, key);
}

/* Returns the delay levels of the op's instance, or NULL, which stands for the default levels. */
static inline const struct delay_levels *remoting_op_delay_levels(struct remoting_op *op)
{
    const struct view_instance *instance = request_instance(&op->base);

    return instance != NULL && !BUG(op->base.broker->env, own_levels_ignored)
               ? &instance->delay_levels
               : NULL;
}

/* ---- answering ------------------------------------------------------------------------------- */

/* The answer is copied. */
void remoting_op_answer(struct remoting_op *op, const struct remoting_out *answer);
/* Answers with success and this body, which may be empty. */
void remoting_op_answer_body(struct remoting_op *op, struct bytes body);
/* Answers with success and a JSON body. It releases `json`. */
void remoting_op_answer_json(struct remoting_op *op, struct json_value *json);
/* Always returns false, so that a check can end with `return remoting_op_refuse(...)`.
 * A client that would mishandle the error gets no answer (remoting_errors.h). */
bool remoting_op_refuse(struct remoting_op *op, enum remoting_code code, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* Gives up a held op without an answer, and calls its `cancel`.
 * Precondition: the connection is gone. */
void remoting_op_abandon(struct remoting_op *op);

/* ---- helpers ------------------------------------------------------------------------------------
 * As in request.h, a function that returns false or NULL has refused the op already. */

/* Reads a field that must be present, and must be a number from `min` to `max`. */
MUST_USE bool remoting_op_number(
    struct remoting_op *op, const char *key, int64_t min, int64_t max, int64_t *out);
/* Parses the body as JSON. The caller releases the result. */
MUST_USE struct json_value *remoting_op_json(struct remoting_op *op);
MUST_USE const struct view_instance *remoting_op_instance(struct remoting_op *op);
/* Runs `next` when the view has everything that the leader has now. */
void remoting_op_confirm(struct remoting_op *op, remoting_op_next next);
/* Counts memory that the op is about to use, such as a large answer, against its instance. */
MUST_USE bool remoting_op_reserve(struct remoting_op *op, size_t size_bytes);
/* Counts a metadata command against the instance's rate of changes. */
MUST_USE bool remoting_op_may_change(struct remoting_op *op);
/* The same without an op, so it refuses nothing. */
MUST_USE bool remoting_op_count_change(struct remoting *remoting, struct instance_id instance);
/* Parses a subscription. The filter lives as long as the op, and so must `expression`. */
MUST_USE bool remoting_op_filter(
    struct remoting_op *op, bool is_sql, struct bytes expression, struct filter *out);

/* ---- for remoting_peer.c --------------------------------------------------------------------- */

/* The reason why the body of a frame was not read. */
enum remoting_cut { REMOTING_WHOLE, REMOTING_CUT_TOO_LARGE, REMOTING_CUT_NO_MEMORY };

/* Requests that were decoded before their turn, so that their signatures could be computed
 * together. They have had no effect yet. It starts zeroed. */
struct remoting_op_ahead {
    struct remoting_op *ops[HMAC_MANY_MAX];
    uint32_t next, count;
};

/* Decodes the first frames of `input`, as far as they are whole, valid and at most
 * `frame_bytes_max` long. It does nothing while `ahead` has frames left. */
void remoting_op_read_ahead(struct remoting_peer *peer, struct bytes input, size_t frame_bytes_max,
    struct remoting_op_ahead *ahead);
/* Frees the requests that have not begun. Their frames can be read again later. */
void remoting_op_drop_ahead(struct remoting_peer *peer, struct remoting_op_ahead *ahead);
/* Handles one frame, which is copied. Returns false if it is malformed.
 * Precondition: if `ahead` has frames left, this is the first of them. */
MUST_USE bool remoting_op_begin(struct remoting_peer *peer, struct bytes frame,
    enum remoting_cut cut, struct remoting_op_ahead *ahead);
/* Calls the `hurry` of each op of the connection. */
void remoting_op_hurry_all(struct remoting_peer *peer);
/* Keeps the op's connection from being closed for another instance during that time. */
void remoting_op_protect(struct remoting_op *op, uint64_t ms);
