/* Builds the catalog from the brokers' own tables of topics and groups. The name servers' routes
 * would not do: they lack the topics' types, and forget the queues of a broker that is down. */
#include <stdlib.h>

#include "base/checksum.h"
#include "base/text.h"
#include "tools/mirror/apache/apache_build.h"
#include "tools/mirror/apache/apache_names.h"
#include "tools/mirror/apache/apache_problem.h"
#include "tools/mirror/mirror_problem.h"

#define HINT_SELECTION "mirror fewer topics in one process, with --topic"

struct mirror_topic *apache_catalog_topic(const struct mirror_catalog *catalog, struct bytes name)
{
    return (struct mirror_topic *)mirror_catalog_find(
        name, catalog->topics, catalog->topic_count, sizeof(catalog->topics[0]));
}

struct mirror_group *apache_catalog_group(const struct mirror_catalog *catalog, struct bytes name)
{
    return (struct mirror_group *)mirror_catalog_find(
        name, catalog->groups, catalog->group_count, sizeof(catalog->groups[0]));
}

struct bytes apache_catalog_pop_origin(const struct mirror_topic *topic)
{
    size_t head_bytes = strlen(APACHE_RETRY_PREFIX) + topic->group.size_bytes + 1;

    if (topic->kind != MIRROR_RETRY || topic->name.size_bytes <= head_bytes)
        return BYTES_NONE;
    return bytes_after(topic->name, head_bytes);
}

/* ---- topics ---------------------------------------------------------------------------------- */

static bool is_own_topic(const struct apache_build *build, struct bytes name)
{
    for (uint32_t i = 0; i < build->broker_count; i++) {
        const struct apache_broker *broker = build->answers[i].broker;
        struct bytes rest = name;

        if (bytes_equal(name, broker->name) ||
            (apache_names_strip(&rest, broker->cluster_text) &&
                (rest.size_bytes == 0 || bytes_equal_text(rest, "_REPLY_TOPIC"))))
            return true;
    }
    return apache_names_is_system_topic(name);
}

/* Returns the first of the first `count` brokers that has the topic, or NULL. */
static const struct apache_broker *broker_with(
    const struct apache_build *build, struct bytes topic, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (apache_cluster_topic(build->answers[i].broker, topic) != NULL)
            return build->answers[i].broker;
    }
    return NULL;
}

/* `rest` is "GROUP", or for POP consumers "GROUP+TOPIC" or "GROUP_TOPIC". */
static struct apache_group_entry *retry_group_find(
    const struct apache_build *build, struct bytes rest)
{
    struct apache_group_entry *group = apache_build_group(build, rest);

    for (size_t at = rest.size_bytes; group == NULL && at-- > 0;) {
        if (rest.base[at] == '+' ||
            (rest.base[at] == '_' &&
                broker_with(build, bytes_after(rest, at + 1), build->broker_count) != NULL))
            group = apache_build_group(build, bytes_make(rest.base, at));
    }
    return group;
}

/* Adds one broker's queues. A queue that is only written or only read counts too: the first may
 * get messages, and the second may still have some. */
static void queues_add(struct apache_build *build, struct mirror_topic *topic, struct bytes broker,
    const struct apache_topic_row *row)
{
    struct arena *arena = &build->catalog->arena;
    uint64_t seed = checksum_xxh3_seeded(broker, checksum_xxh3(topic->name));

    broker = arena_copy(arena, broker);
    for (uint32_t id = 0; id < u32_max(row->read_count, row->write_count); id++) {
        void *queues =
            mirror_catalog_grow(arena, topic->queues, topic->queue_count, sizeof(topic->queues[0]));

        if (!apache_build_has_space(build, queues) || !apache_build_has_space(build, broker.base))
            return;
        topic->queues = (struct mirror_queue *)queues;
        topic->queues[topic->queue_count++] = (struct mirror_queue){ .broker = broker,
            .id = id,
            .key = checksum_xxh3_seeded(bytes_make(&id, sizeof(id)), seed) };
    }
}

static void topic_add(
    struct apache_build *build, struct bytes name, enum mirror_kind kind, struct bytes group)
{
    struct mirror_catalog *catalog = build->catalog;
    struct mirror_topic topic = { .name = arena_copy(&catalog->arena, name),
        .kind = kind,
        .group = arena_copy(&catalog->arena, group) };
    struct meta_topic *settings = &topic.settings;

    for (uint32_t i = 0; i < build->broker_count; i++) {
        const struct apache_broker *broker = build->answers[i].broker;
        const struct apache_topic_row *row = apache_cluster_topic(broker, name);

        if (row == NULL)
            continue;
        if (row->obstacle != NULL) {
            mirror_catalog_note(catalog, "topic_left_out", "topic", name,
                "The topic is not copied, because %s. Create it here yourself, and let its "
                "consumers finish its messages at the source.",
                row->obstacle);
            return;
        }
        settings->type =
            settings->type == 0 || settings->type == row->type ? row->type : META_TOPIC_MIXED;
        settings->permission |= row->permission;
        queues_add(build, &topic, broker->name, row);
    }
    if (settings->permission == 0)
        settings->permission = META_PERM_READ;
    if (topic.queue_count == 0)
        mirror_catalog_note(catalog, "topic_left_out", "topic", name,
            "The topic is not copied, because it has no queues.");
    if (kind == MIRROR_TOPIC)
        apache_settings_write_queues(build, &topic);
    settings->name = topic.name;
    settings->queue_count = topic.queue_count;
    void *topics =
        mirror_catalog_grow(&catalog->arena, catalog->topics, catalog->topic_count, sizeof(topic));
    if (topic.queue_count == 0 || !apache_build_has_space(build, topic.name.base) ||
        !apache_build_has_space(build, topic.group.base) || !apache_build_has_space(build, topics))
        return;
    catalog->topics = (struct mirror_topic *)topics;
    catalog->topics[catalog->topic_count++] = topic;
}

static bool has_all_topics(const struct apache_build *build)
{
    return build->selection == NULL || build->selection->has == NULL;
}

static void user_topic_consider(struct apache_build *build, struct bytes name)
{
    struct bytes rest = name;

    if (!apache_names_strip(&rest, APACHE_RETRY_PREFIX) &&
        !apache_names_strip(&rest, APACHE_DEAD_PREFIX) && !is_own_topic(build, name) &&
        (has_all_topics(build) || build->selection->has(build->selection->context, name)))
        topic_add(build, name, MIRROR_TOPIC, BYTES_LITERAL(""));
}

static void group_topic_consider(struct apache_build *build, struct bytes name)
{
    struct bytes rest = name;
    bool is_dead = apache_names_strip(&rest, APACHE_DEAD_PREFIX);

    if (!is_dead && !apache_names_strip(&rest, APACHE_RETRY_PREFIX))
        return;
    const struct apache_group_entry *group =
        is_dead ? apache_build_group(build, rest) : retry_group_find(build, rest);
    if (group != NULL && group->is_wanted)
        topic_add(build, name, is_dead ? MIRROR_DEAD : MIRROR_RETRY, group->name);
    else if (group == NULL && has_all_topics(build) && !apache_names_is_system_group(rest))
        mirror_catalog_note(build->catalog, "topic_left_out", "topic", name,
            "These %s are not copied, because their group no longer exists at the "
            "source. If you need them, create the group there again with mqadmin updateSubGroup.",
            is_dead ? "dead letters" : "retries");
}

/* Visits each topic of the cluster once. */
static void topics_visit(
    struct apache_build *build, void (*visit)(struct apache_build *build, struct bytes name))
{
    for (uint32_t i = 0; i < build->broker_count; i++) {
        const struct apache_broker *broker = build->answers[i].broker;

        for (uint32_t k = 0; k < broker->topic_count; k++) {
            if (broker_with(build, broker->topics[k].name, i) == NULL)
                visit(build, broker->topics[k].name);
        }
    }
}

/* ---- groups ---------------------------------------------------------------------------------- */

static bool on_topic_groups(
    const struct apache_question *question, const struct remoting_frame *answer)
{
    struct apache_json_cursor at = apache_json_enter(apache_json_get(answer->body, "groupList"));

    while (apache_json_next(&at)) {
        struct apache_group_entry *group = apache_build_group(
            (const struct apache_build *)question->context, apache_json_word(at.value));

        if (group != NULL)
            group->is_wanted = true;
    }
    return true;
}

/* A broker names the groups that have a commit in a topic, or a consumer that subscribes to it. */
static bool groups_select(struct apache_build *build, struct mirror_problem *problem)
{
    for (uint32_t i = 0; i < build->group_count; i++)
        build->groups[i].is_wanted = has_all_topics(build);
    for (uint32_t i = 0; !has_all_topics(build) && i < build->catalog->topic_count; i++) {
        const struct mirror_topic *topic = &build->catalog->topics[i];

        for (uint32_t k = 0; k < topic->queue_count; k++) {
            if (topic->queues[k].id != 0)
                continue;
            const struct apache_question question = {
                .broker = apache_cluster_broker(build->cluster, topic->queues[k].broker),
                .request = APACHE_TOPIC_GROUPS,
                .subject = topic->name,
                .on_answer = on_topic_groups,
                .context = build,
            };
            apache_cluster_ask(&build->round, &question, NULL);
        }
    }
    return apache_cluster_wait(&build->round, problem);
}

static void group_add(struct apache_build *build, const struct apache_group_entry *entry)
{
    struct mirror_catalog *catalog = build->catalog;
    struct mirror_group group = { .name = arena_copy(&catalog->arena, entry->name),
        .settings = entry->row.settings };
    void *groups =
        mirror_catalog_grow(&catalog->arena, catalog->groups, catalog->group_count, sizeof(group));

    if (!apache_build_has_space(build, groups) || !apache_build_has_space(build, group.name.base))
        return;
    group.settings.name = group.name;
    catalog->groups = (struct mirror_group *)groups;
    catalog->groups[catalog->group_count++] = group;
    if (entry->row.settings.is_paused && entry->row.is_enabled)
        mirror_catalog_note(catalog, "group_disabled", "group", group.name,
            "Only some brokers have consumeEnable=false for the group. A group cannot be paused in "
            "a part of its queues here, so it is paused in all of them. Resume it with `tidectl "
            "group resume`.");
    if (entry->row.has_other_retries)
        mirror_catalog_note(catalog, "retry_policy", "group", group.name,
            "The group's number of retries or their intervals do not exist here, so it gets the "
            "nearest policy. Check it with `tidectl group describe`.");
}

/* ---- the whole catalog ----------------------------------------------------------------------- */

static void cluster_describe(struct apache_build *build)
{
    struct mirror_catalog *catalog = build->catalog;
    char silent[MIRROR_TEXT_BYTES] = "", versions[MIRROR_TEXT_BYTES] = "";
    char text[2 * MIRROR_TEXT_BYTES], version[APACHE_VERSION_BYTES];
    struct bytes cluster = build->answers[0].broker->cluster;

    catalog->brokers =
        (struct bytes *)arena_alloc(&catalog->arena, build->broker_count * sizeof(struct bytes));
    if (!apache_build_has_space(build, catalog->brokers))
        return;
    for (uint32_t i = 0; i < build->broker_count; i++) {
        const struct apache_broker *broker = build->answers[i].broker;

        catalog->brokers[catalog->broker_count++] = arena_copy(&catalog->arena, broker->name);
        (void)apache_build_has_space(build, catalog->brokers[i].base);
        if (member_compare(broker->cluster, cluster) < 0)
            cluster = broker->cluster;
        if (broker->is_silent)
            mirror_problem_list(silent, broker->name);
        apache_tables_version(broker->version, version);
        if (broker->version != 0)
            mirror_problem_list(versions, bytes_from_text(version));
    }
    (void)text_format(text, sizeof(text), "rocketmq %.*s", ADMIN_TEXT(cluster));
    catalog->identity = arena_copy(&catalog->arena, bytes_from_text(text));
    (void)text_format(text, sizeof(text), "Apache RocketMQ %s", versions);
    catalog->version = arena_copy(&catalog->arena, bytes_from_text(text));
    catalog->silent_brokers = arena_copy(&catalog->arena, bytes_from_text(silent));
    (void)apache_build_has_space(build, catalog->identity.base);
    (void)apache_build_has_space(build, catalog->version.base);
    (void)apache_build_has_space(build, catalog->silent_brokers.base);
}

static bool build_run(struct apache_build *build, struct mirror_problem *problem)
{
    struct mirror_catalog *catalog = build->catalog;

    if (!apache_build_fetch(build, problem))
        return false;
    topics_visit(build, user_topic_consider);
    if (!groups_select(build, problem))
        return false;
    for (uint32_t i = 0; i < build->group_count; i++) {
        if (build->groups[i].is_wanted)
            group_add(build, &build->groups[i]);
    }
    topics_visit(build, group_topic_consider);
    if (catalog->topic_count > 0)
        qsort(catalog->topics, catalog->topic_count, sizeof(catalog->topics[0]),
            mirror_catalog_compare);
    cluster_describe(build);
    apache_settings_merge(build);
    return !build->is_full ||
           apache_problem_set(problem, ADMIN_REFUSED, HINT_SELECTION,
               "the source's topics, queues and groups take more than %u MiB of memory",
               APACHE_TABLE_BYTES_MAX >> 20);
}

bool apache_catalog_take(struct mirror_source *source, const struct mirror_selection *selection,
    struct mirror_catalog *out, struct mirror_problem *problem)
{
    struct apache_build build = {
        .cluster = apache_cluster_of(source), .selection = selection, .catalog = out
    };
    struct mem *mem = build.cluster->client.admin->mem;

    *out = (struct mirror_catalog){ 0 };
    arena_init(&out->arena, mem, APACHE_TABLE_BYTES_MAX);
    if (!apache_cluster_list(build.cluster, problem))
        return false;
    arena_init(&build.scratch, mem, APACHE_TABLE_BYTES_MAX);
    build.broker_count = build.cluster->broker_count;
    build.answers =
        (struct apache_answers *)mem_alloc(mem, build.broker_count * sizeof(*build.answers));
    bool is_built = build_run(&build, problem);
    mem_free(mem, build.answers);
    arena_deinit(&build.scratch);
    return is_built;
}
