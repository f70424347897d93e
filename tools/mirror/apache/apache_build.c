/* See apache_build.h. */
#include "tools/mirror/apache/apache_build.h"

#include <stdlib.h>

#include "base/text.h"
#include "tools/mirror/apache/apache_names.h"
#include "tools/mirror/apache/apache_problem.h"

#define PAGE_ROWS 2000
#define PAGES_MAX 256u

static void page_ask(const struct apache_question *question, const struct apache_paging *paging)
{
    bool has_topics = question->request == APACHE_TOPICS;
    const struct apache_answers *answers = (const struct apache_answers *)question->context;
    struct remoting_out request;

    remoting_out_init(&request, (int32_t)question->request);
    remoting_out_put_number(&request, has_topics ? "topicSeq" : "groupSeq", paging->row_count);
    remoting_out_put_number(&request, has_topics ? "maxTopicNum" : "maxGroupNum", PAGE_ROWS);
    if (paging->version[0] != '\0')
        remoting_out_put(&request, "dataVersion", bytes_from_text(paging->version));
    apache_cluster_ask(&answers->build->round, question, &request);
}

/* Returns whether this page is a first one. A broker starts again when its table has changed. */
static bool page_begin(struct apache_paging *paging, struct bytes body)
{
    struct bytes version = apache_json_get(body, "dataVersion");

    if (!bytes_equal_text(version, paging->version))
        paging->row_count = 0;
    (void)text_copy(paging->version, sizeof(paging->version), version);
    return paging->row_count == 0;
}

/* Asks for the next page if there is one. Returns false if the table never ends. */
static bool page_end(
    const struct apache_question *question, struct apache_paging *paging, int64_t total)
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
    struct apache_answers *answers = (struct apache_answers *)question->context;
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
        void *rows = mirror_catalog_grow(
            &answers->arena, answers->topics, answers->topic_count, sizeof(row));
        if (!apache_build_has_space(answers->build, rows) ||
            !apache_build_has_space(answers->build, row.name.base))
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

struct apache_group_entry *apache_build_group(const struct apache_build *build, struct bytes name)
{
    return (struct apache_group_entry *)mirror_catalog_find(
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
    own->is_paused = own->is_paused || other->is_paused;
    into->is_enabled = into->is_enabled || row->is_enabled;
    into->has_other_retries = into->has_other_retries || row->has_other_retries;
}

static void group_take(struct apache_build *build, struct bytes key, struct bytes config)
{
    struct apache_group_entry entry = { .row = apache_tables_group(config) };
    struct apache_group_entry *known = apache_build_group(build, apache_json_word(key));

    if (known == NULL) {
        entry.name = apache_json_text(key, &build->scratch);
        known = apache_build_group(build, entry.name);
    }
    if (known != NULL) {
        group_merge(&known->row, &entry.row);
        return;
    }
    void *groups =
        mirror_catalog_grow(&build->scratch, build->groups, build->group_count, sizeof(entry));
    if (!apache_build_has_space(build, groups) || !apache_build_has_space(build, entry.name.base))
        return;
    build->groups = (struct apache_group_entry *)groups;
    build->groups[build->group_count++] = entry;
}

static bool on_groups(const struct apache_question *question, const struct remoting_frame *answer)
{
    struct apache_answers *answers = (struct apache_answers *)question->context;
    struct apache_build *build = answers->build;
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
        qsort(build->groups, build->group_count, sizeof(build->groups[0]), mirror_catalog_compare);
    build->sorted_count = build->group_count;
    return page_end(
        question, &answers->group_pages, remoting_frame_number(answer, "totalGroupNum", 0));
}

static bool on_runtime(const struct apache_question *question, const struct remoting_frame *answer)
{
    struct apache_build *build = ((struct apache_answers *)question->context)->build;

    if (apache_json_get(apache_json_get(answer->body, "table"), "tidemqVersion").size_bytes > 0)
        build->is_tidemq = true;
    else
        question->broker->is_apache = true;
    return true;
}

/* The mirror can copy without these answers, so it does not insist on a right to them. */
static void on_check_refused(
    UNUSED const struct apache_question *question, UNUSED const struct mirror_problem *problem)
{
}

/* Only the runtime figures prove that a server is TideMQ, but Apache takes seconds to collect them.
 * So they are asked for only if the settings lack one that Apache always has. */
static bool on_settings(const struct apache_question *question, const struct remoting_frame *answer)
{
    struct apache_question next = *question;

    apache_settings_read((struct apache_answers *)question->context, answer->body);
    question->broker->is_apache =
        question->broker->is_apache ||
        apache_tables_setting(answer->body, "storePathRootDir").size_bytes > 0;
    next.request = APACHE_RUNTIME;
    next.on_answer = on_runtime;
    if (!question->broker->is_apache)
        apache_cluster_ask(question->round, &next, NULL);
    return true;
}

static void tables_ask(struct apache_answers *answers)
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
    apache_cluster_ask(&answers->build->round, &question, NULL);
}

/* A broker that has not answered in full keeps the topics of its last answer. */
static void tables_keep(struct apache_answers *answers)
{
    struct apache_broker *broker = answers->broker;

    if (broker->is_silent || answers->build->is_full) {
        arena_deinit(&answers->arena);
        return;
    }
    if (answers->topic_count > 0)
        qsort(answers->topics, answers->topic_count, sizeof(answers->topics[0]),
            mirror_catalog_compare);
    arena_deinit(&broker->arena);
    broker->arena = answers->arena;
    broker->topics = answers->topics;
    broker->topic_count = answers->topic_count;
    broker->lacks_reader = !answers->has_reader;
}

static int answers_compare(const void *a, const void *b)
{
    return member_compare(((const struct apache_answers *)a)->broker->name,
        ((const struct apache_answers *)b)->broker->name);
}

bool apache_build_fetch(struct apache_build *build, struct mirror_problem *problem)
{
    for (uint32_t i = 0; i < build->broker_count; i++) {
        build->answers[i] =
            (struct apache_answers){ .build = build, .broker = build->cluster->brokers[i] };
        arena_init(
            &build->answers[i].arena, build->cluster->client.admin->mem, APACHE_TABLE_BYTES_MAX);
    }
    qsort(build->answers, build->broker_count, sizeof(build->answers[0]), answers_compare);
    apache_cluster_begin(build->cluster, &build->round);
    for (uint32_t i = 0; i < build->broker_count; i++)
        tables_ask(&build->answers[i]);
    bool is_answered = apache_cluster_wait(&build->round, problem);
    for (uint32_t i = 0; i < build->broker_count; i++)
        tables_keep(&build->answers[i]);
    if (build->is_tidemq)
        return apache_problem_set(problem, ADMIN_USAGE,
            "name a TideMQ source with --from-context, or with --from-meta and --from-keys; a "
            "cluster cannot mirror an instance into itself",
            "--from names a TideMQ cluster, perhaps the target itself, and not Apache RocketMQ");
    return is_answered;
}
