/* Asks classic producers about transactions that stay open (remoting_transaction.h).
 *
 * About once a second, this node reports the producers of an instance, with their groups, to each
 * of its shards. The shard answers with the topics, groups and senders for which a check is due. An
 * errand then goes through that list. It chooses a producer that may publish to the topic, fetches
 * the checks for it, and sends them.
 *
 * A report keeps a shard awake only while one of its groups has an open transaction there. It wakes
 * a shard that sleeps with open transactions, unless that has just said that none is for them.
 * Each producer group of a new connection is also welcomed (remoting_welcome.h).
 *
 * A connection can outlive its producer. So one that leaves checks unanswered is silent: it no
 * longer counts as the sender of its messages, and it gets only some checks of its group. */
#define uthash_malloc(size)    mem_alloc(checks->remoting->env->mem, size)
#define uthash_free(ptr, size) mem_free(checks->remoting->env->mem, ptr)

#include <stdlib.h>

#include "base/hash.h"
#include "base/text.h"
#include "base/list.h"
#include "compute/broker/transaction/transactions.h"
#include "compute/gateway/remoting/remoting_client.h"
#include "compute/gateway/remoting/remoting_deliver.h"
#include "compute/gateway/remoting/transaction/remoting_transaction.h"
#include "compute/gateway/remoting/transaction/remoting_welcome.h"
#include "compute/router/ask_all.h"
#include "net/proto/bill.h"
#include "net/proto/sleep.h"
#include "net/proto/transaction.h"

#define MS            UINT64_C(1000000)
#define ASK_MS        5000u
#define SILENT_MS_MIN 2000u  /* a check waits one check interval for its answer, or this long */
#define SILENT_ROUNDS 8u     /* a silent producer is asked once in this many rounds */
#define HEARTBEAT_MS  40000u /* within this time, a heartbeat names a new producer group */
#define GROUPS_MAX    16u    /* producer groups learned from the sends of one connection */
#define LOG_MS        1000u
#define ARENA_BYTES   (64u << 20)
#define CHECK_CODE    39

static_assert(TRANSACTION_MEMBERS_MAX * TRANSACTION_MEMBER_BYTES <= ASK_REQUEST_BYTES_MAX,
    "a report fits a request");

/* A connection that has sent half messages, or has been sent checks. */
struct contact {
    uint64_t connection;
    uint64_t asked_ns; /* when it was first asked after its last answer; 0: it owes no answer */
    struct {
        uint64_t group, sent_ns;
    } sends[GROUPS_MAX];
    bool is_open; /* in this round */
    UT_hash_handle hh;
};

struct audience_shard {
    uint64_t clear_ns; /* none of the groups had an open transaction at this time; 0: unknown */
    uint32_t report_count;
    bool is_open; /* an answer to the reports in flight was not NOT_FOUND */
    bool has_errand;
    bool may_have_parked, is_empty; /* by the answers in flight, and by the last ones */
};

struct members {
    struct transaction_member *list; /* owned */
    uint32_t count, capacity;
};

/* The shards of one instance that has producers here. */
struct audience {
    struct instance_id instance;
    struct members now, before; /* of this round and of the last one */
    uint64_t grown_ns;          /* when a group was last added */
    uint32_t call_count;        /* reports and errands */
    UT_hash_handle hh;
    uint32_t shard_count;
    struct audience_shard shards[SHARDS_PER_INSTANCE_MAX];
};

struct remoting_checks {
    struct remoting *remoting; /* borrowed */
    struct contact *contacts;
    struct audience *audiences;
    struct remoting_welcome *welcomes;
    struct env_timer timer;
    uint64_t quiet_until_ns;
    bool is_stopped;
};

struct report {
    struct remoting_checks *checks;
    struct audience *audience;
    uint64_t begun_ns;
    struct ask_all ask;
    uint8_t request[];
};

struct errand {
    struct remoting_checks *checks;
    struct audience *audience;
    struct ask_all ask;
    uint64_t connection; /* the receiver of the checks that are being fetched */
    uint8_t request[3 * sizeof(uint64_t) + sizeof(uint32_t)];
    uint32_t index, count;
    struct transaction_group_due dues[TRANSACTION_DUES_MAX];
};

/* ---- producers ------------------------------------------------------------------------------- */

static struct contact *contact_find(const struct remoting_peer *peer)
{
    struct contact *contact;

    HASH_FIND(hh, peer->remoting->checks->contacts, &peer->id, sizeof(peer->id), contact);
    return contact;
}

static struct contact *contact_of(const struct remoting_peer *peer)
{
    struct remoting_checks *checks = peer->remoting->checks;
    struct contact *contact = contact_find(peer);

    if (contact == NULL) {
        contact = (struct contact *)mem_alloc(checks->remoting->env->mem, sizeof(*contact));
        contact->connection = peer->id;
        HASH_ADD(hh, checks->contacts, connection, sizeof(contact->connection), contact);
    }
    return contact;
}

static void contact_drop(struct remoting_checks *checks, struct contact *contact)
{
    HASH_DELETE(hh, checks->contacts, contact);
    mem_free(checks->remoting->env->mem, contact);
}

void remoting_checks_note_sender(struct remoting_peer *peer, uint64_t group)
{
    struct contact *contact = contact_of(peer);
    uint32_t slot = 0;

    for (uint32_t i = 0; i < GROUPS_MAX && contact->sends[slot].group != group; i++) {
        if (contact->sends[i].group == group ||
            contact->sends[i].sent_ns < contact->sends[slot].sent_ns)
            slot = i;
    }
    contact->sends[slot].group = group;
    contact->sends[slot].sent_ns = env_turn_ns(peer->remoting->env);
}

void remoting_checks_note_answer(struct remoting_peer *peer)
{
    struct contact *contact = contact_find(peer);

    if (contact != NULL)
        contact->asked_ns = 0;
}

static void note_question(const struct remoting_peer *peer)
{
    struct contact *contact = contact_of(peer);

    if (contact->asked_ns == 0)
        contact->asked_ns = env_now_ns(peer->remoting->env);
}

static bool is_silent(const struct remoting_peer *peer)
{
    const struct contact *contact = contact_find(peer);
    uint64_t wait_ms = u64_max(peer->remoting->broker->config->transaction_check_ms, SILENT_MS_MIN);

    return contact != NULL && contact->asked_ns != 0 &&
           env_now_ns(peer->remoting->env) - contact->asked_ns > wait_ms * MS;
}

/* Returns the connection's next producer group from *index on, or 0 behind the last one. A group
 * can come twice. */
static uint64_t group_next(const struct remoting_peer *peer, uint32_t *index)
{
    const struct contact *contact = *index < GROUPS_MAX ? contact_find(peer) : NULL;

    while (contact != NULL && *index < GROUPS_MAX) {
        uint64_t age_ns = env_now_ns(peer->remoting->env) - contact->sends[*index].sent_ns;
        uint64_t group = contact->sends[(*index)++].group;

        if (group != 0 && (peer->client == NULL || age_ns < HEARTBEAT_MS * MS))
            return group;
    }
    for (*index = u32_max(*index, GROUPS_MAX); peer->client != NULL;) {
        struct bytes name = remoting_client_producer_group(peer, (*index)++ - GROUPS_MAX);

        if (name.size_bytes == 0)
            break;
        /* Every Java client has this producer, and it sends no half messages. */
        if (!bytes_equal(name, BYTES_LITERAL("CLIENT_INNER_PRODUCER")))
            return remoting_producer_group(name);
    }
    return 0;
}

static bool is_in_group(const struct remoting_peer *peer, uint64_t wanted)
{
    uint64_t group;

    for (uint32_t i = 0; (group = group_next(peer, &i)) != 0;) {
        if (group == wanted)
            return true;
    }
    return false;
}

static bool is_usable(const struct remoting_peer *peer, struct instance_id instance)
{
    return !peer->is_closing && peer->grant.instance.value == instance.value;
}

/* A check shows the message, and its answer needs this right too. */
static bool may_publish(const struct remoting_peer *peer, const struct view_topic *topic)
{
    struct access *access = peer->remoting->broker->access;

    return access_holds(access, &peer->grant) && access_allows(access, &peer->grant, ACCESS_PUB,
                                                     ACCESS_TOPIC, bytes_from_text(topic->name));
}

/* Returns the sender if the shard has named it, and else a random producer of the group. */
static struct remoting_peer *choose(
    struct remoting *remoting, const struct view_topic *topic, struct transaction_member member)
{
    bool admits_silent = member.client != 0 || env_random(remoting->env) % SILENT_ROUNDS == 0;
    struct remoting_peer *chosen = NULL;
    uint32_t count = 0;

    for (struct remoting_peer *peer = remoting->peers; peer != NULL; peer = peer->next) {
        if (!is_usable(peer, topic->instance) ||
            (member.client != 0 && peer->id != member.client) || !is_in_group(peer, member.group))
            continue;
        bool is_ready = may_publish(peer, topic) && !remoting_peer_is_congested(peer);
        if (!is_ready && member.client != 0)
            note_question(peer); /* it becomes silent, and others then get its checks */
        if (is_ready && (admits_silent || !is_silent(peer)) &&
            env_random(remoting->env) % ++count == 0)
            chosen = peer;
    }
    return chosen;
}

/* ---- an errand ------------------------------------------------------------------------------- */

static bool check_send(struct remoting_peer *peer, const struct view_topic *topic,
    const struct transaction_check *check, const struct record_message *message)
{
    struct remoting *remoting = peer->remoting;
    const struct view_instance *instance =
        cluster_view_instance(remoting->broker->view, topic->instance);
    struct remoting_delivery delivery = remoting_deliver_from(peer, topic);
    const struct remoting_place place = { REMOTING_PLACE_HALF, topic->number, check->id.queue,
        check->id.number };
    int64_t physical = remoting_place_encode(&place);
    struct remoting_body body = { 0 };
    char marks[NAME_BYTES_MAX + 96], id[REMOTING_ID_BYTES];
    struct remoting_out out;

    (void)text_format(marks, sizeof(marks),
        "TRANSACTION_CHECK_TIMES\001%u\002REAL_TOPIC\001%s\002REAL_QID\001%u\002", check->attempt,
        topic->name, check->id.queue);
    delivery.more_properties = bytes_from_text(marks);
    remoting_deliver_add(remoting, &body, &delivery, message, 1);
    remoting_message_id(delivery.store_host, physical, id);
    remoting_out_init(&out, CHECK_CODE);
    remoting_out_put(&out, "topic", delivery.topic_name);
    remoting_out_put_number(&out, "commitLogOffset", physical);
    remoting_out_put_number(&out, "tranStateTableOffset",
        (int64_t)((uint64_t)check->attempt << REMOTING_ATTEMPT_SHIFT | check->id.number));
    remoting_out_put(&out, "msgId", message->message_id);
    remoting_out_put(&out, "transactionId", message->message_id);
    remoting_out_put(&out, "offsetMsgId", bytes_from_text(id));
    if (instance != NULL)
        remoting_out_put(&out, "bname", bytes_from_text(instance->broker_name));
    out.body = bytes_make(body.base, body.size_bytes);
    bool is_sent = remoting_peer_tell(peer, &out);
    mem_free(remoting->env->mem, body.base);
    return is_sent;
}

uint32_t remoting_checks_send(struct remoting *remoting, struct instance_id instance,
    uint64_t connection, struct bytes answer)
{
    struct remoting_peer *peer;
    struct reader in = { answer };
    struct transaction_check check;
    struct record_message message;
    struct arena arena;
    uint32_t count = 0;

    DL_SEARCH_SCALAR(remoting->peers, peer, id, connection);
    if (peer == NULL || !is_usable(peer, instance))
        return 0;
    arena_init(&arena, remoting->env->mem, ARENA_BYTES);
    while (transaction_check_decode(&in, &check) == STATUS_OK &&
           record_message_decode(check.message, &arena, &message) == STATUS_OK) {
        const struct view_topic *topic =
            cluster_view_topic_by_id(remoting->broker->view, check.id.topic);

        message.delivery_time_ms = 0; /* in a half message, this field times the first check */
        message.offset = check.id.number;
        if (topic != NULL && topic->instance.value == instance.value && may_publish(peer, topic)) {
            note_question(peer);
            if (!check_send(peer, topic, &check, &message))
                break;
            count++;
        }
        arena_reset(&arena);
    }
    arena_deinit(&arena);
    return count;
}

static void errand_step(struct errand *errand);

/* The shard may have more checks for the same entry, until it says that none is due. */
static void errand_on_fetched(struct ask_all *ask)
{
    struct errand *errand = CONTAINER_OF(ask, struct errand, ask);
    enum status status = ask_all_status(ask);

    if (status != STATUS_OK && status != STATUS_IN_USE && status != STATUS_NOT_FOUND &&
        status != TRANSACTION_ONLY_PARKED)
        errand->index = errand->count;
    else if (status != STATUS_OK ||
             remoting_checks_send(errand->checks->remoting, ask->request.instance,
                 errand->connection, ask->answers[0].bytes) == 0)
        errand->index++;
    errand_step(errand);
}

static bool errand_fetch(struct errand *errand, const struct transaction_group_due *due)
{
    struct remoting *remoting = errand->checks->remoting;
    const struct view_topic *topic = cluster_view_topic_by_id(remoting->broker->view, due->topic);
    struct writer out = writer_make(errand->request, sizeof(errand->request));

    if (topic == NULL || topic->instance.value != errand->audience->instance.value)
        return false;
    const struct remoting_peer *peer = choose(remoting, topic, due->member);
    if (peer == NULL)
        return false;
    errand->connection = peer->id;
    writer_u64_le(&out, topic->id.value);
    writer_u32_le(&out, TRANSACTION_CHECKS_MAX);
    writer_u64_le(&out, peer->id);
    writer_u64_le(&out, due->member.group);
    errand->ask.request.bytes = writer_slice(&out);
    errand->ask.until_ns = env_now_ns(remoting->env) + ASK_MS * MS;
    ask_all_submit(remoting->broker->asker, &errand->ask);
    return true;
}

static void errand_step(struct errand *errand)
{
    struct remoting *remoting = errand->checks->remoting;

    for (; errand->index < errand->count && !errand->checks->is_stopped; errand->index++) {
        if (errand_fetch(errand, &errand->dues[errand->index]))
            return;
    }
    errand->audience->shards[errand->ask.request.shard].has_errand = false;
    errand->audience->call_count--;
    mem_free(remoting->env->mem, errand);
    remoting_task_end(remoting);
}

static void errand_begin(const struct report *report, struct bytes dues)
{
    struct remoting *remoting = report->checks->remoting;
    struct errand *errand = (struct errand *)mem_alloc(remoting->env->mem, sizeof(*errand));
    struct reader in = { dues };

    while (errand->count < TRANSACTION_DUES_MAX &&
           transaction_group_due_decode(&in, &errand->dues[errand->count]) == STATUS_OK)
        errand->count++;
    errand->checks = report->checks;
    errand->audience = report->audience;
    errand->ask = (struct ask_all){ .request = { .instance = report->audience->instance,
                                        .shard = report->ask.request.shard,
                                        .verb = ASK_TRANSACTION_CHECK },
        .done = errand_on_fetched };
    errand->audience->shards[errand->ask.request.shard].has_errand = true;
    errand->audience->call_count++;
    remoting_task_begin(remoting);
    errand_step(errand);
}

/* ---- reports --------------------------------------------------------------------------------- */

static void report_on_done(struct ask_all *ask)
{
    struct report *report = CONTAINER_OF(ask, struct report, ask);
    struct remoting *remoting = report->checks->remoting;
    struct audience_shard *shard = &report->audience->shards[ask->request.shard];
    enum status status = ask_all_status(ask);

    shard->may_have_parked |= status == TRANSACTION_ONLY_PARKED;
    shard->is_open |= (status != STATUS_NOT_FOUND && status != TRANSACTION_ONLY_PARKED) ||
                      report->begun_ns < report->audience->grown_ns;
    if (--shard->report_count == 0) {
        shard->clear_ns = shard->is_open ? 0 : report->begun_ns;
        shard->is_empty = !shard->is_open && !shard->may_have_parked;
    }
    if (status == STATUS_OK && !shard->has_errand)
        errand_begin(report, ask->answers[0].bytes);
    report->audience->call_count--;
    mem_free(remoting->env->mem, report);
    remoting_task_end(remoting);
}

/* Reports the members from index `first` on, as many as fit into one request. */
static void report_send(
    struct remoting_checks *checks, struct audience *audience, uint32_t shard, uint32_t first)
{
    struct remoting *remoting = checks->remoting;
    uint32_t count = (uint32_t)u64_min(audience->now.count - first, TRANSACTION_MEMBERS_MAX);
    size_t size_bytes = (size_t)count * TRANSACTION_MEMBER_BYTES;
    struct report *report =
        (struct report *)mem_alloc(remoting->env->mem, sizeof(*report) + size_bytes);
    struct writer out = writer_make(report->request, size_bytes);

    for (uint32_t i = 0; i < count; i++)
        transaction_member_encode(&out, &audience->now.list[first + i]);
    report->checks = checks;
    report->audience = audience;
    report->begun_ns = env_now_ns(remoting->env);
    report->ask = (struct ask_all){ .request = { .instance = audience->instance,
                                        .shard = shard,
                                        .verb = ASK_TRANSACTION_MEMBERS,
                                        .bytes = writer_slice(&out) },
        .until_ns = report->begun_ns + ASK_MS * MS,
        .done = report_on_done };
    audience->shards[shard].report_count++;
    audience->call_count++;
    remoting_task_begin(remoting);
    ask_all_submit(remoting->broker->asker, &report->ask);
}

/* A shard that fell asleep before format 13 has left no figures, and has no classic messages. */
static bool sleeps_with_transactions(const struct view_shard *row)
{
    struct reader in = { row->row.gauges };
    struct sleep_gauges gauges;

    return BILL_TAKE(&in, BILL_GAUGES, gauges) == STATUS_OK &&
           gauges.half_count + gauges.parked_count > 0;
}

/* A shard with an open transaction stays awake for TRANSACTION_AWAKE_MS after its last use. So a
 * shard that falls asleep sooner after a clear answer has none for our groups. */
static bool may_sleep_on(
    const struct view_shard *row, struct audience_shard *shard, uint64_t now_ns)
{
    if (shard->clear_ns == 0 || now_ns - shard->clear_ns >= TRANSACTION_AWAKE_MS * MS)
        return !sleeps_with_transactions(row);
    shard->clear_ns = now_ns;
    return true;
}

static int member_compare(const void *left, const void *right)
{
    const struct transaction_member *a = (const struct transaction_member *)left;
    const struct transaction_member *b = (const struct transaction_member *)right;

    if (a->group != b->group)
        return a->group < b->group ? -1 : 1;
    return (a->client > b->client) - (a->client < b->client);
}

static bool has_new_group(const struct audience *audience)
{
    const struct members *before = &audience->before;

    for (uint32_t i = 0, k = 0; i < audience->now.count; i++) {
        while (k < before->count && before->list[k].group < audience->now.list[i].group)
            k++;
        if (k == before->count || before->list[k].group != audience->now.list[i].group)
            return true;
    }
    return false;
}

static void audience_tell(struct remoting_checks *checks, struct audience *audience)
{
    uint64_t now_ns = env_now_ns(checks->remoting->env);

    qsort(audience->now.list, audience->now.count, sizeof(audience->now.list[0]), member_compare);
    bool has_grown = has_new_group(audience);
    if (has_grown)
        audience->grown_ns = now_ns;
    for (uint32_t number = 0; number < audience->shard_count; number++) {
        const struct view_shard *row = cluster_view_shard_by_number(
            checks->remoting->broker->view, audience->instance, number);
        struct audience_shard *shard = &audience->shards[number];

        if (has_grown) {
            shard->clear_ns = 0;
            shard->is_empty = false;
        }
        if (row == NULL || shard->report_count > 0 ||
            (row->row.is_asleep && may_sleep_on(row, shard, now_ns)))
            continue;
        shard->is_open = shard->may_have_parked = false;
        for (uint32_t first = 0; first < audience->now.count; first += TRANSACTION_MEMBERS_MAX)
            report_send(checks, audience, number, first);
    }
}

bool remoting_checks_may_have_parked(
    const struct remoting_checks *checks, struct instance_id instance, uint32_t number)
{
    const struct view_shard *row =
        cluster_view_shard_by_number(checks->remoting->broker->view, instance, number);
    const struct audience *audience;

    HASH_FIND(hh, checks->audiences, &instance, sizeof(instance), audience);
    return !checks->is_stopped && audience != NULL && number < audience->shard_count &&
           row != NULL && !audience->shards[number].is_empty &&
           (!row->row.is_asleep || sleeps_with_transactions(row));
}

/* ---- a round --------------------------------------------------------------------------------- */

static void audience_add(
    struct remoting_checks *checks, struct instance_id id, struct transaction_member member)
{
    const struct view_instance *instance =
        cluster_view_instance(checks->remoting->broker->view, id);
    struct mem *mem = checks->remoting->env->mem;
    struct audience *audience;

    if (instance == NULL)
        return;
    HASH_FIND(hh, checks->audiences, &id, sizeof(id), audience);
    if (audience == NULL) {
        audience = (struct audience *)mem_alloc(mem, sizeof(*audience));
        audience->instance = id;
        HASH_ADD(hh, checks->audiences, instance, sizeof(audience->instance), audience);
    }
    audience->shard_count = (uint32_t)u64_min(instance->shard_count, SHARDS_PER_INSTANCE_MAX);
    struct members *members = &audience->now;
    if (members->count == members->capacity) {
        members->capacity = 2 * members->capacity + 4;
        members->list = (struct transaction_member *)mem_realloc(
            mem, members->list, members->capacity * sizeof(member));
    }
    members->list[members->count++] = member;
}

static void audience_drop(struct remoting_checks *checks, struct audience *audience)
{
    struct mem *mem = checks->remoting->env->mem;

    ASSERT(audience->call_count == 0);
    HASH_DELETE(hh, checks->audiences, audience);
    mem_free(mem, audience->now.list);
    mem_free(mem, audience->before.list);
    mem_free(mem, audience);
}

/* Only a connection with a contact can be a sender. The others are reported by their group. */
static void round_add(struct remoting_checks *checks, struct remoting_peer *peer)
{
    struct contact *contact = contact_find(peer);
    struct transaction_member member = { .client =
                                             contact == NULL || is_silent(peer) ? 0 : peer->id };

    if (contact != NULL)
        contact->is_open = true;
    for (uint32_t i = 0; (member.group = group_next(peer, &i)) != 0;) {
        audience_add(checks, peer->grant.instance, member);
        remoting_welcome_if_new(&checks->welcomes, peer, member.group);
    }
}

static void on_round(struct env_timer *timer)
{
    struct remoting_checks *checks = CONTAINER_OF(timer, struct remoting_checks, timer);
    struct broker *broker = checks->remoting->broker;
    struct audience *audience, *next_audience;
    struct contact *contact, *next_contact;

    env_timer_after_ms(broker->env, timer, transactions_period_ms(broker->config), on_round);
    if (broker->self->is_stopping || !broker_has_format(broker, FORMAT_CLASSIC))
        return;
    for (struct remoting_peer *peer = checks->remoting->peers; peer != NULL; peer = peer->next) {
        if (!peer->is_closing)
            round_add(checks, peer);
    }
    HASH_ITER(hh, checks->contacts, contact, next_contact)
    {
        if (contact->is_open)
            contact->is_open = false;
        else
            contact_drop(checks, contact);
    }
    HASH_ITER(hh, checks->audiences, audience, next_audience)
    {
        struct members spare = audience->before;

        if (audience->now.count > 0)
            audience_tell(checks, audience);
        audience->before = audience->now;
        audience->now = (struct members){ spare.list, 0, spare.capacity };
        if (audience->before.count == 0 && audience->call_count == 0)
            audience_drop(checks, audience);
    }
    remoting_welcome_step_all(&checks->welcomes);
}

/* ---- life ------------------------------------------------------------------------------------ */

bool remoting_checks_may_log(struct remoting_checks *checks)
{
    uint64_t now_ns = env_now_ns(checks->remoting->env);

    if (now_ns < checks->quiet_until_ns)
        return false;
    checks->quiet_until_ns = now_ns + LOG_MS * MS;
    return true;
}

struct remoting_checks *remoting_checks_create(struct remoting *remoting)
{
    struct remoting_checks *checks =
        (struct remoting_checks *)mem_alloc(remoting->env->mem, sizeof(*checks));

    checks->remoting = remoting;
    env_timer_after_ms(
        remoting->env, &checks->timer, transactions_period_ms(remoting->broker->config), on_round);
    return checks;
}

void remoting_checks_stop(struct remoting_checks *checks)
{
    checks->is_stopped = true;
    env_timer_stop(checks->remoting->env, &checks->timer);
}

void remoting_checks_destroy(struct remoting_checks *checks)
{
    remoting_welcome_drop_all(&checks->welcomes);
    while (checks->contacts != NULL)
        contact_drop(checks, checks->contacts);
    while (checks->audiences != NULL)
        audience_drop(checks, checks->audiences);
    mem_free(checks->remoting->env->mem, checks);
}
