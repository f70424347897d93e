/* An instance's logs go with it, so its deletion waits until their owners have said what the open
 * hour has used. These cuts are proposed before it: whoever leads afterwards closes the hour with
 * them. The wait has a limit, for an instance with a dead shard has to go, too. */
#include "base/list.h"
#include "meta/billing/biller_private.h"

#define ENDED_MS 3000u /* for an hour that has ended and closes first */
#define FINAL_MS 5000u
#define HOLD_MS  6000u /* tidectl waits for 10 s */

struct biller_deletion {
    uint64_t instance, since_ms;
    const struct tls_peer *peer; /* borrowed, as the next */
    struct propose_command *op;
    struct biller_deletion *prev, *next;
};

/* What will be refused is not held. */
static bool will_delete(
    struct biller *biller, const struct tls_peer *peer, const struct meta_command *command)
{
    struct meta_row row;

    return command->type == META_INSTANCE_DELETE && command->row.table == META_TABLE_INSTANCE &&
           (peer->role == TLS_ROLE_NONE || peer->role == TLS_ROLE_OPERATOR ||
               (peer->role == TLS_ROLE_META && command->actor.size_bytes > 0)) &&
           store_get(biller->propose->store, store_scratch(biller->propose->store),
               META_TABLE_INSTANCE, command->row.instance.id.value, 0, &row) == STATUS_OK &&
           bytes_equal(row.instance.name, command->row.instance.name);
}

static bool unused_visit(void *context, const struct meta_row *row, UNUSED struct bytes encoded)
{
    return row->shard.instance.value != *(const uint64_t *)context || row->shard.epoch == 0;
}

/* None of its shards ever had an owner: there is nothing to count. */
static bool is_unused(struct biller *biller, uint64_t instance)
{
    uint64_t a = 0, b = 0;
    bool is_done;

    return store_each(biller->propose->store, META_TABLE_SHARD, &a, &b, unused_visit, &instance,
               &is_done) == STATUS_OK &&
           is_done;
}

bool biller_deletions_hold(
    struct biller *biller, const struct tls_peer *peer, struct propose_command *op)
{
    if (!biller->reconcile->is_leading || store_format(biller->propose->store) < BILL_FORMAT_2 ||
        !will_delete(biller, peer, &op->command) ||
        is_unused(biller, op->command.row.instance.id.value))
        return false;
    struct biller_deletion *deletion =
        (struct biller_deletion *)mem_alloc(biller->env->mem, sizeof(*deletion));
    deletion->instance = op->command.row.instance.id.value;
    deletion->since_ms = env_now_ms(biller->env);
    deletion->peer = peer;
    deletion->op = op;
    DL_APPEND(biller->deletions, deletion);
    biller->is_due = true;
    return true;
}

/* The oldest. */
static struct biller_deletion *find(const struct biller *biller, uint64_t instance)
{
    struct biller_deletion *deletion;

    DL_SEARCH_SCALAR(biller->deletions, deletion, instance, instance);
    return deletion;
}

bool biller_deletions_have(const struct biller *biller, uint64_t instance)
{
    return find(biller, instance) != NULL;
}

uint64_t biller_deletions_until_ms(const struct biller *biller, const struct closing *closing)
{
    const struct biller_deletion *deletion = find(biller, closing->instance);

    if (deletion == NULL)
        return UINT64_MAX;
    return deletion->since_ms + (closing->is_final ? FINAL_MS : ENDED_MS);
}

static void release(struct biller *biller, struct biller_deletion *deletion)
{
    DL_DELETE(biller->deletions, deletion);
    propose_submit(biller->propose, deletion->peer, deletion->op);
    mem_free(biller->env->mem, deletion);
}

void biller_deletions_release(struct biller *biller, uint64_t instance)
{
    struct biller_deletion *deletion;

    while ((deletion = find(biller, instance)) != NULL)
        release(biller, deletion);
}

void biller_deletions_expire(struct biller *biller, uint64_t now_ms)
{
    struct biller_deletion *deletion, *next;

    DL_FOREACH_SAFE(biller->deletions, deletion, next)
    {
        bool is_late = now_ms - deletion->since_ms >= HOLD_MS;

        if (is_late && biller->reconcile->is_leading)
            LOG_EVENT(biller->env, LOG_WARN, "bill.deleted_uncounted", "instance=%llu",
                (unsigned long long)deletion->instance);
        if (is_late || !will_delete(biller, deletion->peer, &deletion->op->command))
            release(biller, deletion);
    }
}
