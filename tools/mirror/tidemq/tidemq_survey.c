/* What `plan` and `switch` show of a TideMQ source: its clients, the size of its messages, and what
 * a mirror does not carry over. */
#include "net/proto/member.h"
#include "tools/mirror/tidemq/tidemq_private.h"

#define SAMPLE_MESSAGES 8u
#define SAMPLE_BYTES    (16u << 10)

struct counts {
    uint64_t timers, halves;        /* of a topic */
    uint64_t members, held, resent; /* of a group */
};

struct survey {
    struct tidemq *source;
    struct mem *mem;
    struct mirror_catalog *catalog;
    struct tidemq_index index;
    struct counts *topics, *groups; /* by their indexes in the catalog */
};

/* ---- notes ----------------------------------------------------------------------------------- */

/* The positions in a queue follow the fact of that queue. */
static void facts_count(struct survey *survey, const struct mirror_buffer *facts)
{
    struct mirror_fact fact;
    uint64_t queue_end = 0;

    for (size_t at = 0; at < facts->used_bytes; at += sizeof(fact)) {
        memcpy(&fact, facts->base + at, sizeof(fact));
        uint32_t topic = tidemq_index_find(&survey->index.topics, fact.topic.value);
        uint32_t group = tidemq_index_find(&survey->index.groups, fact.group.value);

        if (fact.kind == MIRROR_FACT_MEMBERS && group != UINT32_MAX)
            survey->groups[group].members += fact.count;
        if (topic == UINT32_MAX)
            continue;
        if (fact.kind == MIRROR_FACT_QUEUE || fact.kind == MIRROR_FACT_CUT_QUEUE)
            queue_end = fact.offset + fact.count;
        else if (fact.kind == MIRROR_FACT_TIMERS)
            survey->topics[topic].timers += fact.count;
        else if (fact.kind == MIRROR_FACT_HALVES)
            survey->topics[topic].halves += fact.count;
        else if (group != UINT32_MAX && queue_is_resent(fact.queue))
            survey->groups[group].resent += queue_end - u64_min(queue_end, fact.offset);
        else if (group != UINT32_MAX)
            survey->groups[group].held += fact.count;
    }
}

static void topics_note(struct survey *survey)
{
    for (uint32_t i = 0; i < survey->catalog->lite_count; i++)
        mirror_catalog_note(survey->catalog, "topic_left_out", "topic",
            survey->catalog->lites[i].name,
            "A mirror creates a LITE topic at the target, but does not copy its messages. Its lite "
            "topics start empty.");
    for (uint32_t i = 0; i < survey->catalog->topic_count; i++) {
        const struct counts *counts = &survey->topics[i];
        struct bytes name = survey->catalog->topics[i].name;

        if (counts->halves > 0)
            mirror_catalog_note(survey->catalog, "open_transactions", "topic", name,
                "Open transactions: %llu. Their messages are copied when they are committed, and "
                "are "
                "lost if the source is lost before that.",
                (unsigned long long)counts->halves);
        if (counts->timers > 0 && survey->catalog->topics[i].kind == MIRROR_TOPIC)
            mirror_catalog_note(survey->catalog, "recall_handles", "topic", name,
                "Waiting delayed messages: %llu. They are copied, but their recall handles are "
                "valid "
                "only at the source.",
                (unsigned long long)counts->timers);
    }
}

static void groups_note(struct survey *survey)
{
    for (uint32_t i = 0; i < survey->catalog->group_count; i++) {
        const struct counts *counts = &survey->groups[i];
        struct bytes name = survey->catalog->groups[i].name;

        if (counts->held > 0)
            mirror_catalog_note(survey->catalog, "in_flight", "group", name,
                "Messages that are delivered but not acknowledged: %llu. At the target the group "
                "starts at the oldest of them in each queue, and attempts count from 1 again.",
                (unsigned long long)counts->held);
        if (counts->resent > 0 && !survey->catalog->can_read_copies)
            mirror_catalog_note(survey->catalog, "resent_messages", "group", name,
                "Resent messages that it has not consumed yet: up to %llu. They are not copied "
                "until both clusters have format 17. Let the group consume them at the source, or "
                "resend the dead letters at the target.",
                (unsigned long long)counts->resent);
    }
}

/* ---- clients --------------------------------------------------------------------------------- */

static void client_add(struct survey *survey, struct mirror_client client)
{
    struct mirror_catalog *catalog = survey->catalog;
    struct arena *arena = &catalog->arena;

    client.id = arena_copy(arena, client.id);
    client.address = arena_copy(arena, client.address);
    client.language = arena_copy(arena, client.language);
    client.version = arena_copy(arena, client.version);
    catalog->clients = (struct mirror_client *)mirror_catalog_grow(
        arena, catalog->clients, catalog->client_count, sizeof(client));
    catalog->clients[catalog->client_count++] = client;
}

static void grpc_clients_add(struct survey *survey)
{
    const struct tidemq_client *clients;
    uint32_t count;

    tidemq_clients_start(survey->source);
    if (!tidemq_clients_wait(survey->source, &clients, &count))
        mirror_catalog_note(survey->catalog, "clients_missing", "instance",
            bytes_from_text(survey->source->name),
            "A compute node of the source did not list all its clients.");
    for (const struct tidemq_client *client = clients; count > 0; client++, count--) {
        uint32_t group = tidemq_index_find(&survey->index.groups, client->group.value);

        if (client->group.value != 0 && group == UINT32_MAX)
            continue;
        client_add(
            survey, (struct mirror_client){ client->group.value == 0,
                        group == UINT32_MAX ? BYTES_NONE : survey->catalog->groups[group].name,
                        client->id, client->address, client->language, client->version });
    }
}

static bool members_add(struct survey *survey, struct bytes group, struct bytes answer)
{
    struct reader in = { answer };
    struct member_line line;
    bool is_broadcast = false;
    enum status status;

    while ((status = member_line_next(&in, &line)) == STATUS_OK) {
        char version[MEMBER_VERSION_TEXT_BYTES] = "";
        const char *language = "";

        if (line.has_description) {
            member_version_text(line.description.version, version);
            language = member_language_name(line.description.language);
            is_broadcast = is_broadcast || line.description.is_broadcast;
        }
        client_add(survey, (struct mirror_client){ false, group, line.client,
                               line.seat_count > 0 ? line.seats[0].address : BYTES_NONE,
                               bytes_from_text(language), bytes_from_text(version) });
    }
    if (is_broadcast)
        mirror_catalog_note(survey->catalog, "broadcast_offsets", "group", group,
            "Broadcasting consumers keep their offsets in files, by broker name. Those offsets "
            "stay "
            "valid only if the target's instance has the source's broker name.");
    return status == STATUS_END;
}

static bool classic_clients_add(struct survey *survey, struct mirror_problem *problem)
{
    const struct mirror_catalog *catalog = survey->catalog;
    struct mirror_ask *asks = mirror_asks_create(survey->mem, catalog->group_count);

    for (uint32_t i = 0; i < catalog->group_count; i++) {
        const struct member_query query = { .group = catalog->groups[i].settings.id };
        uint8_t request[MEMBER_QUERY_BYTES_MAX];
        struct writer out = writer_make(request, sizeof(request));

        if (survey->groups[i].members == 0)
            continue;
        member_query_encode(&out, &query);
        asks[i].verb = ASK_MEMBER_LIST;
        asks[i].shard = layout_member_shard(query.group, survey->source->initial_shard_count);
        mirror_buffer_add(&asks[i].request, survey->mem, request, out.used_bytes);
    }
    bool is_fine =
        mirror_asks_run(&survey->source->link, "source", asks, catalog->group_count, problem);
    for (uint32_t i = 0; is_fine && i < catalog->group_count; i++) {
        if (!members_add(survey, catalog->groups[i].name, mirror_buffer_bytes(&asks[i].answer)))
            is_fine = mirror_ask_explain_answer("source", asks[i].shard, problem);
    }
    mirror_asks_destroy(survey->mem, asks, catalog->group_count);
    return is_fine;
}

/* ---- sizes ----------------------------------------------------------------------------------- */

/* Asks for the newest messages of the topic's first queue that has any. */
static void sample_ask(
    struct survey *survey, const struct mirror_topic *topic, struct mirror_ask *asks)
{
    for (uint32_t i = 0; i < topic->queue_count; i++) {
        const struct mirror_queue *queue = &topic->queues[i];
        uint64_t count = u64_min(queue->max_offset - queue->min_offset, SAMPLE_MESSAGES);
        const struct mirror_wish wish = { topic->settings.id, queue->max_offset - count, i,
            SAMPLE_MESSAGES, SAMPLE_BYTES, 0 };
        struct mirror_ask *ask = &asks[tidemq_shard_of(survey->source, topic, i)];

        if (count == 0 || ask->request.used_bytes == MIRROR_READ_WISHES_MAX * sizeof(wish))
            continue;
        ask->verb = ASK_MIRROR_READ;
        ask->shard = (uint32_t)(ask - asks);
        mirror_buffer_add(&ask->request, survey->mem, &wish, sizeof(wish));
        return;
    }
}

static void samples_take(struct survey *survey, const struct mirror_ask *ask)
{
    struct reader in = { mirror_buffer_bytes(&ask->answer) };
    struct mirror_wish wish;
    uint32_t count = (uint32_t)(ask->request.used_bytes / sizeof(wish));
    struct mirror_slice slice;
    struct bytes blobs;

    while (tidemq_answer_slice(&in, count, &slice, &blobs) == STATUS_OK) {
        memcpy(&wish, ask->request.base + slice.wish * sizeof(wish), sizeof(wish));
        uint32_t topic = tidemq_index_find(&survey->index.topics, wish.topic.value);

        if (slice.message_count > 0 && topic != UINT32_MAX)
            survey->catalog->topics[topic].message_bytes = blobs.size_bytes / slice.message_count;
    }
}

static bool sizes_estimate(struct survey *survey, struct mirror_problem *problem)
{
    uint32_t shard_count = survey->source->shard_count;
    struct mirror_ask *asks = mirror_asks_create(survey->mem, shard_count);

    for (uint32_t i = 0; i < survey->catalog->topic_count; i++)
        sample_ask(survey, &survey->catalog->topics[i], asks);
    bool is_fine = mirror_asks_run(&survey->source->link, "source", asks, shard_count, problem);
    for (uint32_t i = 0; is_fine && i < shard_count; i++)
        samples_take(survey, &asks[i]);
    mirror_asks_destroy(survey->mem, asks, shard_count);
    return is_fine;
}

/* ---- the whole ------------------------------------------------------------------------------- */

bool tidemq_survey(
    struct mirror_source *base, struct mirror_catalog *catalog, struct mirror_problem *problem)
{
    struct tidemq *source = tidemq_of(base);
    struct mem *mem = source->admin->mem;
    struct survey survey = { .source = source, .mem = mem, .catalog = catalog };
    struct mirror_buffer facts = { 0 };

    survey.topics = (struct counts *)mem_alloc(
        mem, ((size_t)catalog->topic_count + catalog->group_count + 1) * sizeof(struct counts));
    survey.groups = survey.topics + catalog->topic_count;
    tidemq_index_init(&survey.index, mem, catalog);
    catalog->client_count = 0;
    bool is_fine = tidemq_facts(source, true, &facts, problem);
    if (is_fine) {
        facts_count(&survey, &facts);
        topics_note(&survey);
        groups_note(&survey);
        grpc_clients_add(&survey);
        is_fine = classic_clients_add(&survey, problem) && sizes_estimate(&survey, problem);
    }
    mirror_buffer_free(&facts, mem);
    tidemq_index_deinit(&survey.index, mem);
    mem_free(mem, survey.topics);
    return is_fine;
}
