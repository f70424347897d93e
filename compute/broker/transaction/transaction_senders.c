/* Tells the shards which producers are connected to this node, so that a transaction is checked at
 * its sender (compute/shard/core/transaction/core_transaction.h). A report goes to each awake shard
 * that has a queue of a TRANSACTION or MIXED topic. It names all connected producers of the
 * instance: after a restart of this node, a heartbeat is all that is known of some, and it names no
 * topic.
 *
 * The shard answers with the senders for which a check is due. That answer waits for storage. If it
 * is late, further reports go out without that question: a slow disk must not make a sender look
 * gone. */
#define uthash_malloc(size)    mem_alloc(broker->env->mem, size)
#define uthash_free(ptr, size) mem_free(broker->env->mem, ptr)

#include <stdlib.h>

#include "base/assert.h"
#include "base/hash.h"
#include "compute/broker/transaction/transaction.h"
#include "compute/broker/consume/renewal.h"
#include "compute/router/ask_all.h"

#define REPORT_NS UINT64_C(1000000000)
#define ASKING_NS UINT64_C(5000000000) /* a report that asks for dues */

static_assert(TRANSACTION_SENDERS_HEAD_BYTES + TRANSACTION_SENDERS_MAX * TRANSACTION_SENDER_BYTES <=
                  ASK_REQUEST_BYTES_MAX,
    "a report fits a request");

struct audience_shard {
    bool is_wanted;         /* in this round */
    uint16_t open_count[2]; /* reports on their way, by wants_dues */
};

/* The shards of one instance that get reports. */
struct transaction_audience {
    struct instance_id instance;
    struct transaction_sender *senders; /* of this round */
    uint32_t sender_count, sender_capacity;
    uint32_t open_count;
    bool is_wanted; /* in this round */
    UT_hash_handle hh;
    uint32_t shard_count;
    struct audience_shard shards[SHARDS_PER_INSTANCE_MAX];
};

struct report {
    struct broker *broker;                 /* borrowed */
    struct transaction_audience *audience; /* borrowed */
    struct ask_all ask;
    bool wants_dues;
    uint8_t request[];
};

/* ---- one report ------------------------------------------------------------------------------ */

static void report_on_done(struct ask_all *ask)
{
    struct report *report = CONTAINER_OF(ask, struct report, ask);
    struct broker *broker = report->broker;
    struct reader in = { ask_all_status(ask) == STATUS_OK ? ask->answers[0].bytes : BYTES_NONE };
    struct transaction_due dues[TRANSACTION_DUES_MAX];
    uint32_t count = 0;

    while (count < TRANSACTION_DUES_MAX && transaction_due_decode(&in, &dues[count]) == STATUS_OK)
        count++;
    if (count > 0)
        transaction_checks_fetch(broker, ask->request.instance, ask->request.shard, dues, count);
    report->audience->shards[ask->request.shard].open_count[report->wants_dues]--;
    report->audience->open_count--;
    mem_free(broker->env->mem, report);
    broker_task_end(broker);
}

/* Reports the senders from index `first` on, as many as fit into one request. */
static void report_send(struct broker *broker, struct transaction_audience *audience,
    uint32_t shard, uint32_t first, bool wants_dues)
{
    uint32_t count = (uint32_t)u64_min(audience->sender_count - first, TRANSACTION_SENDERS_MAX);
    size_t size_bytes = TRANSACTION_SENDERS_HEAD_BYTES + (size_t)count * TRANSACTION_SENDER_BYTES;
    struct report *report =
        (struct report *)mem_alloc(broker->env->mem, sizeof(*report) + size_bytes);
    struct writer out = writer_make(report->request, size_bytes);

    transaction_senders_encode(&out, broker->config->transaction_sender_wait_ms, wants_dues,
        audience->senders + first, count);
    ASSERT(!out.failed);
    report->broker = broker;
    report->audience = audience;
    report->wants_dues = wants_dues;
    report->ask = (struct ask_all){ .request = { .instance = audience->instance,
                                        .shard = shard,
                                        .verb = ASK_TRANSACTION_SENDERS,
                                        .bytes = writer_slice(&out) },
        .until_ns = env_now_ns(broker->env) + (wants_dues ? ASKING_NS : REPORT_NS),
        .done = report_on_done };
    audience->shards[shard].open_count[wants_dues]++;
    audience->open_count++;
    broker_task_begin(broker);
    ask_all_submit(broker->asker, &report->ask);
}

/* ---- a round --------------------------------------------------------------------------------- */

static struct transaction_audience *audience_find(
    struct broker *broker, struct instance_id instance)
{
    struct transaction_audience *audience;

    HASH_FIND(hh, broker->audiences, &instance, sizeof(instance), audience);
    return audience;
}

static void audience_drop(struct broker *broker, struct transaction_audience *audience)
{
    ASSERT(audience->open_count == 0);
    HASH_DELETE(hh, broker->audiences, audience);
    mem_free(broker->env->mem, audience->senders);
    mem_free(broker->env->mem, audience);
}

static void add_topic(const struct view_topic *topic, void *context)
{
    struct broker *broker = (struct broker *)context;
    const struct view_instance *instance = cluster_view_instance(broker->view, topic->instance);
    struct transaction_audience *audience = audience_find(broker, topic->instance);

    if (instance == NULL || session_count_of(broker->sessions, instance->id) == 0)
        return;
    if (audience == NULL) {
        audience = (struct transaction_audience *)mem_alloc(broker->env->mem, sizeof(*audience));
        audience->instance = instance->id;
        HASH_ADD(hh, broker->audiences, instance, sizeof(audience->instance), audience);
    }
    audience->is_wanted = true;
    audience->shard_count = (uint32_t)u64_min(instance->shard_count, SHARDS_PER_INSTANCE_MAX);
    const struct layout layout = view_topic_layout(topic, instance);
    for (uint32_t number = 0; number < audience->shard_count; number++)
        audience->shards[number].is_wanted |= layout_queue(layout, number, 0) < layout.queue_count;
}

static void add_session(struct session *session, void *context)
{
    struct broker *broker = (struct broker *)context;

    if ((session->kind != SESSION_PRODUCER && !session->has_sent_half) ||
        !session_is_connected(session))
        return;
    struct transaction_audience *audience = audience_find(broker, session->instance);
    if (audience == NULL)
        return;
    if (audience->sender_count == audience->sender_capacity) {
        audience->sender_capacity = 2 * audience->sender_capacity + 4;
        audience->senders = (struct transaction_sender *)mem_realloc(broker->env->mem,
            audience->senders, audience->sender_capacity * sizeof(audience->senders[0]));
    }
    audience->senders[audience->sender_count++] = (struct transaction_sender){
        .client = renewal_client(session->instance, bytes_from_text(session->client_id)),
        .takes_checks = transaction_checks_reach(session),
    };
}

static int sender_compare(const void *left, const void *right)
{
    const struct transaction_sender *a = (const struct transaction_sender *)left;
    const struct transaction_sender *b = (const struct transaction_sender *)right;

    if (a->client != b->client)
        return a->client < b->client ? -1 : 1;
    return (int)a->takes_checks - (int)b->takes_checks;
}

/* A report wakes no shard. A shard that wakes up restarts its wait for the senders. */
static void audience_tell(struct broker *broker, struct transaction_audience *audience)
{
    if (audience->sender_count > 1)
        qsort(audience->senders, audience->sender_count, sizeof(audience->senders[0]),
            sender_compare);
    for (uint32_t number = 0; number < audience->shard_count; number++) {
        struct audience_shard *shard = &audience->shards[number];
        const struct view_shard *row =
            cluster_view_shard_by_number(broker->view, audience->instance, number);
        bool wants_dues = shard->open_count[true] == 0;
        bool is_told = shard->is_wanted && row != NULL && !row->row.is_asleep &&
                       shard->open_count[wants_dues] == 0;

        shard->is_wanted = false;
        for (uint32_t first = 0; is_told && first < audience->sender_count;
            first += TRANSACTION_SENDERS_MAX)
            report_send(broker, audience, number, first, wants_dues);
    }
}

void transaction_senders_report(struct broker *broker)
{
    struct transaction_audience *audience, *next;

    if (!broker_has_format(broker, FORMAT_MESSAGING) || broker->self->is_stopping)
        return;
    cluster_view_each_topic_of_type(broker->view, META_TOPIC_TRANSACTION, add_topic, broker);
    cluster_view_each_topic_of_type(broker->view, META_TOPIC_MIXED, add_topic, broker);
    if (broker->audiences != NULL)
        session_each(broker->sessions, add_session, broker);
    HASH_ITER(hh, broker->audiences, audience, next)
    {
        bool is_wanted = audience->is_wanted;

        audience_tell(broker, audience);
        audience->sender_count = 0;
        audience->is_wanted = false;
        if (!is_wanted && audience->open_count == 0)
            audience_drop(broker, audience);
    }
}

void transaction_senders_destroy(struct broker *broker)
{
    while (broker->audiences != NULL)
        audience_drop(broker, broker->audiences);
}
