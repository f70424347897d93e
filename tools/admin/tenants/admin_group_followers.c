/* Finds the running consumers that do not follow a reset by themselves. */
#include "net/proto/custody.h"
#include "tools/admin/tenants/admin_group_query.h"
#include "tools/admin/tenants/list_figures.h"

#define CALL_MS 3000u

static uint64_t number_of(const struct admin_group_query *query, const struct json_value *member)
{
    return custody_client(
        query->meta->instance.id, bytes_from_text(json_get_text(member, "clientId", "")));
}

static bool has_type(const struct json_value *member, const char *type)
{
    return strcmp(json_get_text(member, "type", ""), type) == 0;
}

/* ---- ordered consumers ----------------------------------------------------------------------- */

/* Simple consumers have no number in their deliveries, so each of them may hold those. */
static bool is_receiver(const struct admin_group_query *query, const struct json_value *member,
    const struct meta_node *nodes, uint32_t node_count, uint64_t receiver)
{
    uint64_t number = number_of(query, member);
    bool is_named = receiver == number || (receiver == 0 && has_type(member, "simple"));

    for (uint32_t i = 0; i < node_count; i++)
        is_named |= receiver == (number ^ custody_place(nodes[i].advertise));
    return is_named && strcmp(json_get_text(member, "protocol", ""), "grpc") == 0;
}

int admin_group_stale_put(struct admin_group_query *query, struct json_value *object)
{
    const struct ask_request request = admin_group_query_request(query, ASK_GROUP_STALE);
    struct json_value *members = json_get(object, "members");
    struct admin_asked asked;
    uint64_t total = 0;
    uint32_t node_count;

    if (query->format < FORMAT_CUSTODY)
        return ADMIN_DONE;
    ADMIN_TRY(admin_ask(query->meta, &request, query->what, &asked));
    struct meta_node *nodes = list_figures_nodes(query->meta, &node_count);
    for (uint32_t i = 0; i < asked.count; i++) {
        struct reader in = { asked.answers[i].status == STATUS_OK ? asked.answers[i].bytes
                                                                  : BYTES_NONE };
        struct stale_row row;

        while (reader_copy(&in, &row, sizeof(row)) == STATUS_OK) {
            total += row.count;
            for (size_t k = 0; k < json_count(members); k++) {
                struct json_value *member = json_at(members, k);

                if (is_receiver(query, member, nodes, node_count, row.receiver))
                    json_put_u64(member, "staleBatches",
                        json_get_u64(member, "staleBatches", 0) + row.count);
            }
        }
    }
    mem_free(query->meta->admin->mem, nodes);
    int code = admin_ask_report(query->meta->admin, &request, &asked, STATUS_OK, query->what);
    if (code == ADMIN_DONE)
        json_put_u64(object, "staleBatches", total);
    admin_ask_free(query->meta, &asked);
    return code;
}

static bool holds_stale(const struct json_value *member)
{
    return json_get_u64(member, "staleBatches", 0) > 0;
}

static void advise_ordered(struct admin_group_query *query, struct json_value *object)
{
    struct admin *admin = query->meta->admin;
    char names[ADMIN_GROUP_NAMES_BYTES];

    if (admin_group_stale_put(query, object) != ADMIN_DONE)
        admin_warn(admin);
    if (!holds_stale(object))
        return;
    admin_advise(admin,
        "note: to keep their order, some message groups (%llu) continue only when the messages "
        "that were in flight are finished, or one invisible time after their consumer is gone",
        (unsigned long long)json_get_u64(object, "staleBatches", 0));
    if (admin_group_members_name(object, holds_stale, names))
        admin_advise(admin,
            "note: these consumers hold such messages, and one that is stuck needs a restart: %s",
            names);
}

/* ---- broadcasting consumers ------------------------------------------------------------------ */

static bool broadcasts(const struct json_value *member)
{
    return json_get_bool(member, "broadcasting", false);
}

static bool subscribes(const struct json_value *member, const char *topic)
{
    const struct json_value *list = json_get(member, "subscriptions");

    for (size_t i = 0; i < json_count(list); i++) {
        if (strcmp(json_get_text(json_at(list, i), "topic", ""), topic) == 0)
            return broadcasts(member);
    }
    return false;
}

/* Nobody would ever advance the offsets that the reset has created, so retention would count each
 * message as lost. */
static void drop_unused_offsets(struct admin_group_query *query, const char *group,
    const struct json_value *members, const struct group_move *moves, uint32_t count)
{
    bool is_unused = query->only.id.value != 0 && query->format >= FORMAT_LOSSES;
    bool has_member = false;

    for (size_t i = 0; i < json_count(members); i++) {
        is_unused &= broadcasts(json_at(members, i));
        has_member |= subscribes(json_at(members, i), query->only.name);
    }
    for (uint32_t i = 0; i < count; i++)
        is_unused &= moves[i].had_position == 0;
    if (is_unused && has_member && admin_group_offsets_delete(query, group) != ADMIN_DONE)
        admin_warn(query->meta->admin);
}

/* Appends the number of each member that a node has told to `request`. */
static void call_nodes(struct admin_group_query *query, struct writer *request)
{
    uint32_t count;
    struct meta_node *nodes = list_figures_nodes(query->meta, &count);

    for (uint32_t i = 0; i < count && !request->failed; i++) {
        struct bytes told;

        if (admin_meta_call_node(query->meta, &nodes[i], GROUP_BROADCAST, writer_slice(request),
                CALL_MS, &told) == STATUS_OK)
            writer_bytes(request, told);
    }
    mem_free(query->meta->admin->mem, nodes);
}

static bool was_told(struct bytes told, uint64_t number)
{
    struct reader in = { told };
    uint64_t listed;

    while (reader_u64_le(&in, &listed) == STATUS_OK) {
        if (listed == number)
            return true;
    }
    return false;
}

/* Marks each broadcasting member of the moves' topic as "told" or as "untold". */
static void tell_topic(struct admin_group_query *query, struct json_value *members,
    const struct group_move *moves, uint32_t count)
{
    struct admin *admin = query->meta->admin;
    struct admin_group_topic topic;
    bool has_member = false;

    if (!admin_group_query_topic(query, moves->topic, &topic))
        return;
    for (size_t i = 0; i < json_count(members); i++)
        has_member |= subscribes(json_at(members, i), topic.name);
    if (!has_member)
        return;
    while (count > 0 && moves[count - 1].queue >= GROUP_LITE_QUEUE)
        count--;
    const struct group_broadcast head = { query->meta->instance.id, query->group, topic.id, count };
    size_t head_bytes = sizeof(head) + count * 2 * sizeof(uint64_t);
    size_t size_bytes = head_bytes + GROUP_TOLD_BYTES_MAX;
    struct writer request = writer_make(mem_alloc(admin->mem, size_bytes), size_bytes);
    writer_copy(&request, &head, sizeof(head));
    for (uint32_t i = 0; i < count; i++) {
        writer_u64_le(&request, moves[i].queue);
        writer_u64_le(&request, moves[i].to);
    }
    if (!admin->is_dry_run)
        call_nodes(query, &request);
    struct bytes told = bytes_make(request.base + head_bytes, request.used_bytes - head_bytes);
    for (size_t i = 0; i < json_count(members); i++) {
        struct json_value *member = json_at(members, i);

        if (subscribes(member, topic.name))
            json_put_bool(
                member, was_told(told, number_of(query, member)) ? "told" : "untold", true);
    }
    mem_free(admin->mem, request.base);
}

static bool is_told(const struct json_value *member)
{
    return json_get_bool(member, "told", false) && !json_get_bool(member, "untold", false);
}

static bool is_untold(const struct json_value *member)
{
    return json_get_bool(member, "untold", false);
}

static bool is_left_out(const struct json_value *member)
{
    return broadcasts(member) && !is_told(member) && !is_untold(member);
}

static void advise_broadcasting(struct admin_group_query *query, struct json_value *object,
    const struct group_move *moves, uint32_t count)
{
    struct admin *admin = query->meta->admin;
    char names[ADMIN_GROUP_NAMES_BYTES];

    for (uint32_t first = 0, end = 0; first < count; first = end) {
        while (end < count && moves[end].topic.value == moves[first].topic.value)
            end++;
        tell_topic(query, json_get(object, "members"), moves + first, end - first);
    }
    if (admin_group_members_name(object, is_told, names))
        admin_advise(admin,
            "note: these broadcasting consumers were told, and follow within 30 s: %s", names);
    if (query->only.id.value == 0 && admin_group_members_name(object, is_left_out, names))
        admin_advise(admin,
            "warning: %s has broadcasting consumers of other topics: %s. To move them, name their "
            "topic with --topic.",
            query->what, names);
    if (!admin_group_members_name(object, is_untold, names))
        return;
    admin_advise(admin,
        "warning: %s has broadcasting consumers: %s. They keep their own offsets, and %s. Only "
        "running push consumers of Java 4.9.8 and of 5.5 or later can follow a reset. Any other "
        "needs a restart with an edited offset file.",
        query->what, names,
        admin->is_dry_run ? "the group's lag says nothing about them" : "were not moved");
}

/* ---- all kinds ------------------------------------------------------------------------------- */

static bool sets_offsets(const struct json_value *member)
{
    return has_type(member, "pull") && strcmp(json_get_text(member, "protocol", ""), "grpc") == 0;
}

static bool has_cache(const struct json_value *member)
{
    return has_type(member, "push") && strcmp(json_get_text(member, "protocol", ""), "grpc") == 0 &&
           !holds_stale(member);
}

static bool skips_some(const struct group_move *moves, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (moves[i].lag > moves[i].max_offset - moves[i].to)
            return true;
    }
    return false;
}

void admin_group_followers_tell(struct admin_group_query *query, const char *group,
    const struct group_move *moves, uint32_t count)
{
    struct admin *admin = query->meta->admin;
    struct json_value *object = json_make_object();
    char names[ADMIN_GROUP_NAMES_BYTES];

    if (admin_group_members_grpc(query, object) != ADMIN_DONE)
        admin_warn(admin);
    if (admin_group_members_classic(query, object) != ADMIN_DONE)
        admin_warn(admin);
    advise_broadcasting(query, object, moves, count);
    if (!admin->is_dry_run) {
        drop_unused_offsets(query, group, json_get(object, "members"), moves, count);
        advise_ordered(query, object);
    }
    if (skips_some(moves, count) && admin_group_members_name(object, has_cache, names))
        admin_advise(admin,
            "note: these gRPC push consumers cannot be told, and first finish the messages in "
            "their caches: %s. To skip those too, they need a restart.",
            names);
    if (admin_group_members_name(object, sets_offsets, names))
        admin_advise(admin,
            "warning: these gRPC pull consumers set their own offsets, which overwrites a reset: "
            "%s. "
            "They need a restart: stop them, reset the group, and start them again.",
            names);
    json_release(object);
}
