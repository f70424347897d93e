/* One run of `message send`: what it has to send, how far it is, and its result. The messages go to
 * a compute node as an operator's (admin_message_send.c), or tidectl sends them like any client. */
#pragma once

#include "net/proto/limits.h"
#include "net/proto/record.h"
#include "tools/admin/admin_client.h"
#include "tools/admin/messages/admin_message.h"

#define SEND_SENTENCE_BYTES     512 /* a refusal by a quota ends with when to try again */
#define SEND_SUBJECT_BYTES      (NAME_BYTES_MAX + 96)
#define SEND_PROPERTY_KEY_BYTES (PROPERTIES_BYTES_MAX / 64)

struct send_run {
    struct admin *admin;
    const struct admin_args *args;
    const char *topic;
    struct bytes body;
    struct record_property properties[ADMIN_REPEAT_MAX]; /* each value ends with a NUL */
    uint32_t property_count;
    uint64_t count, rate;
    uint64_t started, sent, failed, uncertain;
    uint64_t begun_ns;
    uint32_t *latencies_us; /* of what was sent */
    struct json_value *receipts;
    enum admin_code worst;
    char first_failure[SEND_SENTENCE_BYTES];
    bool is_stopped; /* the connection is gone or the time is over: the rest is not tried */
};

/* Checks the flags, and decodes --body-base64. The caller frees that body from admin->mem. Without
 * the flag, the caller sets the body. */
int send_run_init(struct send_run *sending, struct admin *admin, const struct admin_args *args);
/* Writes "1 message of 5 bytes to topic orders" to `out` (SEND_SUBJECT_BYTES). */
void send_run_subject(const struct send_run *sending, char *out);
void send_run_begin(struct send_run *sending);
/* Returns the delivery time of a message that is sent now, or 0 if it is not delayed. */
uint64_t send_run_delivery_ms(const struct send_run *sending);
/* Returns the time from which --rate allows the next message. */
uint64_t send_run_due_ns(const struct send_run *sending);
void send_run_note_failure(struct send_run *sending, enum admin_code kind, const char *text);
/* Returns the receipt, which is borrowed, or NULL if there are enough of them. */
struct json_value *send_run_note_success(
    struct send_run *sending, uint64_t took_ns, const char *id, int64_t queue, int64_t offset);

/* Returns a hint that names the flag which avoids this refusal, or NULL. */
const char *send_run_remedy(const char *refusal);
/* Ends what send_run_begin() has begun. *out is set after a failure too. */
int send_run_end(struct send_run *sending, struct json_value **out);

/* Sends the messages to the instance of --instance. */
int admin_message_send_all(struct send_run *sending, struct json_value **out);
