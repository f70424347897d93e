/* Refreshes what changes in a catalog: the bounds of queues, and the commits and members of groups.
 * See apache_source.h. */
#include <stdlib.h>

#include "tools/mirror/apache/apache_names.h"
#include "tools/mirror/apache/apache_problem.h"
#include "tools/mirror/apache/apache_source.h"
#include "tools/mirror/mirror_problem.h"

/* Members are asked for each group at each broker. Above this many questions, the groups that were
 * seen before take turns, so that a mirror of many groups does not load the brokers. */
#define MEMBER_QUESTIONS_MAX 500u

static int queue_compare(const void *a, const void *b)
{
    const struct mirror_queue *x = (const struct mirror_queue *)a;
    const struct mirror_queue *y = (const struct mirror_queue *)b;
    int order = member_compare(x->broker, y->broker);

    return order != 0 ? order : (x->id > y->id) - (x->id < y->id);
}

static struct mirror_queue *queue_find(
    const struct mirror_topic *topic, const struct apache_broker *broker, uint32_t id)
{
    const struct mirror_queue wanted = { .broker = broker->name, .id = id };

    return (struct mirror_queue *)bsearch(
        &wanted, topic->queues, topic->queue_count, sizeof(wanted), queue_compare);
}

/* ---- queues ---------------------------------------------------------------------------------- */

static bool on_bound(const struct apache_question *question, const struct remoting_frame *answer);

static void bound_ask(
    const struct apache_question *before, struct mirror_queue *queue, enum apache_request code)
{
    const struct apache_question question = { .broker = before->broker,
        .request = code,
        .subject = before->subject,
        .on_answer = on_bound,
        .context = queue };
    struct remoting_out request;

    remoting_out_init(&request, (int32_t)code);
    remoting_out_put_number(&request, "queueId", queue->id);
    apache_cluster_ask(before->round, &question, &request);
}

static bool on_bound(const struct apache_question *question, const struct remoting_frame *answer)
{
    struct mirror_queue *queue = (struct mirror_queue *)question->context;
    uint64_t offset;

    if (!apache_tables_offset(answer, &offset))
        return false;
    if (question->request == APACHE_MIN_OFFSET) {
        queue->min_offset = offset;
        queue->max_offset = u64_max(queue->max_offset, offset);
        bound_ask(question, queue, APACHE_MAX_OFFSET);
    } else {
        queue->max_offset = u64_max(queue->min_offset, offset);
        queue->is_seen = true;
    }
    return true;
}

static bool on_bounds(const struct apache_question *question, const struct remoting_frame *answer)
{
    const struct mirror_topic *topic = (const struct mirror_topic *)question->context;
    struct apache_json_cursor at = apache_json_enter(apache_json_get(answer->body, "offsetTable"));
    struct apache_bounds bounds;

    while (apache_json_next(&at)) {
        if (!apache_tables_bounds(&at, &bounds))
            return false;
        struct mirror_queue *queue = queue_find(topic, question->broker, bounds.queue);
        if (queue == NULL)
            continue;
        queue->is_seen = true;
        queue->min_offset = bounds.min_offset;
        queue->max_offset = bounds.max_offset;
        queue->last_time_ms = bounds.last_time_ms;
    }
    /* Before version 5.3, the answer lacks the queues that are read but no longer written. */
    for (uint32_t i = 0; i < topic->queue_count; i++) {
        struct mirror_queue *queue = &topic->queues[i];

        if (!queue->is_seen && bytes_equal(queue->broker, question->broker->name))
            bound_ask(question, queue, APACHE_MIN_OFFSET);
    }
    return true;
}

bool apache_look_queues(
    struct mirror_source *source, struct mirror_catalog *catalog, struct mirror_problem *problem)
{
    struct apache_cluster *cluster = apache_cluster_of(source);
    struct apache_round round;

    apache_cluster_begin(cluster, &round);
    for (uint32_t i = 0; i < catalog->topic_count; i++) {
        struct mirror_topic *topic = &catalog->topics[i];

        for (uint32_t k = 0; k < topic->queue_count; k++) {
            topic->queues[k].is_seen = false;
            if (topic->queues[k].id != 0)
                continue;
            const struct apache_question question = {
                .broker = apache_cluster_broker(cluster, topic->queues[k].broker),
                .request = APACHE_TOPIC_BOUNDS,
                .subject = topic->name,
                .on_answer = on_bounds,
                .context = topic,
            };
            apache_cluster_ask(&round, &question, NULL);
        }
    }
    return apache_cluster_wait(&round, problem);
}

/* ---- groups ---------------------------------------------------------------------------------- */

/* What a look has found about one group. The catalog changes only when the look has succeeded. */
struct findings {
    struct mirror_commit *commits;
    uint32_t commit_count, member_count;
    bool has_members;   /* they were asked for */
    char *other_topics; /* MIRROR_TEXT_BYTES, or NULL */
};

struct look {
    struct mirror_catalog *catalog;
    struct arena scratch;
    struct findings *groups; /* like those of the catalog */
    bool is_full;
};

static void other_topic_note(struct look *look, struct findings *found, struct bytes name)
{
    struct bytes rest = name;

    if (apache_names_strip(&rest, APACHE_RETRY_PREFIX) || apache_names_is_system_topic(name))
        return;
    if (found->other_topics == NULL)
        found->other_topics = (char *)arena_alloc(&look->scratch, MIRROR_TEXT_BYTES);
    if (found->other_topics != NULL)
        mirror_problem_list(found->other_topics, name);
    else
        look->is_full = true;
}

/* Takes the commits of one group in one topic. Returns false if they are malformed. */
static bool commits_take(struct look *look, struct findings *found,
    const struct mirror_topic *topic, const struct apache_broker *broker, struct bytes offsets)
{
    for (struct apache_json_cursor at = apache_json_enter(offsets); apache_json_next(&at);) {
        int64_t id, offset;

        if (!apache_json_parse_number(at.key, &id) || !apache_json_parse_number(at.value, &offset))
            return false;
        const struct mirror_queue *queue =
            id < 0 || id > INT32_MAX ? NULL : queue_find(topic, broker, (uint32_t)id);
        if (queue == NULL || offset < 0)
            continue;
        void *commits = mirror_catalog_grow(
            &look->scratch, found->commits, found->commit_count, sizeof(found->commits[0]));
        if (commits == NULL) {
            look->is_full = true;
            break;
        }
        found->commits = (struct mirror_commit *)commits;
        found->commits[found->commit_count++] =
            (struct mirror_commit){ (uint32_t)(topic - look->catalog->topics),
                (uint32_t)(queue - topic->queues), (uint64_t)offset, false };
    }
    return true;
}

static bool on_commits(const struct apache_question *question, const struct remoting_frame *answer)
{
    struct look *look = (struct look *)question->context;
    struct bytes table = apache_json_get(answer->body, "offsetTable");
    struct bytes topic_name, group_name;

    for (struct apache_json_cursor at = apache_json_enter(table); apache_json_next(&at);) {
        if (!apache_tables_commit_key(at.key, &topic_name, &group_name))
            continue;
        const struct mirror_group *group = apache_catalog_group(look->catalog, group_name);
        const struct mirror_topic *topic = apache_catalog_topic(look->catalog, topic_name);
        if (group == NULL)
            continue;
        struct findings *found = &look->groups[group - look->catalog->groups];
        /* Commits outlive a deleted topic. */
        if (topic == NULL && apache_cluster_topic(question->broker, topic_name) != NULL)
            other_topic_note(look, found, topic_name);
        if (topic != NULL && !commits_take(look, found, topic, question->broker, at.value))
            return false;
    }
    return table.size_bytes > 0;
}

/* A consumer connects to every broker that has one of its topics, so the counts are not added. */
static bool on_members(const struct apache_question *question, const struct remoting_frame *answer)
{
    struct findings *found = &((struct look *)question->context)->groups[question->index];

    found->member_count = u32_max(
        found->member_count, apache_json_count(apache_json_get(answer->body, "connectionSet")));
    return true;
}

/* A broker whose topics are not known yet may have a part of the catalog. */
static bool is_involved(const struct apache_broker *broker, const struct mirror_catalog *catalog)
{
    for (uint32_t i = 0; i < catalog->topic_count; i++) {
        if (apache_cluster_topic(broker, catalog->topics[i].name) != NULL)
            return true;
    }
    return broker->topic_count == 0;
}

static void groups_ask(struct look *look, struct apache_round *round)
{
    struct apache_cluster *cluster = round->cluster;
    const struct mirror_catalog *catalog = look->catalog;
    uint64_t turns =
        1 + (uint64_t)catalog->group_count * cluster->broker_count / MEMBER_QUESTIONS_MAX;

    cluster->member_round++;
    for (uint32_t i = 0; i < cluster->broker_count; i++) {
        struct apache_question question = { .broker = cluster->brokers[i],
            .request = APACHE_COMMITS,
            .on_answer = on_commits,
            .context = look };

        if (!is_involved(question.broker, catalog))
            continue;
        apache_cluster_ask(round, &question, NULL);
        question.request = APACHE_CONSUMERS;
        question.on_answer = on_members;
        for (uint32_t k = 0; k < catalog->group_count; k++) {
            if (catalog->groups[k].is_seen && ((uint64_t)k + cluster->member_round) % turns != 0)
                continue;
            look->groups[k].has_members = true;
            question.subject = catalog->groups[k].name;
            question.index = k;
            apache_cluster_ask(round, &question, NULL);
        }
    }
}

static int commit_compare(const void *a, const void *b)
{
    const struct mirror_commit *x = (const struct mirror_commit *)a;
    const struct mirror_commit *y = (const struct mirror_commit *)b;

    if (x->topic != y->topic)
        return x->topic > y->topic ? 1 : -1;
    return (x->queue > y->queue) - (x->queue < y->queue);
}

/* The group's arrays are reused if they are large enough. Returns false if the arena is full. */
static bool group_update(
    struct arena *arena, struct mirror_group *group, const struct findings *found)
{
    size_t commits_bytes = found->commit_count * sizeof(found->commits[0]);
    struct bytes others = bytes_from_text(found->other_topics);

    for (; group->commit_count < found->commit_count; group->commit_count++) {
        void *commits = mirror_catalog_grow(
            arena, group->commits, group->commit_count, sizeof(group->commits[0]));

        if (commits == NULL)
            return false;
        group->commits = (struct mirror_commit *)commits;
    }
    group->commit_count = found->commit_count;
    if (commits_bytes > 0) {
        memcpy(group->commits, found->commits, commits_bytes);
        qsort(group->commits, group->commit_count, sizeof(group->commits[0]), commit_compare);
    }
    if (found->has_members)
        group->member_count = found->member_count;
    /* The order of the list depends on which broker answers first, but its size does not. */
    if (others.size_bytes == group->other_topics.size_bytes) {
        if (others.size_bytes > 0)
            memcpy((void *)(uintptr_t)group->other_topics.base, others.base, others.size_bytes);
        return true;
    }
    others = arena_copy(arena, others);
    if (others.base != NULL)
        group->other_topics = others;
    return others.base != NULL;
}

bool apache_look_groups(
    struct mirror_source *source, struct mirror_catalog *catalog, struct mirror_problem *problem)
{
    struct apache_cluster *cluster = apache_cluster_of(source);
    struct mem *mem = cluster->client.admin->mem;
    struct look look = { .catalog = catalog };
    struct apache_round round;

    if (catalog->group_count == 0)
        return true;
    look.groups = (struct findings *)mem_alloc(mem, catalog->group_count * sizeof(*look.groups));
    arena_init(&look.scratch, mem, APACHE_TABLE_BYTES_MAX);
    apache_cluster_begin(cluster, &round);
    groups_ask(&look, &round);
    bool is_answered = apache_cluster_wait(&round, problem);
    for (uint32_t i = 0; i < catalog->group_count; i++) {
        if (is_answered && !look.is_full)
            look.is_full = !group_update(&catalog->arena, &catalog->groups[i], &look.groups[i]);
        catalog->groups[i].is_seen = is_answered && !look.is_full && !round.has_silence;
    }
    arena_deinit(&look.scratch);
    mem_free(mem, look.groups);
    if (is_answered && look.is_full)
        return apache_problem_set(problem, ADMIN_REFUSED,
            "mirror fewer topics in one process, with --topic",
            "the offsets of the source's groups take more than %u MiB of memory",
            APACHE_TABLE_BYTES_MAX >> 20);
    return is_answered;
}
