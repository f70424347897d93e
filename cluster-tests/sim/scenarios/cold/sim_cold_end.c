/* Checks the final state of the cluster and its bucket, after the faults. See sim_cold.h. */
#include <inttypes.h>

#include "base/text.h"
#include "cluster-tests/sim/harness/sim_watch.h"
#include "cluster-tests/sim/scenarios/cold/sim_cold_private.h"
#include "compute/ownership.h"

#define HIDDEN_MS   12000u
#define STEP_MS     250u
#define PATIENCE_MS 90000u

static void wait_ms(const struct sim_cold *cold, uint64_t ms)
{
    sim_world_run_until(cold->world, env_sim_now_ns(cold->world->sim) + ms * 1000000u);
}

static const char *verdict(const struct sim_cold *cold)
{
    return cold->ledger.wrong[0] != 0 ? cold->ledger.wrong : NULL;
}

/* Fails unless `obstacle` returns NULL within the time. */
static void await(
    struct sim_cold *cold, const char *(*obstacle)(struct sim_cold *cold), uint64_t limit_ms)
{
    uint64_t until_ms = sim_world_now_ms(cold->world) + limit_ms;

    while (verdict(cold) == NULL) {
        const char *why = cold->op->is_listing ? "the rows are being listed" : obstacle(cold);

        if (why == NULL)
            return;
        if (sim_world_now_ms(cold->world) > until_ms)
            sim_cold_ledger_fail(&cold->ledger, "after %" PRIu64 " s, %s", limit_ms / 1000, why);
        wait_ms(cold, STEP_MS);
        sim_operator_replace(cold->op);
    }
}

static const char *about(struct sim_cold *cold, const struct meta_segment *row, const char *what)
{
    (void)text_format(cold->why, sizeof(cold->why), "shard %" PRIu64 " seq %u %s",
        row->id.shard.value, row->id.seq, what);
    return cold->why;
}

static const char *command_obstacle(struct sim_cold *cold)
{
    if (sim_program_runs(&cold->tidectl))
        return "a bucket command has not succeeded";
    if (cold->code == ADMIN_DONE && cold->has_bucket == (cold->keep_local != NULL))
        return NULL;
    sim_cold_command(cold, cold->keep_local);
    return cold->keep_local != NULL ? "`bucket set` fails" : "the detach has not ended";
}

static void insist(struct sim_cold *cold, const char *keep_local)
{
    sim_cold_command(cold, keep_local);
    await(cold, command_obstacle, PATIENCE_MS);
}

/* Returns how many serving replicas have all of the segment's blocks. */
static uint32_t local_copies(const struct sim_cold *cold, const struct meta_segment *row)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < cold->world->count; i++) {
        const struct sim_node *node = &cold->world->nodes[i];
        struct segment_store *store = sim_cold_ledger_store(node);
        const struct segment *segment =
            store == NULL ? NULL : segment_table_find(&store->table, row->id);

        count += segment != NULL && !segment->is_deleted && segment_has_all(segment) &&
                 meta_segment_place(row, node->uuid) >= 0;
    }
    return count;
}

static const char *damage_obstacle(struct sim_cold *cold)
{
    for (; cold->damage_count > 0; cold->damage_count--) {
        const struct sim_cold_damage *damage = &cold->damages[cold->damage_count - 1];
        const struct meta_segment *row = sim_cold_ledger_row(&cold->ledger, damage->key.name.id);
        char key[COLD_KEY_BYTES];

        if (row != NULL && row->damaged_end == 0 &&
            (!damage->is_silent || local_copies(cold, row) > 0))
            return about(cold, row, "has damage that nobody reports");
        if (row != NULL && local_copies(cold, row) > 0)
            return about(cold, row, "is not uploaded again from its local copy");
        cold_layout_key(cold->world->cluster, damage->key, key);
        if (row != NULL)
            sim_bucket_put(cold->bucket, key, bytes_make(damage->intact, damage->size_bytes));
        cold->ledger.figures.put_back += row != NULL;
        cold->ledger.figures.repaired += row == NULL;
        mem_free(cold->world->operator_env->mem, damage->intact);
    }
    return NULL;
}

static const char *drop_obstacle(struct sim_cold *cold)
{
    for (uint32_t i = 0; i < cold->op->segment_count; i++) {
        const struct meta_segment *row = &cold->op->segments[i];

        if (row->damaged_end != 0)
            return about(cold, row, "is reported as damaged");
        if (!row->is_released || row->length == 0 || row->seal_index > cold->seal_index)
            continue;
        if (row->upload.id == 0)
            return about(cold, row, "is not uploaded");
        if (local_copies(cold, row) > 0)
            return about(cold, row, "is not dropped");
    }
    return NULL;
}

static const char *failover_obstacle(struct sim_cold *cold)
{
    for (uint32_t i = 0; i < cold->op->shard_count; i++) {
        bool is_served = cold->op->shards[i].is_asleep;

        for (uint32_t k = 0; k < cold->world->count; k++) {
            const struct sim_node *node = &cold->world->nodes[k];

            is_served |=
                node->role == SIM_COMPUTE && node->env != NULL &&
                ownership_serving(node->compute->ownership, cold->op->shards[i].id) != NULL;
        }
        if (!is_served)
            return "a shard has not failed over while the bucket is down";
    }
    return NULL;
}

/* A detach needs space and an answer at every replica. */
static bool can_detach(const struct sim_cold *cold)
{
    const struct sim_options *options = &cold->world->options;

    for (uint32_t i = 0; i < cold->world->count; i++) {
        if (cold->world->nodes[i].has_other_disk)
            return false;
    }
    return options->stays_full == 0 && options->turnover == 0 && options->restore == 0;
}

void sim_cold_mend(struct sim_cold *cold)
{
    if (cold == NULL)
        return;
    insist(cold, "0s");
    await(cold, damage_obstacle, PATIENCE_MS);
}

const char *sim_cold_settle(struct sim_cold *cold)
{
    if (cold == NULL)
        return NULL;
    sim_cold_mend(cold);
    for (uint32_t i = 0; i < cold->op->segment_count; i++)
        cold->seal_index = u64_max(cold->seal_index, cold->op->segments[i].seal_index);
    await(cold, drop_obstacle, PATIENCE_MS);
    sim_bucket_faults(cold->bucket)->is_down = true;
    for (uint32_t i = 0; i < cold->world->count; i++) {
        if (cold->world->nodes[i].role == SIM_COMPUTE)
            sim_world_stop(&cold->world->nodes[i], false);
    }
    await(cold, failover_obstacle, SIM_UNSERVED_MS_MAX);
    sim_bucket_faults(cold->bucket)->is_down = false;
    if (can_detach(cold) && prng_chance(&cold->prng, 300)) {
        insist(cold, NULL);
        cold->ledger.figures.detaches++;
        sim_bucket_faults(cold->bucket)->is_down = true;
    }
    return verdict(cold);
}

void sim_cold_hide(struct sim_cold *cold)
{
    if (cold == NULL || !prng_chance(&cold->prng, 400))
        return;
    sim_bucket_faults(cold->bucket)->spurious_404 = 1000;
    wait_ms(cold, HIDDEN_MS);
    sim_bucket_faults(cold->bucket)->spurious_404 = 0;
}

/* ---- deletions ------------------------------------------------------------------------------- */

/* A restore point needs the last blocks of a shard, which have its state. */
static bool is_needed_tail(const struct sim_cold *cold, const struct cold_key *key)
{
    for (uint32_t i = 0; key->kind == COLD_TAIL && i < cold->op->segment_count; i++) {
        const struct meta_segment *row = &cold->op->segments[i];

        if (row->id.shard.value == key->name.shard && row->id.seq == key->name.seq)
            return row->upload.id == 0;
    }
    return false;
}

/* Counts the other objects of the instance's shards. */
static uint32_t object_count(const struct sim_cold *cold)
{
    uint32_t count = 0;
    struct cold_key key;

    for (uint32_t i = 0; i < sim_bucket_count(cold->bucket); i++) {
        if (!cold_layout_parse_key(
                cold->world->cluster, sim_bucket_at(cold->bucket, i)->key, &key) ||
            is_needed_tail(cold, &key))
            continue;
        for (uint32_t k = 0; k < cold->shard_count; k++)
            count += key.name.shard == cold->shards[k];
    }
    return count;
}

static void note_shards(struct sim_cold *cold)
{
    for (cold->shard_count = 0; cold->shard_count < cold->op->shard_count; cold->shard_count++)
        cold->shards[cold->shard_count] = cold->op->shards[cold->shard_count].id.value;
}

static const char *sweep_obstacle(struct sim_cold *cold)
{
    return object_count(cold) > 0 ? "obsolete objects are left" : NULL;
}

const char *sim_cold_expired(struct sim_cold *cold)
{
    if (cold == NULL || !cold->has_bucket)
        return NULL;
    note_shards(cold);
    await(cold, sweep_obstacle, PATIENCE_MS);
    return verdict(cold);
}

const char *sim_cold_end(struct sim_cold *cold)
{
    char marker[COLD_MARKER_BYTES];

    if (cold == NULL)
        return NULL;
    const struct meta_row instance = { .table = META_TABLE_INSTANCE,
        .instance = { .id = { cold->op->judged }, .name = BYTES_LITERAL("default") } };
    sim_cold_ledger_judge(&cold->ledger);
    sim_cold_heal(cold);
    note_shards(cold);
    sim_bucket_put(
        cold->bucket, COLD_MARKER_KEY, cold_layout_marker(cold->world->cluster, 2, marker));
    wait_ms(cold, SIM_COLD_GRACE_MS); /* A batch of deletions may be under way. */
    uint32_t count = object_count(cold);
    if (sim_operator_command(cold->op, &instance, META_INSTANCE_DELETE) != STATUS_OK)
        return sim_cold_ledger_fail(&cold->ledger, "the instance stays: %s", cold->op->text);
    wait_ms(cold, UINT64_C(3) * SIM_COLD_GRACE_MS);
    if (object_count(cold) < count)
        return sim_cold_ledger_fail(&cold->ledger, "objects were deleted under a foreign marker");
    insist(cold, "0s");
    await(cold, sweep_obstacle, PATIENCE_MS);
    return verdict(cold);
}
