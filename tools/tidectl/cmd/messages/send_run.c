/* See send_run.h. */
#include "tools/tidectl/cmd/messages/send_run.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/text.h"

#define RECEIPTS_SHOWN 1000

void send_run_begin(struct send_run *sending)
{
    struct admin *admin = sending->admin;

    sending->receipts = json_make_array();
    sending->latencies_us =
        (uint32_t *)mem_alloc(admin->mem, sending->count * sizeof(*sending->latencies_us));
    sending->begun_ns = env_now_ns(admin->env);
}

int send_run_print_dry(const struct send_run *sending)
{
    char what[NAME_BYTES_MAX + 96];

    (void)text_format(what, sizeof(what), "%" PRIu64 " message%s of %zu bytes to topic %s",
        sending->count, sending->count == 1 ? "" : "s", sending->body.size_bytes, sending->topic);
    return tool_print_dry_run(sending->admin, what, "sent");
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

int send_run_report(struct send_run *sending, uint64_t took_ns)
{
    double seconds = (double)took_ns / 1e9;
    double rate = seconds > 0 ? (double)sending->sent / seconds : 0;

    qsort(sending->latencies_us, sending->sent, sizeof(uint32_t), latency_compare);
    if (tool_is_json()) {
        struct json_value *object = json_make_object();

        json_put_u64(object, "sent", sending->sent);
        json_put_u64(object, "failed", sending->failed);
        json_put_u64(object, "uncertain", sending->uncertain);
        json_put_u64(object, "inDoubt", sending->uncertain); /* its former name */
        json_put_real(object, "seconds", rounded(seconds));
        json_put_real(object, "perSecond", rounded(rate));
        json_put_real(object, "p50Ms", latency_ms(sending, 50));
        json_put_real(object, "p99Ms", latency_ms(sending, 99));
        json_put(object, "receipts", sending->receipts);
        (void)tool_print_json(sending->admin, object);
    } else {
        if (sending->count == 1 && sending->sent == 1)
            printf("%s\n", json_get_text(json_at(sending->receipts, 0), "messageId", ""));
        if (sending->count == 1 && sending->recall_handle[0] != 0)
            printf("recall handle: %s\n", sending->recall_handle);
        printf("sent %" PRIu64 ", failed %" PRIu64 ", in doubt %" PRIu64
               " in %.3f s (%.0f/s, p50 %.2f ms, p99 %.2f ms)\n",
            sending->sent, sending->failed, sending->uncertain, seconds, rate,
            latency_ms(sending, 50), latency_ms(sending, 99));
    }
    if (sending->worst == ADMIN_DONE && sending->sent < sending->count)
        return tool_fail(ADMIN_FAILED, sending->topic, "the remaining messages were not sent",
            "--timeout expired after %" PRIu64 " of the %" PRIu64 " messages were stored",
            sending->sent, sending->count);
    if (sending->worst == ADMIN_DONE)
        return ADMIN_DONE;
    /* A refusal says "nothing was stored", of its own message. */
    char hint[128];
    (void)text_format(hint, sizeof(hint),
        "that was the first failure; %s%" PRIu64 " of the %" PRIu64 " messages were stored",
        sending->uncertain > 0 ? "at least " : "", sending->sent, sending->count);
    return tool_fail(sending->worst, sending->topic, sending->sent > 0 ? hint : NULL, "%s",
        sending->first_failure);
}
