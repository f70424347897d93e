/* Sends messages as an operator (OPERATOR_SEND in net/proto/operator_message.h), one call at a
 * time. All calls of one sender share one record in the audit. */
#pragma once

#include "net/proto/operator_message.h"
#include "tools/admin/admin_client.h"
#include "tools/admin/admin_command.h"
#include "tools/admin/admin_meta.h"

struct message_sender {
    uint8_t topic_type; /* out: enum meta_topic_type */
    uint64_t called_ns; /* out: when the last call left */

    /* private */
    struct admin_meta *meta;
    const char *topic, *detail; /* borrowed */
    uint32_t turn;              /* chooses the compute node */
    bool is_sequel;
};

/* Connects, and looks the topic up in the instance of --instance. `detail` is for the audit.
 * Returns an enum admin_code. */
int message_sender_open(struct message_sender *sender, struct admin *admin,
    const struct admin_args *args, const char *topic, const char *detail);
/* Sends the first of `records` that can go together; out->count says how many those are. It tries
 * other nodes until `deadline_ns`, and only while nothing can have been stored. It prints nothing:
 * out->text has the reason for a failure. In a dry run the node only checks the messages. */
enum admin_code message_sender_call(struct message_sender *sender, uint8_t flags, uint32_t queue,
    struct bytes records, uint64_t deadline_ns, struct operator_sent *out);
/* Writes the `number`th message id of `run` into `out` (ADMIN_MESSAGE_ID_BYTES). */
void message_sender_id(uint64_t run, uint64_t number, char *out);
