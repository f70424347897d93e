/* Finds what `mirror plan` and `mirror switch` show beyond the catalog: the connected clients, the
 * size of messages, and what cannot be carried over. See apache_source.h.
 *
 * A question that a broker refuses does not fail the survey. It becomes a note, so that the
 * operator knows what was not checked. */
#include <stdlib.h>

#include "tools/mirror/apache/apache_message.h"
#include "tools/mirror/apache/apache_names.h"
#include "tools/mirror/apache/apache_source.h"

#define SAMPLE_MESSAGES 16u
#define CLIENTS_MAX     65536u
#define VERSION_4_9_4   401 /* the first that lists its producers */

struct survey {
    struct mirror_catalog *catalog;
    struct apache_round round;
};

static struct survey *survey_of(const struct apache_question *question)
{
    return CONTAINER_OF(question->round, struct survey, round);
}

static void on_refusal(const struct apache_question *question, const struct mirror_problem *problem)
{
    apache_notes_refusal(survey_of(question)->catalog, question->broker, problem);
}

static void ask(struct survey *survey, struct apache_question question)
{
    question.on_refusal = on_refusal;
    apache_cluster_ask(&survey->round, &question, NULL);
}

/* ---- clients --------------------------------------------------------------------------------- */

static int client_compare(const void *a, const void *b)
{
    const struct mirror_client *x = (const struct mirror_client *)a;
    const struct mirror_client *y = (const struct mirror_client *)b;
    int order = (int)y->is_producer - (int)x->is_producer;

    if (order == 0)
        order = member_compare(x->group, y->group);
    return order != 0 ? order : member_compare(x->id, y->id);
}

/* Each broker lists the same clients. */
static void clients_compact(struct mirror_catalog *catalog)
{
    uint32_t count = 1;

    if (catalog->client_count == 0)
        return;
    qsort(catalog->clients, catalog->client_count, sizeof(catalog->clients[0]), client_compare);
    for (uint32_t i = 1; i < catalog->client_count; i++) {
        if (client_compare(&catalog->clients[count - 1], &catalog->clients[i]) != 0)
            catalog->clients[count++] = catalog->clients[i];
    }
    catalog->client_count = count;
}

static void client_add(
    struct mirror_catalog *catalog, bool is_producer, struct bytes group, struct bytes info)
{
    struct arena *arena = &catalog->arena;
    struct bytes address = apache_json_get(info, is_producer ? "remoteIP" : "clientAddr");
    char version[APACHE_VERSION_BYTES];

    if (catalog->client_count == CLIENTS_MAX) {
        mirror_catalog_note(catalog, "not_checked", "source", BYTES_NONE,
            "The source has too many clients to list them all.");
        return;
    }
    apache_tables_version(apache_json_number(info, "version", 0), version);
    struct mirror_client client = { is_producer, arena_copy(arena, group),
        apache_json_text(apache_json_get(info, "clientId"), arena),
        apache_json_text(address, arena),
        apache_json_text(apache_json_get(info, "language"), arena),
        arena_copy(arena, bytes_from_text(version)) };
    void *clients =
        mirror_catalog_grow(arena, catalog->clients, catalog->client_count, sizeof(client));
    if (clients == NULL || client.group.base == NULL || client.id.base == NULL ||
        client.address.base == NULL || client.language.base == NULL || client.version.base == NULL)
        return;
    (void)apache_names_strip(&client.address, "/"); /* Java prints a socket address like this */
    catalog->clients = (struct mirror_client *)clients;
    catalog->clients[catalog->client_count++] = client;
}

static bool on_producers(
    const struct apache_question *question, const struct remoting_frame *answer)
{
    struct apache_json_cursor group = apache_json_enter(apache_json_get(answer->body, "data"));

    while (apache_json_next(&group)) {
        struct bytes name = apache_json_word(group.key);

        /* Every Java client registers this producer, even one that only consumes. */
        if (bytes_equal_text(name, "CLIENT_INNER_PRODUCER"))
            continue;
        for (struct apache_json_cursor at = apache_json_enter(group.value); apache_json_next(&at);)
            client_add(survey_of(question)->catalog, true, name, at.value);
    }
    return true;
}

static bool on_consumers(
    const struct apache_question *question, const struct remoting_frame *answer)
{
    struct mirror_catalog *catalog = survey_of(question)->catalog;
    struct bytes connections = apache_json_get(answer->body, "connectionSet");

    for (struct apache_json_cursor at = apache_json_enter(connections); apache_json_next(&at);)
        client_add(catalog, false, question->subject, at.value);
    if (apache_json_is(answer->body, "messageModel", "BROADCASTING"))
        mirror_catalog_note(catalog, "broadcast_offsets", "group", question->subject,
            "Broadcasting consumers keep their offsets in their own files, by broker name, so the "
            "mirror cannot copy them. Here they start where their consumeFromWhere says.");
    return true;
}

/* ---- settings -------------------------------------------------------------------------------- */

static void note_users(struct mirror_catalog *catalog)
{
    mirror_catalog_note(catalog, "users", "source", BYTES_NONE,
        "Users and access rules are not copied from Apache RocketMQ. Create them here with "
        "`tidectl "
        "user create` before the clients move.");
}

static bool on_settings(const struct apache_question *question, const struct remoting_frame *answer)
{
    struct mirror_catalog *catalog = survey_of(question)->catalog;
    struct bytes broker = question->broker->name;
    int64_t size_bytes;

    if (remoting_parse_i64(apache_tables_setting(answer->body, "maxMessageSize"), &size_bytes) &&
        size_bytes > BODY_BYTES_MAX)
        mirror_catalog_note(catalog, "message_size", "broker", broker,
            "The broker accepts messages of up to %lld bytes, and the limit here is %u. A larger "
            "message stops the copy of its topic until you accept its loss.",
            (long long)size_bytes, BODY_BYTES_MAX);
    if (remoting_parse_bool(apache_tables_setting(answer->body, "autoCreateTopicEnable")))
        mirror_catalog_note(catalog, "auto_create_topics", "source", BYTES_NONE,
            "A broker creates topics when producers send to them (autoCreateTopicEnable). That can "
            "add queues to a mirrored topic, which are not copied, so turn it off during the move. "
            "If producers rely on it, use `tidectl instance update --auto-create-topics true`.");
    if (remoting_parse_bool(apache_tables_setting(answer->body, "traceTopicEnable")))
        mirror_catalog_note(catalog, "trace_topic", "source", BYTES_NONE,
            "A broker stores message traces (traceTopicEnable), and they are not copied. Clients "
            "that write traces need the topic RMQ_SYS_TRACE_TOPIC here: create it, or use `tidectl "
            "instance update --auto-create-topics true`.");
    if (remoting_parse_bool(apache_tables_setting(answer->body, "aclEnable")) ||
        remoting_parse_bool(apache_tables_setting(answer->body, "authenticationEnabled")))
        note_users(catalog);
    if (remoting_parse_bool(apache_tables_setting(answer->body, "enableLmq")))
        mirror_catalog_note(catalog, "light_queues", "broker", broker,
            "The broker has light message queues (enableLmq). They and their offsets are not "
            "copied, so let their consumers finish at the source.");
    if (remoting_parse_bool(apache_tables_setting(answer->body, "popConsumerKVServiceEnable")))
        mirror_catalog_note(catalog, "pop_mode", "broker", broker,
            "The mirror cannot count the waiting retries of POP and gRPC consumers at this broker "
            "(popConsumerKVServiceEnable). After the last of them has moved, keep the source and "
            "the mirror running for the longest invisible time or retry interval.");
    return true;
}

static bool on_pop_modes(
    const struct apache_question *question, const struct remoting_frame *answer)
{
    struct mirror_catalog *catalog = survey_of(question)->catalog;
    struct apache_json_cursor topic =
        apache_json_enter(apache_json_get(answer->body, "messageRequestModeMap"));

    while (apache_json_next(&topic)) {
        for (struct apache_json_cursor at = apache_json_enter(topic.value);
            apache_json_next(&at);) {
            struct bytes group = apache_json_word(at.key);

            if (apache_json_is(at.value, "mode", "POP") &&
                apache_catalog_group(catalog, group) != NULL)
                mirror_catalog_note(catalog, "pop_mode", "group", group,
                    "The group was set to POP mode with mqadmin setConsumeMode, and that setting "
                    "is not copied. Messages that it has taken but not acknowledged at the source "
                    "arrive here as retries, after their invisible time.");
        }
    }
    return true;
}

/* ---- topics ---------------------------------------------------------------------------------- */

static bool on_sample(const struct apache_question *question, const struct remoting_frame *answer)
{
    struct reader in = { answer->body };
    struct apache_message message;
    uint64_t total_bytes = 0, count = 0;

    for (; apache_message_next(&in, &message) == STATUS_OK; count++)
        total_bytes += message.body.size_bytes + message.properties.size_bytes;
    if (count > 0)
        ((struct mirror_topic *)question->context)->message_bytes = total_bytes / count;
    return count > 0;
}

/* The sample is also the check that the mirror may read the topic. */
static void on_sample_refused(
    const struct apache_question *question, const struct mirror_problem *problem)
{
    if (problem->code == ADMIN_DENIED)
        mirror_catalog_note(survey_of(question)->catalog, "topic_unreadable", "topic",
            question->subject, "The topic cannot be copied, because %s. Hint: %s.", problem->why,
            problem->hint);
}

/* Notes the queues that are closed for reading, and samples the newest messages of another one. */
static void topic_survey(struct survey *survey, struct mirror_topic *topic)
{
    struct apache_question question = { .request = APACHE_PULL,
        .subject = topic->name,
        .on_answer = on_sample,
        .on_refusal = on_sample_refused,
        .context = topic };
    struct remoting_out request;
    char command[MIRROR_TEXT_BYTES];
    uint64_t largest_count = 0;

    for (uint32_t i = 0; i < topic->queue_count; i++) {
        const struct mirror_queue *queue = &topic->queues[i];
        struct apache_broker *broker = apache_cluster_broker(survey->round.cluster, queue->broker);
        const struct apache_topic_row *row = apache_cluster_topic(broker, topic->name);
        uint64_t count = queue->is_seen ? queue->max_offset - queue->min_offset : 0;

        if (row == NULL || count == 0)
            continue;
        if ((row->permission & META_PERM_READ) == 0 || queue->id >= row->read_count) {
            apache_notes_open_command(broker, row, command);
            mirror_catalog_note(survey->catalog, "topic_unreadable", "topic", topic->name,
                "The topic has messages in a queue that is closed for reading, so they cannot be "
                "copied. Open it at each such broker, beginning with: %s",
                command);
        } else if (count > largest_count && !broker->lacks_reader) {
            largest_count = count;
            question.broker = broker;
            apache_read_request(&request, BYTES_LITERAL(APACHE_READER_GROUP), queue->id,
                queue->max_offset - u64_min(count, SAMPLE_MESSAGES), SAMPLE_MESSAGES, 0);
        }
    }
    /* Some brokers give a group's retries only to that group, whose name a plan must not use. */
    if (largest_count > 0 &&
        (topic->kind != MIRROR_RETRY || apache_catalog_pop_origin(topic).size_bytes > 0))
        apache_cluster_ask(&survey->round, &question, &request);
}

/* ---- the whole survey ------------------------------------------------------------------------ */

static void broker_survey(struct survey *survey, struct apache_broker *broker)
{
    struct mirror_catalog *catalog = survey->catalog;

    ask(survey, (struct apache_question){
                    .broker = broker, .request = APACHE_SETTINGS, .on_answer = on_settings });
    if (broker->version == 0 || broker->version >= VERSION_4_9_4)
        ask(survey, (struct apache_question){
                        .broker = broker, .request = APACHE_PRODUCERS, .on_answer = on_producers });
    else
        mirror_catalog_note(catalog, "producers_unlisted", "broker", broker->name,
            "A broker before version 4.9.4 cannot list its producers, so they are missing from "
            "the list of clients. Check yourself that they have moved.");
    for (uint32_t i = 0; i < catalog->group_count; i++)
        ask(survey, (struct apache_question){ .broker = broker,
                        .request = APACHE_CONSUMERS,
                        .subject = catalog->groups[i].name,
                        .on_answer = on_consumers });
    if (broker->version < APACHE_VERSION_5_0_0)
        return;
    ask(survey, (struct apache_question){
                    .broker = broker, .request = APACHE_POP_MODES, .on_answer = on_pop_modes });
    /* Proxies that run apart from the brokers create this topic. */
    if (apache_cluster_topic(broker, BYTES_LITERAL("DefaultHeartBeatSyncerTopic")) != NULL)
        mirror_catalog_note(catalog, "proxy_clients", "source", BYTES_NONE,
            "The source has proxies, and brokers do not see the clients of a proxy. They are "
            "missing from the list of clients and from the groups' members, so check yourself "
            "that they have stopped.");
}

bool apache_survey_take(
    struct mirror_source *source, struct mirror_catalog *catalog, struct mirror_problem *problem)
{
    struct apache_cluster *cluster = apache_cluster_of(source);
    struct survey survey = { .catalog = catalog };

    catalog->client_count = 0;
    apache_cluster_begin(cluster, &survey.round);
    for (uint32_t i = 0; i < cluster->broker_count; i++)
        broker_survey(&survey, cluster->brokers[i]);
    for (uint32_t i = 0; i < catalog->topic_count; i++)
        topic_survey(&survey, &catalog->topics[i]);
    bool is_answered = apache_cluster_wait(&survey.round, problem);
    apache_notes_silence(catalog, cluster);
    if (cluster->client.access_key != NULL)
        note_users(catalog);
    clients_compact(catalog);
    return is_answered && apache_hidden_count(cluster, catalog, problem);
}
