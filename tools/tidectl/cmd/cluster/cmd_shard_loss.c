/* tidectl shard accept-loss: the shard's owner says what it misses and on which replica it looked;
 * a person says to go on without it. What is accepted is what was shown: metadata keeps it for the
 * next opening, and a larger loss is not covered by it. Where the owner misses nothing, the
 * storage nodes are asked, first about their disks and then about the bucket. */
#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"
#include "tools/admin/cluster/admin_shard.h"
#include "tools/admin/cluster/admin_storage.h"
#include "tools/admin/cluster/bucket_damage.h"
#include "tools/admin/cluster/cluster_json.h"
#include "tools/admin/cluster/lost_blocks.h"
#include "tools/tidectl/cmd/cluster/cmd_cluster.h"
#include "tools/tidectl/cmd/cluster/damage_print.h"

#define AGAIN_MS   300u
#define LOOK_MS    2000u /* an owner that has just begun has not heard all replicas yet */
#define CALL_MS    2000u

struct look {
    struct admin *admin;
    struct admin_meta *meta;
    const char *wanted; /* as it was typed */
    struct shard_id shard;
    char name[SHARD_NAME_BYTES];
    struct shard_report report;
    /* Store times of what is left around each loss; 0: not known. */
    uint64_t after_ms[SHARD_REPORT_LOSSES_MAX], before_ms[SHARD_REPORT_LOSSES_MAX];
    bool is_forced;
    bool is_served; /* its owner does not miss what `report` names */
    struct bucket_damage damage;
    struct json_value *damaged; /* describes `damage`; NULL if that is empty */
};

static const char *const state_names[] = { [SHARD_REPORT_SERVES] = "serves",
    [SHARD_REPORT_OPENS] = "opens",
    [SHARD_REPORT_WAITS] = "waits",
    [SHARD_REPORT_LOST] = "lost",
    [SHARD_REPORT_DIFFERS] = "differs" };

/* ---- looking ------------------------------------------------------------------------- */

/* One question to the owner as metadata names it now. */
static enum status ask(struct look *look)
{
    TRY(admin_meta_view(look->meta, admin_deadline_ns(look->admin)));
    const struct meta_row *shard = admin_shard_find(&look->meta->view, look->wanted);
    if (shard == NULL)
        return STATUS_NOT_FOUND;
    look->shard = shard->shard.id;
    admin_shard_name(&look->meta->view, shard, look->name);
    const struct meta_node *owner = admin_view_node(&look->meta->view, shard->shard.desired);
    if (shard->shard.is_asleep) { /* only an owner finds out what is lost */
        struct admin_answer woken;

        admin_meta_call_id(
            look->meta, META_WAKE, shard->shard.id.value, admin_deadline_ns(look->admin), &woken);
    }
    if (owner == NULL)
        return STATUS_NOT_OWNER;
    return admin_shard_report(look->meta, owner, shard->shard.id, &look->report);
}

/* Until there is a finding that further answers of replicas will not change. */
static int look_at(struct look *look)
{
    uint64_t deadline_ns = admin_deadline_ns(look->admin);
    uint64_t sure_ns = env_now_ns(look->admin->env) + LOOK_MS * 1000000u;

    for (;;) {
        enum status status = ask(look);
        uint64_t now_ns = env_now_ns(look->admin->env);
        uint8_t state = look->report.state;

        if (status == STATUS_NOT_FOUND)
            return admin_meta_unknown(look->admin, "shard", look->wanted);
        if (status == STATUS_OK &&
            (now_ns >= sure_ns || (state != SHARD_REPORT_OPENS && state != SHARD_REPORT_WAITS)))
            return ADMIN_DONE;
        if (!admin_pause(look->admin, AGAIN_MS, deadline_ns))
            return tool_fail(ADMIN_UNREACHABLE, "shard",
                "`tidectl cluster status` shows which nodes are running",
                "the compute node that should own %s does not respond", look->wanted);
    }
}

/* Blocks that nobody reads any more. What is surely lost comes first. */
static void look_at_storage(struct look *look)
{
    struct lost_blocks search = { .shard = look->report.shard };

    lost_blocks_find(look->meta, &search);
    if (search.lost.loss_count + search.awaited.loss_count == 0)
        return;
    look->is_served = true;
    look->report = search.lost.loss_count > 0 ? search.lost : search.awaited;
    look->report.state = search.lost.loss_count > 0 ? SHARD_REPORT_LOST : SHARD_REPORT_WAITS;
}

/* Readers wait for a damaged upload as they do in an outage, so the owner reports no loss. */
static int look_at_bucket(struct look *look, uint64_t deadline_ns)
{
    look->damage = bucket_damage_find(look->meta, look->shard);
    ADMIN_TRY(bucket_damage_confirm(look->meta, &look->damage, look->is_forced, deadline_ns));
    if (look->damage.count == 0)
        return ADMIN_DONE;
    look->is_served = look->report.state == SHARD_REPORT_SERVES;
    look->report.state = SHARD_REPORT_LOST;
    look->damaged = bucket_damage_describe(look->meta, &look->damage);
    return ADMIN_DONE;
}

/* The header of a block, from a replica that has it. */
static bool read_header(struct look *look, const struct shard_report_loss *loss, uint64_t index,
    struct block_header *header)
{
    const struct storage_read_request request = { loss->segment, index, 1 };

    for (uint8_t i = 0; i < loss->replica_count; i++) {
        const struct meta_node *node = admin_view_node(&look->meta->view, loss->replicas[i].node);
        struct storage_read_result result;

        if (node != NULL && loss->replicas[i].is_there &&
            admin_storage_read(look->meta, node, request, CALL_MS, &result) == STATUS_OK &&
            block_header_decode(result.blocks, header) == STATUS_OK)
            return true;
    }
    return false;
}

/* The blocks behind a loss are lost too if it has taken both carriers of their dictionary. */
static void add_dependents(struct look *look, struct shard_report_loss *loss)
{
    struct block_header header, carrier;

    if (loss->is_open || !read_header(look, loss, loss->end, &header) || header.newer_carrier == 0)
        return;
    uint64_t newer = header.index - header.newer_carrier;
    if (read_header(look, loss, newer, &carrier) ||
        read_header(look, loss, header.index - header.older_carrier, &carrier))
        return;
    for (uint64_t index = loss->end; read_header(look, loss, index, &header) &&
        header.codec != BLOCK_CODEC_CARRIER && index - header.newer_carrier == newer; index++) {
        if (header.codec == BLOCK_CODEC_DICTIONARY)
            loss->end = index + 1;
    }
}

/* Metadata accepts only the damaged part of an upload. Its dependents follow the carriers. */
static bool is_uploaded(const struct look *look, struct segment_id id)
{
    ADMIN_VIEW_EACH (row, &look->meta->view, META_TABLE_SEGMENT) {
        if (segment_equal(row->segment.id, id))
            return row->segment.upload.id != 0;
    }
    return false;
}

/* An owner reports the dependents in pieces, between the blocks that need no dictionary. */
static void add_all_dependents(struct look *look)
{
    struct shard_report *report = &look->report;
    uint8_t count = 0;

    for (uint8_t i = 0; i < report->loss_count; i++) {
        const struct shard_report_loss *loss = &report->losses[i];
        const struct shard_report_loss *last = &report->losses[count == 0 ? 0 : count - 1];

        if (count > 0 && !loss->is_open && segment_equal(last->segment, loss->segment) &&
            loss->first >= last->first && loss->end <= last->end)
            continue;
        report->losses[count] = *loss;
        if (!is_uploaded(look, loss->segment))
            add_dependents(look, &report->losses[count]);
        count++;
    }
    report->loss_count = count;
}

/* When what is lost was stored, by what stands before and behind it in its segment. */
static void look_at_times(struct look *look)
{
    for (uint8_t i = 0; i < look->report.loss_count; i++) {
        const struct shard_report_loss *loss = &look->report.losses[i];
        struct block_header header;

        if (loss->first > 0 && read_header(look, loss, loss->first - 1, &header))
            look->after_ms[i] = header.last_time_ms;
        if (!loss->is_open && read_header(look, loss, loss->end, &header))
            look->before_ms[i] = header.first_time_ms;
    }
}

/* ---- words --------------------------------------------------------------------------- */

static const char *replica_state(
    const struct shard_report_loss *loss, const struct shard_report_replica *replica)
{
    if (replica->is_removed)
        return "removed";
    if (!replica->is_there)
        return "down";
    return loss->is_open && replica->health == STORAGE_CLEAN ? "whole" : "damaged";
}

static struct json_value *loss_json(const struct look *look, uint8_t number)
{
    const struct shard_report_loss *loss = &look->report.losses[number];
    struct json_value *object = json_make_object();
    struct json_value *replicas = json_make_array();

    json_put_u64(object, "segment", loss->segment.seq);
    json_put_u64(object, "epoch", loss->segment.epoch);
    json_put_bool(object, "open", loss->is_open);
    json_put_u64(object, "position", loss->base + loss->first);
    json_put_u64(object, "knownLost", loss->end - loss->first);
    cluster_json_time(object, "storedAfter", look->after_ms[number]);
    cluster_json_time(object, "storedBefore", look->before_ms[number]);
    for (uint8_t i = 0; i < loss->replica_count; i++) {
        const struct shard_report_replica *replica = &loss->replicas[i];
        struct json_value *one = json_make_object();

        json_put_bytes(one, "node", admin_view_node_name(&look->meta->view, replica->node));
        json_put_text(one, "state", replica_state(loss, replica));
        json_put_u64(one, "entries", replica->length);
        json_append(replicas, one);
    }
    json_put(object, "replicas", replicas);
    return object;
}

static struct json_value *result_json(const struct look *look, const char *outcome)
{
    struct json_value *object = json_make_object();
    struct json_value *losses = json_make_array();

    json_put_text(object, "shard", look->name);
    json_put_text(object, "state", state_names[look->report.state]);
    for (uint8_t i = 0; i < look->report.loss_count; i++)
        json_append(losses, loss_json(look, i));
    json_put(object, "losses", losses);
    if (look->damaged != NULL)
        json_put(object, "damaged", json_share(look->damaged));
    json_put_text(object, "outcome", outcome);
    return object;
}

static const struct tool_column replica_columns[] = {
    { "REPLICA", "node", NULL },
    { "STATE", "state", NULL },
    { "ENTRIES", "entries", NULL },
    { 0 },
};

static void print_loss(const struct look *look, uint8_t number)
{
    const struct shard_report_loss *loss = &look->report.losses[number];
    struct json_value *object = loss_json(look, number);
    const char *after = json_get_text(object, "storedAfter", NULL);
    const char *before = json_get_text(object, "storedBefore", NULL);
    uint64_t from = loss->base + loss->first, count = loss->end - loss->first;

    printf("segment %u, from entry %" PRIu64 " on: ", loss->segment.seq, from);
    if (!loss->is_open)
        printf("%" PRIu64 " entries are on no replica\n", count);
    else if (count > 0)
        printf("%" PRIu64 " entries were acknowledged and are missing\n", count);
    else
        printf("no entries are known to be missing, but the lost nodes may have had more\n");
    if (loss->is_open && after != NULL)
        printf("everything that was stored up to %s is kept\n", after);
    else if (after != NULL && before != NULL)
        printf("the missing entries were stored between %s and %s\n", after, before);
    for (uint8_t i = 0; i < loss->replica_count; i++) {
        if (!loss->replicas[i].is_there || !loss->is_open)
            json_put_text(json_at(json_get(object, "replicas"), i), "entries", NULL);
    }
    (void)tool_print(look->admin, replica_columns, object, "replicas");
}

/* Without enough storage nodes for a new segment no shard opens, whatever is accepted. */
static void print_need(const struct look *look)
{
    const struct admin_view *view = &look->meta->view;
    const struct meta_row *shard = admin_shard_find(view, look->wanted);
    const struct meta_instance *instance =
        shard == NULL ? NULL : admin_view_instance(view, shard->shard.instance);
    unsigned live = 0, wanted = instance == NULL ? 0 : instance->ack_quorum;

    ADMIN_VIEW_EACH (row, view, META_TABLE_NODE)
        live += row->node.role == META_ROLE_STORAGE && row->node.state == META_NODE_ACTIVE;
    if (live < wanted)
        printf("%u storage nodes are serving, but the shard needs %u to open: add storage nodes\n",
            live, wanted);
}

static void print_losses(const struct look *look)
{
    for (uint8_t i = 0; i < look->report.loss_count; i++)
        print_loss(look, i);
    if (look->report.has_more)
        printf("more entries are missing than are listed here\n");
    if (look->report.loss_count > 0)
        print_need(look);
    damage_print_table(look->admin, look->damaged);
}

/* The replicas that are waited for: "storage-1, storage-3". */
static void away_text(const struct look *look, char *out, size_t out_bytes)
{
    const struct shard_report_loss *loss = &look->report.losses[0];
    size_t used = 0;

    out[0] = 0;
    for (uint8_t i = 0; i < loss->replica_count; i++) {
        struct bytes name = admin_view_node_name(&look->meta->view, loss->replicas[i].node);

        if (loss->replicas[i].is_there || loss->replicas[i].is_removed)
            continue;
        (void)text_format(
            out + used, out_bytes - used, "%s%.*s", used == 0 ? "" : ", ", ADMIN_TEXT(name));
        used = strlen(out);
    }
}

/* Nothing is to be accepted, or not yet. DONE: there is. */
static int refuse(const struct look *look)
{
    char away[3 * NAME_BYTES_MAX];

    away_text(look, away, sizeof(away));
    switch ((enum shard_report_state)look->report.state) {
    case SHARD_REPORT_SERVES:
        return tool_fail(
            ADMIN_CONFLICT, look->name, NULL, "nothing to accept: the shard is serving");
    case SHARD_REPORT_OPENS:
        return tool_fail(ADMIN_CONFLICT, look->name,
            "`tidectl cluster status` shows which nodes are running",
            "nothing to accept: the shard is opening, and nothing is known to be missing");
    case SHARD_REPORT_DIFFERS:
        return tool_fail(ADMIN_CONFLICT, look->name,
            "stop the node whose data is wrong, then run `tidectl storage remove NODE`",
            "the replicas hold different records at the same position");
    case SHARD_REPORT_WAITS:
        if (look->is_forced)
            break;
        return tool_fail(ADMIN_CONFLICT, look->name,
            "start these nodes; if a disk is lost, run `tidectl storage remove NODE`; --force "
            "accepts the loss of their data",
            "these storage nodes are down and may have all the missing data: %s", away);
    case SHARD_REPORT_LOST:
        break;
    }
    return ADMIN_DONE;
}

/* ---- deciding ------------------------------------------------------------------------ */

static int accept_each(struct look *look)
{
    for (uint8_t i = 0; i < look->report.loss_count; i++) {
        const struct shard_report_loss *loss = &look->report.losses[i];
        struct meta_command command = { .type = META_SHARD_ACCEPT_LOSS };

        command.row.table = META_TABLE_SEGMENT;
        command.row.segment = (struct meta_segment){ .id = loss->segment,
            .lost_first = loss->first,
            .lost_end = loss->is_open ? META_LOST_ALL : loss->end };
        for (uint8_t k = 0; k < loss->replica_count && look->is_forced; k++) {
            if (!loss->replicas[k].is_there && !loss->replicas[k].is_removed)
                command.row.segment.lost_without |= (uint8_t)(1u << k);
        }
        ADMIN_TRY(
            admin_meta_submit(look->meta, &command, admin_deadline_ns(look->admin), look->name));
    }
    return ADMIN_DONE;
}

static int accept_damage(struct look *look)
{
    for (uint32_t i = 0; i < look->damage.count; i++) {
        const struct meta_segment *segment = &look->damage.segments[i];
        const struct meta_command command = { .type = META_SHARD_ACCEPT_LOSS,
            .row = { .table = META_TABLE_SEGMENT,
                .segment = { .id = segment->id,
                    .lost_first = segment->damaged_first,
                    .lost_end = segment->damaged_end,
                    .lost_without = segment->lost_without } } };

        ADMIN_TRY(
            admin_meta_submit(look->meta, &command, admin_deadline_ns(look->admin), look->name));
    }
    return ADMIN_DONE;
}

static bool is_same(const struct shard_report *a, const struct shard_report *b)
{
    bool is_same = a->loss_count == b->loss_count;

    for (uint8_t i = 0; i < a->loss_count && is_same; i++)
        is_same = segment_equal(a->losses[i].segment, b->losses[i].segment) &&
                  a->losses[i].first == b->losses[i].first && a->losses[i].end == b->losses[i].end;
    return is_same;
}

static const char *wait_until_served(struct look *look)
{
    uint64_t deadline_ns = admin_deadline_ns(look->admin);
    struct shard_report accepted = look->report;

    while (admin_pause(look->admin, AGAIN_MS, deadline_ns)) {
        if (ask(look) != STATUS_OK)
            continue;
        add_all_dependents(look);
        if (look->report.state == SHARD_REPORT_SERVES)
            return "accepted, the shard is served";
        if (look->report.state == SHARD_REPORT_LOST && !is_same(&look->report, &accepted))
            return "accepted, and then more was found missing: look again";
    }
    return "accepted, the shard is opening";
}

static int look_and_accept(struct look *look, const struct admin_args *args)
{
    struct admin *admin = look->admin;

    ADMIN_TRY(look_at(look));
    if (look->report.state == SHARD_REPORT_SERVES)
        look_at_storage(look);
    if (look->report.loss_count == 0 && look->report.state != SHARD_REPORT_DIFFERS)
        ADMIN_TRY(look_at_bucket(
            look, admin_args_has(args, "timeout") ? admin_deadline_ns(admin) : UINT64_MAX));
    add_all_dependents(look);
    look_at_times(look);
    if (!tool_is_json())
        print_losses(look);
    if (admin->is_dry_run) {
        bool has_loss = look->report.state == SHARD_REPORT_LOST ||
                        (look->report.state == SHARD_REPORT_WAITS && look->is_forced);

        if (tool_is_json())
            return tool_print_json(
                admin, result_json(look, has_loss ? "would be accepted" : "nothing to accept"));
        if (has_loss)
            printf("would be: shard %s %s without the missing entries\n", look->name,
                look->is_served ? "kept in service, and its segments copied," : "opened");
        else
            (void)refuse(look);
        return ADMIN_DONE;
    }
    ADMIN_TRY(refuse(look));
    ADMIN_TRY(tool_confirm(args, look->name, "--dry-run shows what would be lost",
        "the missing records would be lost", "Accept the loss of the missing records"));
    ADMIN_TRY(accept_each(look));
    ADMIN_TRY(accept_damage(look));
    struct shard_report shown = look->report;
    const char *outcome = wait_until_served(look);
    look->report = shown;
    return cmd_cluster_print(
        admin, result_json(look, outcome), "shard %s: %s\n", look->name, outcome);
}

int cmd_shard_accept_loss(struct admin *admin, const struct admin_args *args)
{
    struct look look = { .admin = admin,
        .meta = admin->service,
        .wanted = args->words[0],
        .is_forced = admin_args_has(args, "force") };
    int code = look_and_accept(&look, args);

    json_release(look.damaged);
    mem_free(admin->mem, look.damage.segments);
    return code;
}
