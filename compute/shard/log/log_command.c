/* Repeats what is not an answer; see log_command.h. */
#include "compute/shard/log/log_command.h"

#include "base/assert.h"

#define DEADLINE_MS 2000u
#define RETRY_MS    100u

enum command_state { IDLE, CALLING, WAITING, SETTLING };

static const struct sm_state command_states[] = {
    [IDLE] = { "idle", SM_TO(CALLING) },
    [CALLING] = { "calling", SM_TO(WAITING) | SM_TO(IDLE) },
    [WAITING] = { "waiting", SM_TO(CALLING) | SM_TO(SETTLING) },
    [SETTLING] = { "settling", SM_TO(IDLE) },
};

static void command_call(struct log_command *op);

void log_command_init(struct log_command *op)
{
    sm_init(&op->sm, command_states, ARRAY_COUNT(command_states), IDLE);
    memset(&op->timer, 0, sizeof(op->timer));
}

bool log_command_is_idle(const struct log_command *op)
{
    return op->sm.now == IDLE;
}

bool log_command_is_refusal(enum status status)
{
    return status_class(status) == STATUS_CLASS_RETRY || status == STATUS_NOT_LEADER;
}

static void finish(struct log_command *op, enum status status, const struct meta_answer *answer)
{
    op->status = op->is_cancelled ? STATUS_CANCELLED : status;
    op->answer = answer;
    op->is_optional = false;
    sm_move(&op->sm, IDLE);
    op->done(op);
}

static void on_timer(struct env_timer *timer)
{
    command_call(CONTAINER_OF(timer, struct log_command, timer));
}

static void on_call(struct meta_client_call *call)
{
    struct log_command *op = (struct log_command *)call->context;
    enum status_class kind = status_class(call->status);
    bool is_refused = op->is_optional && !op->is_uncertain && log_command_is_refusal(call->status);

    op->is_uncertain |= kind == STATUS_CLASS_UNCERTAIN;
    if (op->is_cancelled || is_refused ||
        (kind != STATUS_CLASS_RETRY && kind != STATUS_CLASS_UNCERTAIN &&
            call->status != STATUS_NOT_LEADER)) {
        finish(op, call->status, &call->answer);
        return;
    }
    op->attempt_count++;
    if ((op->attempt_count & (op->attempt_count - 1)) == 0)
        LOG_EVENT(op->env, LOG_WARN, "shard_command.waits", "command=%u status=%s attempt=%u",
            (unsigned)op->command.type, status_name(call->status), op->attempt_count);
    sm_move(&op->sm, WAITING);
    env_timer_after_ms(op->env, &op->timer, RETRY_MS, on_timer);
}

static void command_call(struct log_command *op)
{
    sm_move(&op->sm, CALLING);
    memset(&op->call, 0, sizeof(op->call));
    op->call.method = META_COMMAND;
    op->call.command = op->command;
    op->call.deadline_ns = env_now_ns(op->env) + DEADLINE_MS * 1000000ull;
    op->call.done = on_call;
    op->call.context = op;
    meta_client_call(op->meta, &op->call);
}

void log_command_submit(struct log_command *op)
{
    ASSERT(op->sm.now == IDLE);
    op->is_cancelled = op->is_uncertain = false;
    op->attempt_count = 0;
    env_secret(op->env, op->command.request, sizeof(op->command.request));
    command_call(op);
}

static void on_settle(struct env_req *req)
{
    finish(CONTAINER_OF(req, struct log_command, deferred), STATUS_CANCELLED, NULL);
}

void log_command_cancel(struct log_command *op)
{
    if (op->sm.now == IDLE || op->is_cancelled)
        return;
    op->is_cancelled = true;
    if (op->sm.now != WAITING)
        return;
    env_timer_stop(op->env, &op->timer);
    sm_move(&op->sm, SETTLING);
    env_defer(op->env, &op->deferred, on_settle);
}
