/* tidectl group show: the members that speak the classic protocol, and their queue locks. The
 * shards know them, whichever nodes the clients are connected to. */
#include <stdio.h>
#include <stdlib.h>

#include "net/proto/member.h"
#include "tools/tidectl/cmd/tenants/cmd_group.h"

/* ---- JSON ------------------------------------------------------------------------------------ */

static struct json_value *subscriptions_json(struct bytes subscriptions)
{
    struct json_value *list = json_make_array();
    struct reader in = { subscriptions };
    struct member_subscription subscription;

    while (member_subscription_next(&in, &subscription) == STATUS_OK) {
        struct json_value *entry = json_make_object();

        json_put_bytes(entry, "topic", subscription.topic);
        json_put_text(entry, "filterType", subscription.is_sql ? "sql" : "tag");
        json_put_bytes(entry, "filter", subscription.expression);
        json_append(list, entry);
    }
    return list;
}

static struct json_value *member_json(const struct member_line *member)
{
    static const char *const types[MEMBER_TYPE_COUNT] = { "pull", "push", "pop" };
    const struct member_description *description = &member->description;
    struct json_value *object = json_make_object(), *addresses = json_make_array();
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
    json_put(object, "subscriptions", subscriptions_json(description->subscriptions));
    json_put_bool(object, "broadcasting", description->is_broadcast);
    json_put_bool(object, "duplicate", member->is_duplicate);
    for (uint32_t i = 0; i < member->seat_count; i++)
        json_append_bytes(addresses, member->seats[i].address);
    json_put(object, "addresses", addresses);
    return object;
}

static int put_members(struct admin_meta *meta, const struct meta_group *group, const char *what,
    struct arena *arena, struct json_value *object)
{
    uint8_t query[MEMBER_QUERY_BYTES_MAX];
    struct writer out = writer_make(query, sizeof(query));
    struct member_roster roster = { 0 };
    struct admin_asked asked;

    member_query_encode(
        &out, &(struct member_query){ .group = group->id, .detail = MEMBER_DETAIL_ALL });
    const struct ask_request request = { .instance = meta->instance.id,
        .shard = member_home_shard(group->id, meta->instance.shard_count),
        .verb = ASK_MEMBER_LIST,
        .bytes = writer_slice(&out) };
    ADMIN_TRY(admin_ask(meta, &request, what, &asked));
    int code = admin_ask_report(meta->admin, &request, &asked, STATUS_OK, what);
    if (code == ADMIN_DONE && (asked.count != 1 || member_roster_decode(asked.answers[0].bytes,
                                                       arena, &roster) != STATUS_OK))
        code = tool_fail(ADMIN_FAILED, what, NULL, "cannot read the list of classic members");
    for (uint32_t i = 0; i < roster.count; i++)
        json_append(json_get(object, "members"), member_json(&roster.members[i]));
    json_put_bool(object, "subscriptionsDiffer", member_roster_differs(&roster));
    admin_ask_free(meta, &asked);
    return code;
}

/* Returns the number of locks that the shards have named. `lines` may be NULL. */
static size_t collect_locks(const struct admin_asked *asked, struct member_lock_line *lines)
{
    size_t count = 0;

    for (uint32_t i = 0; i < asked->count; i++) {
        struct reader in = { asked->answers[i].status == STATUS_OK ? asked->answers[i].bytes
                                                                   : BYTES_NONE };
        struct member_lock_line line;

        for (; member_lock_line_next(&in, &line) == STATUS_OK; count++) {
            if (lines != NULL)
                lines[count] = line;
        }
    }
    return count;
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
    const struct admin_meta *meta, const struct admin_asked *asked, struct topic_id only)
{
    size_t count = collect_locks(asked, NULL);
    struct member_lock_line *lines =
        (struct member_lock_line *)mem_alloc(meta->admin->mem, (count + 1) * sizeof(*lines));
    struct json_value *list = json_make_array();
    struct cmd_group_topic topic = { .name = "" };

    qsort(lines, collect_locks(asked, lines), sizeof(*lines), compare_locks);
    for (size_t i = 0; i < count; i++) {
        struct topic_id id = lines[i].topic;

        if ((only.value != 0 && only.value != id.value) ||
            (topic.topic.id.value != id.value && !cmd_group_topic(meta, id, &topic)))
            continue;
        struct json_value *entry = json_make_object();
        json_put_text(entry, "topic", topic.name);
        json_put_u64(entry, "queue", lines[i].queue);
        json_put_bytes(entry, "clientId", lines[i].client);
        json_put_u64(entry, "expiresMs", lines[i].left_ms);
        json_append(list, entry);
    }
    mem_free(meta->admin->mem, lines);
    return list;
}

static int put_locks(struct admin_meta *meta, const struct meta_group *group, struct topic_id only,
    const char *what, struct json_value *object)
{
    const struct ask_request request = { .instance = meta->instance.id,
        .shard = ASK_EVERY_SHARD,
        .verb = ASK_LOCK_LIST,
        .bytes = bytes_make(&group->id, sizeof(group->id)) };
    struct admin_asked asked;

    ADMIN_TRY(admin_ask(meta, &request, what, &asked));
    json_put(object, "locks", locks_json(meta, &asked, only));
    int code = admin_ask_report(meta->admin, &request, &asked, STATUS_OK, what);
    admin_ask_free(meta, &asked);
    return code;
}

static bool may_have_members(const struct admin_meta *meta)
{
    const struct meta_row *cluster = admin_view_next(&meta->view, META_TABLE_CLUSTER, NULL);

    return cluster != NULL && cluster->cluster.format >= FORMAT_CLASSIC &&
           meta->instance.shard_count > 0;
}

int cmd_group_classic_put(struct admin_meta *meta, const struct meta_group *group,
    struct topic_id only, const char *what, struct json_value *object)
{
    struct arena arena;

    if (!may_have_members(meta))
        return ADMIN_DONE;
    arena_init(&arena, meta->admin->mem, CMD_GROUP_ARENA_BYTES);
    int code = put_members(meta, group, what, &arena, object);
    arena_deinit(&arena);
    return code != ADMIN_DONE ? code : put_locks(meta, group, only, what, object);
}

void cmd_group_classic_warn_of_reset(
    struct admin_meta *meta, const struct meta_group *group, const char *what, struct arena *arena)
{
    struct json_value *object = json_make_object(), *members = json_make_array();
    bool has_broadcaster = false;

    json_put(object, "members", members);
    if (may_have_members(meta) && put_members(meta, group, what, arena, object) == ADMIN_DONE) {
        for (size_t i = 0; i < json_count(members); i++)
            has_broadcaster |= json_get_bool(json_at(members, i), "broadcasting", false);
    }
    if (has_broadcaster)
        tool_say("warning: %s has broadcasting consumers. They keep their own offsets, so this "
                 "command does not move them, and the group's lag says nothing about them. "
                 "`mqadmin resetOffsetByTime` can move them.",
            what);
    json_release(object);
}

/* ---- text ------------------------------------------------------------------------------------ */

/* Clients choose this text, so it must not steer the terminal. */
static void print_clean(const char *text)
{
    for (; *text != 0; text++)
        putchar(*text >= ' ' && *text <= '~' ? *text : '?');
}

static void print_duplicate(const struct json_value *member)
{
    const struct json_value *addresses = json_get(member, "addresses");

    printf("\nWarning: duplicate client id. Consumers on one or several hosts use the id\n");
    print_clean(json_get_text(member, "clientId", "?"));
    for (size_t i = 0; i < json_count(addresses); i++) {
        printf("%s", i == 0 ? " (" : ", ");
        print_clean(json_at_text(addresses, i, "?"));
    }
    printf("). They count as one member, so they\nconsume the same queues. Give each its own "
           "instance name.\n");
}

void cmd_group_classic_print(const struct json_value *object)
{
    const struct json_value *members = json_get(object, "members");

    if (json_get_bool(object, "subscriptionsDiffer", false))
        printf("\nThe subscriptions of the classic members differ. Each queue belongs to one "
               "member, so messages\ncan stay unread or be skipped. Give each application its own "
               "group.\n");
    for (size_t i = 0; i < json_count(members); i++) {
        if (json_get_bool(json_at(members, i), "duplicate", false))
            print_duplicate(json_at(members, i));
    }
}
