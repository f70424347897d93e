/* See sim_clients.h. */
#include "compute/shard/tests/sim_clients.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#include "base/text.h"

#define PAUSE_US_MAX   3000
#define LATER_MS_MAX   3 * INVISIBLE_MS
#define CLOCK_SLACK_MS 50u

static void client_next(struct client *client);

struct clients *clients_create(struct env_sim_world *world, uint64_t seed)
{
    struct clients *clients = (struct clients *)calloc(1, sizeof(struct clients));

    clients->world = world;
    clients->body_bytes_max = 2000;
    prng_init(&clients->prng, seed ^ 0xC11E57);
    for (uint32_t i = 0; i < CLIENTS; i++) {
        clients->client[i].clients = clients;
        clients->client[i].number = i;
    }
    return clients;
}

void clients_destroy(struct clients *clients)
{
    free(clients);
}

/* A body repeats itself. So most of it is copied and compared at once, which a sanitizer checks as
 * one access, and not as one for each byte. */
#define BODY_PERIOD 64u

static uint8_t body_byte(uint32_t value, uint32_t i)
{
    return (uint8_t)((value * 31u + i * 7u) % BODY_PERIOD + 32u);
}

static void body_fill(uint8_t *body, uint32_t value, uint32_t size_bytes)
{
    for (uint32_t i = 0; i < size_bytes && i < BODY_PERIOD; i++)
        body[i] = body_byte(value, i);
    for (uint32_t done = BODY_PERIOD; done < size_bytes; done *= 2)
        memcpy(body + done, body, (size_t)u64_min(done, size_bytes - done));
}

static bool body_is_right(const uint8_t *body, uint32_t value, uint32_t size_bytes)
{
    for (uint32_t i = 0; i < size_bytes && i < BODY_PERIOD; i++)
        if (body[i] != body_byte(value, i))
            return false;
    return size_bytes <= BODY_PERIOD ||
           memcmp(body, body + BODY_PERIOD, size_bytes - BODY_PERIOD) == 0;
}

static void on_pause(struct env_timer *timer)
{
    client_next(CONTAINER_OF(timer, struct client, timer));
}

static void pause_client(struct client *client, uint64_t us)
{
    struct clients *clients = client->clients;

    client->is_busy = false;
    if (clients->env == NULL)
        return;
    env_timer_start(clients->env, &client->timer, env_now_ns(clients->env) + us * 1000u, on_pause);
}

static void client_done(struct client *client)
{
    pause_client(client,
        client->clients->extra_pause_us + prng_between(&client->clients->prng, 1, PAUSE_US_MAX));
}

/* ---- send ---------------------------------------------------------------------------- */

/* The first answer that names a value's offset binds both for ever. */
static void name_value(struct clients *clients, uint32_t value, uint32_t queue, uint64_t offset)
{
    struct client_value *known = &clients->values[value];

    cr_assert_lt(queue, CLIENT_QUEUES);
    cr_assert_lt(offset, CLIENT_VALUES);
    uint64_t *by_offset = &clients->named_by_offset[queue][offset];
    cr_assert(*by_offset == 0 || *by_offset == 1 + value, "queue %u offset %llu names two values",
        queue, (unsigned long long)offset);
    cr_assert(
        !known->is_named || (known->queue == queue && known->offset == offset), "a value moved");
    *by_offset = 1 + value;
    known->is_named = true;
    known->queue = queue;
    known->offset = offset;
}

static void on_sent(struct shard_op *head)
{
    const struct shard_send *op = (const struct shard_send *)head;
    struct client *client = CONTAINER_OF(head, struct client, send.head);
    struct clients *clients = client->clients;

    if (head->status == STATUS_OK) {
        clients->sends_ok++;
        clients->last_ok_ns = env_sim_now_ns(clients->world);
        clients->values[client->value].is_ok = true;
        name_value(clients, client->value, op->queue, op->first_offset);
    } else if (status_class(head->status) == STATUS_CLASS_UNCERTAIN) {
        clients->sends_uncertain++;
    } else {
        clients->sends_refused++;
        clients->sends_full += head->status == STATUS_FULL ? 1 : 0;
    }
    mem_free(clients->env->mem, client->body);
    client->body = NULL;
    client_done(client);
}

static void client_send(struct client *client)
{
    struct clients *clients = client->clients;
    uint32_t value = clients->value_count++;
    uint32_t size_bytes = (uint32_t)prng_below(&clients->prng, clients->body_bytes_max);

    if (prng_chance(&clients->prng, 5))
        size_bytes *= 100;
    clients->values[value].size_bytes = size_bytes;
    client->value = value;
    client->body = (uint8_t *)mem_alloc(clients->env->mem, size_bytes);
    body_fill(client->body, value, size_bytes);
    (void)text_format(client->id, sizeof(client->id), "%u", value);
    client->message = (struct record_message){ .message_id = bytes_from_text(client->id),
        .body = bytes_make(client->body, size_bytes),
        .message_type = 1 };
    client->send = (struct shard_send){ .topic = { CLIENT_TOPIC },
        .queue = (uint32_t)prng_below(&clients->prng, CLIENT_QUEUES),
        .messages = &client->message,
        .message_count = 1,
        .head.done = on_sent };
    shard_send_submit(clients->shard, &client->send);
}

/* ---- receive ------------------------------------------------------------------------- */

static void check_message(struct client *client, const struct record_message *message)
{
    struct clients *clients = client->clients;
    uint64_t value, now_ns = env_sim_now_ns(clients->world);

    cr_assert_eq(text_parse_u64(message->message_id, &value), STATUS_OK);
    cr_assert_lt(value, clients->value_count, "a phantom");
    struct client_value *known = &clients->values[value];
    name_value(clients, (uint32_t)value, message->queue, message->offset);
    cr_assert_eq(message->body.size_bytes, known->size_bytes);
    bool is_equal = body_is_right(message->body.base, (uint32_t)value, known->size_bytes);
    cr_assert(is_equal, "value %llu has other bytes", (unsigned long long)value);
    cr_assert(!known->is_acked || known->acked_ns > client->submitted_ns,
        "value %llu was acknowledged", (unsigned long long)value);
    cr_assert(known->hidden_until_ns <= now_ns, "value %llu came %llu ms early",
        (unsigned long long)value,
        (unsigned long long)(known->hidden_until_ns - now_ns) / 1000000u);
    cr_assert_gt(message->attempt, known->attempt, "attempts grow");
    clients->redelivered += known->attempt > 0 ? 1 : 0;
    known->attempt = message->attempt;
    /* From the submit on: the record was written then, or later. */
    known->hidden_until_ns = client->submitted_ns + (INVISIBLE_MS - CLOCK_SLACK_MS) * 1000000ull;
    if (client->is_cancelled) /* given back in the meantime */
        known->hidden_until_ns = 0;
    clients->received++;
    client->has_held = true;
    client->held_value = (uint32_t)value;
    client->held_attempt = message->attempt;
}

static void on_interest(struct shard_interest *interest)
{
    client_next(CONTAINER_OF(interest, struct client, interest));
}

static void on_received(struct shard_op *head)
{
    const struct shard_receive *op = (const struct shard_receive *)head;
    struct client *client = CONTAINER_OF(head, struct client, receive.head);
    struct clients *clients = client->clients;

    if (head->status == STATUS_OK) {
        clients->last_ok_ns = env_sim_now_ns(clients->world);
        for (uint32_t i = 0; i < op->message_count; i++)
            check_message(client, &op->messages[i]);
    } else if (head->status == STATUS_NOT_FOUND && prng_chance(&clients->prng, 500)) {
        clients->empty++;
        client->is_busy = false;
        client->interest = (struct shard_interest){
            .group = { CLIENT_GROUP }, .topic = { CLIENT_TOPIC }, .ready = on_interest
        };
        shard_interest_add(clients->shard, &client->interest);
        return;
    } else if (head->status == STATUS_NOT_FOUND) {
        clients->empty++;
    } else {
        cr_assert_neq(head->status, STATUS_CORRUPT);
    }
    client_done(client);
}

static void client_receive(struct client *client)
{
    struct clients *clients = client->clients;

    client->receive = (struct shard_receive){ .group = { CLIENT_GROUP },
        .topic = { CLIENT_TOPIC },
        .queue_count = CLIENT_QUEUES,
        .queue_step = 1,
        .message_max = 1 + (uint32_t)prng_below(&clients->prng, 4),
        .invisible_ms = INVISIBLE_MS,
        .head.done = on_received };
    client->is_cancelled = prng_chance(&clients->prng, 20);
    shard_receive_submit(clients->shard, &client->receive);
    if (client->is_cancelled)
        shard_receive_cancel(&client->receive);
}

/* ---- ack, invisible ------------------------------------------------------------------ */

static void on_acked(struct shard_op *head)
{
    struct client *client = CONTAINER_OF(head, struct client, ack.head);
    struct clients *clients = client->clients;
    struct client_value *known = &clients->values[client->value];

    client->is_acking = false;
    if (head->status == STATUS_OK) {
        clients->acks_ok++;
        clients->last_ok_ns = env_sim_now_ns(clients->world);
        if (!known->is_acked)
            known->acked_ns = clients->last_ok_ns;
        known->is_acked = true;
    } else if (status_class(head->status) == STATUS_CLASS_UNCERTAIN) {
        known->is_ack_uncertain = true;
    } else {
        cr_assert_neq(head->status, STATUS_NOT_FOUND, "it was delivered");
    }
    client_done(client);
}

static void client_ack(struct client *client)
{
    struct clients *clients = client->clients;
    const struct client_value *known = &clients->values[client->held_value];

    client->value = client->held_value;
    client->has_held = false;
    client->is_acking = true;
    client->ack = (struct shard_ack){ .group = { CLIENT_GROUP },
        .topic = { CLIENT_TOPIC },
        .queue = known->queue,
        .offset = known->offset,
        .attempt = client->held_attempt,
        .head.done = on_acked };
    shard_ack_submit(clients->shard, &client->ack);
}

static void on_invisible(struct shard_op *head)
{
    const struct shard_invisible *op = (const struct shard_invisible *)head;
    struct client *client = CONTAINER_OF(head, struct client, invisible.head);
    struct client_value *known = &client->clients->values[client->value];

    if (head->status != STATUS_OK && status_class(head->status) != STATUS_CLASS_UNCERTAIN)
        cr_assert_neq(head->status, STATUS_NOT_FOUND);
    /* Answered: so it holds, whoever owns the shard then. It may have come again already. */
    if (head->status == STATUS_OK && known->attempt == op->attempt &&
        op->invisible_ms > CLOCK_SLACK_MS)
        known->hidden_until_ns =
            client->submitted_ns + (op->invisible_ms - CLOCK_SLACK_MS) * 1000000ull;
    client_done(client);
}

/* At once, or later than it would: from the submit on it may come again. */
static void client_give_back(struct client *client)
{
    struct clients *clients = client->clients;
    struct client_value *known = &clients->values[client->held_value];

    client->value = client->held_value;
    client->has_held = false;
    known->hidden_until_ns = 0;
    client->invisible = (struct shard_invisible){ .group = { CLIENT_GROUP },
        .topic = { CLIENT_TOPIC },
        .queue = known->queue,
        .offset = known->offset,
        .attempt = client->held_attempt,
        .invisible_ms =
            prng_chance(&clients->prng, 500) ? 0 : prng_between(&clients->prng, 1, LATER_MS_MAX),
        .head.done = on_invisible };
    shard_invisible_submit(clients->shard, &client->invisible);
}

/* ---- life ---------------------------------------------------------------------------- */

static void client_next(struct client *client)
{
    struct clients *clients = client->clients;
    uint64_t draw = prng_below(&clients->prng, 100);

    cr_assert(!client->is_busy);
    client->is_busy = true;
    client->submitted_ns = env_sim_now_ns(clients->world);
    if (clients->shard == NULL || !shard_is_serving(clients->shard)) {
        pause_client(client, 5000);
        return;
    }
    if (client->has_held && draw < 70)
        client_ack(client);
    else if (client->has_held && draw < 80)
        client_give_back(client);
    else if (draw < 45 && !clients->only_drain && clients->value_count < CLIENT_VALUES)
        client_send(client);
    else
        client_receive(client);
}

void clients_start(struct clients *clients, struct env *env, struct shard *shard)
{
    clients->env = env;
    clients->shard = shard;
    for (uint32_t i = 0; i < CLIENTS; i++) {
        struct client *client = &clients->client[i];

        memset(&client->timer, 0, sizeof(client->timer));
        pause_client(client, prng_between(&clients->prng, 1, PAUSE_US_MAX));
    }
}

void clients_stop(struct clients *clients)
{
    clients->env = NULL;
    clients->shard = NULL;
    for (uint32_t i = 0; i < CLIENTS; i++) {
        if (clients->client[i].is_acking)
            clients->values[clients->client[i].value].is_ack_uncertain = true;
        clients->client[i].is_acking = false;
        clients->client[i].is_busy = false;
        clients->client[i].has_held = false;
        clients->client[i].body = NULL;
    }
}

bool clients_are_drained(const struct clients *clients)
{
    for (uint32_t i = 0; i < clients->value_count; i++) {
        const struct client_value *value = &clients->values[i];

        if (value->is_ok && !value->is_acked && !value->is_ack_uncertain)
            return false;
    }
    return true;
}

void clients_check_all_acked(const struct clients *clients)
{
    for (uint32_t i = 0; i < clients->value_count; i++) {
        const struct client_value *value = &clients->values[i];

        cr_assert(!value->is_ok || value->attempt > 0 || value->is_ack_uncertain,
            "value %u was acknowledged to its producer and never came (queue %u offset %llu)", i,
            value->queue, (unsigned long long)value->offset);
        cr_assert(!value->is_ok || value->is_acked || value->is_ack_uncertain,
            "value %u is not drained", i);
    }
}
