/* See shard_unread.h. */
#include "compute/shard/shard_unread.h"

#include "compute/shard/shard_private.h"

/* A group may lose messages in every second, and its events must not push out all others. */
#define QUIET_MS 60000u

static void pass_begin(struct shard *shard, uint64_t trim_position)
{
    struct shard_unread *unread = &shard->unread;

    loss_table_free(&unread->pass.rows, shard->core.mem);
    unread->pass = (struct unread_pass){ .trim_position = trim_position,
        .dead_queue = shard->options.number,
        .topic_name = shard->options.topic_name,
        .context = shard->options.context };
    unread->is_running = true;
    unread->begun_bytes = shard->core.state.raw_bytes;
    shard_turn_later(shard);
}

void shard_unread_look(struct shard *shard)
{
    const struct shard_unread *unread = &shard->unread;

    if (shard_is_serving(shard) && !unread->is_running &&
        (unread->rows.count > 0 || unread->begun_bytes != shard->core.state.raw_bytes))
        pass_begin(shard, 0);
}

static void pass_end(struct shard *shard)
{
    struct shard_unread *unread = &shard->unread;

    loss_table_free(&unread->rows, shard->core.mem);
    unread->rows = unread->pass.rows;
    unread->pass.rows = (struct loss_table){ 0 };
    unread->freed_position = u64_max(unread->freed_position, unread->pass.trim_position);
    unread->is_running = false;
    shard->retention.is_due |= unread->pass.trim_position != 0;
    shard_load_release(&unread->load);
}

static void on_yielded(struct env_timer *timer)
{
    struct shard *shard = CONTAINER_OF(timer, struct shard, unread.yield);

    shard->unread.is_yielding = false;
    if (!shard->is_closing)
        shard_turn_later(shard);
}

void shard_unread_turn(struct shard *shard)
{
    struct shard_unread *unread = &shard->unread;
    struct shard_core *core = &shard->core;
    uint64_t before_bytes = core->state.raw_bytes;

    /* A turn follows when the load ends, or when a block becomes durable. */
    if (unread->is_yielding || !shard_load_is_idle(&unread->load) ||
        shard_core_is_overloaded(core, BLOCK_RAW_BYTES_MAX, false))
        return;
    shard_look_at_time(shard);
    core->stall.is_skipping = true; /* retention must not wait for a bucket that is away */
    enum status status = core_unread_step(core, &unread->pass, &unread->wait);
    core->stall.is_skipping = false;
    /* A deferred turn would come before the loop looks at its sockets. */
    unread->is_yielding = status != STATUS_OK && unread->wait.load_position == SHARD_NO_POSITION;
    if (unread->is_yielding)
        env_timer_after_ms(shard->env, &unread->yield, 0, on_yielded);
    if (status != STATUS_OK || core->state.raw_bytes != before_bytes)
        shard_turn_later(shard);
    if (status == STATUS_OK)
        pass_end(shard);
    if (status == STATUS_OK || unread->wait.load_position == SHARD_NO_POSITION)
        return;
    uint64_t position = core_find_next_load(core, &unread->wait);
    status = shard_load_want(shard, &unread->load, position, false);
    if (status != STATUS_AGAIN)
        shard_core_mark_unreadable(core, position, status);
}

bool shard_unread_allows_trim(struct shard *shard, uint64_t position)
{
    struct shard_unread *unread = &shard->unread;

    if (position <= unread->freed_position || shard->core.is_full ||
        !core_unread_is_delivered_below(&shard->core, position))
        return true;
    if (!unread->is_running || unread->pass.trim_position == 0)
        pass_begin(shard, position);
    return false;
}

bool shard_unread_is_done(struct shard *shard)
{
    shard->unread.wants_sleep =
        shard_unread_untold(shard) != NULL || shard->core.state.accounts.has_untold;
    return !shard->unread.wants_sleep && !shard->unread.is_running;
}

void shard_unread_deinit(struct shard *shard)
{
    env_timer_stop(shard->env, &shard->unread.yield);
    loss_table_free(&shard->unread.rows, shard->core.mem);
    loss_table_free(&shard->unread.pass.rows, shard->core.mem);
}

/* ---- for the node ---------------------------------------------------------------------------- */

void shard_unread_rows(struct shard *shard, struct loss_table *table)
{
    const struct shard_unread *unread = &shard->unread;
    const struct accounts *accounts = &shard->core.state.accounts;
    uint64_t now_ms = shard_core_time_at(&shard->core, shard_time_ms(shard));

    for (uint32_t i = 0; i < unread->rows.count; i++)
        loss_table_add(table, shard->core.mem, &unread->rows.rows[i]);
    for (uint32_t i = 0; accounts->has_losses && i < accounts->count; i++) {
        const struct loss_row row = account_row(&accounts->at[i], now_ms);

        if (loss_total(&row) > 0)
            loss_table_add(table, shard->core.mem, &row);
    }
}

const struct account *shard_unread_untold(struct shard *shard)
{
    struct accounts *accounts = &shard->core.state.accounts;
    uint64_t now_ms = shard_core_time_at(&shard->core, shard_time_ms(shard));
    bool has_untold = false;

    for (uint32_t i = 0; accounts->has_untold && i < accounts->count; i++) {
        const struct account *account = &accounts->at[i];

        for (unsigned cause = 0; cause < LOSS_CAUSES; cause++) {
            if (account->by[cause].told == account->by[cause].count)
                continue;
            if (cause != LOSS_RETENTION || account->quiet_until_ms <= now_ms ||
                shard->unread.wants_sleep)
                return account;
            has_untold = true;
        }
    }
    accounts->has_untold = has_untold;
    shard->unread.wants_sleep = false;
    return NULL;
}

const struct account *shard_unread_account(
    const struct shard *shard, struct topic_id topic, struct group_id group)
{
    return account_find(&shard->core.state.accounts, topic, group);
}

void shard_unread_told(struct shard *shard, struct topic_id topic, struct group_id group,
    enum loss_cause cause, uint64_t count)
{
    struct account *found = account_find(&shard->core.state.accounts, topic, group);

    if (found == NULL || found->by[cause].told >= count)
        return;
    shard_look_at_time(shard);
    if (cause == LOSS_RETENTION)
        found->quiet_until_ms = shard->core.now_ms + QUIET_MS;
    struct account account = *found;
    account.by[cause].told = u64_min(count, account.by[cause].count);
    shard_core_write_accounts(&shard->core, &account, 1);
    shard_turn_later(shard);
}
