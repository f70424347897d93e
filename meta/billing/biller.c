/* See biller.h. */
#include "meta/billing/biller.h"

#include "base/assert.h"
#include "meta/billing/biller_private.h"

struct biller_command {
    struct propose_command op;
    struct bill_buffer groups;
};

/* ---- commands -------------------------------------------------------------------------------- */

/* What was refused is decided anew with the next look. */
static void command_on_done(struct propose_command *op)
{
    struct biller_command *command = CONTAINER_OF(op, struct biller_command, op);
    struct biller *biller = (struct biller *)op->context;

    biller->is_due |= op->status == STATUS_OK && op->command.type != META_BILL_SAMPLE;
    bill_buffer_free(&command->groups);
}

void biller_submit(struct biller *biller, enum meta_command_type type, struct bill_buffer groups)
{
    struct biller_command *command = (struct biller_command *)propose_create(
        biller->propose, sizeof(*command), &biller->command_count, command_on_done, biller);

    command->groups = groups;
    command->op.command =
        (struct meta_command){ .type = type, .payload = bill_buffer_bytes(&groups) };
    propose_submit(biller->propose, NULL, &command->op);
}

enum status biller_hour_read(struct biller *biller, uint64_t instance, uint64_t seq)
{
    struct bytes row;

    TRY(store_item_get(biller->propose->store, store_scratch(biller->propose->store), LEDGER_HOUR,
        ledger_key(instance, seq), &row));
    return ledger_hour_decode(row, &biller->hour);
}

/* ---- life ------------------------------------------------------------------------------------ */

static void term_end(struct biller *biller)
{
    while (biller->closings != NULL)
        biller_closing_end(biller, biller->closings);
    biller_samples_forget(biller);
    mem_free(biller->env->mem, biller->nodes);
    biller->nodes = NULL;
    biller->node_count = 0;
    biller->term = biller->period = biller->unsettled_ms = 0;
    biller->has_node = biller->has_compute = false;
}

bool biller_leads(struct biller *biller)
{
    uint64_t term = reconcile_term(biller->reconcile);

    if (term != biller->term)
        term_end(biller);
    biller->term = term;
    return biller->term != 0;
}

static void on_timer(struct env_timer *timer)
{
    struct biller *biller = CONTAINER_OF(timer, struct biller, timer);

    env_timer_after_ms(biller->env, &biller->timer, BILLER_TICK_MS, on_timer);
    bool can_bill = biller_leads(biller) && !biller->reconcile->is_disk_low;
    biller_deletions_expire(biller, can_bill ? env_now_ms(biller->env) : UINT64_MAX);
    if (!can_bill || !biller->has_node || !cluster_clock_is_known(&biller->propose->clock))
        return;
    enum status status = biller_hours_step(biller);
    if (status != STATUS_OK)
        LOG_EVENT(biller->env, LOG_WARN, "bill.not_settled", "status=%s", status_name(status));
}

struct biller *biller_create(struct env *env, struct propose *propose, struct reconcile *reconcile,
    struct space *space, uint64_t speed)
{
    struct biller *biller = (struct biller *)mem_alloc(env->mem, sizeof(*biller));

    biller->env = env;
    biller->propose = propose;
    biller->reconcile = reconcile;
    biller->space = space;
    biller->hour_ms = 1000 * u64_max(1, BILL_HOUR_SECONDS / u64_max(speed, 1));
    biller->period_ms = u64_max(1000, biller->hour_ms / 60);
    biller->outbound = biller->stored = (struct tallies){ .mem = env->mem, .is_sum = true };
    biller->forgivable = biller->stored;
    biller->clients = biller->segments = biller->deleted = (struct tallies){ .mem = env->mem };
    env_timer_after_ms(env, &biller->timer, BILLER_TICK_MS, on_timer);
    return biller;
}

void biller_stop(struct biller *biller)
{
    env_timer_stop(biller->env, &biller->timer);
    biller_deletions_expire(biller, UINT64_MAX);
}

void biller_destroy(struct biller *biller)
{
    ASSERT(biller->command_count == 0);
    term_end(biller);
    mem_free(biller->env->mem, biller);
}
