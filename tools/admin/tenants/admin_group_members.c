/* Lists a group's members. Each compute node knows its gRPC members. The shards know the classic
 * members and their queue locks, whichever nodes the clients are connected to. */
#include <stdlib.h>

#include "base/text.h"
#include "net/proto/layout.h"
#include "net/proto/member.h"
#include "tools/admin/cluster/cluster_json.h"
#include "tools/admin/tenants/admin_group_query.h"
#include "tools/admin/tenants/list_figures.h"

#define MEMBERS_CALL_MS 3000u
#define NAMED_MAX       4u
#define NAMED_ID_BYTES  80u

static struct json_value *subscription_json(struct bytes topic, bool is_sql, struct bytes filter)
{
    struct json_value *object = json_make_object();

    json_put_bytes(object, "topic", topic);
    json_put_text(object, "filterType", is_sql ? "sql" : "tag");
    json_put_bytes(object, "filter", filter);
    return object;
}

/* ---- gRPC members ---------------------------------------------------------------------------- */

static struct json_value *grpc_json(const struct group_member *member)
{
    static const char *const kinds[] = { NULL, "push", "simple", "pull" };
    struct json_value *object = json_make_object(), *list = json_make_array();
    struct reader in = { member->subscriptions };
    struct group_subscription subscription;

    cluster_json_name(object, "clientId", member->client_id);
    json_put_text(object, "protocol", "grpc");
    json_put_text(object, "type", kinds[member->kind]);
    cluster_json_name(object, "language", member->language);
    cluster_json_name(object, "version", member->version);
    cluster_json_name(object, "address", member->address);
    cluster_json_name(object, "hostname", member->hostname);
    json_put_bool(object, "connected", member->is_connected);
    json_put_u64(object, "silentMs", member->silent_ms);
    while (group_subscription_next(&in, &subscription) == STATUS_OK)
        json_append(list,
            subscription_json(subscription.topic, subscription.is_sql, subscription.expression));
    json_put(object, "subscriptions", list);
    return object;
}

int admin_group_members_grpc(struct admin_group_query *query, struct json_value *object)
{
    struct admin_meta *meta = query->meta;
    const uint64_t request[] = { meta->instance.id.value, query->group.value };
    struct json_value *list = json_make_array();
    struct group_members members = { 0 };
    uint32_t count;
    struct meta_node *nodes = list_figures_nodes(meta, &count);
    int code = ADMIN_DONE;

    for (uint32_t i = 0; i < count; i++) {
        struct bytes answer;
        enum status status = admin_meta_call_node(meta, &nodes[i], GROUP_MEMBERS,
            bytes_make(request, sizeof(request)),
            u64_max(MEMBERS_CALL_MS, meta->admin->timeout_ms / 2), &answer);

        if (status == STATUS_OK)
            status = group_members_add(&members, answer, &query->arena);
        if (status != STATUS_OK && nodes[i].state == META_NODE_ACTIVE)
            code = admin_fail(meta->admin, ADMIN_UNREACHABLE, query->what,
                "run `tidectl cluster health` to find the cause",
                "cannot list the members that are connected to %.*s: %s", ADMIN_TEXT(nodes[i].name),
                status_text(status));
    }
    mem_free(meta->admin->mem, nodes);
    if (members.is_cut)
        admin_note(meta->admin,
            "note: the member list of a node exceeds %u MiB, so some members are not shown",
            GROUP_MEMBERS_BYTES_MAX >> 20);
    for (uint32_t i = 0; i < members.count; i++)
        json_append(list, grpc_json(&members.members[i]));
    json_put(object, "members", list);
    return code;
}

/* ---- classic members ------------------------------------------------------------------------- */

static bool may_have_classic(const struct admin_group_query *query)
{
    return query->format >= FORMAT_CLASSIC && query->meta->instance.shard_count > 0;
}

static struct json_value *classic_json(const struct member_line *member)
{
    static const char *const types[MEMBER_TYPE_COUNT] = { "pull", "push", "pop" };
    const struct member_description *description = &member->description;
    struct json_value *object = json_make_object(), *addresses = json_make_array();
    struct json_value *list = json_make_array();
    struct reader in = { description->subscriptions };
    struct member_subscription subscription;
    bool has_seat = member->seat_count > 0;
    char version[MEMBER_VERSION_TEXT_BYTES];

    member_version_text(description->version, version);
    json_put_bytes(object, "clientId", member->client);
    json_put_text(object, "protocol", "classic");
    json_put_text(object, "type", types[description->type]);
    json_put_text(object, "language", member_language_name(description->language));
    json_put_text(object, "version", version[0] != 0 ? version : NULL);
    if (has_seat)
        json_put_bytes(object, "address", member->seats[0].address);
    else
        json_put_text(object, "address", NULL);
    json_put_text(object, "hostname", NULL);
    json_put_bool(object, "connected", has_seat && member->seats[0].age_ms <= MEMBER_CLOSED_MS);
    json_put_u64(object, "silentMs", has_seat ? member->seats[0].age_ms : 0);
    while (member_subscription_next(&in, &subscription) == STATUS_OK)
        json_append(list,
            subscription_json(subscription.topic, subscription.is_sql, subscription.expression));
    json_put(object, "subscriptions", list);
    if (description->namespace_v2.size_bytes > 0)
        json_put_bytes(object, "namespace", description->namespace_v2);
    else
        json_put_text(object, "namespace", NULL);
    json_put_bool(object, "broadcasting", description->is_broadcast);
    json_put_bool(object, "duplicate", member->is_duplicate);
    for (uint32_t i = 0; i < member->seat_count; i++)
        json_append_bytes(addresses, member->seats[i].address);
    json_put(object, "addresses", addresses);
    return object;
}

int admin_group_members_classic(struct admin_group_query *query, struct json_value *object)
{
    struct ask_request request = admin_group_query_request(query, ASK_MEMBER_LIST);
    struct admin_meta *meta = query->meta;
    uint8_t encoded[MEMBER_QUERY_BYTES_MAX];
    struct writer out = writer_make(encoded, sizeof(encoded));
    struct member_roster roster = { 0 };
    struct admin_asked asked;

    if (!may_have_classic(query))
        return ADMIN_DONE;
    member_query_encode(
        &out, &(struct member_query){ .group = query->group, .detail = MEMBER_DETAIL_ALL });
    request.shard =
        layout_member_shard(query->group, meta_instance_initial_shards(&meta->instance));
    request.bytes = writer_slice(&out);
    ADMIN_TRY(admin_ask(meta, &request, query->what, &asked));
    int code = admin_ask_report(meta->admin, &request, &asked, STATUS_OK, query->what);
    if (code == ADMIN_DONE && (asked.count != 1 || member_roster_decode(asked.answers[0].bytes,
                                                       &query->arena, &roster) != STATUS_OK))
        code = admin_fail(meta->admin, ADMIN_FAILED, query->what, NULL,
            "cannot read the list of classic members");
    for (uint32_t i = 0; i < roster.count; i++)
        json_append(json_get(object, "members"), classic_json(&roster.members[i]));
    json_put_bool(object, "subscriptionsDiffer", member_roster_differs(&roster));
    json_put_bool(object, "namespacesDiffer", member_roster_mixes_namespaces(&roster));
    admin_ask_free(meta, &asked);
    return code;
}

static int compare_locks(const void *left, const void *right)
{
    const struct member_lock_line *a = (const struct member_lock_line *)left;
    const struct member_lock_line *b = (const struct member_lock_line *)right;

    if (a->topic.value != b->topic.value)
        return a->topic.value < b->topic.value ? -1 : 1;
    return (a->queue > b->queue) - (a->queue < b->queue);
}

static struct json_value *locks_json(
    const struct admin_group_query *query, const struct admin_asked *asked)
{
    struct mem *mem = query->meta->admin->mem;
    struct member_lock_line *lines = (struct member_lock_line *)mem_alloc(mem, sizeof(*lines));
    struct json_value *list = json_make_array();
    struct admin_group_topic topic = { .name = "" };
    size_t count = 0, space_count = 1;

    for (uint32_t i = 0; i < asked->count; i++) {
        struct reader in = { asked->answers[i].bytes };

        while (asked->answers[i].status == STATUS_OK &&
               member_lock_line_next(&in, &lines[count]) == STATUS_OK) {
            if (++count == space_count)
                lines = (struct member_lock_line *)mem_realloc(
                    mem, lines, (space_count *= 2) * sizeof(*lines));
        }
    }
    qsort(lines, count, sizeof(*lines), compare_locks);
    for (size_t i = 0; i < count; i++) {
        if (topic.id.value != lines[i].topic.value &&
            !admin_group_query_topic(query, lines[i].topic, &topic))
            continue;
        struct json_value *entry = json_make_object();
        json_put_text(entry, "topic", topic.name);
        json_put_u64(entry, "queue", lines[i].queue);
        json_put_bytes(entry, "clientId", lines[i].client);
        json_put_u64(entry, "expiresMs", lines[i].left_ms);
        json_append(list, entry);
    }
    mem_free(mem, lines);
    return list;
}

int admin_group_members_locks(struct admin_group_query *query, struct json_value *object)
{
    const struct ask_request request = admin_group_query_request(query, ASK_LOCK_LIST);
    struct admin_asked asked;

    if (!may_have_classic(query))
        return ADMIN_DONE;
    ADMIN_TRY(admin_ask(query->meta, &request, query->what, &asked));
    json_put(object, "locks", locks_json(query, &asked));
    int code = admin_ask_report(query->meta->admin, &request, &asked, STATUS_OK, query->what);
    admin_ask_free(query->meta, &asked);
    return code;
}

/* ---- names in advice ------------------------------------------------------------------------- */

bool admin_group_members_name(const struct json_value *object,
    bool (*is_meant)(const struct json_value *member), char out[ADMIN_GROUP_NAMES_BYTES])
{
    const struct json_value *members = json_get(object, "members");
    size_t count = 0, used = 0;

    out[0] = 0;
    for (size_t i = 0; i < json_count(members); i++) {
        if (!is_meant(json_at(members, i)) || ++count > NAMED_MAX)
            continue;
        (void)text_format(out + used, ADMIN_GROUP_NAMES_BYTES - used, "%s%.*s",
            count == 1 ? "" : ", ", (int)NAMED_ID_BYTES,
            json_get_text(json_at(members, i), "clientId", "?"));
        for (; out[used] != 0; used++) { /* a client chose these bytes */
            if (out[used] < ' ' || out[used] > '~')
                out[used] = '?';
        }
    }
    if (count > NAMED_MAX)
        (void)text_format(
            out + used, ADMIN_GROUP_NAMES_BYTES - used, " and %zu more", count - NAMED_MAX);
    return count > 0;
}
