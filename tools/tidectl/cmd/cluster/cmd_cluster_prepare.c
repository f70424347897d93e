/* tidectl cluster prepare: runs before each start of a metadata node in a container, where all
 * nodes have the same command and there is no shell to choose between making a cluster and joining
 * one.
 *
 *   the directory has a node                  nothing
 *   there is a token for metadata nodes       a cluster exists: the node will join it
 *   this is the first host of --join          `cluster init`
 *   else                                      wait for the token
 *
 * So a first node that has lost its disk makes no second cluster. */
#include <stdio.h>

#include "base/text.h"
#include "net/address.h"
#include "tools/tidectl/cmd/cluster/cmd_container.h"
#include "tools/tidectl/cmd/cluster/first_node.h"

#define LOOK_MS 200u

const struct tool_flag cmd_container_prepare_flags[] = {
    { "data", 0, TOOL_FLAG_TEXT, "DIR", "data directory of this metadata node" },
    { "advertise", 0, TOOL_FLAG_TEXT, "HOST[:PORT]",
        "address at which other nodes reach this node" },
    { "join", 0, TOOL_FLAG_TEXT, "HOST,HOST",
        "all metadata nodes; the first one creates the cluster" },
    { "tokens", 0, TOOL_FLAG_TEXT, "DIR", "directory that `tidectl token keep` fills with tokens" },
    { "node", 0, TOOL_FLAG_TEXT, "NAME",
        "name of this node, if it creates the cluster (default meta-1)" },
    { "zone", 0, TOOL_FLAG_TEXT, "ZONE", "zone of this node, if it creates the cluster" },
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};

static bool has_file(const char *directory, const char *name)
{
    char path[2 * TOOL_PATH_BYTES];

    (void)text_format(path, sizeof(path), "%s/%s", directory, name);
    return env_uv_store_exists(path);
}

/* The context of this container: every voter keeps an operator's certificate in its directory. */
static int context_make(const struct tool_args *args, struct tool_context *out, bool *is_first)
{
    struct env_address own, all[META_CLIENT_ADDRESSES_MAX];
    const char *data = tool_args_text(args, "data", "");
    uint32_t count = 0;

    if (data[0] != '/' || !text_format(out->tls, sizeof(out->tls) - 32, "%s/operator", data))
        return tool_fail(
            TOOL_USAGE, "--data", NULL, "this flag must be the absolute path of a directory");
    if (address_parse(bytes_from_text(tool_args_text(args, "advertise", "")), TOOL_META_PORT,
            &own) != STATUS_OK)
        return tool_fail(
            TOOL_USAGE, "--advertise", NULL, "this flag must be the name or address of this host");
    if (address_parse_list(bytes_from_text(tool_args_text(args, "join", "")), TOOL_META_PORT, all,
            ARRAY_COUNT(all), &count) != STATUS_OK)
        return tool_fail(
            TOOL_USAGE, "--join", "HOST[:PORT],...", "this flag must list the metadata nodes");
    for (size_t i = 0, used = 0; i < count && used + 2 < sizeof(out->meta); i++) {
        if (i > 0)
            out->meta[used++] = ',';
        address_format(&all[i], out->meta + used, sizeof(out->meta) - used);
        used = strlen(out->meta);
    }
    (void)text_format(out->name, sizeof(out->name), "container");
    (void)text_format(out->client, sizeof(out->client), "%s/client.json", out->tls);
    *is_first = strcmp(own.host, all[0].host) == 0 && own.port == all[0].port;
    return TOOL_DONE;
}

static int token_wait(struct tool *tool, const struct tool_args *args, const char *tokens)
{
    uint64_t deadline_ns = tool_args_has(args, "timeout") ? tool_deadline_ns(tool) : UINT64_MAX;

    cmd_container_end_on_signal(tool, TOOL_FAILED);
    tool_say(
        "waiting for %s/meta, which `tidectl token keep` writes when the first node is running",
        tokens);
    while (!has_file(tokens, "meta")) {
        if (!tool_pause(tool, LOOK_MS, deadline_ns))
            return tool_fail(TOOL_UNREACHABLE, tokens,
                "check that the first metadata node is running",
                "no token arrived before the timeout");
    }
    return TOOL_DONE;
}

int cmd_container_prepare(struct tool *tool, const struct tool_args *args)
{
    struct first_node first = { .data = tool_args_text(args, "data", NULL),
        .advertise = tool_args_text(args, "advertise", NULL),
        .node_name = tool_args_text(args, "node", NULL),
        .zone = tool_args_text(args, "zone", NULL),
        .instance = "default" };
    const char *tokens = tool_args_text(args, "tokens", "");
    const char *step = "join", *sentence = "the node joins the existing cluster";
    struct tool_context context = { 0 };
    bool is_first = false;
    int code = context_make(args, &context, &is_first);

    if (code != TOOL_DONE)
        return code;
    if (!has_file(tokens, ".") || tokens[0] == 0) /* a slip here would make a second cluster */
        return tool_fail(TOOL_USAGE, "--tokens", NULL, "this flag must name an existing directory");
    if (has_file(first.data, "node.conf")) {
        step = "none", sentence = "the node already exists";
    } else if (is_first && !has_file(tokens, "meta")) {
        step = "init", sentence = "the node creates a new cluster";
        code = first_node_make(tool, &first);
    } else if (!has_file(tokens, "meta") && !tool->is_dry_run) {
        code = token_wait(tool, args, tokens);
    }
    if (code == TOOL_DONE && !tool->is_dry_run)
        code = tool_operator_select(tool, &context);
    if (code != TOOL_DONE)
        return code;
    if (tool->output == TOOL_JSON) {
        struct json_value *object = json_make_object();

        json_put_text(object, "data", first.data);
        json_put_text(object, "step", step);
        return tool_print_json(tool, object);
    }
    printf("%s: %s%s\n", first.data, sentence, tool->is_dry_run ? " (dry run)" : "");
    return TOOL_DONE;
}
