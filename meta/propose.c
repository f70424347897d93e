/* See propose.h. */
#include "meta/propose.h"

#include "base/assert.h"

uint64_t propose_time_ms(struct propose *propose)
{
    uint64_t stamp_ms = store_time_ms(propose->store);

    if (!propose->is_leading)
        return stamp_ms;
    uint64_t time_ms = cluster_time_ms(&propose->clock, env_now_ms(propose->env));
    if (propose->is_setting)
        return time_ms;
    propose->time_ms = u64_max(u64_max(propose->time_ms, stamp_ms), time_ms);
    return propose->time_ms;
}

bool propose_knows_time(const struct propose *propose)
{
    return propose->is_leading && propose->clock.is_known && !propose->is_setting;
}

/* What comes behind this command in the log is stamped with the new time already. */
static enum status set_time(struct propose *propose, const char **why)
{
    if (!propose_knows_time(propose) || !propose->clock.has_clocks) {
        *why = "the leader has not heard the clocks of the nodes yet: try again in some seconds";
        return STATUS_UNAVAILABLE;
    }
    cluster_time_set(&propose->clock, env_now_ms(propose->env),
        propose->clock.base_ms + propose->clock.apart_ms);
    propose->time_ms = 0;
    propose->is_setting = true;
    return STATUS_OK;
}

static void finish(struct propose_command *op)
{
    struct mem *mem = op->propose->env->mem;
    uint8_t *answer = op->answer;

    op->done(op); /* op may be gone after this */
    mem_free(mem, answer);
}

static void on_refused(struct env_req *req)
{
    finish(CONTAINER_OF(req, struct propose_command, deferred));
}

static void on_proposed(struct raft_proposal *proposal)
{
    struct propose_command *op = CONTAINER_OF(proposal, struct propose_command, proposal);

    if (proposal->status != STATUS_OK) { /* also: applied, but its transaction failed */
        mem_free(op->propose->env->mem, op->answer);
        op->answer = NULL;
        op->answer_bytes = 0;
        op->index = 0;
        op->status = proposal->status;
    }
    if (op->command.type == META_CLUSTER_TIME) {
        op->propose->is_setting = false;
        if (op->status != STATUS_OK) /* the nodes know what it was */
            op->propose->clock.is_known = false;
    }
    finish(op);
}

void propose_submit(
    struct propose *propose, const struct tls_peer *peer, struct propose_command *op)
{
    struct writer out = writer_make(op->entry, sizeof(op->entry));

    op->propose = propose;
    op->index = 0;
    op->answer = NULL;
    op->answer_bytes = 0;
    op->why = NULL;
    op->status = command_prepare(
        propose->env, peer, peer == NULL, &propose->defaults, &op->command, &op->scratch, &op->why);
    if (op->status == STATUS_OK)
        op->status =
            command_fit(store_format(propose->store), &op->command, &op->scratch, &op->why);
    if (op->status == STATUS_VERSION && !propose->is_leading) /* our format may be an old one */
        op->status = STATUS_NOT_LEADER;
    if (op->status == STATUS_OK && op->command.type == META_CLUSTER_TIME)
        op->status = set_time(propose, &op->why);
    if (op->status == STATUS_OK) {
        op->why = NULL;
        op->command.time_ms = propose_time_ms(propose);
        if (op->command.time_ms == 0 && op->command.type == META_CLUSTER_INIT)
            op->command.time_ms = env_wall_ms(propose->env); /* counts if there is no time yet */
        meta_command_encode(&out, &op->command);
        op->status = writer_done(&out);
    }
    if (op->status != STATUS_OK) {
        env_defer(propose->env, &op->deferred, on_refused);
        return;
    }
    propose->count++;
    op->proposal =
        (struct raft_proposal){ .command = writer_slice(&out), .done = on_proposed, .context = op };
    raft_node_propose(propose->raft, &op->proposal);
}

enum status propose_apply(
    struct propose *propose, uint64_t index, struct bytes entry, struct raft_proposal *proposal)
{
    struct fsm_answer answer;

    TRY(fsm_apply(propose->fsm, index, entry, &answer));
    if (BUG(propose->env, time_of_who_applies))
        store_set_time_ms(
            propose->store, u64_max(store_time_ms(propose->store), env_wall_ms(propose->env)));
    if (proposal == NULL)
        return STATUS_OK;
    struct propose_command *op = CONTAINER_OF(proposal, struct propose_command, proposal);
    ASSERT(op->answer == NULL);
    op->status = answer.status;
    op->index = index;
    op->answer_bytes = answer.payload.size_bytes;
    op->answer = (uint8_t *)mem_alloc(propose->env->mem, answer.payload.size_bytes);
    memcpy(op->answer, answer.payload.base, answer.payload.size_bytes);
    return STATUS_OK;
}
