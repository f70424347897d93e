/* See message_sender.h. */
#include "tools/admin/messages/message_sender.h"

#include <inttypes.h>

#include "base/assert.h"
#include "base/text.h"
#include "tools/admin/messages/admin_message.h"
#include "tools/admin/messages/admin_search.h"

#define CALL_MS  8000u /* a node gives up sooner, unless it hangs */
#define PAUSE_MS 100u

int message_sender_open(struct message_sender *sender, struct admin *admin,
    const struct admin_args *args, const char *topic, const char *detail)
{
    const struct meta_row *row;

    ADMIN_TRY(admin_kind_begin(admin, args, &admin_search_kind));
    ADMIN_TRY(admin_message_named(admin->service, META_TABLE_TOPIC, topic, &row));
    *sender = (struct message_sender){
        .topic_type = row->topic.type, .meta = admin->service, .topic = topic, .detail = detail
    };
    return admin_message_check_format(admin->service, topic);
}

static enum status call_any(
    struct message_sender *sender, struct bytes request, uint64_t deadline_ns, struct bytes *out)
{
    struct admin *admin = sender->meta->admin;

    for (;;) {
        sender->called_ns = env_now_ns(admin->env);
        const struct meta_node *node = admin_ask_node(&sender->meta->view, sender->turn);
        enum status status = node == NULL ? STATUS_UNAVAILABLE
                                          : admin_meta_call_node(sender->meta, node, OPERATOR_SEND,
                                                request, u64_min(admin->timeout_ms, CALL_MS), out);

        sender->turn += status != STATUS_OK;
        if (status_class(status) != STATUS_CLASS_RETRY ||
            !admin_pause(admin, PAUSE_MS, deadline_ns))
            return status;
    }
}

enum admin_code message_sender_call(struct message_sender *sender, uint8_t flags, uint32_t queue,
    struct bytes records, uint64_t deadline_ns, struct operator_sent *out)
{
    struct admin *admin = sender->meta->admin;
    const struct operator_send send = { .order = { .instance = sender->meta->instance.id,
                                            .shard = ASK_EVERY_SHARD,
                                            .verb = ASK_SEND,
                                            .note = { bytes_from_text(sender->topic),
                                                bytes_from_text(sender->detail),
                                                sender->is_sequel },
                                            .actor = bytes_from_text(admin->actor) },
        .flags = admin->is_dry_run ? (uint8_t)(flags | OPERATOR_SEND_TRY) : flags,
        .queue = queue,
        .records = records };
    size_t size_bytes = operator_send_bytes(&send);
    struct writer request = writer_make(mem_realloc(admin->mem, NULL, size_bytes), size_bytes);
    struct bytes answer;

    operator_send_encode(&request, &send);
    ASSERT(!request.failed);
    enum status status = call_any(sender, writer_slice(&request), deadline_ns, &answer);
    mem_free(admin->mem, request.base);
    sender->is_sequel = true;
    if (status == STATUS_OK && operator_sent_decode(answer, out) == STATUS_OK &&
        out->count - 1 < SEND_MESSAGES_MAX)
        return admin_client_code((int)out->code);
    *out = (struct operator_sent){ .count = SEND_MESSAGES_MAX };
    if (admin->is_dry_run && status == STATUS_INVALID) /* The node cannot try a send. */
        return ADMIN_DONE;
    (void)text_format(out->text, sizeof(out->text), "the compute nodes: %s",
        status == STATUS_OK ? "the answer cannot be read" : status_text(status));
    return status == STATUS_OK ? ADMIN_UNCERTAIN : admin_code_of(status);
}

void message_sender_id(uint64_t run, uint64_t number, char *out)
{
    (void)text_format(out, ADMIN_MESSAGE_ID_BYTES, "01%016" PRIX64 "%016" PRIX64, run, number);
}
