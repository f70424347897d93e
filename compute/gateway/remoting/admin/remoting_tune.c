/* 25, UPDATE_BROKER_CONFIG. An admin user may set its instance's delay levels and its limit for a
 * pull. Any other setting is refused by name, and then nothing in the request is applied. */
#include "base/text.h"
#include "compute/gateway/remoting/admin/remoting_admin.h"
#include "net/rpc/meta_client.h"

#define BODY_BYTES_LIMIT 65536u
#define LEVELS_KEY       "messageDelayLevel"
#define MEMORY_KEY       "maxTransferCountOnMessageInMemory"
#define DISK_KEY         "maxTransferCountOnMessageInDisk"

struct tuning {
    struct remoting_op *op;
    char levels[DELAY_LEVELS_TEXT_BYTES]; /* empty: not asked for */
    uint32_t memory_count, disk_count;    /* 0: not asked for */
    char user[NAME_BYTES_MAX + 1];
    struct meta_client_call call;
};

static bool take_levels(struct tuning *tuning, struct bytes value)
{
    char why[DELAY_LEVELS_WHY_BYTES];
    struct delay_levels levels;

    if (!delay_levels_parse(value, &levels, why))
        return remoting_op_refuse(
            tuning->op, REMOTING_INVALID_PARAMETER, LEVELS_KEY ": %s; nothing was changed", why);
    delay_levels_format(&levels, ',', tuning->levels);
    return true;
}

static bool take_count(struct tuning *tuning, struct bytes key, struct bytes value, uint32_t *out)
{
    uint64_t count;

    if (text_parse_u64(value, &count) != STATUS_OK || count < 1 || count > PULL_MESSAGES_MAX)
        return remoting_op_refuse(tuning->op, REMOTING_INVALID_PARAMETER,
            "%.*s: the limit of a pull is 1 to %u messages; nothing was changed",
            REMOTING_TEXT(key), PULL_MESSAGES_MAX);
    *out = (uint32_t)count;
    return true;
}

static bool take_line(struct tuning *tuning, struct bytes line)
{
    const uint8_t *sign = (const uint8_t *)memchr(line.base, '=', line.size_bytes);
    size_t key_bytes = sign == NULL ? line.size_bytes : (size_t)(sign - line.base);
    struct bytes key = text_trim(bytes_make(line.base, key_bytes));
    struct bytes value = text_trim(bytes_after(line, key_bytes + (sign != NULL)));

    if (bytes_equal_text(key, LEVELS_KEY))
        return take_levels(tuning, value);
    if (bytes_equal_text(key, MEMORY_KEY))
        return take_count(tuning, key, value, &tuning->memory_count);
    if (bytes_equal_text(key, DISK_KEY))
        return take_count(tuning, key, value, &tuning->disk_count);
    /* The code is that of every unserved request, which this one was for earlier versions. */
    return remoting_op_refuse(tuning->op, REMOTING_NOT_SUPPORTED,
        "the broker setting \"%.*s\" cannot be set here, so nothing was changed: this call takes "
        "only " LEVELS_KEY " and " MEMORY_KEY "; see `tidectl instance update` for more",
        REMOTING_TEXT(text_is_printable_ascii(key) ? key : BYTES_LITERAL("?")));
}

/* The body has a line "key=value" for each setting. */
static bool take_body(struct tuning *tuning, struct bytes rest)
{
    if (rest.size_bytes > BODY_BYTES_LIMIT)
        return remoting_op_refuse(tuning->op, REMOTING_INVALID_PARAMETER,
            "the settings have more than %u bytes; nothing was changed", BODY_BYTES_LIMIT);
    while (rest.size_bytes > 0) {
        const uint8_t *end = (const uint8_t *)memchr(rest.base, '\n', rest.size_bytes);
        size_t line_bytes = end == NULL ? rest.size_bytes : (size_t)(end - rest.base);
        struct bytes line = text_trim(bytes_make(rest.base, line_bytes));

        rest = bytes_after(rest, line_bytes + (end != NULL));
        if (line.size_bytes > 0 && line.base[0] != '#' && !take_line(tuning, line))
            return false;
    }
    return true;
}

static void on_answer(struct meta_client_call *call)
{
    struct remoting_op *op = CONTAINER_OF(call, struct tuning, call)->op;
    struct bytes text = call->answer.text.size_bytes > 0
                            ? call->answer.text
                            : bytes_from_text(status_text(call->status));

    if (!request_resume(&op->base))
        return;
    if (call->status == STATUS_OK)
        remoting_op_answer_body(op, BYTES_NONE);
    else if (call->status == STATUS_UNAUTHENTICATED)
        remoting_op_refuse(op, REMOTING_NO_PERMISSION, "%.*s", REMOTING_TEXT(text));
    else if (status_class(call->status) == STATUS_CLASS_FINAL && call->status != STATUS_CANCELLED)
        remoting_op_refuse(op, REMOTING_INVALID_PARAMETER, LEVELS_KEY ": %.*s; nothing was changed",
            REMOTING_TEXT(text));
    else
        remoting_op_refuse(op, REMOTING_SYSTEM_ERROR,
            "the metadata service: %.*s; the change may have been made, and a retry is safe",
            REMOTING_TEXT(text));
}

/* Apache has a second limit for messages that are not in memory, and TideMQ has one for all. The
 * second may therefore raise the limit, but must not lower it for messages in memory. */
static bool check_counts(const struct tuning *tuning, const struct view_instance *instance)
{
    return tuning->disk_count == 0 || tuning->memory_count != 0 ||
           tuning->disk_count >= instance->max_pull_messages ||
           remoting_op_refuse(tuning->op, REMOTING_INVALID_PARAMETER,
               DISK_KEY ": one limit of %u messages applies to all pulls; lower it with " MEMORY_KEY
                        "; nothing was changed",
               instance->max_pull_messages);
}

void remoting_tune(struct remoting_op *op)
{
    struct tuning *tuning = (struct tuning *)request_alloc(&op->base, sizeof(*tuning));

    if (tuning == NULL)
        return;
    tuning->op = op;
    if (!take_body(tuning, op->frame.body) ||
        !request_may(&op->base, ACCESS_UPDATE, ACCESS_TOPIC, BYTES_LITERAL("*")) ||
        !request_has_format(&op->base, FORMAT_SETTINGS, "changes of the broker's settings"))
        return;
    const struct view_instance *instance = remoting_op_instance(op);
    if (instance == NULL || !check_counts(tuning, instance))
        return;
    const struct view_user *user = remoting_admin_user(op);
    if (user == NULL || !remoting_op_may_change(op))
        return;
    memcpy(tuning->user, user->access_key, sizeof(tuning->user));
    const struct meta_instance wanted = { .id = user->instance,
        .name = arena_copy(&op->base.arena, bytes_from_text(instance->name)),
        .delay_levels = bytes_from_text(tuning->levels),
        .max_pull_messages = u32_max(tuning->memory_count, tuning->disk_count) };
    tuning->call = (struct meta_client_call){ .method = META_COMMAND,
        .command = { .type = META_INSTANCE_TUNE,
            .position = user->id.value,
            .payload = bytes_from_text(tuning->user),
            .row = { .table = META_TABLE_INSTANCE, .instance = wanted } },
        .deadline_ns = op->base.until_ns,
        .done = on_answer };
    request_hold(&op->base);
    meta_client_call(op->base.broker->meta, &tuning->call);
}
