/* See sim_classic_producer.h. */
#include "cluster-tests/sim/scenarios/classic/sim_classic_producer.h"

#include <inttypes.h>

#include "base/assert.h"
#include "base/text.h"
#include "base/writer.h"

#define ATTEMPTS      3u
#define BATCH_MAX     5u
#define BODY_BYTES    400u
#define PAUSE_MS_MAX  300u
#define HEARTBEAT_MS  5000u
#define ID_BYTES      40u
#define CHECK_REQUEST 39
#define BURST_SENDS   3u
#define BURST_MS      20000u /* no node may drop a one-way send this soon */

struct message {
    char id[ID_BYTES], properties[128];
    uint8_t space[BODY_BYTES];
    struct bytes body;
};

static struct sim_classic_producer *producer_of(struct sim_classic_link *link)
{
    return CONTAINER_OF(link, struct sim_classic_producer, link);
}

static const char *group_of(const struct sim_classic_producer *producer)
{
    return producer->group == 0 ? "shop" : "bank";
}

static const char *id_of(
    const struct sim_classic_producer *producer, uint32_t index, char out[ID_BYTES])
{
    (void)text_format(out, ID_BYTES, SIM_ID_FORMAT, producer->link.number,
        (unsigned long long)producer->serial + index);
    return out;
}

/* ---- transactions ---------------------------------------------------------------------------- */

static void end_transaction(struct sim_classic_link *link, const struct sim_classic_entry *entry,
    const char *id, uint64_t physical, uint64_t table_offset)
{
    const struct sim_classic_number first = sim_classic_link_text(physical);
    const struct sim_classic_number second = sim_classic_link_text(table_offset);
    const char *decision = entry->state == SIM_CLASSIC_STORED ? "8" : "12";
    const struct classic_request request = { .code = 37,
        .fields = { "commitLogOffset", first.text, "commitOrRollback",
            entry->state == SIM_CLASSIC_SENDING ? "0" : decision, "msgId", id, "producerGroup",
            group_of(producer_of(link)), "tranStateTableOffset", second.text } };

    sim_classic_link_call(link, request, (struct sim_classic_call){ 0 });
}

/* The producers of a group share their decisions, as through a database. */
static void on_request(struct sim_classic_link *link, const struct classic_answer *request)
{
    struct reader in = { request->body };
    struct sim_classic_message message;
    char id[256];

    if (request->code != CHECK_REQUEST || !sim_classic_ledger_read(link->ledger, &in, &message))
        return;
    if (message.entry->producer_group != producer_of(link)->group)
        sim_classic_ledger_fail(
            link->ledger, "value %" PRIu64 " is checked in another producer group", message.value);
    link->ledger->deeds[SIM_CLASSIC_CHECKS]++;
    end_transaction(link, message.entry, classic_field(request, "msgId", id),
        sim_classic_link_field(link, request, "commitLogOffset"),
        sim_classic_link_field(link, request, "tranStateTableOffset"));
}

/* A transaction whose send has failed is rolled back. Half of the others wait for a check. */
static void decide(struct sim_classic_producer *producer, const struct classic_answer *answer)
{
    struct sim_classic_link *link = &producer->link;
    struct sim_classic_entry *entry = &link->ledger->entries[producer->first_value];
    char text[256], id[ID_BYTES];
    uint8_t place[16];
    uint64_t physical = 0;

    entry->state = answer->code == 0 && prng_chance(&link->prng, 750) ? SIM_CLASSIC_STORED
                                                                      : SIM_CLASSIC_REFUSED;
    if (answer->code != 0 || prng_chance(&link->prng, 500))
        return;
    if (text_parse_hex(bytes_from_text(classic_field(answer, "msgId", text)), place,
            sizeof(place)) != STATUS_OK) {
        sim_classic_ledger_fail(link->ledger, "a send was answered with the id \"%s\"", text);
        return;
    }
    for (size_t i = sizeof(place) - sizeof(physical); i < sizeof(place); i++)
        physical = physical << 8 | place[i];
    end_transaction(link, entry, id_of(producer, 0, id), physical,
        sim_classic_link_field(link, answer, "queueOffset"));
}

/* ---- one-way sends --------------------------------------------------------------------------- */

static void prove_bursts(struct sim_classic_producer *producer, uint64_t offset)
{
    struct sim_classic_ledger *ledger = producer->link.ledger;

    producer->is_accepted = true;
    for (uint32_t i = 0; i < SIM_CLASSIC_BURSTS; i++) {
        struct sim_classic_burst *burst = &producer->bursts[i];
        struct sim_classic_entry *entries = &ledger->entries[burst->first_value];

        if (burst->is_proven || sim_world_now_ms(ledger->world) >= burst->until_ms ||
            entries[0].queue != producer->queue)
            continue;
        burst->is_proven = true;
        burst->end_offset = offset;
        for (uint32_t k = 0; k < BURST_SENDS; k++)
            entries[k].state = SIM_CLASSIC_STORED;
    }
}

/* The consumers fill in the offsets. */
static void check_order(struct sim_classic_ledger *ledger, const struct sim_classic_burst *burst)
{
    uint64_t end_offset = burst->is_proven ? burst->end_offset : UINT64_MAX;

    for (uint32_t i = BURST_SENDS; burst->first_value != 0 && i-- > 0;) {
        uint64_t value = burst->first_value + i, offset = ledger->entries[value].offset;

        if (offset == HISTORY_NO_OFFSET)
            continue;
        if (offset >= end_offset)
            sim_classic_ledger_fail(ledger, "the one-way value %" PRIu64 " was overtaken", value);
        end_offset = offset;
    }
}

static void on_close(struct sim_classic_link *link)
{
    struct sim_classic_producer *producer = producer_of(link);

    producer->is_accepted = false;
    for (uint32_t i = 0; i < SIM_CLASSIC_BURSTS; i++)
        producer->bursts[i].until_ms = 0;
}

/* ---- answers --------------------------------------------------------------------------------- */

static void note_outcome(struct sim_classic_producer *producer, const struct classic_answer *answer)
{
    struct sim_classic_link *link = &producer->link;
    bool is_uncertain = answer->code == SIM_CLASSIC_NO_ANSWER || answer->code == 1;

    for (uint32_t i = 0; i < producer->message_count; i++) {
        struct sim_classic_entry *entry = &link->ledger->entries[producer->first_value + i];

        if (answer->code != 0) {
            entry->state = is_uncertain ? SIM_CLASSIC_UNCERTAIN : SIM_CLASSIC_REFUSED;
            continue;
        }
        entry->state = SIM_CLASSIC_STORED;
        sim_classic_ledger_place(link->ledger, producer->first_value + i,
            (uint32_t)sim_classic_link_field(link, answer, "queueId"),
            sim_classic_link_field(link, answer, "queueOffset") + i);
    }
    if (answer->code == 0)
        prove_bursts(producer, sim_classic_link_field(link, answer, "queueOffset"));
}

/* To the history, a committed transaction is a send that may take effect at any later time. */
static void write_history(const struct sim_classic_producer *producer, int code)
{
    const struct sim_classic_ledger *ledger = producer->link.ledger;
    struct history *history = &ledger->clients->history;
    uint32_t topic = history_name(history, bytes_from_text(ledger->topic));

    for (uint32_t i = 0; i < producer->message_count; i++) {
        const struct sim_classic_entry *entry = &ledger->entries[producer->first_value + i];
        struct history_event *event = history_add(history, HISTORY_SEND);

        event->outcome = entry->state == SIM_CLASSIC_REFUSED ? HISTORY_FAIL : HISTORY_INFO;
        if (entry->state == SIM_CLASSIC_STORED && !entry->is_half) {
            event->outcome = HISTORY_OK;
            event->queue = entry->queue;
            event->offset = entry->offset;
        }
        event->process = producer->link.number;
        event->topic = topic;
        event->code = code < 0 ? 0 : (uint32_t)code;
        event->invoked_us = producer->invoked_us;
        event->completed_us = sim_client_now_us(ledger->clients);
        event->value = producer->first_value + i;
        event->hash = entry->hash;
    }
}

static void on_sent(struct sim_classic_link *link, UNUSED const struct sim_classic_call *call,
    const struct classic_answer *answer)
{
    struct sim_classic_producer *producer = producer_of(link);
    int code = answer->code;

    if (producer->kind == SIM_CLASSIC_TRANSACTION)
        decide(producer, answer);
    else
        note_outcome(producer, answer);
    write_history(producer, code);
    link->ledger->deeds[SIM_CLASSIC_SENDS] += code == 0;
    producer->is_busy = false;
    producer->attempts_left--;
    if (code == 0 && producer->kind == SIM_CLASSIC_TWICE) {
        producer->kind = SIM_CLASSIC_SINGLE;
        producer->attempts_left = ATTEMPTS;
    } else if (code != SIM_CLASSIC_NO_ANSWER && code != 1 && code != 14 && code != 17) {
        producer->attempts_left = 0;
    } else if (producer->kind != SIM_CLASSIC_ORDERED) {
        producer->queue = (producer->queue + 1) % link->ledger->write_count;
    }
}

/* ---- sending --------------------------------------------------------------------------------- */

/* Returns the message's value in this attempt. */
static uint64_t make_message(
    struct sim_classic_producer *producer, uint32_t index, struct message *out)
{
    bool is_half = producer->kind == SIM_CLASSIC_TRANSACTION;
    struct prng prng;

    prng_init(&prng, (producer->serial + index) << 8 | producer->link.number);
    prng_fill(&prng, out->space, sizeof(out->space));
    out->body = bytes_make(out->space, prng_between(&prng, 1, sizeof(out->space)));
    const struct sim_classic_entry entry = { .queue = producer->queue,
        .hash = sim_client_hash(bytes_from_text(id_of(producer, index, out->id)), out->body),
        .producer_group = producer->group,
        .is_half = is_half };
    uint64_t value = sim_classic_ledger_add(producer->link.ledger, entry);
    (void)text_format(out->properties, sizeof(out->properties),
        "UNIQ_KEY\1%s\2" SIM_VALUE "\1%016" PRIX64 "\2%s%s", out->id, value,
        is_half ? "TRAN_MSG\1true\2PGROUP\1" : "", is_half ? group_of(producer) : "");
    return value;
}

/* The flag tells the check of the logs how many messages of the batch follow (sim_dump.c). */
static void encode_element(struct writer *out, const struct message *message, uint32_t follow_count)
{
    struct bytes properties = bytes_from_text(message->properties);

    writer_u32_be(out, (uint32_t)(22 + message->body.size_bytes + properties.size_bytes));
    for (unsigned i = 0; i < 2; i++)
        writer_u32_be(out, 0); /* magic number and checksum */
    writer_u32_be(out, follow_count);
    writer_u32_be(out, (uint32_t)message->body.size_bytes);
    writer_bytes(out, message->body);
    writer_u16_be(out, (uint16_t)properties.size_bytes);
    writer_bytes(out, properties);
}

/* Without `done`, the send is one-way. */
static void attempt(struct sim_classic_producer *producer, sim_classic_done done)
{
    struct sim_classic_ledger *ledger = producer->link.ledger;
    const struct sim_classic_number queue = sim_classic_link_text(producer->queue);
    bool is_batch = producer->kind == SIM_CLASSIC_BATCH;
    uint8_t space[2 * BATCH_MAX * BODY_BYTES];
    struct writer batch = writer_make(space, sizeof(space));
    struct message message;

    producer->first_value = make_message(producer, 0, &message);
    encode_element(&batch, &message, producer->message_count - 1);
    for (uint32_t i = 1; i < producer->message_count; i++) {
        (void)make_message(producer, i, &message);
        encode_element(&batch, &message, producer->message_count - 1 - i);
    }
    ASSERT(!batch.failed);
    struct bytes body = is_batch ? writer_slice(&batch) : message.body;
    const struct classic_request request = { .code = is_batch ? 320 : 310,
        .fields = { "a", group_of(producer), "b", ledger->topic, "e", queue.text, "f",
            producer->kind == SIM_CLASSIC_TRANSACTION ? "4" : "0", "i",
            is_batch ? "WAIT\1true\2" : message.properties, "m", is_batch ? "true" : "false" },
        .body = (const char *)body.base,
        .body_bytes = body.size_bytes };
    producer->is_busy = done != NULL;
    producer->invoked_us = sim_client_now_us(ledger->clients);
    sim_classic_link_call(&producer->link, request, (struct sim_classic_call){ .done = done });
}

static void send_burst(struct sim_classic_producer *producer, uint64_t now_ms)
{
    struct sim_classic_ledger *ledger = producer->link.ledger;

    producer->bursts[producer->burst_count++ % SIM_CLASSIC_BURSTS] =
        (struct sim_classic_burst){ .first_value = ledger->value_count + 1,
            .until_ms = producer->is_accepted ? now_ms + BURST_MS : 0 };
    for (uint32_t i = 0; i < BURST_SENDS; i++, producer->serial++) {
        attempt(producer, NULL);
        ledger->entries[producer->first_value].state = SIM_CLASSIC_UNCERTAIN;
        write_history(producer, SIM_CLASSIC_NO_ANSWER);
    }
    producer->kind = SIM_CLASSIC_ORDERED;
}

static void draw_send(struct sim_classic_producer *producer, uint64_t now_ms)
{
    const struct sim_classic_ledger *ledger = producer->link.ledger;
    struct prng *prng = &producer->link.prng;

    producer->serial += producer->message_count;
    producer->kind = (enum sim_classic_send)prng_below(prng, SIM_CLASSIC_SEND_COUNT);
    producer->message_count =
        producer->kind == SIM_CLASSIC_BATCH ? (uint32_t)prng_between(prng, 2, BATCH_MAX) : 1;
    producer->queue = (uint32_t)prng_below(prng, ledger->write_count);
    producer->attempts_left = ATTEMPTS;
    producer->send_ms =
        now_ms + prng_below(prng, u64_min(ledger->world->options.think_ms + 1, PAUSE_MS_MAX));
}

static void on_heartbeat(UNUSED struct sim_classic_link *link,
    UNUSED const struct sim_classic_call *call, UNUSED const struct classic_answer *answer)
{
}

static void on_tick(struct sim_classic_link *link, uint64_t now_ms)
{
    struct sim_classic_producer *producer = producer_of(link);
    char body[128];

    if (now_ms >= producer->heartbeat_ms) {
        producer->heartbeat_ms = now_ms + HEARTBEAT_MS;
        (void)text_format(body, sizeof(body),
            "{\"clientID\":\"producer%u\",\"producerDataSet\":[{\"groupName\":\"%s\"}]}",
            link->number, group_of(producer));
        sim_classic_link_call(link, (struct classic_request){ .code = 34, .body = body },
            (struct sim_classic_call){ .done = on_heartbeat });
    }
    for (uint32_t i = 0; i < SIM_CLASSIC_BURSTS; i++)
        check_order(link->ledger, &producer->bursts[i]);
    if (producer->is_busy || link->ledger->is_draining)
        return;
    if (producer->attempts_left == 0)
        draw_send(producer, now_ms);
    if (now_ms < producer->send_ms)
        return;
    if (producer->kind == SIM_CLASSIC_BEHIND_BURST)
        send_burst(producer, now_ms);
    attempt(producer, on_sent);
}

void sim_classic_producer_start(
    struct sim_classic_producer *producer, struct sim_classic_ledger *ledger, uint32_t number)
{
    static const struct sim_classic_handlers handlers = {
        .on_tick = on_tick, .on_request = on_request, .on_close = on_close
    };

    producer->group = number % 2;
    sim_classic_link_start(&producer->link, ledger, number, &handlers);
}
