/* The rule for the last copy. Once an upload's damage is older than any proof may be, no replica
 * drops its blocks. Nor does a new replica take only the locator while another has them all. */
#include <inttypes.h>

#include "cluster-tests/sim/harness/sim_watch.h"
#include "cluster-tests/sim/scenarios/cold/sim_cold_private.h"

#define LATE_MS (SIM_COLD_PROOF_MS + SIM_TIME_APART_MS_MAX + 1000u)

static_assert(SIM_NODES_OF_CLUSTER <= 64, "a bit for each node");

static void look_at(struct sim_cold *cold, struct sim_cold_damage *damage)
{
    const struct meta_segment *row = sim_cold_ledger_row(&cold->ledger, damage->key.name.id);
    uint64_t holders = 0, undropped = 0, dropped = 0;

    for (uint32_t i = 0; row != NULL && i < cold->world->count; i++) {
        const struct sim_node *node = &cold->world->nodes[i];
        struct segment_store *store = sim_cold_ledger_store(node);
        const struct segment *segment =
            store == NULL ? NULL : segment_table_find(&store->table, row->id);
        bool is_there = segment != NULL && !segment->is_deleted &&
                        segment->cold.upload.id == row->upload.id &&
                        segment_first_needed(segment) == row->upload.first;

        if (is_there && segment_is_dropped(segment))
            dropped |= UINT64_C(1) << i;
        else if (store != NULL)
            undropped |= UINT64_C(1) << i;
        if (is_there && segment_has_all(segment) && meta_segment_place(row, node->uuid) >= 0)
            holders |= UINT64_C(1) << i;
    }
    uint64_t judged =
        damage->has_drop || damage->holders == 0 ? damage->holders : damage->undropped;
    if ((dropped & judged) != 0 && sim_world_now_ms(cold->world) > damage->at_ms + LATE_MS)
        sim_cold_ledger_fail(&cold->ledger,
            "a copy of shard %" PRIu64 " seq %u was given up although its upload is damaged",
            row->id.shard.value, row->id.seq);
    damage->holders = holders;
    damage->undropped = undropped;
    damage->has_drop |= dropped != 0;
}

void sim_cold_copies_look(struct sim_cold *cold)
{
    /* A trim looks like a drop until the replica has the shard's row. */
    for (uint32_t i = 0; cold->world->options.retention_s == 0 && i < cold->damage_count; i++)
        look_at(cold, &cold->damages[i]);
}
