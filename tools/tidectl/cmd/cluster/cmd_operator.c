/* tidectl operator: who may command the cluster, and taking that away. */
#include "base/text.h"
#include "net/proto/operators.h"
#include "net/tls_context.h"
#include "tools/admin/admin_list.h"
#include "tools/admin/cluster/admin_cluster.h"
#include "tools/admin/cluster/cluster_json.h"
#include "tools/tidectl/cmd/cluster/cmd_cluster.h"

#define PREFIX_DIGITS_MIN 8

static const struct tool_column columns[] = {
    { "OPERATOR", "name", NULL },
    { "ID", "id", NULL },
    { "STATE", "state", NULL },
    { "SINCE", "since", NULL },
    { "LAST SEEN", "lastSeen", NULL },
    { 0 },
};

static bool is_self(const struct admin_meta *meta, struct uuid uuid)
{
    struct tls_peer self;

    return meta->tls != NULL && tls_context_self(meta->tls, &self) &&
           memcmp(self.node_uuid, uuid.bytes, sizeof(uuid.bytes)) == 0;
}

static struct json_value *entry_json(
    const struct admin_meta *meta, const struct operators_entry *entry)
{
    struct json_value *object = json_make_object();
    char id[TEXT_UUID_BYTES];

    text_hex(entry->uuid.bytes, sizeof(entry->uuid.bytes), false, id);
    cluster_json_name(object, "name", entry->name);
    json_put_text(object, "id", id);
    json_put_text(object, "state",
        entry->revoked_ms != 0       ? "revoked"
        : is_self(meta, entry->uuid) ? "you"
                                     : "valid");
    api_json_put_time(object, "since", entry->first_ms);
    cluster_json_time(object, "lastSeen", entry->seen_ms);
    return object;
}

/* All of *out can be decoded. An enum admin_code. */
static int fetch(struct admin_meta *meta, struct reader *out)
{
    struct operators_entry entry;
    struct admin_answer answer;

    if (admin_view_format(&meta->view) < OPERATORS_FORMAT)
        return tool_fail(ADMIN_CONFLICT, "operator", "tidectl upgrade status",
            "this command needs cluster format %u or later", OPERATORS_FORMAT);
    admin_meta_call(meta, META_OPERATORS, BYTES_NONE, admin_deadline_ns(meta->admin), &answer);
    for (struct reader in = { answer.result }; answer.status == STATUS_OK && reader_left(&in) > 0;)
        answer.status = operators_decode(&in, &entry);
    out->rest = answer.result;
    return admin_meta_report(meta->admin, answer.status, "operator", answer.text);
}

static int list(struct admin *admin, const struct admin_args *args)
{
    struct operators_entry entry;
    struct reader in = { BYTES_NONE };

    ADMIN_TRY(fetch(admin->service, &in));
    struct admin_list rows = { .mem = admin->mem, .key = "name", .pattern = args->words[0] };
    while (operators_decode(&in, &entry) == STATUS_OK)
        admin_list_add(&rows, entry_json(admin->service, &entry));
    return tool_print(admin, columns, admin_list_finish(&rows), NULL);
}

/* By name or by the beginning of the id. A whole id may be of one that was never seen. */
static int find(
    struct admin *admin, struct reader in, const char *word, struct operators_entry *out)
{
    struct operators_entry entry;
    char id[TEXT_UUID_BYTES];
    unsigned count = 0, valid_count = 0;

    while (operators_decode(&in, &entry) == STATUS_OK) {
        text_hex(entry.uuid.bytes, sizeof(entry.uuid.bytes), false, id);
        if ((word[0] == 0 || !bytes_equal_text(entry.name, word)) &&
            (strlen(word) < PREFIX_DIGITS_MIN || strncmp(id, word, strlen(word)) != 0))
            continue;
        if (valid_count == 0)
            *out = entry;
        count++;
        valid_count += entry.revoked_ms == 0;
    }
    if (valid_count > 1)
        return tool_fail(ADMIN_CONFLICT, "operator",
            "use the operator's id from `tidectl operator list`", "%u operators are named %s",
            valid_count, word);
    if (count > 0 ||
        text_parse_hex(bytes_from_text(word), out->uuid.bytes, sizeof(out->uuid)) == STATUS_OK)
        return ADMIN_DONE;
    return admin_meta_unknown(admin, "operator", word);
}

static int revoke_one(struct admin *admin, const struct admin_args *args)
{
    struct admin_meta *meta = admin->service;
    struct operators_entry entry = { .first_ms = env_wall_ms(admin->env) };
    struct reader in = { BYTES_NONE };
    struct admin_answer answer;
    uint8_t payload[sizeof(struct uuid) + 1];
    char what[NAME_BYTES_MAX + 16];

    ADMIN_TRY(fetch(meta, &in));
    ADMIN_TRY(find(admin, in, args->words[0], &entry));
    (void)text_format(what, sizeof(what), "operator %s", args->words[0]);
    memcpy(payload, entry.uuid.bytes, sizeof(struct uuid));
    payload[sizeof(struct uuid)] = admin_args_has(args, "yes");
    const struct meta_command command = { .type = META_OPERATOR_REVOKE,
        .payload = bytes_make(payload, sizeof(payload)) };
    admin_meta_change(meta, &command, admin_deadline_ns(admin), &answer);
    if (answer.status == STATUS_UNAUTHENTICATED && is_self(meta, entry.uuid))
        answer =
            (struct admin_answer){ .status = STATUS_OK }; /* it took effect before its answer */
    if (answer.status != STATUS_OK)
        return admin_meta_report(admin, answer.status, what, answer.text);
    if (admin->is_dry_run)
        return tool_print_dry_run(
            admin, what, is_self(meta, entry.uuid) ? "revoked: that is you" : "revoked");
    if (is_self(meta, entry.uuid))
        tool_say("note: you revoked your own certificate, so this context no longer works. Another "
                 "operator can create a token for `tidectl login`");
    const char *outcome = answer.text[0] != 0 ? answer.text : "revoked";
    entry.revoked_ms = 1;
    struct json_value *object = entry_json(meta, &entry);
    json_put_text(object, "outcome", outcome);
    return cmd_cluster_print(admin, object, "%s %s\n", what, outcome);
}

const struct tool_command tool_cmd_operator[] = {
    TOOL_COMMAND(list, "operator", "list", "[PATTERN]",
        "List the operators that have logged in or have used an operator certificate",
        "tidectl operator list -o json", NULL, 0, 1, .kind = &admin_cluster_nodes, .is_view = true),
    TOOL_COMMAND(revoke_one, "operator", "revoke", "NAME|ID [--dry-run] [--yes]",
        "Revoke an operator's certificate permanently; revoking the last operator needs --yes",
        "tidectl operator revoke operator-2", NULL, 1, 1, .kind = &admin_cluster_nodes),
    { 0 },
};
