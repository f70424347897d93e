/* See tool_token.h. */
#include "tools/tidectl/tool_token.h"

#include "net/tls_certificate.h"

int tool_token_list(struct tool_meta *meta, uint64_t *now_ms, struct reader *out)
{
    struct tool_answer answer;

    tool_meta_call(meta, META_TOKENS, BYTES_NONE, tool_deadline_ns(meta->tool), &answer);
    out->rest = answer.result;
    if (answer.status == STATUS_OK && reader_u64_le(out, now_ms) != STATUS_OK)
        answer.status = STATUS_CORRUPT;
    return tool_meta_report(answer.status, "token", answer.text);
}

/* The pin is that of the CA as the cluster has it now; ours may be older. */
static int token_draw(struct tool_meta *meta, struct enrol_token *out)
{
    struct enrol_greeting greeting;
    struct tool_answer answer;

    tool_meta_call(meta, META_GREET, BYTES_NONE, tool_deadline_ns(meta->tool), &answer);
    if (answer.status != STATUS_OK)
        return tool_meta_report(answer.status, "token create", answer.text);
    if (enrol_greeting_decode(answer.result, &greeting) != STATUS_OK ||
        tls_certificate_digest(greeting.ca, out->pin) != STATUS_OK)
        return tool_fail(TOOL_FAILED, "token create", NULL, "the cluster's CA cannot be read");
    out->cluster = greeting.cluster;
    env_secret(meta->tool->env, out->secret, sizeof(out->secret));
    return TOOL_DONE;
}

int tool_token_create(struct tool_meta *meta, struct enrol_ticket *wish, struct enrol_token *out)
{
    uint8_t bytes[ENROL_TICKET_BYTES];
    struct writer payload = writer_make(bytes, sizeof(bytes));
    struct reader tickets;
    int code = token_draw(meta, out);

    if (code == TOOL_DONE) /* for the cluster's clock: ours may be wrong */
        code = tool_token_list(meta, &wish->created_ms, &tickets);
    if (code != TOOL_DONE || meta->tool->is_dry_run)
        return code;
    out->role = wish->role;
    tls_digest(bytes_make(out->secret, sizeof(out->secret)), wish->hash);
    wish->expires_ms += wish->created_ms;
    enrol_ticket_encode(&payload, wish);
    return tool_meta_submit(meta,
        &(struct meta_command){ .type = META_TOKEN_CREATE, .payload = writer_slice(&payload) },
        tool_deadline_ns(meta->tool), "token create");
}
