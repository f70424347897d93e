/* See sim_classic_consumer.h. */
#include "cluster-tests/sim/scenarios/classic/sim_classic_consumer.h"

#include <inttypes.h>

#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/sim/scenarios/classic/sim_classic_route.h"
#include "net/json.h"

#define HEARTBEAT_MS   1500u
#define REBALANCE_MS   1000u
#define COMMIT_MS      2000u
#define ROUTE_MS       5000u
#define STAY_MS_MAX    20000u
#define VISIT_MS_MAX   2000u /* most stays are short, so that queues often move during a fault */
#define LISTEN_MS_MAX  1500u
#define LEAVE_MS_MAX   3000u /* a member that cannot release its locks leaves anyway */
#define AWAY_MS_MAX    1500u
#define MEMBER_MS      30000u /* Java's period of heartbeats: one must last for so long */
#define LOCK_MS        30000u /* Java trusts a lock for so long */
#define LOCK_CALL_MS   1000u
#define LOCK_AGAIN_MS  20000u /* Java's period of rebalancing */
#define CHANGE_REQUEST 40

static struct sim_classic_member *member_of(struct sim_classic_link *link)
{
    return CONTAINER_OF(link, struct sim_classic_member, link);
}

static uint64_t now_of(const struct sim_classic_member *member)
{
    return sim_world_now_ms(member->link.ledger->world);
}

static bool is_orderly(const struct sim_classic_member *member)
{
    return member->group->kind == SIM_CLASSIC_ORDERLY;
}

static bool is_leaving(const struct sim_classic_member *member)
{
    return member->leave_ms != 0 && now_of(member) >= member->leave_ms;
}

/* Returns NULL, and fails the run, if the body is no JSON. */
static struct json_value *parse(struct sim_classic_link *link, const struct classic_answer *answer)
{
    struct json_value *json;
    char error[JSON_ERROR_BYTES];

    if (json_parse(answer->body, &json, error) == STATUS_OK)
        return json;
    sim_classic_ledger_fail(link->ledger, "the body of an answer is malformed: %s", error);
    return NULL;
}

static void assign(struct sim_classic_member *member, uint32_t index, bool is_assigned)
{
    struct sim_classic_queue *queue = &member->queues[index];

    if (!is_assigned) {
        sim_classic_queue_commit(member, index);
        sim_classic_queue_drop(queue);
    }
    queue->is_assigned = is_assigned;
}

static void give_up_queues(struct sim_classic_member *member)
{
    for (uint32_t i = 0; i < member->group->queue_count; i++)
        assign(member, i, false);
}

/* ---- locks --------------------------------------------------------------------------------------
 * The argument of these calls has a bit for each queue that they name. */

static void hold(struct sim_classic_member *member, uint32_t index, uint64_t asked_ms)
{
    for (uint32_t i = 0; i < member->group->member_count; i++) {
        const struct sim_classic_member *other = &member->group->members[i];

        if (other != member && other->queues[index].held_until_ms > now_of(member))
            sim_classic_ledger_fail(member->link.ledger,
                "%s is granted the lock of queue %u, which %s holds", member->id, index, other->id);
    }
    member->queues[index].held_until_ms = asked_ms + LOCK_MS;
    member->link.ledger->deeds[SIM_CLASSIC_LOCKS]++;
}

static void on_locked(struct sim_classic_link *link, const struct sim_classic_call *call,
    const struct classic_answer *answer)
{
    struct sim_classic_member *member = member_of(link);
    struct json_value *json = answer->code == 0 ? parse(link, answer) : NULL;
    uint32_t granted = 0;

    member->is_locking = false;
    if (sim_classic_kind_reacts(link->kind->lock, answer->code, SIM_CLASSIC_ASSUMES_NONE)) {
        for (uint32_t i = 0; i < member->group->queue_count; i++)
            member->queues[i].held_until_ms = 0;
    }
    if (json == NULL)
        return;
    const struct json_value *set = json_get(json, "lockOKMQSet");
    for (size_t i = 0; i < json_count(set); i++)
        granted |= 1u << json_get_u64(json_at(set, i), "queueId", 0) % SIM_CLASSIC_QUEUES_MAX;
    json_release(json);
    for (uint32_t i = 0; i < member->group->queue_count; i++) {
        struct sim_classic_queue *queue = &member->queues[i];

        if ((granted >> i & 1) != 0) {
            hold(member, i, call->asked_ms);
        } else if ((call->argument >> i & 1) != 0) {
            if (queue->held_until_ms > now_of(member))
                sim_classic_ledger_fail(
                    link->ledger, "%s has lost the lock of queue %u too early", member->id, i);
            queue->may_hold = false;
            sim_classic_queue_drop(queue);
        }
    }
}

/* A release names no grant. One that is still unread at a frozen node would end the next lock of
 * the same client, and no server can tell. So a member waits after a release without an answer. */
static void on_released(struct sim_classic_link *link, const struct sim_classic_call *call,
    const struct classic_answer *answer)
{
    struct sim_classic_member *member = member_of(link);

    member->is_locking = false;
    for (uint32_t i = 0; i < member->group->queue_count; i++) {
        if ((call->argument >> i & 1) == 0)
            continue;
        member->queues[i].may_hold = answer->code != 0;
        if (answer->code == SIM_CLASSIC_NO_ANSWER)
            member->queues[i].lock_from_ms = now_of(member) + LOCK_AGAIN_MS;
    }
}

static void call_locks(struct sim_classic_member *member, bool is_release, uint32_t queues)
{
    char body[128 + 64 * SIM_CLASSIC_QUEUES_MAX];

    (void)text_format(body, sizeof(body),
        "{\"clientId\":\"%s\",\"consumerGroup\":\"%s\",\"mqSet\":[", member->id,
        member->group->name);
    for (uint32_t i = 0; i < member->group->queue_count; i++) {
        size_t used_bytes = strlen(body);

        if ((queues >> i & 1) == 0)
            continue;
        member->queues[i].may_hold = true;
        if (is_release)
            member->queues[i].held_until_ms = 0;
        (void)text_format(body + used_bytes, sizeof(body) - used_bytes,
            "{\"brokerName\":\"default\",\"queueId\":%u,\"topic\":\"%s\"}%s", i,
            member->link.ledger->topic, queues >> i == 1 ? "]}" : ",");
    }
    member->is_locking = true;
    sim_classic_link_call(&member->link,
        (struct classic_request){ .code = is_release ? 42 : 41, .is_binary = true, .body = body },
        (struct sim_classic_call){ .done = is_release ? on_released : on_locked,
            .argument = queues,
            .timeout_ms = is_release ? SIM_CLASSIC_CALL_MS : LOCK_CALL_MS });
}

static uint32_t queues_to_release(const struct sim_classic_member *member)
{
    uint32_t queues = 0;

    for (uint32_t i = 0; i < member->group->queue_count; i++)
        queues |= (uint32_t)(member->queues[i].may_hold && !member->queues[i].is_assigned) << i;
    return queues;
}

static void step_locks(struct sim_classic_member *member, uint64_t now_ms)
{
    uint32_t wanted = 0, unwanted = queues_to_release(member);

    if (!member->wants_locks) {
        if (unwanted != 0)
            call_locks(member, true, unwanted);
        return;
    }
    bool wants_all = !member->link.ledger->is_draining && prng_chance(&member->link.prng, 300);
    for (uint32_t i = 0; i < member->link.ledger->queue_count; i++) {
        const struct sim_classic_queue *queue = &member->queues[i];

        wanted |= (uint32_t)((queue->is_assigned || wants_all) && now_ms >= queue->lock_from_ms)
                  << i;
    }
    member->wants_locks = false;
    if (wanted != 0)
        call_locks(member, false, wanted);
}

/* ---- membership ------------------------------------------------------------------------------ */

/* A client keeps its last route after a failure, and takes no queue before it has a route. */
static void on_route(struct sim_classic_link *link, const struct sim_classic_call *call,
    const struct classic_answer *answer)
{
    struct sim_classic_member *member = member_of(link);

    if (answer->code == 0)
        member->route_counts[call->argument] =
            sim_classic_route_learn(link->ledger, answer, call->argument != 0);
}

static void ask_routes(struct sim_classic_member *member, uint64_t now_ms)
{
    const char *topics[] = { member->link.ledger->topic, SIM_CLASSIC_RETRY };

    member->route_ms = now_ms + (member->route_counts[0] != 0 ? ROUTE_MS : REBALANCE_MS);
    for (uint32_t i = 0; i < (is_orderly(member) ? 1 : ARRAY_COUNT(topics)); i++)
        sim_classic_link_call(&member->link,
            (struct classic_request){
                .code = 105, .is_binary = true, .fields = { "topic", topics[i] } },
            (struct sim_classic_call){ .done = on_route, .argument = i });
}

/* A member may have lost its connection without knowing it yet. So its absence from a list is a
 * failure only when a later request on the same connection is answered. */
static void on_heartbeat(struct sim_classic_link *link, const struct sim_classic_call *call,
    const struct classic_answer *answer)
{
    struct sim_classic_member *member = member_of(link);

    member->is_joining = false;
    if (answer->code != 0)
        return;
    if (member->missed_ms != 0 && call->asked_ms > member->missed_ms)
        sim_classic_ledger_fail(link->ledger,
            "%s stayed connected, and a list of members lacked it at %" PRIu64 " ms", member->id,
            member->missed_ms);
    if (member->joined_ms == 0) {
        member->joined_ms = now_of(member);
        member->rebalance_ms = 0;
    }
    member->heard_ms = call->asked_ms;
}

static void send_heartbeat(struct sim_classic_member *member, uint64_t now_ms)
{
    static const char *const starts[] = { [SIM_CLASSIC_FROM_LAST] = "LAST_OFFSET",
        [SIM_CLASSIC_FROM_FIRST] = "FIRST_OFFSET",
        [SIM_CLASSIC_FROM_TIME] = "TIMESTAMP" };
    char body[512];

    (void)text_format(body, sizeof(body),
        "{\"clientID\":\"%s\",\"consumerDataSet\":[{\"groupName\":\"%s\","
        "\"consumeType\":\"CONSUME_PASSIVELY\",\"messageModel\":\"CLUSTERING\","
        "\"consumeFromWhere\":\"CONSUME_FROM_%s\",\"subscriptionDataSet\":["
        "{\"topic\":\"%s\",\"subString\":\"*\",\"subVersion\":1},"
        "{\"topic\":\"%%RETRY%%%s\",\"subString\":\"*\",\"subVersion\":1}]}]}",
        member->id, member->group->name, starts[member->group->start], member->link.ledger->topic,
        member->group->name);
    member->is_joining = true;
    member->heartbeat_ms = now_ms + HEARTBEAT_MS;
    sim_classic_link_call(&member->link,
        (struct classic_request){ .code = 34, .is_binary = true, .body = body },
        (struct sim_classic_call){ .done = on_heartbeat });
}

/* Returns the length of the list if the id is missing. */
static size_t find_id(const struct json_value *ids, const char *id)
{
    size_t index = 0;

    while (index < json_count(ids) && strcmp(json_at_text(ids, index, ""), id) != 0)
        index++;
    return index;
}

/* Java's AllocateMessageQueueAveragely: each member gets a range, and the first get more. */
static bool is_share(size_t rank, size_t member_count, size_t queue, size_t queue_count)
{
    if (rank >= member_count)
        return false;
    size_t size = queue_count / member_count, rest = queue_count % member_count;
    size_t first = rank * size + (size_t)u64_min(rank, rest);
    return queue >= first && queue < first + size + (rank < rest);
}

static void on_members(struct sim_classic_link *link, const struct sim_classic_call *call,
    const struct classic_answer *answer)
{
    struct sim_classic_member *member = member_of(link);
    struct json_value *json = answer->code == 0 ? parse(link, answer) : NULL;
    struct sim_classic_ledger *ledger = link->ledger;

    member->is_listing = false;
    if (sim_classic_kind_reacts(link->kind->members, answer->code, SIM_CLASSIC_ASSUMES_NONE))
        give_up_queues(member);
    if (json == NULL)
        return;
    const struct json_value *ids = json_get(json, "consumerIdList");
    ledger->deeds[SIM_CLASSIC_LISTS]++;
    for (uint32_t i = 0; i < member->group->member_count; i++) {
        struct sim_classic_member *other = &member->group->members[i];

        if (other->joined_ms != 0 && other->joined_ms < call->asked_ms && other->missed_ms == 0 &&
            now_of(member) < other->heard_ms + MEMBER_MS && !other->is_unregistering &&
            find_id(ids, other->id) == json_count(ids))
            other->missed_ms = now_of(member);
    }
    for (uint32_t i = 0; i < member->group->queue_count && !is_leaving(member); i++) {
        assign(member, i,
            is_share(find_id(ids, member->id), json_count(ids), i % SIM_CLASSIC_QUEUES_MAX,
                member->route_counts[i / SIM_CLASSIC_QUEUES_MAX]));
    }
    member->wants_locks = !is_leaving(member);
    json_release(json);
}

static void rebalance(struct sim_classic_member *member, uint64_t now_ms)
{
    const struct classic_request request = {
        .code = 38, .is_binary = true, .fields = { "consumerGroup", member->group->name }
    };

    member->is_listing = true;
    member->rebalance_ms = now_ms + REBALANCE_MS;
    sim_classic_link_call(&member->link, request,
        (struct sim_classic_call){
            .done = on_members, .timeout_ms = member->link.kind->members_ms });
}

static const struct sim_classic_kind *draw_kind(struct sim_classic_member *member)
{
    uint64_t wanted = member->link.ledger->world->options.classic_kind;
    const struct sim_classic_kind *kind;

    ASSERT(wanted <= SIM_CLASSIC_KIND_COUNT);
    if (wanted != 0)
        return &sim_classic_kinds[wanted - 1];
    do
        kind = &sim_classic_kinds[prng_below(&member->link.prng, SIM_CLASSIC_KIND_COUNT)];
    while (kind->lacks_timestamp_start && member->group->start == SIM_CLASSIC_FROM_TIME);
    return kind;
}

static void begin_life(struct sim_classic_member *member)
{
    struct prng *prng = &member->link.prng;
    bool stays = member != member->group->members || member->link.ledger->is_draining;
    bool is_twin = member == &member->group->members[SIM_CLASSIC_MEMBERS - 1];
    uint64_t stay_ms_max = prng_chance(prng, 850) ? VISIT_MS_MAX : STAY_MS_MAX;

    (void)text_format(member->id, sizeof(member->id), "member%u@%u", member->link.number - is_twin,
        ++member->life_count);
    member->link.kind = draw_kind(member);
    sim_world_say(member->link.ledger->world, "classic client %u is %s of group %s: %s",
        member->link.number, member->id, member->group->name, member->link.kind->name);
    memset(member->route_counts, 0, sizeof(member->route_counts));
    memset(member->queues, 0, sizeof(member->queues));
    member->is_unregistering = member->wants_locks = false;
    member->joined_ms = member->missed_ms = member->route_ms = 0;
    member->heartbeat_ms = now_of(member) + prng_below(prng, AWAY_MS_MAX);
    member->leave_ms = stays ? 0 : member->heartbeat_ms + prng_between(prng, 1, stay_ms_max);
}

static void on_unregistered(struct sim_classic_link *link,
    UNUSED const struct sim_classic_call *call, UNUSED const struct classic_answer *answer)
{
    sim_classic_link_reconnect(link);
}

static void leave(struct sim_classic_member *member, uint64_t now_ms)
{
    const struct classic_request request = { .code = 35,
        .fields = { "clientID", member->id, "consumerGroup", member->group->name } };

    give_up_queues(member);
    if (member->is_locking)
        return;
    if (queues_to_release(member) != 0 && now_ms < member->leave_ms + LEAVE_MS_MAX) {
        call_locks(member, true, queues_to_release(member));
        return;
    }
    member->is_unregistering = true;
    sim_classic_link_call(
        &member->link, request, (struct sim_classic_call){ .done = on_unregistered });
}

/* ---- the link's handlers --------------------------------------------------------------------- */

static void on_tick(struct sim_classic_link *link, uint64_t now_ms)
{
    struct sim_classic_member *member = member_of(link);
    bool commits = now_ms >= member->commit_ms;

    if (link->ledger->is_draining && !is_leaving(member))
        member->leave_ms = 0;
    if (member->is_unregistering)
        return;
    if (is_leaving(member)) {
        leave(member, now_ms);
        return;
    }
    if (now_ms >= member->route_ms)
        ask_routes(member, now_ms);
    if (!member->is_joining && now_ms >= member->heartbeat_ms)
        send_heartbeat(member, now_ms);
    if (!member->is_listing && now_ms >= member->rebalance_ms &&
        !sim_classic_queue_is_starting(member))
        rebalance(member, now_ms);
    if (is_orderly(member) && !member->is_locking)
        step_locks(member, now_ms);
    if (commits)
        member->commit_ms = now_ms + COMMIT_MS;
    for (uint32_t i = 0; i < member->group->queue_count; i++) {
        if (commits)
            sim_classic_queue_commit(member, i);
        sim_classic_queue_step(member, i);
    }
}

static void on_request(struct sim_classic_link *link, const struct classic_answer *request)
{
    if (request->code == CHANGE_REQUEST)
        member_of(link)->rebalance_ms = 0;
}

static void on_close(struct sim_classic_link *link)
{
    struct sim_classic_member *member = member_of(link);

    member->joined_ms = member->missed_ms = 0;
    if (member->is_unregistering)
        begin_life(member);
}

void sim_classic_consumer_start(struct sim_classic_consumers *group,
    struct sim_classic_ledger *ledger, enum sim_classic_group kind, uint32_t first_number)
{
    static const struct sim_classic_handlers handlers = {
        .on_tick = on_tick, .on_request = on_request, .on_close = on_close
    };
    bool has_retries = kind == SIM_CLASSIC_CONCURRENT;
    const struct sim_options *options = &ledger->world->options;
    struct prng prng;

    prng_init(&prng, (options->seed << 8 | kind) ^ 0x57A27u);
    group->start = SIM_CLASSIC_FROM_LAST;
    if (options->classic_kind == 0 && prng_chance(&prng, 400))
        group->start = prng_chance(&prng, 500) ? SIM_CLASSIC_FROM_FIRST : SIM_CLASSIC_FROM_TIME;
    group->listen_ms_max = prng_chance(&prng, 300) ? 1 : prng_between(&prng, 1, LISTEN_MS_MAX);
    group->member_count = SIM_CLASSIC_MEMBERS - (has_retries && options->twins != 0 ? 0 : 1);
    group->kind = kind;
    group->name = has_retries ? "concurrent" : "orderly";
    group->queue_count = (has_retries ? 2 : 1) * SIM_CLASSIC_QUEUES_MAX;
    for (uint32_t i = 0; i < group->member_count; i++) {
        group->members[i].group = group;
        sim_classic_link_start(&group->members[i].link, ledger, first_number + i, &handlers);
        begin_life(&group->members[i]);
    }
}
