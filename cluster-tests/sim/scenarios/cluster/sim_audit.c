/* See sim_audit.h. */
#include "cluster-tests/sim/scenarios/cluster/sim_audit.h"

#include "base/assert.h"
#include "base/text.h"
#include "meta/state/store/store.h"
#include "net/proto/events.h"

#define MS            UINT64_C(1000000)
#define PAUSE_MS      20u
#define BEHIND_MS_MAX 10000u /* C20: then a voter has what was answered */
#define CALL_MS       1500u  /* some calls are given up, with their outcome unknown */

/* ---- the operator ---------------------------------------------------------------------------- */

static void on_timer(struct env_timer *timer);

static struct bytes user_name(uint32_t number, char out[16])
{
    (void)text_format(out, 16, "audited%u", number);
    return bytes_from_text(out);
}

static void on_done(struct meta_client_call *call)
{
    struct sim_audit *audit = CONTAINER_OF(call, struct sim_audit, call);

    audit->is_calling = false;
    sim_world_say(audit->op->world, "user %s: %s", audit->name, status_name(call->status));
    audit->is_answered[audit->count++] = call->status == STATUS_OK;
    if (status_class(call->status) == STATUS_CLASS_FINAL)
        (void)text_format(audit->why, sizeof(audit->why), "user %s is refused: %.*s", audit->name,
            (int)call->answer.text.size_bytes, (const char *)call->answer.text.base);
    if (!audit->is_stopped && audit->count < SIM_AUDIT_USERS_MAX)
        env_timer_after_ms(audit->op->world->operator_env, &audit->timer, PAUSE_MS, on_timer);
}

/* Without TLS nobody has an identity, so the command names one. */
static void on_timer(struct env_timer *timer)
{
    struct sim_audit *audit = CONTAINER_OF(timer, struct sim_audit, timer);

    audit->is_calling = true;
    audit->call = (struct meta_client_call){ .method = META_COMMAND,
        .command = { .type = META_USER_CREATE,
            .caller = { { 0xA0 } },
            .row = { .table = META_TABLE_USER,
                .user = { .instance = { 1 },
                    .access_key = user_name(audit->count, audit->name),
                    .secret_key = BYTES_LITERAL(SIM_SECRET_KEY) } } },
        .deadline_ns = env_now_ns(audit->op->world->operator_env) + CALL_MS * MS,
        .done = on_done };
    meta_client_call(audit->op->meta, &audit->call);
}

void sim_audit_start(struct sim_audit *audit, struct sim_operator *op)
{
    *audit = (struct sim_audit){ .op = op };
    if (op->world->options.audit != 0)
        on_timer(&audit->timer);
}

void sim_audit_stop(struct sim_audit *audit)
{
    struct sim_world *world = audit->op->world;

    audit->is_stopped = true;
    env_timer_stop(world->operator_env, &audit->timer);
    while (audit->is_calling)
        sim_world_run_until(world, env_sim_now_ns(world->sim) + MS);
}

/* ---- the judge ------------------------------------------------------------------------------- */

struct search {
    struct bytes subject;
    uint32_t made_count;
    bool is_lost, has_secret;
};

static bool search_visit(void *context, UNUSED uint64_t key, struct bytes row)
{
    struct search *search = (struct search *)context;
    struct events_record record;
    enum status status = events_record_decode(row, &record);

    ASSERT(status == STATUS_OK);
    search->has_secret |=
        memmem(row.base, row.size_bytes, SIM_SECRET_KEY, strlen(SIM_SECRET_KEY)) != NULL;
    if (!bytes_equal(record.subject, search->subject))
        return true;
    if (!uuid_is_zero(record.caller))
        search->made_count += record.status == STATUS_OK;
    else if (record.type == EVENTS_NODE_LOST || record.type == EVENTS_NODE_BACK)
        search->is_lost = record.type == EVENTS_NODE_LOST;
    return true;
}

static struct search search_for(struct store *store, enum events_ring ring, struct bytes subject)
{
    const struct bill_keys keys = { STORE_KIND_EVENTS + (uint64_t)ring, 0, UINT64_MAX };
    struct search search = { .subject = subject };
    enum status status = store_item_each(store, &keys, search_visit, &search);

    ASSERT(status == STATUS_OK);
    return search;
}

/* False: the voter lacks a user whose creation was answered. That is wrong once `is_due`. */
static bool judge_users(
    struct sim_audit *audit, const char *voter, struct store *store, bool is_due)
{
    bool has_all = true;

    for (uint32_t i = 0; i < audit->count && audit->why[0] == 0; i++) {
        struct bytes name = user_name(i, audit->name);
        struct search found = search_for(store, EVENTS_AUDIT, name);
        struct meta_row row;
        bool is_there =
            store_find(store, store_scratch(store), META_TABLE_USER, 0, name, &row) == STATUS_OK;

        has_all &= is_there || !audit->is_answered[i];
        if (found.has_secret)
            (void)text_format(audit->why, sizeof(audit->why), "%s: the audit has a secret", voter);
        else if (found.made_count != is_there || (is_due && !has_all))
            (void)text_format(audit->why, sizeof(audit->why),
                "%s: user %s is %sthere, and %u times in the audit", voter, audit->name,
                is_there ? "" : "not ", found.made_count);
    }
    return has_all;
}

static void judge_nodes(struct sim_audit *audit, const char *voter, struct store *store)
{
    const struct sim_world *world = audit->op->world;

    for (uint32_t i = 0; i < world->count && audit->why[0] == 0; i++) {
        struct meta_row row;

        if (store_node(store, store_scratch(store), world->nodes[i].uuid, &row) != STATUS_OK ||
            row.node.state == META_NODE_REMOVED || row.node.surplus != META_SURPLUS_NONE)
            continue;
        if (search_for(store, EVENTS_PASSING, row.node.name).is_lost !=
            (row.node.state == META_NODE_LOST))
            (void)text_format(audit->why, sizeof(audit->why),
                "%s: the events and the row of %s disagree on whether it is lost", voter,
                world->nodes[i].name);
    }
}

static bool judge_voters(struct sim_audit *audit, bool is_due)
{
    const struct sim_world *world = audit->op->world;
    bool has_all = true;

    for (uint32_t i = 0; i < world->count && world->options.audit != 0; i++) {
        const struct sim_node *node = &world->nodes[i];
        struct store *store =
            node->role == SIM_META && node->voter != NULL ? metadata_node_store(node->voter) : NULL;

        if (store == NULL)
            continue;
        has_all &= judge_users(audit, node->name, store, is_due);
        judge_nodes(audit, node->name, store);
    }
    return has_all;
}

/* An answer needs only a majority, and shards settle without the last voter. One that has just
 * started waits for the leader to connect again. Rows and records agree while it is behind, too. */
const char *sim_audit_judge(struct sim_audit *audit)
{
    struct sim_world *world = audit->op->world;
    uint64_t due_ns = env_sim_now_ns(world->sim) + BEHIND_MS_MAX * MS;

    while (!judge_voters(audit, env_sim_now_ns(world->sim) >= due_ns) && audit->why[0] == 0)
        sim_world_run_until(world, env_sim_now_ns(world->sim) + 100 * MS);
    return audit->why[0] != 0 ? audit->why : NULL;
}
