/* See admin_token.h. */
#include "tools/admin/admin_token.h"

#include "net/tls_certificate.h"

int admin_token_list(struct admin_meta *meta, uint64_t *now_ms, struct reader *out)
{
    struct admin_answer answer;

    admin_meta_call(meta, META_TOKENS, BYTES_NONE, admin_deadline_ns(meta->admin), &answer);
    out->rest = answer.result;
    if (answer.status == STATUS_OK && reader_u64_le(out, now_ms) != STATUS_OK)
        answer.status = STATUS_CORRUPT;
    return admin_meta_report(meta->admin, answer.status, "token", answer.text);
}

/* The pin is that of the CA as the cluster has it now; ours may be older. */
static int token_draw(struct admin_meta *meta, struct enrol_token *out)
{
    struct enrol_greeting greeting;
    struct admin_answer answer;

    admin_meta_call(meta, META_GREET, BYTES_NONE, admin_deadline_ns(meta->admin), &answer);
    if (answer.status != STATUS_OK)
        return admin_meta_report(meta->admin, answer.status, "token create", answer.text);
    if (enrol_greeting_decode(answer.result, &greeting) != STATUS_OK ||
        tls_certificate_digest(greeting.ca, out->pin) != STATUS_OK)
        return admin_fail(
            meta->admin, ADMIN_FAILED, "token create", NULL, "the cluster's CA cannot be read");
    out->cluster = greeting.cluster;
    env_secret(meta->admin->env, out->secret, sizeof(out->secret));
    return ADMIN_DONE;
}

int admin_token_create(struct admin_meta *meta, struct enrol_ticket *wish, struct enrol_token *out)
{
    uint8_t bytes[ENROL_TICKET_BYTES];
    struct writer payload = writer_make(bytes, sizeof(bytes));
    struct reader tickets;
    int code = token_draw(meta, out);

    if (code == ADMIN_DONE) /* for the cluster's clock: ours may be wrong */
        code = admin_token_list(meta, &wish->created_ms, &tickets);
    if (code != ADMIN_DONE)
        return code;
    out->role = wish->role;
    tls_digest(bytes_make(out->secret, sizeof(out->secret)), wish->hash);
    wish->expires_ms += wish->created_ms;
    enrol_ticket_encode(&payload, wish);
    return admin_meta_submit(meta,
        &(struct meta_command){ .type = META_TOKEN_CREATE, .payload = writer_slice(&payload) },
        admin_deadline_ns(meta->admin), "token create");
}
