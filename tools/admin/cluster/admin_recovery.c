/* See admin_recovery.h. */
#include "tools/admin/cluster/admin_recovery.h"

#include "base/assert.h"
#include "base/text.h"
#include "net/rpc/frame.h"
#include "tools/admin/cluster/admin_storage.h"

#define NODE_MS    5000u
#define RECOVER_MS 60000u
#define BUSY_MS    100u
#define PAUSED_NS  UINT64_C(40000000000) /* a storage node's pause ends after a minute */

static const char *what(const struct admin_recovery *run)
{
    return run->is_alone ? "meta recover-quorum" : "meta recover";
}

/* ---- storage nodes --------------------------------------------------------------------------- */

static bool is_asked(const struct admin_recovery *run, struct uuid node)
{
    for (uint32_t i = 0; i < run->asked_count; i++) {
        if (uuid_equal(run->asked[i], node))
            return true;
    }
    return run->asked_count == ADMIN_RECOVERY_ASKED_MAX;
}

static void note_asked(struct admin_recovery *run, struct uuid node)
{
    if (!is_asked(run, node))
        run->asked[run->asked_count++] = node;
}

static bool was_silent(const struct admin_recovery *run, struct uuid node)
{
    for (uint32_t i = 0; i < run->silent_count; i++) {
        if (uuid_equal(run->silent[i], node))
            return true;
    }
    return false;
}

/* A mistyped address must not pass for a node that is down. */
static int addresses_check(const struct admin_recovery *run)
{
    struct env_address address;

    for (unsigned i = 0; i < run->storage_count; i++) {
        if (text_parse_address(bytes_from_text(run->storages[i]), address.host,
                sizeof(address.host), &address.port) != STATUS_OK)
            return admin_fail(run->meta->admin, ADMIN_USAGE, "--storage",
                "give the address at which the storage node listens", "%s is not HOST:PORT",
                run->storages[i]);
    }
    return ADMIN_DONE;
}

/* A node that does not answer is left out. The voter notices that, and names it. */
static void holdings_add(struct admin_recovery *run, const struct meta_node *node, bool pauses)
{
    uint8_t bytes[1 + sizeof(struct uuid)];
    struct writer request = writer_make(bytes, sizeof(bytes));
    struct witness_holdings holdings;
    struct bytes answer;

    writer_u8(&request, pauses);
    if (pauses && run->is_alone)
        writer_uuid(&request, run->kept->node);
    note_asked(run, node->uuid);
    if (pauses && run->is_forced && was_silent(run, node->uuid))
        return; /* waiting for it again would use up the pause of the others */
    enum status status = admin_meta_call_node(
        run->meta, node, WITNESS_HOLDINGS, writer_slice(&request), NODE_MS, &answer);
    if (status == STATUS_CONFLICT) {
        run->is_contested = true;
    } else if (status == STATUS_OK && witness_holdings_decode(answer, &holdings) == STATUS_OK) {
        writer_blob(&run->holdings, answer);
        note_asked(run, holdings.node);
    } else {
        admin_note(run->meta->admin, "%.*s does not respond", ADMIN_TEXT(node->rpc));
        if (!uuid_is_zero(node->uuid) && run->silent_count < ADMIN_RECOVERY_SILENT_MAX)
            run->silent[run->silent_count++] = node->uuid;
    }
}

/* Asks the storage nodes that only other storage nodes know. Their answers may name more. */
static void holdings_add_peers(struct admin_recovery *run, bool pauses)
{
    struct witness_holdings holdings;
    struct witness_peer peer;
    struct bytes one;

    for (size_t at = 0; at < run->holdings.used_bytes;) {
        ASSERT(run->holdings.base != NULL);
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
            node.rpc = arena_copy(&run->meta->arena, peer.rpc); /* the connection keeps it */
            holdings_add(run, &node, pauses);
        }
    }
}

static int holdings_gather(struct admin_recovery *run, bool pauses)
{
    struct admin_storage_members members;

    run->holdings.used_bytes = run->asked_count = 0;
    admin_storage_members(&run->meta->view, &members);
    for (uint32_t i = 0; i < members.count; i++)
        holdings_add(run, &members.nodes[i], pauses);
    for (unsigned i = 0; i < run->storage_count; i++)
        holdings_add(run,
            &(struct meta_node){
                .role = META_ROLE_STORAGE, .rpc = bytes_from_text(run->storages[i]) },
            pauses);
    holdings_add_peers(run, pauses);
    run->order.holdings = writer_slice(&run->holdings);
    if (run->is_contested)
        return admin_fail(run->meta->admin, ADMIN_CONFLICT, what(run),
            "wait for a minute, and then run `tidectl cluster health`",
            "a recovery at another metadata node is in progress. This command changed nothing");
    if (run->holdings.failed)
        return admin_fail(run->meta->admin, ADMIN_REFUSED, what(run),
            "restore a backup into a new cluster",
            "the segment lists of the storage nodes are larger than %u MiB",
            FRAME_PAYLOAD_BYTES_MAX >> 20);
    return ADMIN_DONE;
}

/* ---- the voter that is kept ------------------------------------------------------------------ */

static int order_give(
    struct admin_recovery *run, const struct voters_member *member, bool is_dry_run)
{
    const struct meta_node voter = {
        .role = META_ROLE_META, .uuid = member->node, .rpc = member->rpc
    };
    size_t size_bytes = WITNESS_ORDER_BYTES + run->order.holdings.size_bytes;
    struct writer out = writer_make(mem_alloc(run->meta->admin->mem, size_bytes), size_bytes);
    uint64_t deadline_ns = admin_deadline_ns(run->meta->admin);
    struct meta_answer refusal = { .text = BYTES_NONE };
    char sentence[META_TEXT_BYTES_MAX + 1] = "";
    struct bytes answer = BYTES_NONE;
    uint16_t method = run->is_alone ? WITNESS_SURVIVE : WITNESS_RECOVER;
    enum status status;

    run->order.is_dry_run = is_dry_run;
    witness_order_encode(&out, &run->order);
    do
        status = admin_meta_call_node(
            run->meta, &voter, method, writer_slice(&out), RECOVER_MS, &answer);
    while (status == STATUS_OVERLOAD && admin_pause(run->meta->admin, BUSY_MS, deadline_ns));
    mem_free(run->meta->admin->mem, out.base);
    if (status == STATUS_UNSUPPORTED && run->is_alone)
        return admin_fail(run->meta->admin, ADMIN_CONFLICT, what(run),
            "install this version of TideMQ on that node, and restart it",
            "%.*s runs an earlier version, which lacks this command", ADMIN_TEXT(member->name));
    if (status == STATUS_OK) /* the next call reuses the memory of the answer */
        status = witness_outcome_decode(arena_copy(&run->meta->arena, answer), &run->outcome);
    else if (meta_answer_decode(answer, &refusal) == STATUS_OK)
        (void)text_copy(sentence, sizeof(sentence), refusal.text);
    return admin_meta_report(run->meta->admin, status, what(run), sentence);
}

/* Of logs that share one history, the longest lacks least. Forked logs cannot be compared, so
 * each voter is asked how much of what the storage nodes hold it does not know. */
static int choose(struct admin_recovery *run)
{
    const char *wanted = run->wanted;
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
        return admin_fail(run->meta->admin, ADMIN_NOT_FOUND, what(run),
            "`tidectl cluster health` names the stale voters",
            "no stale voter with the name %s responds", wanted == NULL ? "given" : wanted);
    return order_give(run, run->kept, true);
}

/* False: the voters can elect a leader that lacks nothing, so there is nothing to recover. */
static bool is_needed(struct admin_recovery *run)
{
    uint32_t troubled_count = 0, current_count = 0;

    admin_voters_standings(run->meta, &run->list, run->standings);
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

static void say_absent(const struct admin_recovery *run)
{
    for (uint32_t i = 0; i < run->list.count; i++) {
        if (run->list.members[i].role == VOTERS_ROLE_VOTER && !run->standings[i].has_answered)
            admin_note(run->meta->admin,
                "%.*s does not respond. If you can start it, do that instead: it may have all "
                "metadata changes. A recovery %s.",
                ADMIN_TEXT(run->list.members[i].name),
                run->is_alone ? "shuts it out permanently" : "overwrites its state");
    }
}

/* ---- the survivor ---------------------------------------------------------------------------- */

static int refuse_majority(const struct admin_recovery *run)
{
    uint32_t voter_count = 0, answer_count = 0;

    for (uint32_t i = 0; i < run->list.count; i++) {
        bool votes = run->list.members[i].role == VOTERS_ROLE_VOTER;

        voter_count += votes;
        answer_count += votes && run->standings[i].has_answered;
    }
    if (2 * answer_count <= voter_count)
        return ADMIN_DONE;
    return admin_fail(run->meta->admin, ADMIN_CONFLICT, what(run),
        "this command is only for a lost majority; `tidectl cluster health` names what to do",
        "%u of %u voters answer, which is a majority. Nothing was changed", answer_count,
        voter_count);
}

static void say_candidates(const struct admin_recovery *run, const struct witness_standing *kept)
{
    for (uint32_t i = 0; i < run->list.count; i++) {
        const struct voters_member *member = &run->list.members[i];
        const struct witness_mark last = run->standings[i].told.last;
        const char *age = witness_is_before(last, kept->last)   ? "an earlier log than"
                          : witness_is_before(kept->last, last) ? "a later log than"
                                                                : "the same log as";

        if (run->standings[i].has_answered && member != run->kept)
            admin_note(run->meta->admin,
                "%.*s has %s %.*s (entry %llu of term %llu, against entry %llu of term %llu). It "
                "is shut out too, and has to join again.",
                ADMIN_TEXT(member->name), age, ADMIN_TEXT(run->kept->name),
                (unsigned long long)last.index, (unsigned long long)last.term,
                (unsigned long long)kept->last.index, (unsigned long long)kept->last.term);
    }
}

/* A node has just listed the members, so it is only slow if none of them answers. */
static void standings_await(struct admin_recovery *run)
{
    uint64_t deadline_ns = admin_deadline_ns(run->meta->admin);
    bool has_answer = false;

    do {
        admin_voters_standings(run->meta, &run->list, run->standings);
        for (uint32_t i = 0; i < run->list.count; i++)
            has_answer |= run->standings[i].has_answered;
    } while (!has_answer && admin_pause(run->meta->admin, BUSY_MS, deadline_ns));
    /* After a power cut, a member's row may be only in the unapplied part of the log. The Raft port
     * answers the same calls. */
    for (uint32_t i = 0; i < run->list.count; i++) {
        struct voters_member *member = &run->list.members[i];

        if (member->rpc.size_bytes > 0)
            continue;
        member->name = member->rpc = member->raft;
        if (run->standings[i].has_answered)
            member->node = run->standings[i].told.node;
    }
}

/* A non-voter has the log too, so it is a candidate. */
static int survivor_choose(struct admin_recovery *run)
{
    const struct witness_standing *best = NULL;

    standings_await(run);
    ADMIN_TRY(refuse_majority(run));
    for (uint32_t i = 0; i < run->list.count; i++) {
        const struct voters_member *member = &run->list.members[i];
        const struct witness_standing *told = &run->standings[i].told;

        if (!run->standings[i].has_answered || member->role == VOTERS_ROLE_JOINING ||
            (run->wanted != NULL && !bytes_equal_text(member->name, run->wanted)) ||
            (best != NULL && !witness_is_before(best->last, told->last)))
            continue;
        best = told;
        run->kept = member;
    }
    if (best == NULL)
        return admin_fail(run->meta->admin, ADMIN_NOT_FOUND, what(run),
            "start the surviving node; `tidectl meta list` shows which nodes are running",
            "no metadata node%s%s responds", run->wanted != NULL ? " with the name " : "",
            run->wanted != NULL ? run->wanted : "");
    say_candidates(run, best);
    /* The survivor answers when it has had no leader for seconds. By then the storage nodes have
     * forgotten the lost leader too, so they are asked afterwards. */
    return order_give(run, run->kept, true);
}

/* ---- the operations -------------------------------------------------------------------------- */

int admin_recovery_plan(struct admin_recovery *run)
{
    const size_t holdings_bytes = FRAME_PAYLOAD_BYTES_MAX - WITNESS_ORDER_BYTES;
    struct admin *admin = run->meta->admin;

    ASSERT(run->kept == NULL);
    ASSERT(run->holdings.base == NULL);
    ADMIN_TRY(addresses_check(run));
    run->order.is_forced = run->is_forced;
    ADMIN_TRY(admin_meta_report(
        admin, admin_voters_get(run->meta, admin_deadline_ns(admin), &run->list), what(run), ""));
    if (run->is_alone)
        ADMIN_TRY(survivor_choose(run));
    else if (!is_needed(run))
        return ADMIN_DONE;
    say_absent(run);
    run->holdings = writer_make(mem_alloc(admin->mem, holdings_bytes), holdings_bytes);
    ADMIN_TRY(admin_meta_report(
        admin, admin_meta_view_any(run->meta, admin_deadline_ns(admin)), what(run), ""));
    ADMIN_TRY(holdings_gather(run, false));
    return run->is_alone ? order_give(run, run->kept, true) : choose(run);
}

int admin_recovery_apply(struct admin_recovery *run)
{
    struct admin *admin = run->meta->admin;
    struct admin_answer barrier;

    ASSERT(run->kept != NULL);
    /* Voters may have returned during the confirmation. Then no storage node must be paused. */
    if (run->is_alone)
        ADMIN_TRY(order_give(run, run->kept, true));
    uint64_t paused_ns = env_now_ns(admin->env);
    ADMIN_TRY(holdings_gather(run, true));
    if (env_now_ns(admin->env) - paused_ns > PAUSED_NS)
        return admin_fail(admin, ADMIN_UNREACHABLE, what(run), "run the command again",
            "the storage nodes took too long to answer. Nothing was changed");
    ADMIN_TRY(order_give(run, run->kept, false));
    admin_meta_call(run->meta, META_BARRIER, BYTES_NONE, admin_deadline_ns(admin), &barrier);
    if (barrier.status != STATUS_OK)
        admin_note(admin, "no leader has been elected yet: %s",
            run->is_alone
                ? "see `tidectl cluster health`"
                : "a majority of the voters must be running. If it is permanently lost, run "
                  "`tidectl meta recover-quorum`");
    /* With the new rows, the context forgets the addresses of the old voters. */
    else if (run->is_alone && admin_meta_view(run->meta, admin_deadline_ns(admin)) != STATUS_OK)
        admin_note(
            admin, "the recovered metadata cannot be read yet: see `tidectl cluster health`");
    return ADMIN_DONE;
}

void admin_recovery_deinit(struct admin_recovery *run)
{
    mem_free(run->meta->admin->mem, run->holdings.base);
    run->holdings = (struct writer){ 0 };
}

const char *admin_recovery_kind(enum witness_item_kind kind)
{
    ASSERT(kind >= WITNESS_RECOVERED);
    ASSERT(kind <= WITNESS_NOTE);
    return kind == WITNESS_RECOVERED ? "recovered" : kind == WITNESS_GONE ? "gone" : "note";
}

struct json_value *admin_recovery_json(const struct admin_recovery *run, const char *outcome)
{
    struct json_value *object = json_make_object(), *items = json_make_array();
    struct reader in = { run->outcome.items };
    struct witness_item item;

    while (reader_left(&in) > 0 && witness_item_decode(&in, &item) == STATUS_OK) {
        struct json_value *one = json_make_object();

        json_put_text(one, "outcome", admin_recovery_kind((enum witness_item_kind)item.kind));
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
    return object;
}
