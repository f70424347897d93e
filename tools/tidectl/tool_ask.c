/* See tool_ask.h. */
#include "tools/tidectl/tool_ask.h"

#include "base/text.h"

#define ASK_PAUSE_MS 100u

int tool_ask_check_format(const struct tool_meta *meta, const char *what)
{
    const struct meta_row *cluster = tool_view_next(&meta->view, META_TABLE_CLUSTER, NULL);

    if (cluster != NULL && cluster->cluster.format >= ASK_FORMAT)
        return TOOL_DONE;
    return tool_fail(TOOL_CONFLICT, what,
        "upgrade all nodes to this version, then run `tidectl cluster upgrade finalize`",
        "this needs format %u, which the cluster does not have yet", ASK_FORMAT);
}

const struct meta_node *tool_ask_node(const struct tool_view *view, uint32_t turn)
{
    const struct meta_node *nodes[TOOL_META_NODES_MAX];
    uint32_t count = 0;

    for (const struct meta_row *row = tool_view_next(view, META_TABLE_NODE, NULL);
        row != NULL && count < ARRAY_COUNT(nodes);
        row = tool_view_next(view, META_TABLE_NODE, row)) {
        if (row->node.role == META_ROLE_COMPUTE && row->node.state == META_NODE_ACTIVE)
            nodes[count++] = &row->node;
    }
    return count == 0 ? NULL : nodes[turn % count];
}

/* VERSION and NOT_FOUND: that node's view is a moment behind this one. */
static bool is_asked_again(const struct ask_request *request, enum status status)
{
    if (status_class(status) == STATUS_CLASS_UNCERTAIN)
        return ask_manner(request->verb) != ASK_ORDER;
    return status_class(status) == STATUS_CLASS_RETRY || status == STATUS_VERSION ||
           status == STATUS_NOT_FOUND;
}

/* *answer lives until the next call to a node. */
static enum status call(
    struct tool_meta *meta, const struct ask_request *request, struct bytes *answer)
{
    struct tool *tool = meta->tool;
    uint64_t deadline_ns = tool_deadline_ns(tool);
    struct ask_request named = *request;

    if (tool->actor != NULL && ask_manner(request->verb) != ASK_QUESTION)
        named.actor = bytes_from_text(tool->actor);
    size_t size_bytes = ask_request_bytes(&named);
    struct writer out = writer_make(mem_alloc(tool->mem, size_bytes), size_bytes);
    enum status status, uncertain = STATUS_OK;

    ask_request_encode(&out, &named);
    for (uint32_t turn = 0;; turn++) {
        const struct meta_node *node = tool_ask_node(&meta->view, turn);
        uint64_t now_ns = u64_min(env_now_ns(tool->env), deadline_ns);

        status = node == NULL ? STATUS_UNAVAILABLE
                              : tool_meta_call_node(meta, node, ASK_OPERATOR, writer_slice(&out),
                                    (deadline_ns - now_ns) / 1000000u + 1, answer);
        if (status_class(status) == STATUS_CLASS_UNCERTAIN)
            uncertain = status;
        if (!is_asked_again(request, status) || !tool_pause(tool, ASK_PAUSE_MS, deadline_ns))
            break;
    }
    mem_free(tool->mem, out.base);
    return status != STATUS_OK && uncertain != STATUS_OK ? uncertain : status;
}

static void answer_keep(struct mem *mem, const struct ask_answer *answer, struct ask_answer *out)
{
    void *bytes = mem_alloc(mem, answer->bytes.size_bytes + 1);

    if (answer->bytes.size_bytes > 0)
        memcpy(bytes, answer->bytes.base, answer->bytes.size_bytes);
    *out = (struct ask_answer){ answer->shard, answer->status,
        bytes_make(bytes, answer->bytes.size_bytes) };
}

static enum status answers_keep(struct mem *mem, struct reader in, struct tool_asked *out)
{
    struct ask_answer answer;
    enum status status;

    while ((status = ask_answer_next(&in, &answer)) == STATUS_OK) {
        if (out->count == SHARDS_PER_INSTANCE_MAX)
            return STATUS_CORRUPT;
        answer_keep(mem, &answer, &out->answers[out->count++]);
    }
    return status == STATUS_END && out->count > 0 ? STATUS_OK : STATUS_CORRUPT;
}

/* Its answer had no space beside those of the others. */
static enum status ask_alone(
    struct tool_meta *meta, struct ask_request request, struct ask_answer *kept)
{
    struct ask_answer answer;
    struct reader in;

    request.shard = kept->shard;
    TRY(call(meta, &request, &in.rest));
    if (ask_answer_next(&in, &answer) != STATUS_OK)
        return STATUS_CORRUPT;
    mem_free(meta->tool->mem, (void *)(uintptr_t)kept->bytes.base);
    answer_keep(meta->tool->mem, &answer, kept);
    return STATUS_OK;
}

/* A question that was not answered has changed nothing. */
static int report(
    const struct ask_request *request, enum status status, const char *what, const char *who)
{
    bool is_uncertain = status_class(status) == STATUS_CLASS_UNCERTAIN;

    if (is_uncertain && ask_manner(request->verb) != ASK_QUESTION)
        return tool_fail(TOOL_UNCERTAIN, what,
            "it may or may not have happened: check before you retry", "%s: %s", who,
            status_text(status));
    if (is_uncertain || status == STATUS_UNAVAILABLE)
        return tool_fail(TOOL_UNREACHABLE, what, "run `tidectl cluster health` to find the cause",
            "%s did not answer in time", who);
    return tool_fail(tool_exit_of(status), what, NULL, "%s: %s", who, status_text(status));
}

int tool_ask(struct tool_meta *meta, const struct ask_request *request, const char *what,
    struct tool_asked *out)
{
    struct mem *mem = meta->tool->mem;
    struct reader in;
    int code = tool_ask_check_format(meta, what);

    *out = (struct tool_asked){ 0 };
    if (code != TOOL_DONE)
        return code;
    enum status status = call(meta, request, &in.rest);
    out->answers =
        (struct ask_answer *)mem_alloc(mem, SHARDS_PER_INSTANCE_MAX * sizeof(*out->answers));
    if (status == STATUS_OK)
        status = answers_keep(mem, in, out);
    for (uint32_t i = 0; status == STATUS_OK && out->count > 1 && i < out->count; i++) {
        if (out->answers[i].status == STATUS_TOO_LARGE && ask_manner(request->verb) == ASK_QUESTION)
            status = ask_alone(meta, *request, &out->answers[i]);
    }
    if (status == STATUS_OK)
        return TOOL_DONE;
    tool_ask_free(meta, out);
    return report(request, status, what, "the compute nodes");
}

int tool_ask_report(const struct ask_request *request, const struct tool_asked *asked,
    enum status fine, const char *what)
{
    for (uint32_t i = 0; i < asked->count; i++) {
        char who[32];

        if (asked->answers[i].status == STATUS_OK || asked->answers[i].status == fine)
            continue;
        (void)text_format(who, sizeof(who), "shard %u", asked->answers[i].shard);
        return report(request, asked->answers[i].status, what, who);
    }
    return TOOL_DONE;
}

void tool_ask_free(struct tool_meta *meta, struct tool_asked *asked)
{
    for (uint32_t i = 0; i < asked->count; i++)
        mem_free(meta->tool->mem, (void *)(uintptr_t)asked->answers[i].bytes.base);
    mem_free(meta->tool->mem, asked->answers);
    *asked = (struct tool_asked){ 0 };
}
