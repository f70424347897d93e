/* See client_survey.h. */
#include "tools/admin/tenants/client_survey.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/text.h"
#include "net/proto/member.h"
#include "tools/admin/cluster/cluster_json.h"
#include "tools/admin/tenants/list_figures.h"

#define ARENA_BYTES (128u << 20)
#define CALL_MS     3000u
#define HURRIED_MS  500u

void client_survey_init(struct client_survey *survey, struct mem *mem)
{
    *survey = (struct client_survey){ .failure = STATUS_OK };
    arena_init(&survey->arena, mem, ARENA_BYTES);
}

void client_survey_deinit(struct client_survey *survey)
{
    mem_free(survey->arena.mem, survey->clients);
    arena_deinit(&survey->arena);
}

enum status client_survey_add(struct client_survey *survey, struct bytes answer)
{
    struct bytes copy = arena_copy(&survey->arena, answer);
    struct topic_client client;
    struct reader in;
    size_t count = survey->count;
    bool is_cut;

    if (copy.size_bytes != answer.size_bytes)
        return STATUS_TOO_LARGE;
    TRY(topic_clients_open(copy, &is_cut, &in));
    for (struct reader counting = in; topic_clients_next(&counting, &client) == STATUS_OK;)
        count++;
    survey->clients = (struct topic_client *)mem_realloc(
        survey->arena.mem, survey->clients, (count + 1) * sizeof(client));
    while (topic_clients_next(&in, &client) == STATUS_OK)
        survey->clients[survey->count++] = client;
    ASSERT(survey->count == count);
    survey->is_cut |= is_cut;
    return STATUS_OK;
}

bool client_survey_ask(struct admin_meta *meta, enum topic_clients_role role, uint64_t id,
    bool is_hurried, struct client_survey *survey)
{
    uint8_t request[TOPIC_CLIENTS_REQUEST_BYTES];
    struct writer out = writer_make(request, sizeof(request));
    uint32_t count;

    if (admin_view_format(&meta->view) < FORMAT_SETTINGS)
        return false;
    topic_clients_request_encode(
        &out, &(struct topic_clients_request){ meta->instance.id, role, id });
    ASSERT(!out.failed);
    struct meta_node *nodes = list_figures_nodes(meta, &count);
    for (uint32_t i = 0; i < count; i++) {
        char name[sizeof(survey->silent)];
        struct bytes answer;

        /* The view, which has the name, may change during the call. */
        (void)text_copy(name, sizeof(name), nodes[i].name);
        enum status status =
            admin_meta_call_node(meta, &nodes[i], TOPIC_CLIENTS, writer_slice(&out),
                is_hurried ? HURRIED_MS : u64_max(CALL_MS, meta->admin->timeout_ms / 2), &answer);
        if (status == STATUS_OK)
            status = client_survey_add(survey, answer);
        is_hurried |= status == STATUS_TIMEOUT;
        if (status == STATUS_OK || nodes[i].state != META_NODE_ACTIVE ||
            survey->failure != STATUS_OK)
            continue;
        survey->failure = status;
        memcpy(survey->silent, name, sizeof(name));
    }
    mem_free(meta->admin->mem, nodes);
    return true;
}

int client_survey_compare(const struct topic_client *a, const struct topic_client *b)
{
    if (a->is_classic != b->is_classic)
        return a->is_classic ? -1 : 1;
    if (a->client_id.size_bytes == 0 && b->client_id.size_bytes == 0)
        return member_compare(a->address, b->address);
    return member_compare(a->client_id, b->client_id);
}

struct json_value *client_survey_client_json(const struct topic_client *client)
{
    struct json_value *object = json_make_object();

    cluster_json_name(object, "clientId", client->client_id);
    cluster_json_name(object, "address", client->address);
    list_figures_put_count(
        object, "idleMs", client->idle_ms != TOPIC_CLIENTS_NEVER, client->idle_ms);
    return object;
}

/* Among the entries of one client, the one with the last send comes first. */
static int compare_producers(const void *left, const void *right)
{
    const struct topic_client *a = (const struct topic_client *)left;
    const struct topic_client *b = (const struct topic_client *)right;
    int order = client_survey_compare(a, b);

    if (order != 0)
        return order;
    if (a->idle_ms != b->idle_ms)
        return a->idle_ms < b->idle_ms ? -1 : 1;
    return member_compare(a->address, b->address);
}

struct json_value *client_survey_producers_json(struct client_survey *survey)
{
    struct json_value *list = json_make_array();

    if (survey->count > 0)
        qsort(survey->clients, survey->count, sizeof(*survey->clients), compare_producers);
    for (size_t i = 0; i < survey->count; i++) {
        const struct topic_client *client = &survey->clients[i];

        if (i > 0 && client_survey_compare(client - 1, client) == 0)
            continue;
        struct json_value *object = client_survey_client_json(client);
        json_put_text(object, "protocol", client->is_classic ? "classic" : "grpc");
        cluster_json_name(object, "language", client->language);
        cluster_json_name(object, "version", client->version);
        json_append(list, object);
    }
    return list;
}

void client_survey_put_producers(
    struct admin_meta *meta, struct topic_id topic, bool is_hurried, struct json_value *object)
{
    struct client_survey survey;

    client_survey_init(&survey, meta->admin->mem);
    if (client_survey_ask(meta, TOPIC_CLIENTS_PRODUCERS, topic.value, is_hurried, &survey)) {
        json_put(object, "producers", client_survey_producers_json(&survey));
        json_put_bool(object, "producersComplete", client_survey_is_complete(&survey));
    }
    client_survey_deinit(&survey);
}
