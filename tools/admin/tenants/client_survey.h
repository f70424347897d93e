/* Asks every compute node for a topic's producers, or for the consumers that pull a group's queues
 * (net/proto/topic_clients.h). */
#pragma once

#include "net/proto/topic_clients.h"
#include "tools/admin/admin_meta.h"

struct client_survey {
    struct arena arena; /* has the clients' texts */
    struct topic_client *clients;
    size_t count;
    bool is_cut;                     /* a node has left out some of its clients */
    enum status failure;             /* of the first node that did not answer; OK: none */
    char silent[NAME_BYTES_MAX + 1]; /* that node's name */
};

void client_survey_init(struct client_survey *survey, struct mem *mem);
void client_survey_deinit(struct client_survey *survey);
/* Adds one node's answer, which is copied. After a failure, nothing was added. */
MUST_USE enum status client_survey_add(struct client_survey *survey, struct bytes answer);
/* Asks the nodes about meta->instance. Returns false if the cluster's format is too old for that.
 * `is_hurried`: a node has been silent already, so each node gets only a short time. */
bool client_survey_ask(struct admin_meta *meta, enum topic_clients_role role, uint64_t id,
    bool is_hurried, struct client_survey *survey);

static inline bool client_survey_is_complete(const struct client_survey *survey)
{
    return !survey->is_cut && survey->failure == STATUS_OK;
}

/* Orders clients by protocol and id. A client without an id is known by its address. */
int client_survey_compare(const struct topic_client *a, const struct topic_client *b);
/* Returns an object with clientId, address and idleMs. */
struct json_value *client_survey_client_json(const struct topic_client *client);
/* Returns each producer once, however many nodes it sends through. It sorts the clients. */
struct json_value *client_survey_producers_json(struct client_survey *survey);
/* Puts "producers" and "producersComplete", unless the cluster's format is too old. */
void client_survey_put_producers(
    struct admin_meta *meta, struct topic_id topic, bool is_hurried, struct json_value *object);
