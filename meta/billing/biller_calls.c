/* The biller's RPCs: META_METER takes a node's report, and META_LEDGER reads the ledger. */
#include "base/list.h"
#include "meta/billing/biller_private.h"

#define REPORT_MS_MAX  5000u
#define COMPUTE_MS_MAX 1000u /* a deletion waits for its next report */
#define ASKS_MAX       1024u
#define NODES_MAX      4096u
#define ANSWER_BYTES   (256u << 10)

static struct biller_node *node_of(struct biller *biller, struct uuid uuid)
{
    for (uint32_t i = 0; i < biller->node_count; i++) {
        if (uuid_equal(biller->nodes[i].uuid, uuid))
            return &biller->nodes[i];
    }
    if (biller->node_count == NODES_MAX)
        biller->node_count = 0; /* most are long gone; the others come again */
    biller->nodes = (struct biller_node *)mem_realloc(
        biller->env->mem, biller->nodes, (biller->node_count + 1) * sizeof(biller->nodes[0]));
    biller->nodes[biller->node_count] = (struct biller_node){ .uuid = uuid };
    return &biller->nodes[biller->node_count++];
}

static bool owns(struct biller *biller, struct uuid node, uint64_t shard)
{
    struct meta_row row;

    return store_get(biller->propose->store, store_scratch(biller->propose->store),
               META_TABLE_SHARD, shard, 0, &row) == STATUS_OK &&
           uuid_equal(row.shard.owner.node, node);
}

/* A cut answers what this node was asked last: not a closing that began since. */
static MUST_USE enum status take_cuts(
    struct biller *biller, const struct biller_node *node, struct reader *in)
{
    struct bill_cut cut;

    while (BILL_TAKE(in, BILL_CUT, cut) == STATUS_OK) {
        struct closing *closing = biller->closings;
        struct closing_shard *shard = NULL;

        while (closing != NULL && (shard = closing_waits_for(closing, cut.shard)) == NULL)
            closing = closing->next;
        if (shard != NULL && closing->generation <= node->asked_at &&
            owns(biller, node->uuid, cut.shard))
            TRY(closing_take(closing, shard, &cut, in));
        else
            TRY(tallies_take(NULL, in, BILL_SECOND));
    }
    return reader_left(in) == 0 ? STATUS_OK : STATUS_INVALID;
}

static MUST_USE enum status take_deleted(
    struct biller *biller, const struct biller_node *node, struct reader *in)
{
    struct space_deleted told;
    enum status status;

    while ((status = BILL_TAKE(in, BILL_DELETED, told)) == STATUS_OK)
        space_on_deleted(biller->space, node->uuid, &told);
    return status == STATUS_END ? STATUS_OK : status;
}

static MUST_USE enum status take_report(struct biller *biller, struct biller_node *node,
    const struct bill_report *report, bool is_compute, struct reader *in)
{
    bool has_lists = report->has_lists != 0 && report->period == biller->period;

    if (report->term != biller->term ||
        (report->life == node->life && report->number <= node->number))
        return STATUS_OK; /* it may have been counted */
    node->life = report->life;
    node->number = report->number;
    if (has_lists)
        node->period = report->period;
    if (!is_compute)
        return tallies_take(has_lists ? &biller->segments : NULL, in, BILL_SEGMENT);
    TRY(biller_samples_resent(biller, in));
    TRY(tallies_take(&biller->outbound, in, BILL_OUTBOUND));
    TRY(tallies_take(has_lists ? &biller->clients : NULL, in, BILL_CLIENT));
    TRY(take_deleted(biller, node, in));
    return take_cuts(biller, node, in);
}

static void put_asks(struct biller *biller, struct biller_node *node, struct bill_buffer *out)
{
    struct closing *closing;
    uint32_t count = 0;

    node->asked_at = biller->generation;
    DL_FOREACH(biller->closings, closing)
    {
        for (uint32_t i = 0; i < closing->shard_count && count < ASKS_MAX; i++) {
            const struct closing_shard *shard = &closing->shards[i];

            if (shard->cut.shard != 0 || !owns(biller, node->uuid, shard->ask.shard))
                continue;
            BILL_PUT(out, BILL_ASK, shard->ask);
            count++;
        }
    }
}

/* Soon after the next hour has begun, and often while one is closed. */
static uint64_t again_ms(struct biller *biller, bool is_compute)
{
    uint64_t now_ms = cluster_clock_ms(&biller->propose->clock),
             in_hour_ms = now_ms % biller->hour_ms;

    if ((is_compute && biller->closings != NULL) ||
        in_hour_ms < (is_compute ? 3 : 1) * BILLER_TICK_MS)
        return BILLER_TICK_MS;
    return u64_min(
        is_compute ? COMPUTE_MS_MAX : REPORT_MS_MAX, biller->hour_ms - in_hour_ms + BILLER_TICK_MS);
}

static MUST_USE enum status answer_report(
    struct biller *biller, struct rpc_request *request, struct bill_buffer *out)
{
    struct reader in = { request->payload };
    struct bill_report report;
    struct meta_row row;
    struct uuid uuid;

    if (BILL_TAKE(&in, BILL_REPORT, report) != STATUS_OK)
        return STATUS_INVALID;
    memcpy(uuid.bytes, report.node, sizeof(uuid.bytes));
    if (!command_speaks_for(&request->peer, uuid))
        return STATUS_DENIED;
    if (store_format(biller->propose->store) < BILL_FORMAT)
        return STATUS_VERSION;
    TRY(store_node(biller->propose->store, store_scratch(biller->propose->store), uuid, &row));
    if (row.node.role == META_ROLE_META)
        return STATUS_DENIED;
    bool is_compute = row.node.role == META_ROLE_COMPUTE;
    struct biller_node *node = node_of(biller, uuid);
    for (struct closing *closing = biller->closings;
         closing != NULL && is_compute && !biller->has_compute; closing = closing->next)
        closing->until_ms = biller_grace_end_ms(biller);
    biller->has_node = true;
    biller->has_compute |= is_compute;
    TRY(take_report(biller, node, &report, is_compute, &in));
    struct bill_order order = { biller->term, biller->period, again_ms(biller, is_compute),
        node->period != biller->period && (is_compute || biller_is_storage_period(biller)),
        biller->unsettled_ms };
    BILL_PUT(out, BILL_ORDER, order);
    if (is_compute)
        put_asks(biller, node, out);
    return STATUS_OK;
}

static bool row_visit(void *context, uint64_t key, struct bytes row)
{
    struct bill_buffer *out = (struct bill_buffer *)context;
    struct bill_keys keys = { .first = key };

    BILL_PUT(out, BILL_KEYS, keys);
    bill_put_text(out, row);
    return out->used_bytes < ANSWER_BYTES;
}

enum status biller_on_call(struct biller *biller, struct rpc_request *request)
{
    struct bill_buffer out = { .mem = biller->env->mem };
    struct reader in = { request->payload };
    struct bill_keys keys;
    enum status status = STATUS_INVALID;

    if (!biller_leads(biller))
        return STATUS_NOT_LEADER;
    if (request->method == META_METER)
        status = answer_report(biller, request, &out);
    else if (BILL_TAKE(&in, BILL_KEYS, keys) == STATUS_OK && keys.kind <= STORE_KIND_BILL_LAST)
        status = store_item_each(biller->propose->store, &keys, row_visit, &out);
    if (status == STATUS_OK)
        rpc_request_answer(request, STATUS_OK, bill_buffer_bytes(&out));
    bill_buffer_free(&out);
    return status;
}
