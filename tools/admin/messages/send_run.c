/* See send_run.h. */
#include "tools/admin/messages/send_run.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/text.h"
#include "tools/admin/messages/message_from.h"
#include "tools/admin/messages/message_json.h"

#define RECEIPTS_SHOWN 1000
#define SEND_COUNT_MAX 10000000u

static int properties_read(struct send_run *sending)
{
    const struct admin_flag_value *pairs = admin_args_value(sending->args, "property");

    for (unsigned i = 0; i < pairs->list_count; i++) {
        const char *equals = strchr(pairs->list[i], '=');

        if (equals == NULL || equals == pairs->list[i] ||
            equals - pairs->list[i] >= SEND_PROPERTY_KEY_BYTES)
            return admin_fail(sending->admin, ADMIN_USAGE, "--property",
                "for example, --property color=red", "\"%s\" is not a valid KEY=VALUE pair",
                pairs->list[i]);
        size_t key_bytes = (size_t)(equals - pairs->list[i]);
        for (unsigned k = 0; k < i; k++) {
            if (strncmp(pairs->list[k], pairs->list[i], key_bytes + 1) == 0)
                return admin_fail(sending->admin, ADMIN_USAGE, "--property",
                    "give each property only once", "%.*s is given twice", (int)key_bytes,
                    pairs->list[i]);
        }
        sending->properties[sending->property_count++] =
            (struct record_property){ bytes_make(pairs->list[i], key_bytes),
                bytes_from_text(equals + 1) };
    }
    return ADMIN_DONE;
}

static int type_check(struct admin *admin, const struct admin_args *args, bool is_delayed)
{
    unsigned count = is_delayed;

    count += admin_args_has(args, "message-group");
    count += admin_args_has(args, "priority");
    count += admin_args_has(args, "lite");
    if (admin_args_has(args, "leave-open") && count > 0)
        return admin_fail(admin, ADMIN_USAGE, "--leave-open", NULL,
            "a transaction's message can have no other type");
    if (count > 1)
        return admin_fail(admin, ADMIN_USAGE, "message send",
            "use only one of --message-group, --delay, --deliver-at, --priority and --lite",
            "a message can have only one type");
    if (admin_args_number(args, "priority", 0) > INT32_MAX)
        return admin_fail(
            admin, ADMIN_USAGE, "--priority", NULL, "the value must be from 0 to %d", INT32_MAX);
    return ADMIN_DONE;
}

static int delivery_read(const struct send_run *sending, uint64_t *out_ms)
{
    const struct admin_args *args = sending->args;
    uint64_t wall_ms = env_wall_ms(sending->admin->env);
    const char *text = admin_args_text(args, "deliver-at", NULL);
    bool has_delay = admin_args_has(args, "delay");
    struct message_from at;

    *out_ms = 0;
    if (has_delay && text != NULL)
        return admin_fail(sending->admin, ADMIN_USAGE, "--delay", NULL,
            "use either --delay or --deliver-at, not both");
    if (has_delay)
        *out_ms = wall_ms + u64_min(admin_args_number(args, "delay", 0), INT64_MAX);
    if (text == NULL)
        return ADMIN_DONE;
    if (message_from_parse(text, wall_ms, &at) != STATUS_OK || at.kind != MESSAGE_FROM_TIME)
        return admin_fail(sending->admin, ADMIN_USAGE, "--deliver-at",
            "for example, --deliver-at 2027-01-31T09:00:00Z", "\"%s\" is not a time", text);
    if (message_from_is_before_1970(text))
        return admin_fail(sending->admin, ADMIN_USAGE, "--deliver-at",
            "for example, --deliver-at 2027-01-31T09:00:00Z", "%s is before 1970 in UTC", text);
    *out_ms = u64_max(at.value, 1);
    return ADMIN_DONE;
}

uint64_t send_run_delivery_ms(const struct send_run *sending)
{
    uint64_t delivery_ms;

    ASSERT(delivery_read(sending, &delivery_ms) == ADMIN_DONE);
    return delivery_ms;
}

static int body_decode(struct admin *admin, const struct admin_args *args, struct bytes *out)
{
    struct bytes text = bytes_from_text(admin_args_text(args, "body-base64", ""));
    size_t size_bytes;

    if (args->word_count > 1 || admin_args_has(args, "file") || admin_args_has(args, "size"))
        return admin_fail(admin, ADMIN_USAGE, "message send", NULL,
            "give only one of BODY, --body-base64, --file and --size");
    uint8_t *body = (uint8_t *)mem_alloc(admin->mem, text.size_bytes + 1);
    if (message_json_base64(text, body, &size_bytes) == STATUS_OK && size_bytes <= BODY_BYTES_MAX) {
        *out = bytes_make(body, size_bytes);
        return ADMIN_DONE;
    }
    mem_free(admin->mem, body);
    return admin_fail(admin, ADMIN_USAGE, "--body-base64", NULL,
        "the value must be base64 of at most 4MiB of bytes");
}

int send_run_init(struct send_run *sending, struct admin *admin, const struct admin_args *args)
{
    uint64_t delivery_ms;

    *sending = (struct send_run){ .admin = admin,
        .args = args,
        .topic = args->words[0],
        .count = admin_args_number(args, "count", 1),
        .rate = admin_args_number(args, "rate", 0) };
    ADMIN_TRY(delivery_read(sending, &delivery_ms));
    if (sending->count < 1 || sending->count > SEND_COUNT_MAX)
        return admin_fail(
            admin, ADMIN_USAGE, "--count", NULL, "the value must be from 1 to %u", SEND_COUNT_MAX);
    ADMIN_TRY(type_check(admin, args, delivery_ms != 0));
    ADMIN_TRY(properties_read(sending));
    return admin_args_has(args, "body-base64") ? body_decode(admin, args, &sending->body)
                                               : ADMIN_DONE;
}

void send_run_begin(struct send_run *sending)
{
    struct admin *admin = sending->admin;

    sending->receipts = json_make_array();
    sending->latencies_us =
        (uint32_t *)mem_alloc(admin->mem, sending->count * sizeof(*sending->latencies_us));
    sending->begun_ns = env_now_ns(admin->env);
}

void send_run_subject(const struct send_run *sending, char *out)
{
    (void)text_format(out, SEND_SUBJECT_BYTES, "%" PRIu64 " message%s of %zu bytes to topic %s",
        sending->count, sending->count == 1 ? "" : "s", sending->body.size_bytes, sending->topic);
}

uint64_t send_run_due_ns(const struct send_run *sending)
{
    if (sending->rate == 0)
        return 0;
    return sending->begun_ns + sending->started * 1000000u / sending->rate * 1000u;
}

void send_run_note_failure(struct send_run *sending, enum admin_code kind, const char *text)
{
    if (kind == ADMIN_UNCERTAIN)
        sending->uncertain++;
    else
        sending->failed++;
    if (sending->worst == ADMIN_DONE)
        (void)text_copy(
            sending->first_failure, sizeof(sending->first_failure), bytes_from_text(text));
    if (sending->worst == ADMIN_DONE || kind == ADMIN_UNCERTAIN)
        sending->worst = kind;
}

struct json_value *send_run_note_success(
    struct send_run *sending, uint64_t took_ns, const char *id, int64_t queue, int64_t offset)
{
    sending->latencies_us[sending->sent++] = (uint32_t)u64_min(took_ns / 1000, UINT32_MAX);
    if (sending->sent > RECEIPTS_SHOWN)
        return NULL;
    struct json_value *receipt = json_make_object();
    json_put_text(receipt, "messageId", id);
    json_put_i64(receipt, "queue", queue);
    json_put_i64(receipt, "offset", offset);
    json_append(sending->receipts, receipt);
    return receipt;
}

static int latency_compare(const void *left, const void *right)
{
    uint32_t a = *(const uint32_t *)left, b = *(const uint32_t *)right;

    return (a > b) - (a < b);
}

static double latency_ms(const struct send_run *sending, unsigned percent)
{
    if (sending->sent == 0)
        return 0;
    uint64_t index = (sending->sent - 1) * percent / 100;
    return sending->latencies_us[index] / 1000.0;
}

/* To thousandths: more digits would only look exact. */
static double rounded(double value)
{
    return (double)(uint64_t)(value * 1000 + 0.5) / 1000;
}

/* The refusal is written for applications. Its last part has Apache's words, which are stable. */
const char *send_run_remedy(const char *refusal)
{
    static const struct {
        const char *type, *remedy;
    } remedies[] = {
        { "FIFO", "to send a FIFO message, add --message-group NAME" },
        { "DELAY", "to send a DELAY message, add --delay or --deliver-at" },
        { "PRIORITY", "to send a PRIORITY message, add --priority N" },
        { "LITE", "to send a LITE message, add --lite NAME" },
        { "TRANSACTION", "to send and commit a TRANSACTION message, add --instance NAME" },
    };
    char words[96];

    for (size_t i = 0; i < ARRAY_COUNT(remedies); i++) {
        (void)text_format(words, sizeof(words),
            "the expected type is %s, but actual type is NORMAL", remedies[i].type);
        if (strstr(refusal, words) != NULL)
            return remedies[i].remedy;
    }
    return NULL;
}

int send_run_end(struct send_run *sending, struct json_value **out)
{
    double seconds = (double)(env_now_ns(sending->admin->env) - sending->begun_ns) / 1e9;
    double rate = seconds > 0 ? (double)sending->sent / seconds : 0;

    qsort(sending->latencies_us, sending->sent, sizeof(uint32_t), latency_compare);
    *out = json_make_object();
    json_put_u64(*out, "sent", sending->sent);
    json_put_u64(*out, "failed", sending->failed);
    json_put_u64(*out, "uncertain", sending->uncertain);
    json_put_u64(*out, "inDoubt", sending->uncertain); /* its former name */
    json_put_real(*out, "seconds", rounded(seconds));
    json_put_real(*out, "perSecond", rounded(rate));
    json_put_real(*out, "p50Ms", latency_ms(sending, 50));
    json_put_real(*out, "p99Ms", latency_ms(sending, 99));
    json_put(*out, "receipts", sending->receipts);
    mem_free(sending->admin->mem, sending->latencies_us);
    if (sending->worst == ADMIN_DONE && sending->sent < sending->count)
        return admin_fail(sending->admin, ADMIN_FAILED, sending->topic,
            "the remaining messages were not sent",
            "--timeout expired after %" PRIu64 " of the %" PRIu64 " messages were stored",
            sending->sent, sending->count);
    if (sending->worst == ADMIN_DONE)
        return ADMIN_DONE;
    /* A refusal says "nothing was stored", of its own message. */
    char hint[128];
    (void)text_format(hint, sizeof(hint),
        "that was the first failure; %s%" PRIu64 " of the %" PRIu64 " messages were stored",
        sending->uncertain > 0 ? "at least " : "", sending->sent, sending->count);
    return admin_fail(sending->admin, sending->worst, sending->topic,
        sending->sent > 0 ? hint : send_run_remedy(sending->first_failure), "%s",
        sending->first_failure);
}
