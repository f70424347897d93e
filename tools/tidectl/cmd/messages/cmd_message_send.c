/* tidectl message send: checks the flags and reads the body. send_run.h does the sending. */
#include <unistd.h>

#include "tools/tidectl/cmd/messages/message_body.h"
#include "tools/tidectl/cmd/messages/message_line.h"
#include "tools/tidectl/cmd/messages/send_run.h"

#define SEND_COUNT_MAX 10000000u

static int properties_check(const struct admin_args *args)
{
    const struct admin_flag_value *pairs = admin_args_value(args, "property");

    for (unsigned i = 0; i < pairs->list_count; i++) {
        const char *equals = strchr(pairs->list[i], '=');

        if (equals == NULL || equals == pairs->list[i] ||
            equals - pairs->list[i] >= SEND_PROPERTY_KEY_BYTES)
            return tool_fail(ADMIN_USAGE, "--property", "for example, --property color=red",
                "\"%s\" is not a valid KEY=VALUE pair", pairs->list[i]);
        size_t key_bytes = (size_t)(equals - pairs->list[i]);
        for (unsigned k = 0; k < i; k++) {
            if (strncmp(pairs->list[k], pairs->list[i], key_bytes + 1) == 0)
                return tool_fail(ADMIN_USAGE, "--property", "give each property only once",
                    "%.*s is given twice", (int)key_bytes, pairs->list[i]);
        }
    }
    return ADMIN_DONE;
}

static int type_check(const struct admin_args *args, bool is_delayed)
{
    unsigned count = is_delayed;

    count += admin_args_has(args, "message-group");
    count += admin_args_has(args, "priority");
    count += admin_args_has(args, "lite");
    if (admin_args_has(args, "leave-open") && count > 0)
        return tool_fail(
            ADMIN_USAGE, "--leave-open", NULL, "a transaction's message can have no other type");
    if (count > 1)
        return tool_fail(ADMIN_USAGE, "message send",
            "use only one of --message-group, --delay, --deliver-at, --priority and --lite",
            "a message can have only one type");
    if (admin_args_number(args, "priority", 0) > INT32_MAX)
        return tool_fail(
            ADMIN_USAGE, "--priority", NULL, "the value must be from 0 to %d", INT32_MAX);
    return ADMIN_DONE;
}

static int body_get(struct admin *admin, const struct admin_args *args, struct bytes *out)
{
    struct bytes text = bytes_from_text(admin_args_text(args, "body-base64", ""));
    size_t size_bytes;

    if (!admin_args_has(args, "body-base64"))
        return message_body_get(admin, args, STDIN_FILENO, out);
    if (args->word_count > 1 || admin_args_has(args, "file") || admin_args_has(args, "size"))
        return tool_fail(ADMIN_USAGE, "message send", NULL,
            "give only one of BODY, --body-base64, --file and --size");
    uint8_t *body = (uint8_t *)mem_alloc(admin->mem, text.size_bytes + 1);
    if (message_line_base64(text, body, &size_bytes) == STATUS_OK && size_bytes <= BODY_BYTES_MAX) {
        *out = bytes_make(body, size_bytes);
        return ADMIN_DONE;
    }
    mem_free(admin->mem, body);
    return tool_fail(
        ADMIN_USAGE, "--body-base64", NULL, "the value must be base64 of at most 4MiB of bytes");
}

int cmd_message_send(struct admin *admin, const struct admin_args *args)
{
    struct send_run *sending = (struct send_run *)mem_alloc(admin->mem, sizeof(*sending));
    uint64_t due_ms;
    int code = cmd_message_due(args, env_wall_ms(admin->env), &due_ms);

    sending->admin = admin;
    sending->args = args;
    sending->topic = args->words[0];
    sending->count = admin_args_number(args, "count", 1);
    sending->rate = admin_args_number(args, "rate", 0);
    if (code == ADMIN_DONE && (sending->count < 1 || sending->count > SEND_COUNT_MAX))
        code = tool_fail(
            ADMIN_USAGE, "--count", NULL, "the value must be from 1 to %u", SEND_COUNT_MAX);
    if (code == ADMIN_DONE)
        code = type_check(args, due_ms != 0);
    if (code == ADMIN_DONE)
        code = properties_check(args);
    if (code == ADMIN_DONE)
        code = body_get(admin, args, &sending->body);
    if (code != ADMIN_DONE)
        return code;
    return admin_args_has(args, "instance") ? send_as_operator(sending) : send_as_client(sending);
}
