/* The answer to /api/v1/health. All requests share one round of questions to the nodes, so the
 * number of open pages does not change the load on them. Rows are read anew for each request. */
#include "meta/console/console_judge.h"
#include "meta/console/console_private.h"
#include "meta/lease.h"

#define FRESH_NS UINT64_C(2000000000) /* how long the reports of a round are used */
#define CALL_NS  UINT64_C(1000000000) /* a paused node delays the page by this at most */

struct health_request {
    struct console_wait wait;
    struct health_request *next;
};

struct health_call {
    struct rpc_call call;
    struct console *console;
    uint32_t index; /* of its report */
};

struct console_health {
    struct health_request *waiting;
    uint64_t fresh_until_ns;
    uint32_t call_count; /* in flight */
    uint32_t report_count, open_count, before_count;
    struct health_node reports[LEASE_NODES_MAX];
    struct uuid open[LEASE_NODES_MAX];   /* the nodes that have reported no closed shard */
    struct uuid before[LEASE_NODES_MAX]; /* the same of the round before, if that was recent */
};

static void answer(
    struct console *console, struct http_admin_request *request, struct instance_id user)
{
    struct meta_row leader;
    struct json_value *value;

    console->store = metadata_node_store(console->voter);
    if (console->store == NULL) {
        console_refuse_unreadable(console, request);
        return;
    }
    const struct console_facts facts = { .store = console->store,
        .arena = &console->arena,
        .has_leader = console_rows_leader(console, &leader) == STATUS_OK,
        .reports = console->health->reports,
        .report_count = console->health->report_count,
        .wall_ms = env_wall_ms(console->env) };
    if (console_judge(&facts, user, &value) == STATUS_OK)
        console_answer(console, request, CONSOLE_OK, value);
    else
        console_refuse_unreadable(console, request);
}

static void round_end(struct console *console)
{
    struct console_health *health = console->health;

    health->fresh_until_ns = env_now_ns(console->env) + FRESH_NS;
    while (health->waiting != NULL) {
        struct health_request *waiting = health->waiting;
        struct http_admin_request *request = console_wait_end(&waiting->wait);

        health->waiting = waiting->next;
        if (request != NULL)
            answer(console, request, waiting->wait.user);
        arena_reset(&console->arena);
        mem_free(console->env->mem, waiting);
    }
}

/* While the page is open, a closed shard counts only if two rounds in a row have seen one, because
 * each move closes a shard for a moment. */
static void confirm(struct console_health *health, struct health_node *report)
{
    bool *is_closed = &report->detects[HEALTH_SHARD_CLOSED];

    if (!*is_closed)
        health->open[health->open_count++] = report->row.uuid;
    for (uint32_t i = 0; i < health->before_count && *is_closed; i++)
        *is_closed = !uuid_equal(health->before[i], report->row.uuid);
}

static void on_gauges(struct rpc_call *call)
{
    struct health_call *op = CONTAINER_OF(call, struct health_call, call);
    struct console *console = op->console;
    struct health_node *report = &console->health->reports[op->index];
    struct probe probe;

    if (call->status == STATUS_OK && probe_decode(call->answer, &probe) == STATUS_OK)
        health_node_read(&probe, report);
    confirm(console->health, report);
    mem_free(console->env->mem, op);
    if (--console->health->call_count == 0)
        round_end(console);
}

/* A node of an earlier version would refuse the question, and log it as an offence. The row of one
 * that registered before its cluster was made names no format. */
static bool takes_question(const struct meta_node *node)
{
    return node->format >= FORMAT_MESSAGING || bytes_equal_text(node->version, TIDE_VERSION);
}

static bool node_visit(void *context, const struct meta_row *row)
{
    struct console *console = (struct console *)context;
    struct console_health *health = console->health;
    const struct meta_node *node = &row->node;

    if (!takes_question(node) || node->state == META_NODE_REMOVED ||
        (node->state == META_NODE_LOST && node->role != META_ROLE_META))
        return true;
    struct health_call *op = (struct health_call *)mem_alloc(console->env->mem, sizeof(*op));
    *op = (struct health_call){ { .method = PROBE_GAUGES, .done = on_gauges }, console,
        health->report_count };
    health->reports[health->report_count++] = (struct health_node){ .row.uuid = node->uuid };
    health->call_count++;
    console_node_call(console, node, &op->call, CALL_NS);
    return health->report_count < LEASE_NODES_MAX;
}

void console_health(
    struct console *console, struct http_admin_request *request, struct instance_id user)
{
    struct mem *mem = console->env->mem;

    if (console->health == NULL)
        console->health = (struct console_health *)mem_alloc(mem, sizeof(*console->health));
    struct console_health *health = console->health;
    uint64_t now_ns = env_now_ns(console->env);
    if (health->call_count == 0 && now_ns >= health->fresh_until_ns) {
        health->before_count = now_ns < health->fresh_until_ns + FRESH_NS ? health->open_count : 0;
        memcpy(health->before, health->open, health->before_count * sizeof(health->before[0]));
        health->report_count = health->open_count = 0;
        if (store_all(console->store, META_TABLE_NODE, node_visit, console) != STATUS_OK) {
            console_refuse_unreadable(console, request);
            return;
        }
    }
    if (health->call_count == 0) {
        answer(console, request, user);
    } else if (console_wait_admit(console, request, user)) {
        struct health_request *waiting = (struct health_request *)mem_alloc(mem, sizeof(*waiting));

        console_wait_begin(console, request, user, &waiting->wait);
        waiting->next = health->waiting;
        health->waiting = waiting;
    }
}
