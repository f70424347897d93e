/* See transactions.h. What was given up is told when its records are durable. */
#include "compute/broker/transaction/transactions.h"

#include "base/assert.h"
#include "base/text.h"
#include "net/rpc/meta_client.h"
#include "net/proto/ask.h"
#include "net/proto/events.h"
#include "net/proto/transaction.h"

#define MS       UINT64_C(1000000)
#define NOTE_MS  5000u
#define QUIET_MS 60000u /* between two records for the cluster's events */
#define NEWS_MAX 16u    /* topics that wait for their record; further ones are in the log alone */

/* Transactions of one topic that were given up, and of which metadata has not heard. */
struct news {
    struct topic_id topic;
    uint8_t stage; /* enum transaction_stage; OPEN: they were rolled back */
    uint64_t count;
    char message_id[TRANSACTION_MESSAGE_ID_BYTES + 1]; /* of the first */
};

struct transactions {
    struct transactions_options options;
    struct env_timer timer;
    struct shard_transactions sum; /* of the look that is being taken */
    struct news news[NEWS_MAX];
    uint32_t news_count;
    uint32_t telling_count; /* the first so many may be told now */
    uint64_t quiet_until_ns;
    struct meta_client_call note;
    uint64_t noted_count; /* of news[0], in `note`; 0: no call is on its way */
    uint8_t record[EVENTS_RECORD_BYTES_MAX];
};

struct give_up {
    struct shard_ask ask;
    struct transactions *transactions;
};

/* ---- the cluster's events -------------------------------------------------------------------- */

static void news_add(
    struct transactions *transactions, struct topic_id topic, uint8_t stage, const char *id)
{
    uint32_t i = 0;

    while (i < transactions->news_count && (transactions->news[i].topic.value != topic.value ||
                                               transactions->news[i].stage != stage))
        i++;
    if (i == NEWS_MAX)
        return;
    if (i == transactions->news_count)
        transactions->news[transactions->news_count++] =
            (struct news){ .topic = topic, .stage = stage };
    if (transactions->news[i].count++ == 0)
        (void)text_copy(transactions->news[i].message_id, sizeof(transactions->news[i].message_id),
            bytes_from_text(id));
}

/* What came for the topic meanwhile waits behind the others. */
static void news_drop_first(struct transactions *transactions, uint64_t told_count)
{
    struct news first = transactions->news[0];

    memmove(transactions->news, transactions->news + 1, --transactions->news_count * sizeof(first));
    transactions->telling_count--;
    first.count -= told_count;
    if (first.count > 0)
        transactions->news[transactions->news_count++] = first;
}

static void news_on_noted(struct meta_client_call *call)
{
    struct transactions *transactions = (struct transactions *)call->context;

    if (call->status == STATUS_OK || status_class(call->status) == STATUS_CLASS_FINAL)
        news_drop_first(transactions, transactions->noted_count);
    transactions->noted_count = 0;
}

static void news_tell(struct transactions *transactions)
{
    const struct transactions_options *options = &transactions->options;
    struct writer out = writer_make(transactions->record, sizeof(transactions->record));
    const struct news *news = &transactions->news[0];
    uint64_t now_ns = env_now_ns(options->env);

    if (transactions->news_count == 0 || transactions->noted_count != 0)
        return;
    if (transactions->telling_count == 0) {
        if (now_ns < transactions->quiet_until_ns)
            return;
        transactions->telling_count = transactions->news_count;
        transactions->quiet_until_ns = now_ns + QUIET_MS * MS;
    }
    const struct view_topic *topic = cluster_view_topic_by_id(options->view, news->topic);
    const struct view_instance *instance =
        topic == NULL ? NULL : cluster_view_instance(options->view, topic->instance);
    if (instance == NULL) {
        news_drop_first(transactions, news->count);
        return;
    }
    bool is_expired = news->stage == TRANSACTION_EXPIRED;
    events_record_encode(
        &out, &(struct events_record){
                  .type = is_expired ? EVENTS_TRANSACTION_EXPIRED : EVENTS_TRANSACTION_GIVEN_UP,
                  .from = news->stage == TRANSACTION_PARKED,
                  .to = news->count,
                  .subject = bytes_from_text(topic->name),
                  .instance = bytes_from_text(instance->name),
                  .detail = bytes_from_text(news->message_id) });
    ASSERT(!out.failed);
    transactions->noted_count = news->count;
    transactions->note = (struct meta_client_call){ .method = META_COMMAND,
        .command = { .type = is_expired ? META_LOSS_NOTE : META_TRANSACTION_NOTE,
            .payload = writer_slice(&out) },
        .deadline_ns = now_ns + NOTE_MS * MS,
        .done = news_on_noted,
        .context = transactions };
    meta_client_call(options->meta, &transactions->note);
}

/* ---- giving up ------------------------------------------------------------------------------- */

static void tell_given_up(struct transactions *transactions, const struct transaction_open *open)
{
    const struct transactions_options *options = &transactions->options;
    const struct view_topic *topic = cluster_view_topic_by_id(options->view, open->id.topic);
    char id[TRANSACTION_MESSAGE_ID_BYTES + 1] = { 0 };

    for (size_t i = 0; i < open->message_id.size_bytes; i++) { /* a client chose these bytes */
        uint8_t byte = open->message_id.base[i];

        id[i] = (char)(byte > ' ' && byte <= '~' && byte != '"' ? byte : '?');
    }
    unsigned long long instance = topic == NULL ? 0 : topic->instance.value;
    const char *name = topic == NULL ? "?" : topic->name;
    if (open->stage == TRANSACTION_EXPIRED) {
        options->metrics->transaction_expired_count++;
        LOG_EVENT(options->env, LOG_WARN, "transaction.expired",
            "instance=%llu topic=%s message_id=%s", instance, name, id);
    } else {
        options->metrics->transaction_given_up_count++;
        LOG_EVENT(options->env, LOG_WARN, "transaction.given_up",
            "instance=%llu topic=%s message_id=%s checks=%u parked=%s", instance, name, id,
            open->check_count, open->stage == TRANSACTION_PARKED ? "true" : "false");
    }
    news_add(transactions, open->id.topic, open->stage, id);
}

static void give_up_on_done(struct shard_op *head)
{
    struct give_up *op = (struct give_up *)head;
    struct reader in = { head->status == STATUS_OK ? op->ask.answer : BYTES_NONE };
    struct transaction_open open;

    while (transaction_open_decode(&in, &open) == STATUS_OK)
        tell_given_up(op->transactions, &open);
    mem_free(op->transactions->options.env->mem, op);
}

static void look_at_shard(struct shard *shard, void *context)
{
    struct transactions *transactions = (struct transactions *)context;
    uint64_t before = transactions->sum.hopeless_count;

    shard_transactions(shard, &transactions->sum);
    if (transactions->sum.hopeless_count == before)
        return;
    struct give_up *op = (struct give_up *)mem_alloc(transactions->options.env->mem, sizeof(*op));
    op->transactions = transactions;
    op->ask.head = (struct shard_op){ .kind = SHARD_OP_ASK, .done = give_up_on_done };
    op->ask.verb = ASK_TRANSACTION_GIVE_UP;
    shard_ask_submit(shard, &op->ask);
}

void transactions_show(struct transactions *transactions)
{
    transactions->options.metrics->transaction_open_count = transactions->sum.open_count;
    transactions->options.metrics->transaction_parked_count = transactions->sum.parked_count;
    transactions->options.metrics->transaction_oldest_s = transactions->sum.oldest_ms / 1000;
}

static void on_look(struct env_timer *timer)
{
    struct transactions *transactions = CONTAINER_OF(timer, struct transactions, timer);
    const struct transactions_options *options = &transactions->options;
    struct shard_transactions *sum = &transactions->sum;

    env_timer_after_ms(options->env, timer, transactions_period_ms(options->config), on_look);
    *sum = (struct shard_transactions){ 0 };
    ownership_each_serving(options->ownership, look_at_shard, transactions);
    options->metrics->transaction_begun_count += sum->half_count;
    options->metrics->transaction_commit_count += sum->commit_count;
    options->metrics->transaction_rollback_count += sum->rollback_count;
    options->metrics->transaction_check_count += sum->check_count;
    transactions_show(transactions);
    news_tell(transactions);
}

struct transactions *transactions_create(const struct transactions_options *options)
{
    struct transactions *transactions =
        (struct transactions *)mem_alloc(options->env->mem, sizeof(*transactions));

    transactions->options = *options;
    env_timer_after_ms(
        options->env, &transactions->timer, transactions_period_ms(options->config), on_look);
    return transactions;
}

void transactions_stop(struct transactions *transactions)
{
    env_timer_stop(transactions->options.env, &transactions->timer);
}

void transactions_destroy(struct transactions *transactions)
{
    mem_free(transactions->options.env->mem, transactions);
}
