/* Operation: one command of the shard's owner to meta (ACQUIRE, ROLL, TRIM, RELEASE), asked again
 * with the same request id until it is answered, because a lost answer is not a refusal: the same
 * command gets the same answer (sealed once).
 *
 *   IDLE --submit--> CALLING --answered, refused or cancelled--> IDLE
 *                     |   ^
 *           no answer v   | 100 ms
 *                    WAITING --cancelled--> SETTLING --> IDLE
 */
#pragma once

#include "base/env.h"
#include "base/sm.h"
#include "net/rpc/meta_client.h"

struct log_command;
typedef void (*log_command_cb)(struct log_command *op);

struct log_command {
    struct env *env;             /* in, once: borrowed */
    struct meta_client *meta;    /* in, once: borrowed */
    struct meta_command command; /* in; request: zero, made here */
    bool is_optional;            /* in, each time: who refuses it for now ends it */
    /* out: OK with `answer` (valid until done returns), or why not: REROUTE, FINAL or FATAL class,
     * or CANCELLED. Never UNCERTAIN, and RETRY only if it is optional and did not take effect:
     * else these are asked again. */
    log_command_cb done; /* in: never inside submit */
    enum status status;
    const struct meta_answer *answer;

    /* private */
    struct sm sm;
    bool is_cancelled;
    bool is_uncertain; /* an earlier attempt may have taken effect */
    uint32_t attempt_count;
    struct meta_client_call call;
    struct env_timer timer;
    struct env_req deferred;
};

/* For now only: metadata is full or busy, or has no leader. */
MUST_USE bool log_command_is_refusal(enum status status);
void log_command_init(struct log_command *op);
void log_command_submit(struct log_command *op);
bool log_command_is_idle(const struct log_command *op);
/* done comes with CANCELLED, after the call in flight has ended. */
void log_command_cancel(struct log_command *op);
