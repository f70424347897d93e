/* See classic_groups.h. */
#define uthash_malloc(size)    mem_alloc(groups->broker->env->mem, size)
#define uthash_free(ptr, size) mem_free(groups->broker->env->mem, ptr)

#include "compute/broker/clients/classic_groups.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "base/hash.h"
#include "base/list.h"
#include "base/log.h"
#include "compute/router/ask_all.h"
#include "net/proto/ids_codec.h"
#include "net/rpc/rpc_server.h"

#define NS_PER_MS    UINT64_C(1000000)
#define REPORT_MS    30u /* a large group's changes within this time are reported as one */
#define SMALL_SEATS  8u
#define JOIN_MS      2000u
#define LEAVE_MS     10000u /* it outlasts a failover, or the member would stay for much longer */
#define RENEW_MS     4000u
#define RENEW_BYTES  (32u << 10) /* of one call, so that it takes the shard little time */
#define TELL_BYTES   4096u
#define BUFFER_BYTES (RENEW_BYTES + MEMBER_RENEWAL_BYTES + MEMBER_NAME_BYTES_MAX)

/* It exists while it has a seat, or a report is due. */
struct classic_group {
    struct group_id id;
    struct instance_id instance;
    uint32_t shard;
    uint64_t version; /* 0: not known */
    struct classic_seat *seats;
    bool is_due;        /* it is in the list `due` */
    bool has_changed;   /* the seats here have to be told */
    bool is_for_others; /* the other nodes have to be told, with `flags` */
    uint8_t flags;
    struct classic_group *next_due;
    UT_hash_handle hh;
};

/* A join, a leave or a renewal. Its request's bytes follow it. */
struct call {
    struct classic_groups *groups;
    struct ask_all ask;
    classic_groups_done done;
    void *context;
    uint64_t seat_key;    /* of a join or a leave */
    struct call *waiting; /* the next call for the same seat */
    UT_hash_handle hh;
};

struct classic_groups {
    struct broker *broker; /* borrowed */
    struct classic_groups_hooks hooks;
    struct classic_group *table;
    struct classic_group *due;
    struct call *changes; /* the running call of each seat */
    struct env_timer renew_timer, report_timer;
    bool is_renewing, is_stopped;
};

/* ---- reports --------------------------------------------------------------------------------- */

static struct classic_group *find(struct classic_groups *groups, struct group_id id)
{
    struct classic_group *group;

    HASH_FIND(hh, groups->table, &id, sizeof(id), group);
    return group;
}

static struct classic_group *find_or_create(struct classic_groups *groups, struct group_id id)
{
    struct classic_group *group = find(groups, id);

    if (group != NULL)
        return group;
    group = (struct classic_group *)mem_alloc(groups->broker->env->mem, sizeof(*group));
    group->id = id;
    HASH_ADD(hh, groups->table, id, sizeof(group->id), group);
    return group;
}

static void free_if_unused(struct classic_groups *groups, struct classic_group *group)
{
    if (group->seats != NULL || group->is_due)
        return;
    ASSERT(groups->table != NULL);
    HASH_DELETE(hh, groups->table, group);
    mem_free(groups->broker->env->mem, group);
}

struct telling {
    struct broker *broker;
    struct writer out;
};

static void tell_node(const struct view_node *node, void *context)
{
    struct telling *telling = (struct telling *)context;

    if (!uuid_equal(node->uuid, telling->broker->self->uuid))
        forward_tell(
            telling->broker->forwarder, node->uuid, MEMBER_TELL, writer_slice(&telling->out));
}

static void tell_nodes(struct telling *telling)
{
    if (telling->out.used_bytes > 0)
        cluster_view_each_compute(telling->broker->view, tell_node, telling);
    telling->out.used_bytes = 0;
}

static void report(struct classic_groups *groups)
{
    uint8_t buffer[TELL_BYTES];
    struct telling telling = { groups->broker, writer_make(buffer, sizeof(buffer)) };

    while (groups->due != NULL) {
        struct classic_group *group = groups->due;

        groups->due = group->next_due;
        if (group->is_for_others)
            member_news_encode(&telling.out,
                &(struct member_news){
                    .group = group->id, .version = group->version, .flags = group->flags });
        if (telling.out.used_bytes + MEMBER_NEWS_BYTES_MAX > TELL_BYTES)
            tell_nodes(&telling);
        for (struct classic_seat *seat = group->seats; group->has_changed && seat != NULL;
            seat = seat->next)
            groups->hooks.on_change(seat);
        group->is_due = group->has_changed = group->is_for_others = false;
        group->flags = 0;
        free_if_unused(groups, group);
    }
    tell_nodes(&telling);
}

static void on_report_time(struct env_timer *timer)
{
    report(CONTAINER_OF(timer, struct classic_groups, report_timer));
}

static void warn(struct classic_groups *groups, const struct member_news *news)
{
    const struct view_group *group = cluster_view_group_by_id(groups->broker->view, news->group);
    struct env *env = groups->broker->env;

    if (group != NULL && (news->flags & MEMBER_NEWS_DIFFER) != 0)
        LOG_EVENT(env, LOG_WARN, "group.subscriptions_differ", "instance=%llu group=%s",
            (unsigned long long)group->instance.value, group->name);
    if (group != NULL && (news->flags & MEMBER_NEWS_NAMESPACES) != 0)
        LOG_EVENT(env, LOG_WARN, "group.namespaces_differ", "instance=%llu group=%s",
            (unsigned long long)group->instance.value, group->name);
    if (group != NULL && (news->flags & MEMBER_NEWS_DUPLICATE) != 0)
        LOG_EVENT(env, LOG_WARN, "group.duplicate_client", "instance=%llu group=%s client=\"%.*s\"",
            (unsigned long long)group->instance.value, group->name, (int)news->client.size_bytes,
            (const char *)news->client.base);
}

static bool is_small(const struct classic_group *group)
{
    const struct classic_seat *seat = group->seats;

    for (uint32_t i = 0; i < SMALL_SEATS && seat != NULL; i++)
        seat = seat->next;
    return seat == NULL;
}

/* Stale news can set the version back. That causes one needless report after the next renewal. */
static void learn(struct classic_groups *groups, const struct member_news *news, bool is_for_others)
{
    if (groups->is_stopped)
        return;
    struct classic_group *group =
        is_for_others ? find_or_create(groups, news->group) : find(groups, news->group);
    uint8_t flags = news->flags & MEMBER_NEWS_CHANGED;
    if (group == NULL || (flags == 0 && news->version == group->version))
        return;
    if (news->version != 0)
        group->version = news->version;
    group->has_changed = true;
    if (is_for_others) {
        group->is_for_others = true;
        group->flags |= flags;
    }
    /* Until the members are told, a new member and an old one consume the same queues. */
    uint64_t wait_ms = is_small(group) ? 0 : REPORT_MS;
    if (groups->due == NULL || wait_ms == 0)
        env_timer_after_ms(groups->broker->env, &groups->report_timer, wait_ms, on_report_time);
    if (!group->is_due)
        LL_PREPEND2(groups->due, group, next_due);
    group->is_due = true;
}

static void probe(struct classic_groups *groups, const struct member_news *news)
{
    const struct classic_group *group = groups->is_stopped ? NULL : find(groups, news->group);

    for (struct classic_seat *seat = group == NULL ? NULL : group->seats; seat != NULL;
        seat = seat->next) {
        if (bytes_equal(seat->client, news->client))
            groups->hooks.on_probe(seat);
    }
}

static enum status learn_all(struct classic_groups *groups, struct bytes list, bool is_for_others)
{
    struct reader in = { list };
    struct member_news news;

    while (reader_left(&in) > 0) {
        TRY(member_news_next(&in, &news));
        warn(groups, &news);
        if ((news.flags & MEMBER_NEWS_PROBE) != 0)
            probe(groups, &news);
        if (news.version != 0 || (news.flags & MEMBER_NEWS_CHANGED) != 0)
            learn(groups, &news, is_for_others);
    }
    return STATUS_OK;
}

void classic_groups_announce(struct classic_groups *groups, struct group_id group)
{
    learn(groups, &(struct member_news){ .group = group, .flags = MEMBER_NEWS_CHANGED }, true);
}

static void on_told(struct rpc_request *request, void *context)
{
    struct classic_groups *groups = ((struct broker *)context)->classic_groups;

    rpc_request_answer(request,
        groups == NULL ? STATUS_OK : learn_all(groups, request->payload, false), BYTES_NONE);
}

void classic_groups_serve(struct broker *broker, struct rpc_server *server)
{
    rpc_server_handle(server, MEMBER_TELL, 1u << TLS_ROLE_COMPUTE, on_told, broker);
}

/* ---- calls to shards ------------------------------------------------------------------------- */

static void start_change(struct classic_groups *groups, struct call *call)
{
    HASH_ADD(hh, groups->changes, seat_key, sizeof(call->seat_key), call);
    ask_all_submit(groups->broker->asker, &call->ask);
}

static void on_answered(struct ask_all *ask)
{
    struct call *call = CONTAINER_OF(ask, struct call, ask);
    struct classic_groups *groups = call->groups;
    bool is_change = ask->request.verb != ASK_MEMBER_RENEW;
    enum status status = ask_all_status(ask);

    if (status == STATUS_OK)
        status = learn_all(groups, ask->answers[0].bytes, is_change);
    if (is_change) {
        ASSERT(groups->changes != NULL);
        HASH_DELETE(hh, groups->changes, call);
    }
    if (call->waiting != NULL)
        start_change(groups, call->waiting);
    if (call->done != NULL)
        call->done(status, call->context);
    mem_free(groups->broker->env->mem, call);
    groups->hooks.task_end(groups->hooks.context);
}

static struct call *create_call(
    struct classic_groups *groups, struct ask_request request, uint64_t timeout_ms)
{
    struct env *env = groups->broker->env;
    struct call *call =
        (struct call *)mem_alloc(env->mem, sizeof(*call) + request.bytes.size_bytes);

    memcpy(call + 1, request.bytes.base, request.bytes.size_bytes);
    request.bytes = bytes_make(call + 1, request.bytes.size_bytes);
    call->groups = groups;
    call->ask.request = request;
    call->ask.until_ns = env_now_ns(env) + timeout_ms * NS_PER_MS;
    call->ask.done = on_answered;
    groups->hooks.task_begin(groups->hooks.context);
    return call;
}

/* If the instance is gone, the call fails with any shard's number. */
static uint32_t home_shard(const struct classic_groups *groups, const struct classic_seat *seat)
{
    const struct view_instance *instance =
        cluster_view_instance(groups->broker->view, seat->instance);

    return instance == NULL || instance->shard_count == 0
               ? 0
               : layout_member_shard(seat->group, instance->initial_shard_count);
}

static void submit_change(struct classic_groups *groups, const struct classic_seat *seat,
    struct member_change change, classic_groups_done done, void *context)
{
    struct mem *mem = groups->broker->env->mem;
    bool is_join = change.description.size_bytes > 0;
    struct call *last;

    change.group = seat->group;
    change.node = groups->broker->self->uuid;
    change.address = seat->address;
    change.client = seat->client;
    size_t size_bytes = member_change_bytes(&change);
    struct writer out = writer_make(mem_alloc(mem, size_bytes), size_bytes);
    member_change_encode(&out, &change);
    ASSERT(!out.failed);
    struct call *call = create_call(groups,
        (struct ask_request){ .instance = seat->instance,
            .shard = home_shard(groups, seat),
            .verb = is_join ? ASK_MEMBER_JOIN : ASK_MEMBER_LEAVE,
            .bytes = writer_slice(&out) },
        is_join ? JOIN_MS : LEAVE_MS);
    mem_free(mem, out.base);
    call->done = done;
    call->context = context;
    call->seat_key = checksum_xxh3_seeded(seat->address, seat->group.value);
    HASH_FIND(hh, groups->changes, &call->seat_key, sizeof(call->seat_key), last);
    if (last == NULL) {
        start_change(groups, call);
        return;
    }
    while (last->waiting != NULL)
        last = last->waiting;
    last->waiting = call;
}

void classic_groups_join(struct classic_groups *groups, const struct classic_seat *seat,
    struct bytes description, classic_groups_done done, void *context)
{
    ASSERT(description.size_bytes > 0);
    submit_change(
        groups, seat, (struct member_change){ .description = description }, done, context);
}

void classic_groups_leave(struct classic_groups *groups, const struct classic_seat *seat,
    bool is_final, classic_groups_done done, void *context)
{
    submit_change(groups, seat, (struct member_change){ .is_final = is_final }, done, context);
}

/* ---- renewals -------------------------------------------------------------------------------- */

static int compare_homes(const struct classic_group *a, const struct classic_group *b)
{
    if (a->instance.value != b->instance.value)
        return a->instance.value < b->instance.value ? -1 : 1;
    return (a->shard > b->shard) - (a->shard < b->shard);
}

/* Sends what `out` has for the home shard of `group`, and empties it. */
static void send_renewal(
    struct classic_groups *groups, const struct classic_group *group, struct writer *out)
{
    ASSERT(!out->failed);
    if (out->used_bytes == 0)
        return;
    struct call *call = create_call(groups,
        (struct ask_request){ .instance = group->instance,
            .shard = group->shard,
            .verb = ASK_MEMBER_RENEW,
            .bytes = writer_slice(out) },
        RENEW_MS);
    ask_all_submit(groups->broker->asker, &call->ask);
    out->used_bytes = 0;
}

static void name_seats(
    struct classic_groups *groups, const struct classic_group *group, struct writer *out)
{
    uint64_t now_ns = env_now_ns(groups->broker->env);
    size_t count_at = 0;
    uint32_t count = 0;

    for (struct classic_seat *seat = group->seats; seat != NULL; seat = seat->next) {
        if (now_ns - seat->heard_ns > CLASSIC_GROUPS_HEARD_MS * NS_PER_MS)
            continue;
        if (out->used_bytes == 0)
            writer_uuid(out, groups->broker->self->uuid);
        if (count == 0) {
            member_renewal_encode(out, &(struct member_renewal){ group->id, group->version, 0 });
            count_at = out->used_bytes - sizeof(count);
        }
        if (seat->is_active && broker_has_format(groups->broker, FORMAT_CLIENTS))
            member_active_encode(out);
        seat->is_active = false;
        member_name_encode(out, seat->client, seat->address);
        writer_patch_u32_le(out, count_at, ++count);
        if (out->used_bytes < RENEW_BYTES)
            continue;
        send_renewal(groups, group, out);
        count = 0;
    }
}

static void on_renew_time(struct env_timer *timer)
{
    struct classic_groups *groups = CONTAINER_OF(timer, struct classic_groups, renew_timer);
    struct env *env = groups->broker->env;

    groups->is_renewing = groups->table != NULL;
    if (!groups->is_renewing)
        return;
    env_timer_after_ms(env, timer, MEMBER_RENEW_MS, on_renew_time);
    struct writer out = writer_make(mem_alloc(env->mem, BUFFER_BYTES), BUFFER_BYTES);
    HASH_SORT(groups->table, compare_homes);
    for (const struct classic_group *group = groups->table, *next; group != NULL; group = next) {
        next = (const struct classic_group *)group->hh.next;
        if (cluster_view_group_by_id(groups->broker->view, group->id) != NULL)
            name_seats(groups, group, &out);
        if (next == NULL || compare_homes(group, next) != 0)
            send_renewal(groups, group, &out);
    }
    mem_free(env->mem, out.base);
}

/* ---- seats ----------------------------------------------------------------------------------- */

void classic_groups_add(struct classic_groups *groups, struct classic_seat *seat)
{
    struct classic_group *group = find_or_create(groups, seat->group);

    ASSERT(seat->client.size_bytes <= MEMBER_CLIENT_BYTES_MAX);
    ASSERT(seat->address.size_bytes <= MEMBER_ADDRESS_BYTES_MAX);
    group->instance = seat->instance;
    group->shard = home_shard(groups, seat);
    seat->entry = group;
    DL_APPEND(group->seats, seat);
    if (!groups->is_renewing && !groups->is_stopped)
        env_timer_after_ms(
            groups->broker->env, &groups->renew_timer, MEMBER_RENEW_MS, on_renew_time);
    groups->is_renewing = true;
}

void classic_groups_remove(struct classic_groups *groups, struct classic_seat *seat)
{
    DL_DELETE(seat->entry->seats, seat);
    free_if_unused(groups, seat->entry);
    seat->entry = NULL;
}

struct classic_groups *classic_groups_create(
    struct broker *broker, const struct classic_groups_hooks *hooks)
{
    struct classic_groups *groups =
        (struct classic_groups *)mem_alloc(broker->env->mem, sizeof(*groups));

    groups->broker = broker;
    groups->hooks = *hooks;
    broker->classic_groups = groups;
    return groups;
}

void classic_groups_stop(struct classic_groups *groups)
{
    groups->is_stopped = true;
    env_timer_stop(groups->broker->env, &groups->renew_timer);
    env_timer_stop(groups->broker->env, &groups->report_timer);
    report(groups);
}

void classic_groups_destroy(struct classic_groups *groups)
{
    ASSERT(groups->is_stopped);
    ASSERT(groups->table == NULL);
    ASSERT(groups->changes == NULL);
    groups->broker->classic_groups = NULL;
    mem_free(groups->broker->env->mem, groups);
}
