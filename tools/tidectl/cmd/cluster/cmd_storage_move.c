/* tidectl storage drain, undrain, replace, rebalance. Each is one command to the metadata service,
 * whose leader does the work. The tool only watches: it may be stopped and run again. */
#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"
#include "tools/admin/admin_progress.h"
#include "tools/admin/cluster/admin_shard.h"
#include "tools/admin/cluster/admin_storage.h"
#include "tools/admin/cluster/lost_blocks.h"
#include "tools/tidectl/cmd/cluster/cmd_cluster.h"

#define LOOK_MS    250u
#define TELL_MS    2000u   /* between two lines of progress */
#define BLOCKED_MS 10000u  /* between two questions whether anything can still move */
#define STILL_MS   30000u  /* ... that say the same */
#define SEARCH_MS  1000u   /* until lost blocks are looked for; it doubles up to BLOCKED_MS */
#define STUCK_MS   150000u /* nothing has moved: the leader has tried anew by then */

struct progress {
    struct admin_meta *meta;
    const char *what;
    uint64_t deadline_ns; /* UINT64_MAX: none */
    uint64_t begun_ms, told_ms, told_count;
    uint64_t moved_bytes;                        /* of all nodes, when it began */
    uint64_t still_ms, still_count, still_bytes; /* since then these have not changed */
    uint64_t search_ms;                          /* when lost blocks are looked for next */
    struct uuid node;                            /* that is emptied; zero: none */
    struct admin_progress meter;
};

static uint64_t moved_bytes(const struct admin_view *view)
{
    uint64_t sum_bytes = 0;

    ADMIN_VIEW_EACH (row, view, META_TABLE_NODE)
        sum_bytes += row->node.moved_bytes;
    return sum_bytes;
}

static struct progress progress_begin(
    struct admin *admin, const struct admin_args *args, const char *what, const char *unit)
{
    struct admin_progress meter;

    admin_progress_start(&meter, admin, what, unit);
    return (struct progress){ .meta = admin->service,
        .meter = meter,
        .what = what,
        .deadline_ns = admin_args_has(args, "timeout") ? admin_deadline_ns(admin) : UINT64_MAX,
        .begun_ms = env_now_ms(admin->env),
        .told_ms = env_now_ms(admin->env),
        .still_ms = env_now_ms(admin->env),
        .search_ms = env_now_ms(admin->env) + SEARCH_MS,
        .moved_bytes = moved_bytes(&admin->service->view) };
}

static void look_for_damage(const struct progress *progress)
{
    uint32_t count = 0;

    ADMIN_VIEW_EACH (row, &progress->meta->view, META_TABLE_SEGMENT) {
        count +=
            copies_upload_is_damaged(&row->segment) &&
            (uuid_is_zero(progress->node) ? !uuid_is_zero(row->segment.incoming)
                                          : meta_segment_place(&row->segment, progress->node) >= 0);
    }
    if (count > 0)
        tool_say("%s: %u segments wait because their objects in the bucket are damaged: `tidectl"
                 " bucket status` names them",
            progress->what, count);
}

/* A copy never ends while it lacks a block that nobody gave up. An enum admin_code. */
static int look_for_losses(const struct progress *progress)
{
    const struct admin_view *view = &progress->meta->view;
    struct lost_blocks search = { .replica = progress->node,
        .is_moving = uuid_is_zero(progress->node) };
    char name[SHARD_NAME_BYTES], hint[SHARD_NAME_BYTES + 128];

    look_for_damage(progress);
    lost_blocks_find(progress->meta, &search);
    if (search.lost.loss_count + search.awaited.loss_count == 0)
        return ADMIN_DONE;
    const struct shard_report_loss *loss =
        search.lost.loss_count > 0 ? search.lost.losses : search.awaited.losses;
    const struct meta_row *shard =
        admin_view_by_id(view, META_TABLE_SHARD, loss->segment.shard.value);
    if (shard == NULL)
        return ADMIN_DONE;
    admin_shard_name(view, shard, name);
    if (search.lost.loss_count == 0) {
        tool_say("%s: segment %u of shard %s waits for a replica that is down: `tidectl shard"
                 " accept-loss %s --dry-run` names it",
            progress->what, loss->segment.seq, name, name);
        return ADMIN_DONE;
    }
    (void)text_format(hint, sizeof(hint),
        "other moves continue; `tidectl shard accept-loss %s --dry-run` shows the loss, and "
        "without --dry-run accepts it",
        name);
    return tool_fail(ADMIN_CONFLICT, progress->what, hint,
        "segment %u of shard %s cannot move: one of its blocks is on no replica", loss->segment.seq,
        name);
}

static void tell_if_stuck(struct progress *progress, uint64_t count, uint64_t now_ms)
{
    uint64_t sum_bytes = moved_bytes(&progress->meta->view);

    if (count != progress->still_count || sum_bytes != progress->still_bytes)
        progress->still_ms = now_ms;
    progress->still_count = count;
    progress->still_bytes = sum_bytes;
    if (now_ms >= progress->still_ms + STUCK_MS)
        tool_say("%s: nothing has moved for %" PRIu64
                 " s: run `tidectl cluster health`, and look for repair.stalled in the metadata "
                 "leader's log",
            progress->what, (now_ms - progress->still_ms) / 1000);
}

/* Tells how it stands, and pauses. An enum admin_code. */
static int progress_step(struct progress *progress, uint64_t count, const char *state)
{
    struct admin *admin = progress->meta->admin;
    uint64_t now_ms = env_now_ms(admin->env);

    if (now_ms >= progress->search_ms) {
        ADMIN_TRY(look_for_losses(progress));
        progress->search_ms =
            env_now_ms(admin->env) + u64_min(now_ms - progress->begun_ms, BLOCKED_MS);
    }
    if (progress->meta->view.is_whole &&
        now_ms >= progress->told_ms + (count == progress->told_count ? STILL_MS : TELL_MS)) {
        tool_say("%s: %" PRIu64 " segments %s; %.1f MiB copied in %" PRIu64 " s", progress->what,
            count, state,
            (double)(moved_bytes(&progress->meta->view) - progress->moved_bytes) / (double)MIB(1),
            (now_ms - progress->begun_ms) / 1000);
        tell_if_stuck(progress, count, now_ms);
        progress->told_ms = now_ms;
        progress->told_count = count;
    }
    if (admin_pause(admin, LOOK_MS, progress->deadline_ns))
        return ADMIN_DONE;
    return tool_fail(ADMIN_UNCERTAIN, progress->what,
        "the work continues; run the same command to wait again",
        "%" PRIu64 " segments %s when the timeout expired", count, state);
}

static int refuse_blocked(const char *what, uint64_t count)
{
    return tool_fail(ADMIN_REFUSED, what,
        "the work continues when you add or start a storage node, or free space; see `tidectl "
        "storage list`",
        "no storage node can take a replica of %" PRIu64 " segments", count);
}

/* ---- emptying a node ------------------------------------------------------------------------- */

static int refuse_last_copies(const char *what, uint64_t count)
{
    return tool_fail(ADMIN_CONFLICT, what,
        "start the storage nodes that are down; if this node's disk is lost, run `tidectl storage "
        "remove`, which loses the data that only this node had",
        "the node is down, and %" PRIu64 " of its segments are on no other serving node", count);
}

/* What it waits for. Segments that are lost with a removed node never go. */
static uint64_t left_count(const struct meta_node *node, struct admin_storage_holding holding)
{
    return holding.count + holding.incoming_count -
           (node->state == META_NODE_REMOVED ? holding.only_count : 0);
}

static const char *left_words(const struct meta_node *node, struct admin_storage_holding holding)
{
    if (node->state == META_NODE_LOST && holding.alone_count > 0)
        return "are left, some of them on no serving node";
    return holding.open_count > 0 ? "are left, some of them still open" : "are left";
}

/* The watch keeps the view current, but it may lag or begin again: a barrier confirms the end. */
static int wait_empty(struct progress *progress, struct uuid uuid)
{
    struct admin_meta *meta = progress->meta;
    uint64_t ask_ms = progress->begun_ms + BLOCKED_MS, count = 0, total = 0;
    int code = ADMIN_DONE;

    while (code == ADMIN_DONE) {
        bool is_confirmed = count == 0 || !meta->view.is_whole || meta->view_status != STATUS_OK;
        struct copies copies;

        if (is_confirmed && (code = admin_meta_look(meta, progress->what)) != ADMIN_DONE)
            break;
        const struct meta_node *node = admin_view_node(&meta->view, uuid);
        bool is_leaving = node != NULL && meta_node_is_leaving(node);
        if (!is_leaving && is_confirmed)
            return tool_fail(
                ADMIN_CONFLICT, progress->what, NULL, "another command cancelled the drain");
        struct admin_storage_holding holding = admin_storage_holding(&meta->view, uuid);
        count = is_leaving ? left_count(node, holding) : 0;
        if (count == 0 && !is_confirmed)
            continue;
        if (count == 0 && (node->state == META_NODE_REMOVED || uuid_is_zero(node->replaced_by)))
            break;
        const char *words = left_words(node, holding);
        if (env_now_ms(meta->admin->env) >= ask_ms) {
            ask_ms += BLOCKED_MS;
            if (admin_storage_copies(meta, &copies) && copies.is_settled &&
                copies.blocked_count > 0)
                return refuse_blocked(progress->what, copies.blocked_count);
        }
        total = u64_max(total, count);
        admin_progress_update(&progress->meter, total - count, total);
        code = progress_step(progress, count, words);
    }
    admin_progress_end(&progress->meter);
    return code;
}

static int tell_outcome(
    const struct progress *progress, struct uuid uuid, uint64_t count, const char *outcome)
{
    struct admin_meta *meta = progress->meta;
    const struct meta_node *node = admin_view_node(&meta->view, uuid);

    if (!tool_is_json() || node == NULL) {
        printf("%s %s (%" PRIu64 " segments)\n", progress->what, outcome, count);
        return ADMIN_DONE;
    }
    struct json_value *object = admin_storage_json(&meta->view, node);
    json_put_u64(object, "segmentsBefore", count);
    json_put_u64(object, "tookMs", env_now_ms(meta->admin->env) - progress->begun_ms);
    json_put_text(object, "outcome", outcome);
    return tool_print_json(meta->admin, object);
}

/* The outcome's words: of a dry run, of one that has begun, of one that is done. */
struct words {
    const char *would, *begun, *done;
};

static int set_mark(struct admin *admin, const struct admin_args *args, struct meta_node node,
    const struct words *words)
{
    struct admin_meta *meta = admin->service;
    struct admin_storage_holding holding = admin_storage_holding(&meta->view, node.uuid);
    const struct meta_command command = { .type = META_STORAGE_DRAIN,
        .epoch = admin->is_dry_run,
        .row = { .table = META_TABLE_NODE,
            .node = { .uuid = node.uuid,
                .role = node.role,
                .name = node.name,
                .mark = node.mark,
                .replaced_by = node.replaced_by } } };
    bool drains = node.mark == META_MARK_DRAIN;
    char what[NAME_BYTES_MAX + 16];

    (void)text_format(what, sizeof(what), "node %s", args->words[0]);
    struct progress progress = progress_begin(admin, args, what, "segments");
    progress.node = node.uuid;
    if (drains && node.state == META_NODE_LOST && holding.alone_count > 0)
        return refuse_last_copies(what, holding.alone_count);
    ADMIN_TRY(admin_meta_submit(meta, &command, admin_deadline_ns(admin), what));
    if (admin->is_dry_run)
        return tell_outcome(&progress, node.uuid, holding.count, words->would);
    bool waits = drains && !admin_args_has(args, "no-wait");
    ADMIN_TRY(waits ? wait_empty(&progress, node.uuid) : admin_meta_look(meta, what));
    if (waits && uuid_is_zero(node.replaced_by))
        tool_say("the node holds no data now: `tidectl storage remove %s` removes it permanently",
            args->words[0]);
    return tell_outcome(&progress, node.uuid, holding.count, waits ? words->done : words->begun);
}

int cmd_storage_drain(struct admin *admin, const struct admin_args *args)
{
    static const struct words words = { "would be drained", "draining", "drained" };
    struct meta_node node = { 0 };
    int code = admin_storage_find(admin->service, args->words[0], true, &node);

    node.mark = META_MARK_DRAIN; /* a replacement that is under way stays one */
    return code != ADMIN_DONE ? code : set_mark(admin, args, node, &words);
}

int cmd_storage_undrain(struct admin *admin, const struct admin_args *args)
{
    static const struct words words = { "would stay", "stays", "stays" };
    struct meta_node node = { 0 };
    int code = admin_storage_find(admin->service, args->words[0], true, &node);

    node.mark = META_MARK_NONE;
    return code != ADMIN_DONE ? code : set_mark(admin, args, node, &words);
}

int cmd_storage_replace(struct admin *admin, const struct admin_args *args)
{
    static const struct words words = { "would be replaced", "replacing", "replaced" };
    struct meta_node old = { 0 }, successor = { 0 };

    ADMIN_TRY(admin_storage_find(admin->service, args->words[0], false, &old));
    ADMIN_TRY(admin_storage_find(admin->service, args->words[1], true, &successor));
    old.mark = META_MARK_DRAIN;
    old.replaced_by = successor.uuid;
    return set_mark(admin, args, old, &words);
}

/* ---- rebalance ------------------------------------------------------------------------------- */

/* Estimates the bytes that still have to move: what the nodes use above their average. Zones and
 * the leader's tolerance can end the work sooner. */
static uint64_t uneven_bytes(const struct admin_view *view, const struct copies *copies)
{
    uint64_t sum_bytes = 0, node_count = 0, above_bytes = 0;

    for (unsigned pass = 0; pass < 2; pass++) {
        ADMIN_VIEW_EACH (row, view, META_TABLE_NODE) {
            struct copies_node space;

            if (!admin_storage_is_there(&row->node) || meta_node_is_leaving(&row->node) ||
                !copies_node_find(copies, row->node.uuid, &space))
                continue;
            if (pass == 0) {
                sum_bytes += space.used_bytes;
                node_count++;
            } else if (node_count > 0) {
                above_bytes += space.used_bytes - u64_min(space.used_bytes, sum_bytes / node_count);
            }
        }
    }
    return above_bytes;
}

static int wait_even(struct progress *progress)
{
    struct admin_meta *meta = progress->meta;
    struct copies copies = { 0 };
    int code = ADMIN_DONE;

    while (code == ADMIN_DONE && !(admin_storage_copies(meta, &copies) && copies.is_settled)) {
        if (meta->view.is_whole) {
            uint64_t done_bytes = moved_bytes(&meta->view) - progress->moved_bytes;

            admin_progress_update(
                &progress->meter, done_bytes, done_bytes + uneven_bytes(&meta->view, &copies));
        }
        code = progress_step(progress, admin_storage_repairing(&meta->view), "are being moved");
    }
    admin_progress_end(&progress->meter);
    ADMIN_TRY(code);
    ADMIN_TRY(admin_meta_look(meta, progress->what));
    if (copies.blocked_count > 0)
        return refuse_blocked(progress->what, copies.blocked_count);
    if (!copies.rebalances)
        return tool_fail(
            ADMIN_CONFLICT, progress->what, NULL, "another command disabled rebalancing");
    ADMIN_VIEW_EACH (row, &meta->view, META_TABLE_NODE) {
        if (row->node.role == META_ROLE_STORAGE && !meta_node_is_leaving(&row->node) &&
            !admin_storage_is_there(&row->node))
            return tool_fail(ADMIN_CONFLICT, progress->what,
                "start, replace or remove that node; rebalancing then continues",
                "rebalancing waits while %.*s is down", ADMIN_TEXT(row->node.name));
    }
    return ADMIN_DONE;
}

int cmd_storage_rebalance(struct admin *admin, const struct admin_args *args)
{
    bool is_on = !admin_args_has(args, "off");
    bool waits = is_on && !admin->is_dry_run && !admin_args_has(args, "no-wait");
    const struct meta_command command = { .type = META_STORAGE_REBALANCE, .position = is_on };
    struct progress progress = progress_begin(admin, args, "rebalance", ADMIN_PROGRESS_BYTES);
    const char *outcome = is_on ? "on" : "off";

    if (admin->is_dry_run)
        outcome = is_on ? "would be on" : "would be off";
    ADMIN_TRY(admin_meta_submit(admin->service, &command, admin_deadline_ns(admin), progress.what));
    if (waits)
        ADMIN_TRY(wait_even(&progress));
    struct json_value *object = json_make_object();
    json_put_text(object, "outcome", waits ? "even" : outcome);
    json_put_u64(object, "tookMs", env_now_ms(admin->env) - progress.begun_ms);
    return cmd_cluster_print(
        admin, object, "rebalance %s%s\n", outcome, waits ? ": no more segments need to move" : "");
}
