/* One run of `tidectl message send`: what it has to send, how far it is, and its report. The
 * messages go to the public gRPC port like those of any client (send_client.c), or with --instance
 * to a compute node as an operator (send_operator.c). */
#pragma once

#include "net/proto/limits.h"
#include "tools/tidectl/cmd/messages/cmd_message.h"

#define SEND_SENTENCE_BYTES     512 /* a refusal by a quota ends with when to try again */
#define SEND_PROPERTY_KEY_BYTES (PROPERTIES_BYTES_MAX / 64)

struct send_run {
    struct admin *admin;
    const struct admin_args *args;
    const char *topic;
    struct bytes body;
    uint64_t count, rate;
    uint64_t started, sent, failed, uncertain;
    uint64_t begun_ns;
    uint32_t *latencies_us; /* of what was sent */
    struct json_value *receipts;
    enum admin_code worst;
    char first_failure[SEND_SENTENCE_BYTES];
    char recall_handle[SEND_SENTENCE_BYTES]; /* of the last response; empty: none */
    bool is_stopped; /* the connection is gone or the time is over: the rest is not tried */
};

void send_run_begin(struct send_run *sending);
/* Returns the time from which --rate allows the next message. */
uint64_t send_run_due_ns(const struct send_run *sending);
void send_run_note_failure(struct send_run *sending, enum admin_code kind, const char *text);
/* Returns the receipt, which is borrowed, or NULL if there are enough of them. */
struct json_value *send_run_note_success(
    struct send_run *sending, uint64_t took_ns, const char *id, int64_t queue, int64_t offset);

/* These print their result, and return an enum admin_code. */
int send_run_print_dry(const struct send_run *sending);
int send_run_report(struct send_run *sending, uint64_t took_ns);
int send_as_client(struct send_run *sending);
int send_as_operator(struct send_run *sending);
