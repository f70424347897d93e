/* The invariants of restore points. A new manifest reaches beyond all that was committed before its
 * time, and the bucket has its blocks. No node deletes what the two newest manifests need. */
#include <inttypes.h>

#include "cluster-tests/sim/harness/sim_watch.h"
#include "cluster-tests/sim/scenarios/cold/sim_cold_private.h"
#include "compute/ownership.h"
#include "compute/shard/shard_private.h"

static struct mem *mem_of(const struct sim_cold *cold)
{
    return cold->world->operator_env->mem;
}

/* ---- what was committed ---------------------------------------------------------------------- */

static void sample(struct shard *shard, void *context)
{
    struct sim_cold *cold = (struct sim_cold *)context;
    struct shard_figures figures;

    shard_figures(shard, &figures);
    cold->samples[cold->sample_count++ % SIM_COLD_SAMPLES_MAX] =
        (struct sim_cold_sample){ shard->options.id.value, figures.lac,
            env_wall_ms(cold->world->operator_env) };
}

void sim_cold_points_look(struct sim_cold *cold)
{
    for (uint32_t i = 0; i < cold->world->count; i++) {
        const struct sim_node *node = &cold->world->nodes[i];

        if (node->role == SIM_COMPUTE && node->env != NULL && !node->has_stopped &&
            env_sim_node_is_up(node->machine))
            ownership_each_serving(node->compute->ownership, sample, cold);
    }
}

static void judge_end(struct sim_cold *cold, const struct catalog_shard *shard, uint64_t time_ms)
{
    for (uint32_t i = 0; i < u64_min(cold->sample_count, SIM_COLD_SAMPLES_MAX); i++) {
        const struct sim_cold_sample *seen = &cold->samples[i];

        if (seen->shard == shard->id && seen->committed > shard->end &&
            seen->wall_ms + SIM_TIME_APART_MS_MAX < time_ms)
            sim_cold_ledger_fail(&cold->ledger,
                "a restore point ends shard %" PRIu64 " at %" PRIu64 ", but %" PRIu64
                " was committed before it",
                shard->id, shard->end, seen->committed);
    }
}

/* ---- what a manifest needs ------------------------------------------------------------------- */

static bool is_of_piece(const struct cold_key *key, const struct catalog_piece *piece)
{
    return key->name.shard == piece->shard && key->name.seq == piece->seq &&
           key->name.epoch == piece->epoch;
}

/* Returns true if the tails other than `gone` have the piece's blocks from `next` on. */
static bool has_tails(const struct sim_cold *cold, const struct catalog_piece *piece, uint64_t next,
    const struct cold_key *gone)
{
    struct cold_key key;

    for (uint32_t i = 0; i < sim_bucket_count(cold->bucket); i++) {
        if (next >= piece->lost_first)
            next = u64_max(next, piece->lost_end);
        if (cold_layout_parse_key(
                cold->world->cluster, sim_bucket_at(cold->bucket, i)->key, &key) &&
            key.kind == COLD_TAIL && is_of_piece(&key, piece) && key.number >> 32 <= next &&
            (gone == NULL || key.number != gone->number))
            next = u64_max(next, (uint32_t)key.number);
    }
    return (next >= piece->lost_first ? u64_max(next, piece->lost_end) : next) >= piece->end;
}

/* With `gone`, it judges the deletion of that object. Otherwise it judges a new manifest. */
static void judge(
    struct sim_cold *cold, const struct point_manifest *manifest, const struct cold_key *gone)
{
    const struct catalog *catalog = &manifest->catalog;
    const struct catalog_piece *piece = catalog->pieces;

    for (uint32_t i = 0; i < catalog->shard_count; i++) {
        const struct catalog_shard *shard = &catalog->shards[i];

        if (gone == NULL)
            judge_end(cold, shard, catalog->head.begun_ms);
        for (uint64_t k = 0; k < shard->piece_count; k++, piece++) {
            uint64_t id = manifest->uploads[piece - catalog->pieces].id;
            uint64_t first = shard->first - u64_min(shard->first, piece->base);

            if (gone != NULL && (!is_of_piece(gone, piece) || gone->name.id != id))
                continue;
            if (id == 0 ? !has_tails(cold, piece, first, gone)
                        : gone != NULL || sim_cold_ledger_is_deleted(&cold->ledger, id))
                sim_cold_ledger_fail(&cold->ledger,
                    "a manifest names a deleted object of shard %" PRIu64 " seq %" PRIu64,
                    piece->shard, piece->seq);
        }
    }
}

void sim_cold_points_judge(struct sim_cold *cold, const struct cold_key *gone)
{
    struct point_manifest manifest;
    uint32_t left_count = gone != NULL ? 2 : 1;

    for (uint32_t i = sim_bucket_count(cold->bucket); i-- > 0 && left_count > 0;) {
        const struct sim_bucket_object *object = sim_bucket_at(cold->bucket, i);

        if (cold_layout_parse_point_key(cold->world->cluster, object->key) == 0 ||
            point_manifest_decode(
                mem_of(cold), bytes_make(object->data, object->size_bytes), &manifest) != STATUS_OK)
            continue;
        judge(cold, &manifest, gone);
        point_manifest_deinit(&manifest, mem_of(cold));
        left_count--;
    }
}
