/* See topic_uses.h. There is at most one report for each topic of the view, and one call. */
#define uthash_malloc(size)    mem_alloc(broker->env->mem, size)
#define uthash_free(ptr, size) mem_free(broker->env->mem, ptr)

#include "compute/broker/consume/topic_uses.h"

#include "base/hash.h"
#include "net/proto/growth.h"
#include "net/rpc/meta_client.h"

#define CALL_NS UINT64_C(5000000000)

struct report {
    struct topic_id topic;
    uint8_t uses;
    bool is_sent;
    UT_hash_handle hh;
};

struct topic_uses {
    struct report *reports;
    struct meta_client_call call;
    bool is_calling;
};

static void on_answer(struct meta_client_call *call);

static void send_next(struct broker *broker)
{
    struct topic_uses *all = broker->uses;
    struct report *report = all->reports;

    if (all->is_calling || broker->self->is_stopping)
        return;
    while (report != NULL && report->is_sent)
        report = (struct report *)report->hh.next;
    if (report == NULL)
        return;
    report->is_sent = all->is_calling = true;
    all->call = (struct meta_client_call){ .method = META_COMMAND,
        .command = { .type = META_TOPIC_USED,
            .row = { .table = META_TABLE_TOPIC,
                .topic = { .id = report->topic, .uses = report->uses } } },
        .deadline_ns = env_now_ns(broker->env) + CALL_NS,
        .done = on_answer,
        .context = broker };
    meta_client_call(broker->meta, &all->call);
}

static void on_answer(struct meta_client_call *call)
{
    struct broker *broker = (struct broker *)call->context;

    broker->uses->is_calling = false;
    if (call->status == STATUS_OK || call->status == STATUS_NOT_FOUND)
        send_next(broker);
}

void topic_uses_add(struct broker *broker, const struct view_topic *topic, uint8_t uses)
{
    struct report *report;

    if (!growth_type_can_grow(topic->type) || topic_owner_group(topic->id).value != 0 ||
        !broker_has_format(broker, FORMAT_GROWTH))
        return;
    if (broker->uses == NULL)
        broker->uses = (struct topic_uses *)mem_alloc(broker->env->mem, sizeof(*broker->uses));
    HASH_FIND(hh, broker->uses->reports, &topic->id, sizeof(topic->id), report);
    if (report == NULL) {
        report = (struct report *)mem_alloc(broker->env->mem, sizeof(*report));
        report->topic = topic->id;
        HASH_ADD(hh, broker->uses->reports, topic, sizeof(report->topic), report);
    }
    if ((uses & ~report->uses) == 0)
        return;
    report->uses |= uses;
    report->is_sent = false;
    send_next(broker);
}

static void drop(struct broker *broker, struct report *report)
{
    ASSERT(broker->uses->reports != NULL);
    HASH_DELETE(hh, broker->uses->reports, report);
    mem_free(broker->env->mem, report);
}

void topic_uses_sweep(struct broker *broker)
{
    struct report *report, *next;

    if (broker->uses == NULL)
        return;
    HASH_ITER(hh, broker->uses->reports, report, next)
    {
        const struct view_topic *topic = cluster_view_topic_by_id(broker->view, report->topic);

        report->is_sent = false;
        if (topic == NULL || (report->uses & ~topic->uses) == 0)
            drop(broker, report);
    }
    send_next(broker);
}

void topic_uses_destroy(struct broker *broker)
{
    if (broker->uses == NULL)
        return;
    ASSERT(!broker->uses->is_calling);
    while (broker->uses->reports != NULL)
        drop(broker, broker->uses->reports);
    mem_free(broker->env->mem, broker->uses);
}
