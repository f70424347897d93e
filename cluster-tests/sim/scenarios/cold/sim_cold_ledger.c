/* See sim_cold_ledger.h. */
#include "cluster-tests/sim/scenarios/cold/sim_cold_ledger.h"

#include <inttypes.h>
#include <stdarg.h>

#include "cluster-tests/sim/harness/sim_watch.h"
#include "compute/ownership.h"
#include "compute/shard/core/retention/hold.h"
#include "compute/shard/shard_private.h"
#include "meta/node/metadata_node_private.h"

#define LOOK_MS     200u
#define STEADY_MS   1000u
#define NAME_FORMAT "upload %016" PRIx64 " of shard %" PRIu64 " seq %u"
#define NAME(name)  (name).id, (name).shard, (name).seq

const char *sim_cold_ledger_fail(struct sim_cold_ledger *ledger, const char *format, ...)
{
    va_list args;

    if (ledger->wrong[0] != 0)
        return ledger->wrong;
    va_start(args, format);
    (void)vsnprintf(ledger->wrong, sizeof(ledger->wrong), format, args);
    va_end(args);
    sim_world_say(ledger->op->world, "%s", ledger->wrong);
    return ledger->wrong;
}

static bool is_up(const struct sim_node *node, enum sim_role role)
{
    return node->role == role && node->env != NULL && !node->has_stopped &&
           env_sim_node_is_up(node->machine);
}

struct segment_store *sim_cold_ledger_store(const struct sim_node *node)
{
    return is_up(node, SIM_STORAGE) && storage_node_waits_for(node->storage) == NULL
               ? storage_node_store(node->storage)
               : NULL;
}

const struct meta_segment *sim_cold_ledger_row(const struct sim_cold_ledger *ledger, uint64_t id)
{
    for (uint32_t i = 0; i < ledger->op->segment_count; i++) {
        if (ledger->op->segments[i].upload.id == id)
            return &ledger->op->segments[i];
    }
    return NULL;
}

static struct sim_cold_upload *find(struct sim_cold_ledger *ledger, uint64_t id)
{
    for (uint32_t i = 0; i < ledger->count; i++) {
        if (ledger->uploads[i].name.id == id)
            return &ledger->uploads[i];
    }
    return NULL;
}

bool sim_cold_ledger_is_deleted(struct sim_cold_ledger *ledger, uint64_t id)
{
    const struct sim_cold_upload *upload = find(ledger, id);

    return upload == NULL || upload->is_deleted;
}

/* ---- objects --------------------------------------------------------------------------------- */

static struct sim_cold_upload *add(
    struct sim_cold_ledger *ledger, const struct env *env, const struct upload_name *name)
{
    const struct sim_node *node = ledger->op->world->nodes;
    bool is_contested = false;

    ASSERT(ledger->count < SIM_COLD_UPLOADS_MAX);
    while (node->env != env)
        node++;
    for (uint32_t i = 0; i < ledger->count; i++) {
        const struct sim_cold_upload *other = &ledger->uploads[i];

        is_contested |= other->uploader != node && other->name.shard == name->shard &&
                        other->name.seq == name->seq && other->name.version == name->version;
    }
    ledger->figures.begun++;
    ledger->figures.contested += is_contested;
    ledger->uploads[ledger->count] = (struct sim_cold_upload){ .name = *name, .uploader = node };
    return &ledger->uploads[ledger->count++];
}

void sim_cold_ledger_on_object(struct sim_cold_ledger *ledger, const struct env *env,
    enum sim_bucket_event event, const struct cold_key *key)
{
    struct sim_cold_upload *upload = find(ledger, key->name.id);
    uint64_t now_ms = env_wall_ms(ledger->op->world->operator_env);

    if (upload == NULL)
        upload = add(ledger, env, &key->name);
    if (event == SIM_BUCKET_PUT) {
        upload->is_pending |= key->kind == COLD_INDEX && !upload->is_committed;
        /* The key has the time of the verdict, and a slow bucket stores it later. */
        if (key->kind == COLD_CONDEMNED &&
            (upload->condemned_ms == 0 || key->number < upload->condemned_ms))
            upload->condemned_ms = key->number;
        return;
    }
    if (key->kind == COLD_CONDEMNED)
        return;
    if (upload->condemned_ms == 0 ||
        now_ms + SIM_TIME_APART_MS_MAX < upload->condemned_ms + SIM_COLD_GRACE_MS)
        sim_cold_ledger_fail(ledger, NAME_FORMAT " had no grace period", NAME(key->name));
    ledger->figures.deleted += !upload->is_deleted;
    upload->is_deleted = true;
    upload->is_pending = false;
}

void sim_cold_ledger_judge(struct sim_cold_ledger *ledger)
{
    for (uint32_t i = 0; i < ledger->count; i++) {
        const struct sim_cold_upload *upload = &ledger->uploads[i];

        if (upload->condemned_ms != 0 && sim_cold_ledger_row(ledger, upload->name.id) != NULL)
            sim_cold_ledger_fail(
                ledger, NAME_FORMAT " is needed, but was condemned", NAME(upload->name));
    }
}

/* ---- nodes ----------------------------------------------------------------------------------- */

static void look_at_voter(struct sim_cold_ledger *ledger, uint32_t place)
{
    const struct sim_node *node = &ledger->op->world->nodes[place];
    struct store *store =
        is_up(node, SIM_META) && node->voter->sm.now == NODE_SERVING ? node->voter->store : NULL;
    uint64_t applied = store == NULL ? 0 : store_applied_index(store);
    struct meta_row row;

    if (store != NULL && applied != ledger->applied[place] &&
        store_get(store, store_scratch(store), META_TABLE_CLUSTER, 1, 0, &row) == STATUS_OK)
        ledger->has_bucket = row.cluster.bucket.size_bytes > 0;
    for (uint32_t i = 0; applied != ledger->applied[place] && i < ledger->count; i++) {
        struct sim_cold_upload *upload = &ledger->uploads[i];

        if (!upload->is_pending)
            continue;
        if (store == NULL || store_get(store, store_scratch(store), META_TABLE_SEGMENT,
                                 upload->name.shard, upload->name.seq, &row) != STATUS_OK) {
            upload->is_uncertain = true;
        } else if (row.segment.upload.id == upload->name.id) {
            upload->is_committed = true;
            upload->is_pending = false;
            ledger->figures.committed++;
        }
    }
    ledger->applied[place] = applied;
}

/* With a retention, a restarted replica can be ahead of the trim that it knows. */
static bool is_partly_dropped(const struct sim_cold_ledger *ledger, const struct segment *segment)
{
    const struct segment_cold *cold = &segment->cold;

    return ledger->op->world->options.retention_s == 0 && cold->upload.version != 0 &&
           segment_first_needed(segment) > u64_max(cold->upload.first, cold->trim);
}

static void look_at_policy(struct sim_cold_ledger *ledger, uint32_t place)
{
    const struct segment_store *store = sim_cold_ledger_store(&ledger->op->world->nodes[place]);
    uint64_t keep_local_ms = store == NULL || store->cold.is_short ? 0 : store->cold.keep_local_ms;

    if (keep_local_ms != ledger->keep_local_ms[place])
        ledger->steady_ms[place] = sim_world_now_ms(ledger->op->world);
    ledger->keep_local_ms[place] = keep_local_ms;
}

static void look_at_drops(
    struct sim_cold_ledger *ledger, const struct segment_store *store, uint32_t place)
{
    bool is_steady = sim_world_now_ms(ledger->op->world) > ledger->steady_ms[place] + STEADY_MS;

    for (const struct segment *segment = store->table.segments; segment != NULL;
        segment = (const struct segment *)segment->hh.next) {
        const struct segment_cold *cold = &segment->cold;

        if (!segment->is_deleted && is_partly_dropped(ledger, segment))
            sim_cold_ledger_fail(ledger, "shard %" PRIu64 " seq %u is only partly dropped",
                segment->id.shard.value, segment->id.seq);
        if (segment->is_deleted || cold->upload.id == 0 || !segment_is_dropped(segment) ||
            segment_first_needed(segment) >= cold->upload.length)
            continue;
        struct sim_cold_upload *upload = find(ledger, cold->upload.id);
        ASSERT(upload != NULL);
        if (!upload->is_committed && !upload->is_uncertain)
            sim_cold_ledger_fail(ledger,
                "blocks were dropped, but " NAME_FORMAT " is not committed", NAME(upload->name));
        /* A later version may replace the objects of blocks that were dropped before. */
        if (!upload->is_dropped && upload->name.version == 1 && is_steady &&
            ledger->keep_local_ms[place] > 0 &&
            store->cold.time_ms + SIM_TIME_APART_MS_MAX <
                cold->upload.last_time_ms + ledger->keep_local_ms[place])
            sim_cold_ledger_fail(
                ledger, NAME_FORMAT " has replaced a copy before keep-local", NAME(upload->name));
        ledger->figures.dropped += !upload->is_dropped;
        upload->is_dropped = ledger->has_drops = true;
    }
}

static void look_at_floor(struct shard *shard, void *context)
{
    uint64_t lowest = u64_max(hold_lowest(&shard->core.state), shard->retention.scanned);

    if (lowest < shard->cold.floor)
        sim_cold_ledger_fail((struct sim_cold_ledger *)context,
            "shard %" PRIu64 " has a waiting message at %" PRIu64 ", below its floor %" PRIu64,
            shard->options.id.value, lowest, shard->cold.floor);
}

void sim_cold_ledger_look(struct sim_cold_ledger *ledger)
{
    const struct sim_world *world = ledger->op->world;
    bool is_due = sim_world_now_ms(world) >= ledger->look_ms;

    for (uint32_t i = 0; i < world->count; i++) {
        look_at_voter(ledger, i);
        look_at_policy(ledger, i);
    }
    ledger->has_drops &= !is_due;
    for (uint32_t i = 0; is_due && i < world->count; i++) {
        const struct sim_node *node = &world->nodes[i];
        const struct segment_store *store = sim_cold_ledger_store(node);

        if (store != NULL)
            look_at_drops(ledger, store, i);
        if (is_up(node, SIM_COMPUTE))
            ownership_each_serving(node->compute->ownership, look_at_floor, ledger);
        ledger->look_ms = sim_world_now_ms(world) + LOOK_MS;
    }
}

/* ---- figures --------------------------------------------------------------------------------- */

void sim_cold_ledger_add(struct sim_cold_figures *sum, const struct sim_cold_figures *one)
{
    sum->begun += one->begun;
    sum->committed += one->committed;
    sum->contested += one->contested;
    sum->dropped += one->dropped;
    sum->deleted += one->deleted;
    sum->repaired += one->repaired;
    sum->put_back += one->put_back;
    sum->detaches += one->detaches;
    sum->points += one->points;
}

void sim_cold_ledger_print(const struct sim_cold_figures *figures, FILE *out)
{
    if (figures->begun > 0)
        (void)fprintf(out,
            "Uploads: %" PRIu64 " begun, %" PRIu64 " contested, %" PRIu64 " committed, %" PRIu64
            " dropped locally, %" PRIu64 " deleted. Damaged objects: %" PRIu64 " replaced or"
            " expired, %" PRIu64 " put back. Detaches: %" PRIu64 ". Restore points: %" PRIu64 "\n",
            figures->begun, figures->contested, figures->committed, figures->dropped,
            figures->deleted, figures->repaired, figures->put_back, figures->detaches,
            figures->points);
}
