/* tidectl token: invitations to join. The secret is drawn here and shown once; the cluster gets its
 * hash alone. */
#include <stdio.h>

#include "base/text.h"
#include "net/proto/enrol.h"
#include "net/tls_certificate.h"
#include "tools/admin/admin_list.h"
#include "tools/admin/admin_token.h"
#include "tools/tidectl/cmd/cluster/cmd_cluster.h"

#define TTL_MS_DEFAULT 900000u
#define ID_BYTES       17

static const struct tool_column columns[] = { { "ID", "id", NULL }, { "ROLE", "role", NULL },
    { "STATE", "state", NULL }, { "USED", "used", NULL }, { "USES", "uses", NULL },
    { "EXPIRES", "expires", NULL }, { NULL, NULL, NULL } };

static struct json_value *ticket_json(const struct enrol_ticket *ticket)
{
    struct json_value *object = json_make_object();
    char id[ID_BYTES];

    (void)text_format(id, sizeof(id), "%016llx", (unsigned long long)enrol_id(ticket->hash));
    json_put_text(object, "id", id);
    json_put_text(object, "role", enrol_role_name(ticket->role));
    json_put_text(object, "state", ticket->used_count < ticket->uses ? "valid" : "used");
    json_put_u64(object, "uses", ticket->uses);
    json_put_u64(object, "used", ticket->used_count);
    api_json_put_time(object, "created", ticket->created_ms);
    api_json_put_time(object, "expires", ticket->expires_ms);
    return object;
}

static int list(struct admin *admin, UNUSED const struct admin_args *args)
{
    struct enrol_ticket ticket;
    struct admin_meta meta;
    struct reader tickets;
    uint64_t now_ms = 0;

    ADMIN_TRY(admin_meta_open(admin, &meta));
    ADMIN_TRY(admin_token_list(&meta, &now_ms, &tickets));
    struct admin_list rows = { .mem = admin->mem, .key = "created" };
    while (enrol_ticket_decode(&tickets, &ticket) == STATUS_OK) {
        if (!ticket.is_revoked && now_ms < ticket.expires_ms)
            admin_list_add(&rows, ticket_json(&ticket));
    }
    return tool_print(admin, columns, admin_list_finish(&rows), NULL);
}

/* ---- create ---------------------------------------------------------------------------------- */

static int wish_read(const struct admin_args *args, const char *role, struct enrol_ticket *out)
{
    uint64_t uses = admin_args_number(args, "uses", 1);

    *out = (struct enrol_ticket){ .role = enrol_role_parse(bytes_from_text(role)),
        .uses = (uint32_t)uses,
        .expires_ms = admin_args_number(args, "ttl", TTL_MS_DEFAULT) };
    if (out->role == 0)
        return tool_fail(ADMIN_USAGE, "--role", "compute, storage, meta or operator",
            "this flag is required and must be a valid role");
    if (uses == 0 || uses > ENROL_USES_MAX)
        return tool_fail(
            ADMIN_USAGE, "--uses", NULL, "the value must be from 1 to %u", ENROL_USES_MAX);
    if (out->expires_ms == 0 || out->expires_ms > ENROL_TTL_MS_MAX)
        return tool_fail(ADMIN_USAGE, "--ttl", NULL, "the value must be from 1ms to 366d");
    return ADMIN_DONE;
}

static int created_print(
    struct admin_meta *meta, const struct enrol_token *token, const struct enrol_ticket *ticket)
{
    struct json_value *object = ticket_json(ticket);
    const char *role = enrol_role_name(token->role);
    char text[ENROL_TOKEN_TEXT_BYTES];

    enrol_token_format(token, text);
    json_put_text(object, "token", text);
    if (tool_is_json())
        return tool_print_json(meta->admin, object);
    printf("%s\n", text);
    (void)fflush(stdout);
    tool_say("token %s: %u use%s until %s. The token is not shown again. Run this on the new host:",
        json_get_text(object, "id", ""), ticket->uses, ticket->uses == 1 ? "" : "s",
        json_get_text(object, "expires", ""));
    if (token->role == ENROL_OPERATOR)
        tool_say("  tidectl login %s --token TOKEN", meta->context.meta);
    else
        tool_say("  tidemq-%s --join %s --token TOKEN --data DIR --advertise HOST", role,
            meta->context.meta);
    json_release(object);
    return ADMIN_DONE;
}

static int outcome_print(struct admin *admin, const char *key, const char *value, const char *what)
{
    struct json_value *object = json_make_object();

    json_put_text(object, key, value);
    json_put_text(object, "state", what);
    return cmd_cluster_print(admin, object, "token %s %s\n", value, what);
}

int cmd_token_create(struct admin *admin, const struct admin_args *args, const char *role)
{
    struct enrol_ticket wish;
    struct enrol_token token;
    struct admin_meta meta;

    ADMIN_TRY(wish_read(args, role, &wish));
    ADMIN_TRY(admin_meta_open(admin, &meta));
    ADMIN_TRY(admin_token_create(&meta, &wish, &token));
    if (admin->is_dry_run)
        return outcome_print(admin, "role", enrol_role_name(wish.role), "would be created");
    return created_print(&meta, &token, &wish);
}

static int create(struct admin *admin, const struct admin_args *args)
{
    return cmd_token_create(admin, args, admin_args_text(args, "role", ""));
}

/* ---- revoke ---------------------------------------------------------------------------------- */

static bool id_parse(const char *word, uint64_t *out)
{
    uint8_t hash[ENROL_DIGEST_BYTES];
    struct enrol_token token;

    if (enrol_token_parse(bytes_from_text(word), &token) == STATUS_OK) {
        tls_digest(bytes_make(token.secret, sizeof(token.secret)), hash);
        *out = enrol_id(hash);
        return true;
    }
    struct reader in = { bytes_make(hash, sizeof(*out)) };
    return text_parse_hex(bytes_from_text(word), hash, sizeof(*out)) == STATUS_OK &&
           reader_u64_be(&in, out) == STATUS_OK;
}

static int revoke_one(struct admin *admin, const struct admin_args *args)
{
    struct meta_command command = { .type = META_TOKEN_REVOKE };
    struct admin_meta meta;
    char id[ID_BYTES];

    if (!id_parse(args->words[0], &command.position))
        return tool_fail(ADMIN_USAGE, "token revoke", "`tidectl token list` shows the ids",
            "the argument is neither a token nor a token id");
    (void)text_format(id, sizeof(id), "%016llx", (unsigned long long)command.position);
    ADMIN_TRY(admin_meta_open(admin, &meta));
    ADMIN_TRY(admin_meta_submit(&meta, &command, admin_deadline_ns(admin), "token revoke"));
    return outcome_print(admin, "id", id, admin->is_dry_run ? "would be revoked" : "revoked");
}

static const struct admin_flag create_flags[] = {
    ADMIN_FLAG(TEXT, "role", "ROLE", "compute, storage, meta or operator",
        .choices = "compute|storage|meta|operator"),
    ADMIN_FLAG(DURATION, "ttl", "TIME", "how long the token is valid (default 15m)"),
    ADMIN_FLAG(NUMBER, "uses", "N", "how many times the token can be used (default 1)"),
    { 0 },
};

const struct tool_command tool_cmd_token[] = {
    TOOL_COMMAND(create, "token", "create", "--role ROLE [--ttl TIME] [--uses N]",
        "Create a token with which a node joins or an operator logs in",
        "tidectl token create --role storage --uses 3", create_flags, 0, 0),
    TOOL_COMMAND(cmd_container_keep, "token", "keep",
        "--tokens DIR [--secret NAME --kubernetes HOST:PORT --account DIR]",
        "Keep a valid join token for each node role in a directory; run until stopped",
        "tidectl token keep --tokens /var/lib/tidemq-tokens", cmd_container_keep_flags, 0, 0),
    TOOL_COMMAND(list, "token", "list", "",
        "List the tokens that have not expired or been revoked, without their secrets",
        "tidectl token list", NULL, 0, 0, .is_view = true),
    TOOL_COMMAND(revoke_one, "token", "revoke", "ID|TOKEN",
        "Revoke a token; nodes and operators that have already used it are not affected",
        "tidectl token revoke 1f0c9a2e7b3d4c55", NULL, 1, 1),
    { 0 },
};
