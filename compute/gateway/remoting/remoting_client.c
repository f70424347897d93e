/* See remoting_client.h and remoting_client_private.h. */
#include "compute/gateway/remoting/remoting_client_private.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "base/list.h"
#include "compute/broker/clients/classic_roster.h"

#define NS_PER_MS          UINT64_C(1000000)
#define BUCKET_COUNT       2048u
#define NOTIFY_IDS_CHANGED 40

static_assert(REMOTING_ADDRESS_BYTES <= MEMBER_ADDRESS_BYTES_MAX + 1, "a seat has the address");

struct remoting_clients {
    struct remoting *remoting; /* borrowed */
    struct classic_groups *groups;
    uint64_t heartbeat_count;
    struct sharing counts, memory_bytes;
    struct remoting_client *buckets[BUCKET_COUNT]; /* by instance and id */
};

static struct remoting_clients *clients_of(const struct remoting_client *client)
{
    return client->peer->remoting->clients;
}

static struct remoting_client **bucket_of(
    struct remoting_clients *clients, struct instance_id instance, struct bytes id)
{
    uint64_t seed;

    memcpy(&seed, clients->remoting->broker->self->uuid.bytes, sizeof(seed));
    return &clients->buckets[checksum_xxh3_seeded(id, seed + instance.value) % BUCKET_COUNT];
}

/* ---- limits ---------------------------------------------------------------------------------- */

/* Accounts for a change of the client's memory use. Returns false if the limit forbids it. */
static bool resize(const struct remoting_client *client, size_t old_bytes, size_t new_bytes)
{
    struct remoting_clients *clients = clients_of(client);
    struct sharing *memory = &clients->memory_bytes;

    if (new_bytes > old_bytes &&
        !sharing_admits(clients->remoting->broker->view,
            sharing_use(memory, client->instance, REMOTING_CLIENT_BYTES_MAX),
            new_bytes - old_bytes))
        return false;
    sharing_remove(memory, client->instance, old_bytes);
    sharing_add(memory, client->instance, new_bytes);
    return true;
}

/* ---- seats ----------------------------------------------------------------------------------- */

struct remoting_seat *remoting_client_find_seat(
    const struct remoting_peer *peer, struct group_id group)
{
    struct remoting_seat *seat = peer == NULL || peer->client == NULL ? NULL : peer->client->seats;

    while (seat != NULL && seat->base.group.value != group.value)
        seat = seat->next;
    return seat;
}

static void destroy_seat(struct remoting_seat *seat, bool is_leaving)
{
    struct remoting_client *client = seat->client;
    struct remoting_clients *clients = clients_of(client);
    struct mem *mem = clients->remoting->env->mem;

    if (is_leaving)
        classic_groups_leave(clients->groups, &seat->base, false, NULL, NULL);
    classic_groups_remove(clients->groups, &seat->base);
    DL_DELETE(client->seats, seat);
    (void)resize(client, sizeof(*seat) + seat->memory_bytes, 0);
    mem_free(mem, seat->memory);
    mem_free(mem, seat);
}

static struct remoting_seat *create_seat(struct remoting_client *client, struct group_id group)
{
    struct remoting_clients *clients = clients_of(client);
    struct remoting_seat *seat =
        (struct remoting_seat *)mem_alloc(clients->remoting->env->mem, sizeof(*seat));

    seat->client = client;
    seat->base = (struct classic_seat){ .instance = client->instance,
        .group = group,
        .client = client->id,
        .address = bytes_from_text(client->peer->address) };
    DL_APPEND(client->seats, seat);
    classic_groups_add(clients->groups, &seat->base);
    return seat;
}

/* Returns true if a topic of both lists has another expression in each. */
static bool has_other_filter(struct bytes before, struct bytes after)
{
    struct reader in = { before };
    struct member_subscription old, now;

    if (bytes_equal(before, after))
        return false;
    while (member_subscription_next(&in, &old) == STATUS_OK) {
        if (member_subscription_find(after, old.topic, &now, NULL) &&
            (old.is_sql != now.is_sql || !bytes_equal(old.expression, now.expression)))
            return true;
    }
    return false;
}

struct remoting_seat *remoting_client_seat(struct remoting_client *client, uint64_t heartbeat,
    struct group_id group, const struct remoting_heartbeat_consumer *consumer, bool *has_new_filter)
{
    struct env *env = client->peer->remoting->env;
    struct remoting_seat *seat = remoting_client_find_seat(client->peer, group);
    size_t versions_bytes = consumer->version_count * sizeof(int64_t);
    size_t size_bytes =
        versions_bytes + consumer->group.size_bytes + consumer->description.size_bytes;

    if (seat != NULL && seat->heartbeat > heartbeat)
        return seat;
    if (!resize(client, seat == NULL ? 0 : sizeof(*seat) + seat->memory_bytes,
            sizeof(*seat) + size_bytes))
        return NULL;
    if (seat == NULL)
        seat = create_seat(client, group);
    struct bytes before = seat->description.subscriptions;
    int64_t *memory = (int64_t *)mem_alloc(env->mem, size_bytes);
    struct writer out = writer_make(memory, size_bytes);
    writer_copy(&out, consumer->versions, versions_bytes);
    writer_bytes(&out, consumer->group);
    seat->name = bytes_after(writer_slice(&out), versions_bytes);
    writer_bytes(&out, consumer->description);
    seat->encoded = bytes_after(writer_slice(&out), versions_bytes + seat->name.size_bytes);
    enum status status = member_description_decode(seat->encoded, &seat->description);
    ASSERT(status == STATUS_OK); /* this node has encoded it */
    *has_new_filter |= has_other_filter(before, seat->description.subscriptions);
    mem_free(env->mem, seat->memory);
    seat->memory = memory;
    seat->memory_bytes = size_bytes;
    seat->heartbeat = heartbeat;
    seat->base.heard_ns = env_now_ns(env);
    return seat;
}

void remoting_client_leave_unnamed(struct remoting_client *client)
{
    uint64_t now_ns = env_now_ns(client->peer->remoting->env);

    for (struct remoting_seat *seat = client->seats, *next; seat != NULL; seat = next) {
        next = seat->next;
        if (seat->heartbeat != client->heartbeat &&
            now_ns - seat->base.heard_ns >= REMOTING_CLIENT_REORDER_MS * NS_PER_MS)
            destroy_seat(seat, true);
    }
}

void remoting_client_drop_consumer(struct remoting_client *client, struct bytes group_name)
{
    client->first_heartbeat = clients_of(client)->heartbeat_count + 1;
    for (struct remoting_seat *seat = client->seats, *next; seat != NULL; seat = next) {
        next = seat->next;
        if (bytes_equal(seat->name, group_name))
            destroy_seat(seat, false);
    }
}

/* A broadcasting member consumes all queues, whoever else is in its group. */
static void on_change(struct classic_seat *base)
{
    const struct remoting_seat *seat = CONTAINER_OF(base, struct remoting_seat, base);
    struct remoting_out request;

    if (seat->description.is_broadcast)
        return;
    remoting_out_init(&request, NOTIFY_IDS_CHANGED);
    remoting_out_put(&request, "consumerGroup", seat->name);
    (void)remoting_peer_tell(seat->client->peer, &request); /* clients also ask every 20 s */
}

/* A client repeats an ended pull at once, through the connection that it uses now. */
static void on_probe(struct classic_seat *base)
{
    remoting_op_hurry_all(CONTAINER_OF(base, struct remoting_seat, base)->client->peer);
}

/* ---- clients --------------------------------------------------------------------------------- */

static bool set_producers(struct remoting_client *client, const struct bytes *names, uint32_t count)
{
    struct mem *mem = client->peer->remoting->env->mem;
    size_t size_bytes = count * sizeof(*names);

    for (uint32_t i = 0; i < count; i++)
        size_bytes += names[i].size_bytes;
    if (!resize(client, client->producer_bytes, size_bytes))
        return false;
    mem_free(mem, client->producers);
    client->producers = count == 0 ? NULL : (struct bytes *)mem_alloc(mem, size_bytes);
    client->producer_count = count;
    client->producer_bytes = size_bytes;
    size_t at = count * sizeof(*names);
    for (uint32_t i = 0; i < count; i++) {
        uint8_t *text = (uint8_t *)client->producers + at;

        memcpy(text, names[i].base, names[i].size_bytes);
        client->producers[i] = bytes_make(text, names[i].size_bytes);
        at += names[i].size_bytes;
    }
    return true;
}

void remoting_client_drop_producer(struct remoting_client *client, struct bytes group_name)
{
    uint32_t kept_count = 0;

    for (uint32_t i = 0; i < client->producer_count; i++) {
        if (!bytes_equal(client->producers[i], group_name))
            client->producers[kept_count++] = client->producers[i];
    }
    client->producer_count = kept_count;
}

void remoting_client_on_close(struct remoting_peer *peer, bool is_by_client)
{
    struct remoting_client *client = peer->client;
    struct remoting_clients *clients = peer->remoting->clients;

    if (client == NULL)
        return;
    for (struct remoting_seat *seat = client->seats, *next; seat != NULL; seat = next) {
        next = seat->next;
        destroy_seat(seat, is_by_client);
    }
    (void)set_producers(client, NULL, 0);
    struct remoting_client **bucket = bucket_of(clients, client->instance, client->id);
    DL_DELETE(*bucket, client);
    sharing_remove(&clients->counts, client->instance, 1);
    mem_free(peer->remoting->env->mem, client);
    peer->client = NULL;
}

static struct remoting_client *create_client(struct remoting_op *op, struct bytes id)
{
    struct remoting_clients *clients = op->remoting->clients;
    struct instance_id instance = op->base.grant.instance;
    uint64_t limit = op->base.broker->config->client_limit;
    char why[TENANT_TEXT_BYTES];

    const struct fair_use use = sharing_use(&clients->counts, instance, limit);
    if (!sharing_admits(op->base.broker->view, use, 1)) {
        tenant_explain(&op->base, CEILING_CLIENTS, "client-limit", use, why);
        remoting_op_refuse(op, REMOTING_SYSTEM_BUSY, "too many clients on this node: %s", why);
        return NULL;
    }
    struct remoting_client *client =
        (struct remoting_client *)mem_alloc(op->remoting->env->mem, sizeof(*client));
    ASSERT(id.size_bytes <= sizeof(client->id_text));
    memcpy(client->id_text, id.base, id.size_bytes);
    client->id = bytes_make(client->id_text, id.size_bytes);
    client->instance = instance;
    client->peer = op->peer;
    client->first_heartbeat = clients->heartbeat_count + 1;
    sharing_add(&clients->counts, instance, 1);
    return op->peer->client = client;
}

struct remoting_client *remoting_client_hear(
    struct remoting_op *op, const struct remoting_heartbeat *heartbeat)
{
    struct remoting_clients *clients = op->remoting->clients;
    struct instance_id instance = op->base.grant.instance;
    struct remoting_client **bucket = bucket_of(clients, instance, heartbeat->client);
    struct remoting_client *client = op->peer->client;

    if (client != NULL && client->instance.value == instance.value &&
        bytes_equal(client->id, heartbeat->client)) {
        DL_DELETE(*bucket, client);
    } else {
        remoting_client_on_close(op->peer, true);
        client = create_client(op, heartbeat->client);
        if (client == NULL)
            return NULL;
    }
    DL_PREPEND(*bucket, client);
    client->heartbeat = ++clients->heartbeat_count;
    if (set_producers(client, heartbeat->producers, heartbeat->producer_count))
        return client;
    remoting_op_refuse(
        op, REMOTING_SYSTEM_BUSY, "this node has no more memory for clients' groups");
    return NULL;
}

bool remoting_client_has_consumer(const struct remoting_peer *peer)
{
    return peer->client != NULL && peer->client->seats != NULL;
}

struct bytes remoting_client_id(const struct remoting_peer *peer)
{
    return peer->client == NULL ? BYTES_NONE : peer->client->id;
}

struct remoting_peer *remoting_client_find(
    struct remoting *remoting, struct instance_id instance, struct bytes client_id)
{
    for (struct remoting_client *client = *bucket_of(remoting->clients, instance, client_id);
        client != NULL; client = client->next) {
        if (client->instance.value == instance.value && bytes_equal(client->id, client_id) &&
            !client->peer->is_closing)
            return client->peer;
    }
    return NULL;
}

struct bytes remoting_client_producer_group(const struct remoting_peer *peer, uint32_t index)
{
    const struct remoting_client *client = peer->client;

    return client != NULL && index < client->producer_count ? client->producers[index] : BYTES_NONE;
}

/* ---- consumers ------------------------------------------------------------------------------- */

/* `versions` may be NULL. */
static struct remoting_consumer consumer_of(
    const struct member_description *description, const int64_t *versions, struct bytes topic_name)
{
    struct remoting_consumer consumer = { .is_broadcast = description->is_broadcast,
        .is_push = description->type != MEMBER_PULLS,
        .start = description->start == MEMBER_START_FIRST       ? REMOTING_START_FIRST
                 : description->start == MEMBER_START_TIMESTAMP ? REMOTING_START_TIMESTAMP
                                                                : REMOTING_START_LAST };
    struct member_subscription subscription;
    uint32_t index;

    if (!member_subscription_find(description->subscriptions, topic_name, &subscription, &index))
        return consumer;
    consumer.has_subscription = true;
    consumer.is_sql = subscription.is_sql;
    consumer.expression = subscription.expression;
    consumer.version = versions == NULL ? 0 : versions[index];
    return consumer;
}

bool remoting_client_consumer(const struct remoting_peer *peer, struct group_id group,
    struct bytes topic_name, struct remoting_consumer *out)
{
    struct remoting_seat *seat = remoting_client_find_seat(peer, group);

    if (seat == NULL)
        return false;
    seat->base.is_active = true;
    *out = consumer_of(&seat->description, seat->memory, topic_name);
    return true;
}

struct question {
    struct bytes topic_name;
    void (*next)(struct remoting_op *op, const struct remoting_consumer *consumer);
};

static void on_group_known(
    struct request *request, const struct member_roster *roster, void *context)
{
    const struct question *question = (const struct question *)context;

    if (roster->count == 0) {
        question->next(remoting_op_of(request), NULL);
        return;
    }
    const struct remoting_consumer consumer =
        consumer_of(&roster->members[0].description, NULL, question->topic_name);
    question->next(remoting_op_of(request), &consumer);
}

void remoting_client_ask_group(struct remoting_op *op, struct group_id group,
    struct bytes topic_name,
    void (*next)(struct remoting_op *op, const struct remoting_consumer *consumer))
{
    struct question *question = (struct question *)request_alloc(&op->base, sizeof(*question));

    if (question == NULL)
        return;
    *question = (struct question){ topic_name, next };
    classic_roster_query(&op->base,
        &(struct member_query){ group, MEMBER_DETAIL_TOPIC, topic_name }, on_group_known, question);
}

/* ---- the gateway's part ---------------------------------------------------------------------- */

static void on_task_begin(void *context)
{
    remoting_task_begin((struct remoting *)context);
}

static void on_task_end(void *context)
{
    remoting_task_end((struct remoting *)context);
}

struct remoting_clients *remoting_clients_create(struct remoting *remoting)
{
    struct remoting_clients *clients =
        (struct remoting_clients *)mem_alloc(remoting->env->mem, sizeof(*clients));

    clients->remoting = remoting;
    clients->groups =
        classic_groups_create(remoting->broker, &(struct classic_groups_hooks){ on_change, on_probe,
                                                    on_task_begin, on_task_end, remoting });
    return clients;
}

uint64_t remoting_clients_count(const struct remoting_clients *clients)
{
    return clients->counts.total;
}

void remoting_clients_stop(struct remoting_clients *clients)
{
    classic_groups_stop(clients->groups);
}

void remoting_clients_destroy(struct remoting_clients *clients)
{
    ASSERT(clients->counts.total == 0);
    ASSERT(clients->memory_bytes.total == 0);
    classic_groups_destroy(clients->groups);
    mem_free(clients->remoting->env->mem, clients);
}
