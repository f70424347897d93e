/* tidectl meta recover: goes on with stale metadata when the voter that has the missing commands
 * will not return. The tool only carries what the storage nodes hold to one voter, which does the
 * work (meta/voters/recover.h). */
#include <stdio.h>

#include "base/text.h"
#include "net/rpc/frame.h"
#include "tools/admin/admin_voters.h"
#include "tools/admin/cluster/admin_storage.h"
#include "tools/tidectl/cmd/cluster/cmd_cluster.h"

#define WHAT       "meta recover"
#define NODE_MS    5000u
#define RECOVER_MS 60000u
#define ASKED_MAX  4096u
#define BUSY_MS    100u

const struct admin_flag cmd_meta_recover_flags[] = {
    ADMIN_FLAG(TEXT, "keep", "NODE",
        "keep the state of this voter (default: the one that is missing the least)"),
    ADMIN_FLAG(LIST, "storage", "HOST:PORT",
        "also ask this storage node, which the cluster has forgotten; can be repeated"),
    ADMIN_FLAG(BOOL, "force", "",
        "skip storage nodes that do not respond; data that only they have is lost"),
    { 0 },
};

struct recovery {
    struct admin *admin;
    const struct admin_args *args;
    struct admin_meta meta;
    struct voters_list list;
    struct witness_answer standings[VOTERS_LISTED_MAX];
    struct witness_order order;
    struct writer holdings;
    struct uuid asked[ASKED_MAX]; /* storage nodes */
    uint32_t asked_count;
    const struct voters_member *kept;
    struct witness_outcome outcome;
};

/* ---- storage nodes --------------------------------------------------------------------------- */

static bool is_asked(const struct recovery *run, struct uuid node)
{
    for (uint32_t i = 0; i < run->asked_count; i++) {
        if (uuid_equal(run->asked[i], node))
            return true;
    }
    return run->asked_count == ASKED_MAX;
}

static void note_asked(struct recovery *run, struct uuid node)
{
    if (!is_asked(run, node))
        run->asked[run->asked_count++] = node;
}

/* A node that does not answer is left out. The voter notices that, and names it. */
static void holdings_add(struct recovery *run, const struct meta_node *node, bool pauses)
{
    const uint8_t flag = pauses;
    struct witness_holdings holdings;
    struct bytes answer;

    note_asked(run, node->uuid);
    if (admin_meta_call_node(&run->meta, node, WITNESS_HOLDINGS, bytes_make(&flag, 1), NODE_MS,
            &answer) == STATUS_OK &&
        witness_holdings_decode(answer, &holdings) == STATUS_OK) {
        writer_blob(&run->holdings, answer);
        note_asked(run, holdings.node);
    } else {
        tool_say("%.*s does not respond", ADMIN_TEXT(node->rpc));
    }
}

/* Asks the storage nodes that only other storage nodes know. Their answers may name more. */
static void holdings_add_peers(struct recovery *run, bool pauses)
{
    struct witness_holdings holdings;
    struct witness_peer peer;
    struct bytes one;

    for (size_t at = 0; at < run->holdings.used_bytes;) {
        struct reader in = { bytes_after(writer_slice(&run->holdings), at) };

        if (reader_blob(&in, reader_left(&in), &one) != STATUS_OK ||
            witness_holdings_decode(one, &holdings) != STATUS_OK)
            return;
        at = run->holdings.used_bytes - reader_left(&in);
        for (in.rest = holdings.peers;
            reader_left(&in) > 0 && witness_peer_decode(&in, &peer) == STATUS_OK;) {
            struct meta_node node = { .role = META_ROLE_STORAGE, .uuid = peer.node };

            if (is_asked(run, peer.node))
                continue;
            node.rpc = arena_copy(&run->meta.arena, peer.rpc); /* the connection keeps it */
            holdings_add(run, &node, pauses);
        }
    }
}

static int holdings_gather(struct recovery *run, bool pauses)
{
    const struct admin_flag_value *named = admin_args_value(run->args, "storage");
    struct admin_storage_members members;

    run->holdings.used_bytes = run->asked_count = 0;
    admin_storage_members(&run->meta.view, &members);
    for (uint32_t i = 0; i < members.count; i++)
        holdings_add(run, &members.nodes[i], pauses);
    for (unsigned i = 0; i < named->list_count; i++)
        holdings_add(run,
            &(struct meta_node){
                .role = META_ROLE_STORAGE, .rpc = bytes_from_text(named->list[i]) },
            pauses);
    holdings_add_peers(run, pauses);
    run->order.holdings = writer_slice(&run->holdings);
    if (run->holdings.failed)
        return tool_fail(ADMIN_REFUSED, WHAT, "restore a backup into a new cluster",
            "the segment lists of the storage nodes are larger than %u MiB",
            FRAME_PAYLOAD_BYTES_MAX >> 20);
    return ADMIN_DONE;
}

/* ---- the voter that is kept ------------------------------------------------------------------ */

static int order_give(struct recovery *run, const struct voters_member *member, bool is_dry_run)
{
    const struct meta_node voter = {
        .role = META_ROLE_META, .uuid = member->node, .rpc = member->rpc
    };
    size_t size_bytes = WITNESS_ORDER_BYTES + run->order.holdings.size_bytes;
    struct writer out = writer_make(mem_alloc(run->admin->mem, size_bytes), size_bytes);
    uint64_t deadline_ns = admin_deadline_ns(run->admin);
    struct meta_answer refusal = { .text = BYTES_NONE };
    char sentence[META_TEXT_BYTES_MAX + 1] = "";
    struct bytes answer = BYTES_NONE;
    enum status status;

    run->order.is_dry_run = is_dry_run;
    witness_order_encode(&out, &run->order);
    do
        status = admin_meta_call_node(
            &run->meta, &voter, WITNESS_RECOVER, writer_slice(&out), RECOVER_MS, &answer);
    while (status == STATUS_OVERLOAD && admin_pause(run->admin, BUSY_MS, deadline_ns));
    mem_free(run->admin->mem, out.base);
    if (status == STATUS_OK) /* the next call reuses the memory of the answer */
        status = witness_outcome_decode(arena_copy(&run->meta.arena, answer), &run->outcome);
    else if (meta_answer_decode(answer, &refusal) == STATUS_OK)
        (void)text_copy(sentence, sizeof(sentence), refusal.text);
    return admin_meta_report(run->admin, status, WHAT, sentence);
}

/* Of logs that share one history, the longest lacks least. Forked logs cannot be compared, so
 * each voter is asked how much of what the storage nodes hold it does not know. */
static int choose(struct recovery *run)
{
    const char *wanted = admin_args_text(run->args, "keep", NULL);
    const struct witness_standing *best = NULL;
    uint64_t best_missing = 0;
    bool is_forked = false;

    for (uint32_t i = 0; i < run->list.count; i++)
        is_forked |= run->standings[i].has_answered && run->standings[i].told.is_forked;
    for (uint32_t i = 0; i < run->list.count; i++) {
        const struct voters_member *member = &run->list.members[i];
        const struct witness_standing *told = &run->standings[i].told;

        if (!run->standings[i].has_answered || member->role != VOTERS_ROLE_VOTER ||
            witness_vouches(told) || (wanted != NULL && !bytes_equal_text(member->name, wanted)))
            continue;
        if (is_forked)
            ADMIN_TRY(order_give(run, member, true));
        uint64_t missing = is_forked ? run->outcome.missing_count : 0;
        if (best != NULL && (missing != best_missing ? missing > best_missing
                                                     : !witness_is_before(best->last, told->last)))
            continue;
        best = told;
        best_missing = missing;
        run->kept = member;
    }
    if (run->kept == NULL)
        return tool_fail(ADMIN_NOT_FOUND, WHAT, "`tidectl cluster health` names the stale voters",
            "no stale voter with the name %s responds", wanted == NULL ? "given" : wanted);
    return order_give(run, run->kept, true);
}

/* False: the voters can elect a leader that lacks nothing, so there is nothing to recover. */
static bool is_needed(struct recovery *run)
{
    uint32_t troubled_count = 0, current_count = 0;

    admin_voters_standings(&run->meta, &run->list, run->standings);
    for (uint32_t i = 0; i < run->list.count; i++) {
        const struct voters_member *member = &run->list.members[i];
        const struct witness_standing *told = &run->standings[i].told;

        if (member->role != VOTERS_ROLE_VOTER || !run->standings[i].has_answered)
            continue;
        run->order.term = u64_max(run->order.term, told->term);
        troubled_count += !witness_vouches(told);
        current_count += witness_vouches(told);
    }
    return troubled_count > 0 && current_count == 0;
}

/* ---- output ---------------------------------------------------------------------------------- */

static const char *const kinds[] = {
    [WITNESS_RECOVERED] = "recovered", [WITNESS_GONE] = "gone", [WITNESS_NOTE] = "note"
};

static int print_json(const struct recovery *run, const char *outcome)
{
    struct json_value *object = json_make_object(), *items = json_make_array();
    struct reader in = { run->outcome.items };
    struct witness_item item;

    while (reader_left(&in) > 0 && witness_item_decode(&in, &item) == STATUS_OK) {
        struct json_value *one = json_make_object();

        json_put_text(one, "outcome", kinds[item.kind]);
        json_put_bytes(one, "subject", item.subject);
        json_put_bytes(one, "text", item.text);
        json_append(items, one);
    }
    json_put_text(object, "outcome", outcome);
    if (run->kept != NULL)
        json_put_bytes(object, "kept", run->kept->name);
    else
        json_put_text(object, "kept", NULL);
    json_put(object, "items", items);
    json_put_u64(object, "omitted", run->outcome.omitted_count);
    return tool_print_json(run->admin, object);
}

static void print_items(const struct recovery *run, FILE *out)
{
    struct witness_item item;

    for (int kind = WITNESS_RECOVERED; kind <= WITNESS_NOTE; kind++) {
        struct reader in = { run->outcome.items };

        while (reader_left(&in) > 0 && witness_item_decode(&in, &item) == STATUS_OK) {
            if (item.kind == kind)
                (void)fprintf(out, "%-10s %.*s: %.*s\n", kinds[kind], ADMIN_TEXT(item.subject),
                    ADMIN_TEXT(item.text));
        }
    }
    if (run->outcome.omitted_count > 0)
        (void)fprintf(out, "and %llu more\n", (unsigned long long)run->outcome.omitted_count);
}

static int print_outcome(const struct recovery *run, const char *outcome)
{
    if (tool_is_json())
        return print_json(run, outcome);
    print_items(run, stdout);
    if (run->kept == NULL)
        printf("%s: no recovery is needed, because a voter is up to date or no voter is known to "
               "be stale. See `tidectl cluster health`.\n",
            outcome);
    else
        printf("%s: the cluster continues with the state of %.*s\n", outcome,
            ADMIN_TEXT(run->kept->name));
    return ADMIN_DONE;
}

static void say_absent(const struct recovery *run)
{
    for (uint32_t i = 0; i < run->list.count; i++) {
        if (run->list.members[i].role == VOTERS_ROLE_VOTER && !run->standings[i].has_answered)
            tool_say("%.*s does not respond. If you can start it, do that instead: it may have all "
                     "metadata changes. A recovery overwrites its state.",
                ADMIN_TEXT(run->list.members[i].name));
    }
}

/* ---- the command ----------------------------------------------------------------------------- */

static int recover(struct recovery *run)
{
    struct admin_answer barrier;

    if (!admin_args_has(run->args, "yes"))
        print_items(run, stderr);
    ADMIN_TRY(tool_confirm(run->args, WHAT, "--dry-run shows what would be lost",
        "metadata changes that cannot be recovered would be lost",
        "Discard the metadata changes that cannot be recovered"));
    ADMIN_TRY(holdings_gather(run, true));
    ADMIN_TRY(order_give(run, run->kept, false));
    admin_meta_call(&run->meta, META_BARRIER, BYTES_NONE, admin_deadline_ns(run->admin), &barrier);
    if (barrier.status != STATUS_OK)
        tool_say("no leader has been elected yet: a majority of the voters must be running");
    return print_outcome(run, "recovered");
}

int cmd_meta_recover(struct admin *admin, const struct admin_args *args)
{
    static struct recovery run;
    const size_t holdings_bytes = FRAME_PAYLOAD_BYTES_MAX - WITNESS_ORDER_BYTES;

    run = (struct recovery){
        .admin = admin, .args = args, .order.is_forced = admin_args_has(args, "force")
    };
    ADMIN_TRY(admin_meta_open(admin, &run.meta));
    ADMIN_TRY(admin_meta_report(
        admin, admin_voters_get(&run.meta, admin_deadline_ns(admin), &run.list), WHAT, ""));
    if (!is_needed(&run))
        return print_outcome(&run, "unchanged");
    say_absent(&run);
    run.holdings = writer_make(mem_alloc(admin->mem, holdings_bytes), holdings_bytes);
    ADMIN_TRY(admin_meta_report(
        admin, admin_meta_view_any(&run.meta, admin_deadline_ns(admin)), WHAT, ""));
    ADMIN_TRY(holdings_gather(&run, false));
    ADMIN_TRY(choose(&run));
    return admin->is_dry_run ? print_outcome(&run, "would be recovered") : recover(&run);
}
