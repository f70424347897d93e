/* Reads an instance's books from the metadata leader. An hour that is not closed is settled here,
 * on a copy, with what the shards' owners say now. A replay counts an hour once more, from the
 * blocks that storage nodes hold. */
#include <inttypes.h>

#include "meta/billing/core/recount.h"
#include "meta/billing/core/tallies.h"
#include "net/proto/block_payload.h"
#include "net/proto/sleep.h"
#include "net/proto/storage_rpc.h"
#include "tools/admin/billing/admin_bill.h"
#include "tools/admin/cluster/admin_shard.h"
#include "tools/admin/cluster/bucket_check.h"
#include "tools/admin/tenants/admin_instance.h"

#define CALL_MS  3000u
#define AGAIN_MS 200u
#define READ_BYTES (1u << 20)
#define TRIES_MAX  3u /* rounds over all replicas, with a newer view each */

int admin_bill_report(struct admin *admin, enum status status)
{
    if (status == STATUS_OK)
        return ADMIN_DONE;
    if (status == STATUS_VERSION)
        return admin_fail(admin, ADMIN_FAILED, "bill", "use the tidectl of that version",
            "a later version of TideMQ wrote the ledger");
    return admin_fail(
        admin, ADMIN_FAILED, "bill", NULL, "the ledger cannot be read: %s", status_text(status));
}

/* ---- calls ----------------------------------------------------------------------------------- */

int admin_bill_rows(struct admin_meta *meta, struct bill_keys keys,
    void (*visit)(void *context, uint64_t key, struct bytes row), void *context)
{
    const struct meta_row *cluster = admin_view_next(&meta->view, META_TABLE_CLUSTER, NULL);

    if (cluster != NULL && cluster->cluster.format < BILL_FORMAT)
        return admin_fail(meta->admin, ADMIN_FAILED, "bill",
            "upgrade all nodes; the format then rises automatically",
            "billing needs format %u and the cluster is at %u", BILL_FORMAT,
            cluster->cluster.format);
    while (keys.first < keys.end) {
        struct bill_buffer request = { .mem = meta->admin->mem };
        struct admin_answer answer;
        struct bill_keys found;
        struct bytes row;

        BILL_PUT(&request, BILL_KEYS, keys);
        admin_meta_call(meta, META_LEDGER, bill_buffer_bytes(&request),
            admin_deadline_ns(meta->admin), &answer);
        bill_buffer_free(&request);
        if (answer.status != STATUS_OK || answer.result.size_bytes == 0)
            return admin_meta_report(meta->admin, answer.status, "bill", "");
        for (struct reader in = { answer.result }; reader_left(&in) > 0;
             keys.first = found.first + 1) {
            if (BILL_TAKE(&in, BILL_KEYS, found) != STATUS_OK || found.first < keys.first ||
                found.first >= keys.end ||
                bill_take_text(&in, BILL_ROW_BYTES_MAX, &row) != STATUS_OK)
                return admin_bill_report(meta->admin, STATUS_INVALID);
            visit(context, found.first, row);
        }
    }
    return ADMIN_DONE;
}

/* Nobody waits for a node that is known to be gone. */
static MUST_USE enum status node_call(struct admin_bill *bill, struct uuid uuid, uint16_t method,
    struct bytes payload, struct bytes *answer)
{
    const struct meta_node *node = admin_view_node(&bill->meta->view, uuid);

    if (node == NULL || node->state >= META_NODE_LOST)
        return STATUS_UNAVAILABLE;
    return admin_meta_call_node(bill->meta, node, method, payload, CALL_MS, answer);
}

/* ---- the books ------------------------------------------------------------------------------- */

struct search {
    struct admin_bill *bill;
    const char *name;
    struct bytes row;
};

/* The last one of that name. */
static void account_visit(void *context, uint64_t key, struct bytes row)
{
    struct search *search = (struct search *)context;

    if (ledger_account_decode(row, &search->bill->account) == STATUS_OK &&
        !bytes_equal_text(search->bill->account.name, search->name))
        return;
    search->bill->instance = key;
    search->row = row;
}

/* Hours that began after the account was read are left out. */
static void hour_visit(void *context, uint64_t key, struct bytes row)
{
    struct admin_bill *bill = (struct admin_bill *)context;

    (void)key;
    if (bill->hour_count < ARRAY_COUNT(bill->hours))
        bill->hours[bill->hour_count++] = row;
}

/* A new instance gets its account within a moment. */
static int account_find(struct admin_bill *bill, const char *name)
{
    struct admin *admin = bill->meta->admin;
    const struct meta_row *live =
        admin_view_find(&bill->meta->view, META_TABLE_INSTANCE, (struct instance_id){ 0 }, name);
    struct bill_keys keys = { LEDGER_ACCOUNT, 0, UINT64_MAX };
    struct search search = { bill, name, BYTES_NONE };
    uint64_t until_ns = admin_deadline_ns(admin);
    bool is_live = live != NULL;

    if (is_live)
        keys = (struct bill_keys){ LEDGER_ACCOUNT, live->instance.id.value,
            live->instance.id.value + 1 };
    for (;;) {
        ADMIN_TRY(admin_bill_rows(bill->meta, keys, account_visit, &search));
        if (search.row.size_bytes > 0)
            break;
        if (!is_live)
            return admin_meta_unknown(admin, "instance", name);
        if (!admin_pause(admin, AGAIN_MS, until_ns))
            return admin_fail(admin, ADMIN_NOT_FOUND, "bill",
                "billing starts when a compute node is running; see `tidectl cluster status`",
                "billing has not started for instance %s", name);
    }
    return admin_bill_report(admin, ledger_account_decode(search.row, &bill->account));
}

int admin_bill_open(struct admin *admin, const struct admin_args *args, struct admin_bill **out)
{
    struct admin_bill *bill = (struct admin_bill *)mem_alloc(admin->mem, sizeof(*bill));
    const struct ledger_head *head = &bill->account.head;
    static const struct admin_kind books = { .name = "bill", .table = META_TABLE_CLUSTER };

    *out = bill;
    ADMIN_TRY(admin_kind_begin(admin, args, &books)); /* the instance may have been deleted */
    bill->meta = admin->service;
    ADMIN_TRY(account_find(bill, admin_args_text(args, "instance", "default")));
    uint64_t end = head->open_seq + 1;
    struct bill_keys keys = { LEDGER_HOUR,
        ledger_key(bill->instance, end - u64_min(end, ARRAY_COUNT(bill->hours))),
        ledger_key(bill->instance, end) };
    ADMIN_TRY(admin_bill_rows(bill->meta, keys, hour_visit, bill));
    return bill->hour_count == 0 ? admin_bill_report(admin, STATUS_NOT_FOUND) : ADMIN_DONE;
}

static enum status ask_owner(struct admin_bill *bill, const struct meta_shard *shard,
    struct ledger_account *account, struct tallies *seconds)
{
    struct bill_ask ask = ledger_ask(account, &bill->hour, shard->id.value);
    struct bill_buffer request = { .mem = bill->meta->admin->mem };
    struct reader in;

    BILL_PUT(&request, BILL_ASK, ask);
    enum status status =
        node_call(bill, shard->owner.node, BILL_OWNER_CUT, bill_buffer_bytes(&request), &in.rest);
    bill_buffer_free(&request);
    TRY(status);
    TRY(BILL_TAKE(&in, BILL_CUT, account->cuts[account->cut_count]));
    account->cut_count++;
    return tallies_take(seconds, &in, BILL_SECOND);
}

/* Of the instance, and it may have usage that is not settled. */
static bool is_asked(
    const struct admin_bill *bill, const struct ledger_account *account, const struct meta_row *row)
{
    return row->table == META_TABLE_SHARD && row->shard.instance.value == bill->instance &&
           row->shard.epoch != 0 &&
           sleep_metered(&row->shard) > ledger_ask(account, &bill->hour, row->shard.id.value).from;
}

/* One that does not wake in time has silent shards. */
static void wake_if_asked(struct admin_bill *bill, const struct ledger_account *account)
{
    uint64_t deadline_ns = env_now_ns(bill->meta->admin->env) + CALL_MS * UINT64_C(1000000);
    const struct meta_row *row = NULL;

    do
        row = admin_view_next(&bill->meta->view, META_TABLE_SHARD, row);
    while (row != NULL && !(row->shard.is_asleep && is_asked(bill, account, row)));
    if (row != NULL &&
        admin_instance_wake(bill->meta, row->shard.instance, deadline_ns) != STATUS_OK)
        admin_note(bill->meta->admin, "note: the instance is asleep and did not wake up in time");
}

static void draft(struct admin_bill *bill, struct ledger_account *account)
{
    struct tallies seconds = { .mem = bill->meta->admin->mem, .is_sum = true };

    wake_if_asked(bill, account);
    account->cut_count = bill->silent_count = 0;
    for (unsigned i = 0; i < bill->meta->view.count && account->cut_count < SHARDS_PER_INSTANCE_MAX;
         i++) {
        const struct meta_row row = bill->meta->view.rows[i];

        if (is_asked(bill, account, &row))
            bill->silent_count += ask_owner(bill, &row.shard, account, &seconds) != STATUS_OK;
    }
    ledger_settle(account, &bill->hour, tallies_highest(&seconds), &bill->draft);
    tallies_clear(&seconds);
}

int admin_bill_decode(struct admin_bill *bill, uint32_t index)
{
    return admin_bill_report(
        bill->meta->admin, ledger_hour_decode(bill->hours[index], &bill->hour));
}

int admin_bill_look(struct admin_bill *bill, uint32_t index)
{
    struct ledger_account account = bill->account;

    ADMIN_TRY(admin_bill_decode(bill, index));
    bill->is_closed = bill->hour.head.seq < account.head.unsettled_seq;
    bill->silent_count = 0;
    if (bill->is_closed)
        return ADMIN_DONE;
    /* Those before it that have ended take their part first. */
    for (uint32_t i =
             index - (uint32_t)u64_min(index, bill->hour.head.seq - account.head.unsettled_seq);
         i <= index; i++) {
        ADMIN_TRY(admin_bill_decode(bill, i));
        draft(bill, &account);
    }
    return ADMIN_DONE;
}

static void booked_visit(void *context, uint64_t key, struct bytes row)
{
    struct admin_bill *bill = (struct admin_bill *)context;

    bill->booked[key - bill->booked_key] = row;
}

int admin_bill_booked(struct admin_bill *bill, struct rate_bill *out)
{
    uint64_t key = ledger_key(bill->instance, bill->hour.head.seq);
    uint64_t end = ledger_key(bill->instance, bill->account.head.open_seq + 1);

    if (!bill->is_closed) {
        *out = bill->draft;
        return ADMIN_DONE;
    }
    /* One request reads this hour and all later ones, because callers go on with those. */
    if (bill->booked_key == 0) {
        const struct bill_keys keys = { LEDGER_BILL, key,
            u64_min(end, key + ARRAY_COUNT(bill->booked)) };

        bill->booked_key = key;
        ADMIN_TRY(admin_bill_rows(bill->meta, keys, booked_visit, bill));
    }
    uint64_t index = key - bill->booked_key;
    return admin_bill_report(bill->meta->admin, index < ARRAY_COUNT(bill->booked)
                                                    ? ledger_bill_decode(bill->booked[index], out)
                                                    : STATUS_INVALID);
}

/* ---- replay ---------------------------------------------------------------------------------- */

bool admin_bill_is_retained(const struct admin_bill *bill)
{
    for (uint32_t i = 0; i < bill->hour.range_count; i++) {
        const struct ledger_range *range = &bill->hour.ranges[i];
        const struct meta_row *row =
            admin_view_by_id(&bill->meta->view, META_TABLE_SHARD, range->shard);

        if (row == NULL || row->shard.trim > range->from)
            return false;
    }
    return true;
}

static bool segment_at(
    const struct admin_view *view, uint64_t shard, uint64_t position, struct meta_segment *out)
{
    ADMIN_VIEW_EACH (row, view, META_TABLE_SEGMENT) {
        *out = row->segment;
        if (out->id.shard.value == shard && position >= out->base &&
            (out->state == META_SEGMENT_OPEN || position - out->base < out->length))
            return true;
    }
    return false;
}

static MUST_USE enum status read_blocks(struct admin_bill *bill, struct uuid node,
    struct storage_read_request request, struct storage_read_result *out)
{
    uint8_t payload[64];
    struct writer writer = writer_make(payload, sizeof(payload));
    struct reader in;

    storage_read_encode(&writer, &request);
    TRY(node_call(bill, node, STORAGE_READ, writer_slice(&writer), &in.rest));
    return storage_read_result_decode(&in, out);
}

/* NOT_FOUND: the decoder lacks its dictionary. */
static enum status count_block(struct admin_bill *bill, const struct block_header *header,
    struct bytes block, struct recount_block *out)
{
    uint8_t *raw = (uint8_t *)mem_alloc(bill->decoder->mem, header->raw_bytes + 1);
    enum status status = block_payload_decode(bill->decoder, header, block, raw);

    if (status == STATUS_OK)
        status = recount_block(bytes_make(raw, header->raw_bytes), out);
    mem_free(bill->decoder->mem, raw);
    return status;
}

/* Gives the decoder the dictionary of the block `user`, from the carrier so far before it. */
static MUST_USE enum status read_carrier(
    struct admin_bill *bill, struct uuid node, const struct block_header *user, uint16_t distance)
{
    struct storage_read_result result;
    struct block_header header;
    struct recount_block ignored;
    size_t block_bytes;

    TRY(read_blocks(bill, node,
        (struct storage_read_request){ user->segment, user->index - distance, 1 }, &result));
    TRY(block_verify(result.blocks, &header, &block_bytes));
    if (header.codec != BLOCK_CODEC_CARRIER || header.dictionary != user->dictionary)
        return STATUS_CORRUPT;
    return count_block(bill, &header, result.blocks, &ignored);
}

/* One answer of a replica; *position moves over what was counted. */
static enum status read_some(struct admin_bill *bill, struct recount *recount,
    const struct ledger_range *range, const struct meta_segment *segment, uint8_t replica,
    uint64_t *position)
{
    struct storage_read_request request = { segment->id, *position - segment->base, READ_BYTES };
    uint64_t end = segment->state == META_SEGMENT_OPEN
                       ? range->to
                       : u64_min(range->to, segment->base + segment->length);
    struct uuid node = segment->replicas[replica];
    struct storage_read_result result;

    TRY(read_blocks(bill, node, request, &result));
    for (uint32_t i = 0; i < result.count && *position < end; i++) {
        struct block_header header;
        struct recount_block block;
        size_t block_bytes;

        TRY(block_verify(result.blocks, &header, &block_bytes));
        if (!segment_equal(header.segment, segment->id) || header.base + header.index != *position)
            return STATUS_CORRUPT;
        enum status status = count_block(bill, &header, result.blocks, &block);
        if (status == STATUS_NOT_FOUND) /* The caller comes again for this block. */
            return read_carrier(bill, node, &header, header.newer_carrier) == STATUS_OK
                       ? STATUS_OK
                       : read_carrier(bill, node, &header, header.older_carrier);
        TRY(status);
        recount_add(recount, range, (*position)++, &block);
        result.blocks =
            bytes_make(result.blocks.base + block_bytes, result.blocks.size_bytes - block_bytes);
    }
    return result.count > 0 ? STATUS_OK : STATUS_CORRUPT;
}

static int replay_range(
    struct admin_bill *bill, struct recount *recount, const struct ledger_range *range)
{
    struct admin *admin = bill->meta->admin;
    uint64_t position = range->from, deadline_ns = admin_deadline_ns(admin);
    uint32_t try_count = 0;

    while (position < range->to) {
        enum status status = STATUS_NOT_FOUND;
        struct meta_segment segment;
        bool has_segment = segment_at(&bill->meta->view, range->shard, position, &segment);

        for (uint8_t i = 0; has_segment && i < segment.replica_count && status != STATUS_OK; i++)
            status = read_some(bill, recount, range, &segment, i, &position);
        if (status == STATUS_OK) {
            try_count = 0;
            deadline_ns = admin_deadline_ns(admin);
            continue;
        }
        /* A storage node goes on downloading after it has responded. */
        bool awaits_bucket = has_segment && segment.upload.id != 0 && status != STATUS_CORRUPT;
        if (awaits_bucket && !admin_pause(admin, AGAIN_MS, deadline_ns))
            return bucket_check_fail_read(bill->meta, segment, position - segment.base, "bill");
        if (!awaits_bucket && ++try_count == TRIES_MAX)
            return admin_fail(admin, ADMIN_UNREACHABLE, "bill",
                "`tidectl cluster status` shows which nodes are running",
                "cannot read block %" PRIu64 " of shard %" PRIu64 " from any storage node: %s",
                position, range->shard, status_text(status));
        ADMIN_TRY(admin_meta_look(bill->meta, "bill"));
    }
    return ADMIN_DONE;
}

int admin_bill_replay(struct admin_bill *bill, struct rate_bill *out)
{
    struct recount recount;
    /* A view that is newer than the ranges: an open segment may hold blocks behind its seal. */
    int code = bill->hour.range_count == 0 ? ADMIN_DONE : admin_meta_look(bill->meta, "bill");

    struct mem *mem = bill->meta->admin->mem;
    struct block_payload_decoder decoder = { .mem = mem, .compress = compress_create(mem) };

    bill->decoder = &decoder;
    recount_begin(&recount, mem, &bill->hour);
    for (uint32_t i = 0; i < bill->hour.range_count && code == ADMIN_DONE; i++)
        code = replay_range(bill, &recount, &bill->hour.ranges[i]);
    recount_end(&recount, out);
    bill->decoder = NULL;
    compress_dictionary_unref(decoder.dictionary);
    compress_destroy(decoder.compress);
    return code;
}
