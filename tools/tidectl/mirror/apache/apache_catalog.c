/* Builds the catalog from the brokers' own tables of topics and groups. The name servers' routes
 * would not do: they lack the topics' types, and forget the queues of a broker that is down. */
#include <stdlib.h>

#include "base/checksum.h"
#include "base/text.h"
#include "tools/tidectl/mirror/apache/apache_names.h"
#include "tools/tidectl/mirror/apache/apache_problem.h"
#include "tools/tidectl/mirror/apache/apache_source.h"

#define PAGE_ROWS      2000
#define PAGES_MAX      256u
#define VERSION_BYTES  256 /* of a table's dataVersion */
#define HINT_SELECTION "mirror fewer topics in one process, with --topic"

struct group_entry {
    struct bytes name;
    struct apache_group_row row;
    bool is_wanted;
};

/* A table that is arriving. Brokers from 5.3.4 on send it in pages, and older ones send it whole. */
struct paging {
    uint32_t row_count, page_count;
    char version[VERSION_BYTES];
};

/* What one broker has answered so far. */
struct answers {
    struct build *build;
    struct apache_broker *broker;
    struct paging topic_pages, group_pages;
    struct arena arena; /* it becomes the broker's */
    struct apache_topic_row *topics;
    uint32_t topic_count;
    bool has_reader;
};

struct build {
    struct apache_cluster *cluster;
    const struct mirror_selection *selection;
    struct mirror_catalog *catalog;
    struct apache_round round;
    struct arena scratch;
    struct answers *answers; /* by the broker's name */
    uint32_t broker_count;
    struct group_entry *groups; /* by name, but only up to `sorted_count` */
    uint32_t group_count, sorted_count;
    bool is_full, is_tidemq;
};

struct mirror_topic *apache_catalog_topic(const struct mirror_catalog *catalog, struct bytes name)
{
    return (struct mirror_topic *)apache_names_find(
        name, catalog->topics, catalog->topic_count, sizeof(catalog->topics[0]));
}

struct mirror_group *apache_catalog_group(const struct mirror_catalog *catalog, struct bytes name)
{
    return (struct mirror_group *)apache_names_find(
        name, catalog->groups, catalog->group_count, sizeof(catalog->groups[0]));
}

struct bytes apache_catalog_pop_origin(const struct mirror_topic *topic)
{
    size_t head_bytes = strlen(APACHE_RETRY_PREFIX) + topic->group.size_bytes + 1;

    if (topic->kind != MIRROR_RETRY || topic->name.size_bytes <= head_bytes)
        return BYTES_NONE;
    return bytes_after(topic->name, head_bytes);
}

/* Notes a full arena, so that callers only have to skip their step. */
static bool has_space(struct build *build, const void *allocated)
{
    build->is_full = build->is_full || allocated == NULL;
    return !build->is_full;
}

/* ---- the brokers' tables --------------------------------------------------------------------- */

static void page_ask(const struct apache_question *question, const struct paging *paging)
{
    bool has_topics = question->request == APACHE_TOPICS;
    const struct answers *answers = (const struct answers *)question->context;
    struct remoting_out request;

    remoting_out_init(&request, (int32_t)question->request);
    remoting_out_put_number(&request, has_topics ? "topicSeq" : "groupSeq", paging->row_count);
    remoting_out_put_number(&request, has_topics ? "maxTopicNum" : "maxGroupNum", PAGE_ROWS);
    if (paging->version[0] != '\0')
        remoting_out_put(&request, "dataVersion", bytes_from_text(paging->version));
    apache_cluster_ask(&answers->build->round, question, &request);
}

/* Returns whether this page is a first one. A broker starts again when its table has changed. */
static bool page_begin(struct paging *paging, struct bytes body)
{
    struct bytes version = apache_json_get(body, "dataVersion");

    if (!bytes_equal_text(version, paging->version))
        paging->row_count = 0;
    (void)text_copy(paging->version, sizeof(paging->version), version);
    return paging->row_count == 0;
}

/* Asks for the next page if there is one. Returns false if the table never ends. */
static bool page_end(const struct apache_question *question, struct paging *paging, int64_t total)
{
    if (paging->row_count >= total)
        return true;
    if (++paging->page_count == PAGES_MAX)
        return false;
    page_ask(question, paging);
    return true;
}

static bool on_topics(const struct apache_question *question, const struct remoting_frame *answer)
{
    struct answers *answers = (struct answers *)question->context;
    struct bytes table = apache_json_get(answer->body, "topicConfigTable");
    struct bytes mappings = apache_json_get(answer->body, "topicQueueMappingDetailMap");

    if (table.size_bytes == 0)
        return false;
    if (page_begin(&answers->topic_pages, answer->body))
        answers->topic_count = 0;
    answers->broker->version = answer->version;
    for (struct apache_json_cursor at = apache_json_enter(table); apache_json_next(&at);) {
        struct apache_topic_row row;

        if (!apache_tables_topic(at.value, &row))
            return false;
        row.name = apache_json_text(at.key, &answers->arena);
        void *rows =
            apache_notes_grow(&answers->arena, answers->topics, answers->topic_count, sizeof(row));
        if (!has_space(answers->build, rows) || !has_space(answers->build, row.name.base))
            return true;
        if (apache_json_get(mappings, (const char *)row.name.base).size_bytes > 0)
            row.obstacle = "it is a static topic";
        answers->topics = (struct apache_topic_row *)rows;
        answers->topics[answers->topic_count++] = row;
        answers->topic_pages.row_count++;
    }
    return page_end(
        question, &answers->topic_pages, remoting_frame_number(answer, "totalTopicNum", 0));
}

static struct group_entry *group_find(const struct build *build, struct bytes name)
{
    return (struct group_entry *)apache_names_find(
        name, build->groups, build->sorted_count, sizeof(build->groups[0]));
}

/* Brokers may disagree about a group, because one that creates it by itself gives it the defaults.
 * So a setting that differs from the default wins, whichever broker answers first. */
static void group_merge(struct apache_group_row *into, const struct apache_group_row *row)
{
    const struct meta_group defaults = apache_tables_group(BYTES_NONE).settings;
    const struct meta_group *other = &row->settings;
    struct meta_group *own = &into->settings;

    own->fifo = own->fifo || other->fifo;
    if (other->max_attempts != defaults.max_attempts &&
        (own->max_attempts == defaults.max_attempts || other->max_attempts > own->max_attempts))
        own->max_attempts = other->max_attempts;
    own->retry = (uint8_t)u32_max(own->retry, other->retry);
    own->retry_fixed_ms = u64_max(own->retry_fixed_ms, other->retry_fixed_ms);
    into->is_disabled = into->is_disabled || row->is_disabled;
    into->has_other_retries = into->has_other_retries || row->has_other_retries;
}

static void group_take(struct build *build, struct bytes key, struct bytes config)
{
    struct group_entry entry = { .row = apache_tables_group(config) };
    struct group_entry *known = group_find(build, apache_json_word(key));

    if (known == NULL) {
        entry.name = apache_json_text(key, &build->scratch);
        known = group_find(build, entry.name);
    }
    if (known != NULL) {
        group_merge(&known->row, &entry.row);
        return;
    }
    void *groups =
        apache_notes_grow(&build->scratch, build->groups, build->group_count, sizeof(entry));
    if (!has_space(build, groups) || !has_space(build, entry.name.base))
        return;
    build->groups = (struct group_entry *)groups;
    build->groups[build->group_count++] = entry;
}

static bool on_groups(const struct apache_question *question, const struct remoting_frame *answer)
{
    struct answers *answers = (struct answers *)question->context;
    struct build *build = answers->build;
    struct bytes table = apache_json_get(answer->body, "subscriptionGroupTable");

    if (table.size_bytes == 0)
        return false;
    (void)page_begin(&answers->group_pages, answer->body);
    for (struct apache_json_cursor at = apache_json_enter(table); apache_json_next(&at);) {
        struct bytes name = apache_json_word(at.key);

        answers->has_reader = answers->has_reader || bytes_equal_text(name, APACHE_READER_GROUP);
        if (name.size_bytes > 0 && !apache_names_is_system_group(name))
            group_take(build, at.key, at.value);
        answers->group_pages.row_count++;
    }
    if (build->group_count > 0)
        qsort(
            build->groups, build->group_count, sizeof(build->groups[0]), apache_names_compare_rows);
    build->sorted_count = build->group_count;
    return page_end(
        question, &answers->group_pages, remoting_frame_number(answer, "totalGroupNum", 0));
}

static bool on_runtime(const struct apache_question *question, const struct remoting_frame *answer)
{
    struct build *build = ((struct answers *)question->context)->build;

    if (apache_json_get(apache_json_get(answer->body, "table"), "tidemqVersion").size_bytes > 0)
        build->is_tidemq = true;
    else
        question->broker->is_apache = true;
    return true;
}

/* The mirror needs nothing else from these answers, so it does not insist on a right to them. */
static void on_check_refused(
    UNUSED const struct apache_question *question, UNUSED const struct mirror_problem *problem)
{
}

/* Only the runtime figures prove that a server is TideMQ, but Apache takes seconds to collect them.
 * So they are asked for only if the settings lack one that Apache always has. */
static bool on_settings(const struct apache_question *question, const struct remoting_frame *answer)
{
    struct apache_question next = *question;

    question->broker->is_apache =
        apache_tables_setting(answer->body, "storePathRootDir").size_bytes > 0;
    next.request = APACHE_RUNTIME;
    next.on_answer = on_runtime;
    if (!question->broker->is_apache)
        apache_cluster_ask(question->round, &next, NULL);
    return true;
}

static void tables_ask(struct answers *answers)
{
    struct apache_question question = { .broker = answers->broker, .context = answers };

    question.request = APACHE_TOPICS;
    question.on_answer = on_topics;
    page_ask(&question, &answers->topic_pages);
    question.request = APACHE_GROUPS;
    question.on_answer = on_groups;
    page_ask(&question, &answers->group_pages);
    question.request = APACHE_SETTINGS;
    question.on_answer = on_settings;
    question.on_refusal = on_check_refused;
    if (!answers->broker->is_apache)
        apache_cluster_ask(&answers->build->round, &question, NULL);
}

/* A broker that has not answered in full keeps the topics of its last answer. */
static void tables_keep(struct answers *answers)
{
    struct apache_broker *broker = answers->broker;

    if (broker->is_silent || answers->build->is_full) {
        arena_deinit(&answers->arena);
        return;
    }
    if (answers->topic_count > 0)
        qsort(answers->topics, answers->topic_count, sizeof(answers->topics[0]),
            apache_names_compare_rows);
    arena_deinit(&broker->arena);
    broker->arena = answers->arena;
    broker->topics = answers->topics;
    broker->topic_count = answers->topic_count;
    broker->lacks_reader = !answers->has_reader;
}

static int answers_compare(const void *a, const void *b)
{
    return apache_names_compare(
        ((const struct answers *)a)->broker->name, ((const struct answers *)b)->broker->name);
}

static bool tables_fetch(struct build *build, struct mirror_problem *problem)
{
    for (uint32_t i = 0; i < build->broker_count; i++) {
        build->answers[i] =
            (struct answers){ .build = build, .broker = build->cluster->brokers[i] };
        arena_init(
            &build->answers[i].arena, build->cluster->client.tool->mem, APACHE_TABLE_BYTES_MAX);
    }
    qsort(build->answers, build->broker_count, sizeof(build->answers[0]), answers_compare);
    apache_cluster_begin(build->cluster, &build->round);
    for (uint32_t i = 0; i < build->broker_count; i++)
        tables_ask(&build->answers[i]);
    bool is_answered = apache_cluster_wait(&build->round, problem);
    for (uint32_t i = 0; i < build->broker_count; i++)
        tables_keep(&build->answers[i]);
    if (build->is_tidemq)
        return apache_problem_set(problem, TOOL_USAGE,
            "name a TideMQ source with --from-context, or with --from-meta and --from-keys; a "
            "cluster cannot mirror an instance into itself",
            "--from names a TideMQ cluster, perhaps the target itself, and not Apache RocketMQ");
    return is_answered;
}

/* ---- topics ---------------------------------------------------------------------------------- */

static bool is_own_topic(const struct build *build, struct bytes name)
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
    const struct build *build, struct bytes topic, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (apache_cluster_topic(build->answers[i].broker, topic) != NULL)
            return build->answers[i].broker;
    }
    return NULL;
}

/* `rest` is "GROUP", or for POP consumers "GROUP+TOPIC" or "GROUP_TOPIC". */
static struct group_entry *retry_group_find(const struct build *build, struct bytes rest)
{
    struct group_entry *group = group_find(build, rest);

    for (size_t at = rest.size_bytes; group == NULL && at-- > 0;) {
        if (rest.base[at] == '+' ||
            (rest.base[at] == '_' &&
                broker_with(build, bytes_after(rest, at + 1), build->broker_count) != NULL))
            group = group_find(build, bytes_make(rest.base, at));
    }
    return group;
}

/* Adds one broker's queues. A queue that is only written or only read counts too: the first may
 * get messages, and the second may still have some. */
static void queues_add(struct build *build, struct mirror_topic *topic, struct bytes broker,
    const struct apache_topic_row *row)
{
    struct arena *arena = &build->catalog->arena;
    uint64_t seed = checksum_xxh3_seeded(broker, checksum_xxh3(topic->name));

    broker = arena_copy(arena, broker);
    for (uint32_t id = 0; id < u32_max(row->read_count, row->write_count); id++) {
        void *queues =
            apache_notes_grow(arena, topic->queues, topic->queue_count, sizeof(topic->queues[0]));

        if (!has_space(build, queues) || !has_space(build, broker.base))
            return;
        topic->queues = (struct mirror_queue *)queues;
        topic->queues[topic->queue_count++] = (struct mirror_queue){ .broker = broker,
            .id = id,
            .key = checksum_xxh3_seeded(bytes_make(&id, sizeof(id)), seed) };
    }
}

static void topic_add(
    struct build *build, struct bytes name, enum mirror_kind kind, struct bytes group)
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
            apache_notes_add(catalog, "topic_left_out", "topic", name,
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
    settings->name = topic.name;
    settings->queue_count = topic.queue_count;
    void *topics =
        apache_notes_grow(&catalog->arena, catalog->topics, catalog->topic_count, sizeof(topic));
    if (topic.queue_count == 0 || !has_space(build, topic.name.base) ||
        !has_space(build, topic.group.base) || !has_space(build, topics))
        return;
    catalog->topics = (struct mirror_topic *)topics;
    catalog->topics[catalog->topic_count++] = topic;
}

static bool has_all_topics(const struct build *build)
{
    return build->selection == NULL || build->selection->has == NULL;
}

static void user_topic_consider(struct build *build, struct bytes name)
{
    struct bytes rest = name;

    if (!apache_names_strip(&rest, APACHE_RETRY_PREFIX) &&
        !apache_names_strip(&rest, APACHE_DEAD_PREFIX) && !is_own_topic(build, name) &&
        (has_all_topics(build) || build->selection->has(build->selection->context, name)))
        topic_add(build, name, MIRROR_TOPIC, BYTES_LITERAL(""));
}

static void group_topic_consider(struct build *build, struct bytes name)
{
    struct bytes rest = name;
    bool is_dead = apache_names_strip(&rest, APACHE_DEAD_PREFIX);

    if (!is_dead && !apache_names_strip(&rest, APACHE_RETRY_PREFIX))
        return;
    const struct group_entry *group =
        is_dead ? group_find(build, rest) : retry_group_find(build, rest);
    if (group != NULL && group->is_wanted)
        topic_add(build, name, is_dead ? MIRROR_DEAD : MIRROR_RETRY, group->name);
    else if (group == NULL && is_dead && has_all_topics(build) &&
             !apache_names_is_system_group(rest))
        apache_notes_add(build->catalog, "topic_left_out", "topic", name,
            "These dead letters are not copied, because their group no longer exists at the "
            "source. If you need them, create the group there again with mqadmin updateSubGroup.");
}

/* Visits each topic of the cluster once. */
static void topics_visit(struct build *build, void (*visit)(struct build *build, struct bytes name))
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
        struct group_entry *group =
            group_find((const struct build *)question->context, apache_json_word(at.value));

        if (group != NULL)
            group->is_wanted = true;
    }
    return true;
}

/* A broker names the groups that have a commit in a topic, or a consumer that subscribes to it. */
static bool groups_select(struct build *build, struct mirror_problem *problem)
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

static void group_add(struct build *build, const struct group_entry *entry)
{
    struct mirror_catalog *catalog = build->catalog;
    struct mirror_group group = { .name = arena_copy(&catalog->arena, entry->name),
        .settings = entry->row.settings };
    void *groups =
        apache_notes_grow(&catalog->arena, catalog->groups, catalog->group_count, sizeof(group));

    if (!has_space(build, groups) || !has_space(build, group.name.base))
        return;
    group.settings.name = group.name;
    catalog->groups = (struct mirror_group *)groups;
    catalog->groups[catalog->group_count++] = group;
    if (entry->row.is_disabled)
        apache_notes_add(catalog, "group_disabled", "group", group.name,
            "The group is disabled at the source, and it can consume here. Keep its consumers "
            "stopped, or deny them with an access rule.");
    if (entry->row.has_other_retries)
        apache_notes_add(catalog, "retry_policy", "group", group.name,
            "The group's number of retries or their intervals do not exist here, so it gets the "
            "nearest policy. Check it with `tidectl group describe`.");
}

/* ---- the whole catalog ----------------------------------------------------------------------- */

static void cluster_describe(struct build *build)
{
    struct mirror_catalog *catalog = build->catalog;
    char silent[MIRROR_TEXT_BYTES] = "", versions[MIRROR_TEXT_BYTES] = "";
    char text[2 * MIRROR_TEXT_BYTES], version[APACHE_VERSION_BYTES];
    struct bytes cluster = build->answers[0].broker->cluster;

    for (uint32_t i = 0; i < build->broker_count; i++) {
        const struct apache_broker *broker = build->answers[i].broker;

        if (apache_names_compare(broker->cluster, cluster) < 0)
            cluster = broker->cluster;
        if (broker->is_silent)
            apache_notes_list(silent, broker->name);
        apache_tables_version(broker->version, version);
        if (broker->version != 0)
            apache_notes_list(versions, bytes_from_text(version));
    }
    (void)text_format(text, sizeof(text), "rocketmq %.*s", APACHE_TEXT(cluster));
    catalog->identity = arena_copy(&catalog->arena, bytes_from_text(text));
    (void)text_format(text, sizeof(text), "Apache RocketMQ %s", versions);
    catalog->version = arena_copy(&catalog->arena, bytes_from_text(text));
    catalog->silent_brokers = arena_copy(&catalog->arena, bytes_from_text(silent));
    (void)has_space(build, catalog->identity.base);
    (void)has_space(build, catalog->version.base);
    (void)has_space(build, catalog->silent_brokers.base);
}

static bool build_run(struct build *build, struct mirror_problem *problem)
{
    struct mirror_catalog *catalog = build->catalog;

    if (!tables_fetch(build, problem))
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
            apache_names_compare_rows);
    cluster_describe(build);
    return !build->is_full ||
           apache_problem_set(problem, TOOL_REFUSED, HINT_SELECTION,
               "the source's topics, queues and groups take more than %u MiB of memory",
               APACHE_TABLE_BYTES_MAX >> 20);
}

bool apache_catalog_take(struct mirror_source *source, const struct mirror_selection *selection,
    struct mirror_catalog *out, struct mirror_problem *problem)
{
    struct build build = {
        .cluster = apache_cluster_of(source), .selection = selection, .catalog = out
    };
    struct mem *mem = build.cluster->client.tool->mem;

    *out = (struct mirror_catalog){ 0 };
    arena_init(&out->arena, mem, APACHE_TABLE_BYTES_MAX);
    if (!apache_cluster_list(build.cluster, problem))
        return false;
    arena_init(&build.scratch, mem, APACHE_TABLE_BYTES_MAX);
    build.broker_count = build.cluster->broker_count;
    build.answers = (struct answers *)mem_alloc(mem, build.broker_count * sizeof(*build.answers));
    bool is_built = build_run(&build, problem);
    mem_free(mem, build.answers);
    arena_deinit(&build.scratch);
    return is_built;
}
