/* See admin_ask.h. */
#include "tools/admin/admin_ask.h"

#include "base/text.h"

#define ASK_PAUSE_MS 100u

static int format_check(const struct admin_meta *meta, const char *what)
{
    if (admin_view_format(&meta->view) >= ASK_FORMAT)
        return ADMIN_DONE;
    return admin_fail(meta->admin, ADMIN_CONFLICT, what,
        "upgrade all nodes to this version, then run `tidectl cluster upgrade finalize`",
        "this needs format %u, which the cluster does not have yet", ASK_FORMAT);
}

const struct meta_node *admin_ask_node(const struct admin_view *view, uint32_t turn)
{
    const struct meta_node *nodes[ADMIN_META_NODES_MAX];
    uint32_t count = 0;

    for (const struct meta_row *row = admin_view_next(view, META_TABLE_NODE, NULL);
        row != NULL && count < ARRAY_COUNT(nodes);
        row = admin_view_next(view, META_TABLE_NODE, row)) {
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
static enum status call(struct admin_meta *meta, const struct meta_node *first,
    const struct ask_request *request, struct bytes *answer)
{
    struct admin *admin = meta->admin;
    uint64_t deadline_ns = admin_deadline_ns(admin);
    struct ask_request named = *request;

    if (admin->actor != NULL && ask_manner(request->verb) != ASK_QUESTION)
        named.actor = bytes_from_text(admin->actor);
    size_t size_bytes = ask_request_bytes(&named);
    struct writer out = writer_make(mem_alloc(admin->mem, size_bytes), size_bytes);
    enum status status, uncertain = STATUS_OK;

    ask_request_encode(&out, &named);
    for (uint32_t turn = 0;; turn++) {
        const struct meta_node *node =
            turn == 0 && first != NULL ? first : admin_ask_node(&meta->view, turn);
        uint64_t now_ns = u64_min(env_now_ns(admin->env), deadline_ns);

        status = node == NULL ? STATUS_UNAVAILABLE
                              : admin_meta_call_node(meta, node, ASK_OPERATOR, writer_slice(&out),
                                    (deadline_ns - now_ns) / 1000000u + 1, answer);
        if (status_class(status) == STATUS_CLASS_UNCERTAIN)
            uncertain = status;
        if (!is_asked_again(request, status) || !admin_pause(admin, ASK_PAUSE_MS, deadline_ns))
            break;
    }
    mem_free(admin->mem, out.base);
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

static enum status answers_keep(struct mem *mem, struct reader in, struct admin_asked *out)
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
    struct admin_meta *meta, struct ask_request request, struct ask_answer *kept)
{
    struct ask_answer answer;
    struct reader in;

    request.shard = kept->shard;
    TRY(call(meta, NULL, &request, &in.rest));
    if (ask_answer_next(&in, &answer) != STATUS_OK)
        return STATUS_CORRUPT;
    mem_free(meta->admin->mem, (void *)(uintptr_t)kept->bytes.base);
    answer_keep(meta->admin->mem, &answer, kept);
    return STATUS_OK;
}

/* A question that was not answered has changed nothing. */
static int report(struct admin *admin, const struct ask_request *request, enum status status,
    const char *what, const char *who)
{
    bool is_uncertain = status_class(status) == STATUS_CLASS_UNCERTAIN;

    if (is_uncertain && ask_manner(request->verb) != ASK_QUESTION)
        return admin_fail(admin, ADMIN_UNCERTAIN, what,
            "it may or may not have happened: check before you retry", "%s: %s", who,
            status_text(status));
    if (is_uncertain || status == STATUS_UNAVAILABLE)
        return admin_fail(admin, ADMIN_UNREACHABLE, what,
            "run `tidectl cluster health` to find the cause", "%s did not answer in time", who);
    return admin_fail(admin, admin_code_of(status), what, NULL, "%s: %s", who, status_text(status));
}

int admin_ask(struct admin_meta *meta, const struct ask_request *request, const char *what,
    struct admin_asked *out)
{
    return admin_ask_via(meta, NULL, request, what, out);
}

int admin_ask_via(struct admin_meta *meta, const struct meta_node *first,
    const struct ask_request *request, const char *what, struct admin_asked *out)
{
    struct mem *mem = meta->admin->mem;
    struct reader in;
    int code = format_check(meta, what);

    *out = (struct admin_asked){ 0 };
    if (code != ADMIN_DONE)
        return code;
    enum status status = call(meta, first, request, &in.rest);
    out->answers =
        (struct ask_answer *)mem_alloc(mem, SHARDS_PER_INSTANCE_MAX * sizeof(*out->answers));
    if (status == STATUS_OK)
        status = answers_keep(mem, in, out);
    for (uint32_t i = 0; status == STATUS_OK && out->count > 1 && i < out->count; i++) {
        if (out->answers[i].status == STATUS_TOO_LARGE && ask_manner(request->verb) == ASK_QUESTION)
            status = ask_alone(meta, *request, &out->answers[i]);
    }
    if (status == STATUS_OK)
        return ADMIN_DONE;
    admin_ask_free(meta, out);
    return report(meta->admin, request, status, what, "the compute nodes");
}

int admin_ask_report(struct admin *admin, const struct ask_request *request,
    const struct admin_asked *asked, enum status fine, const char *what)
{
    for (uint32_t i = 0; i < asked->count; i++) {
        char who[32];

        if (asked->answers[i].status == STATUS_OK || asked->answers[i].status == fine)
            continue;
        (void)text_format(who, sizeof(who), "shard %u", asked->answers[i].shard);
        return report(admin, request, asked->answers[i].status, what, who);
    }
    return ADMIN_DONE;
}

void admin_ask_free(struct admin_meta *meta, struct admin_asked *asked)
{
    for (uint32_t i = 0; i < asked->count; i++)
        mem_free(meta->admin->mem, (void *)(uintptr_t)asked->answers[i].bytes.base);
    mem_free(meta->admin->mem, asked->answers);
    *asked = (struct admin_asked){ 0 };
}
