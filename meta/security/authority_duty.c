/* What the leader does for the CA, one command at a time, by what the state lacks.
 *
 * A new cluster:  the first instance -> the region -> the CA, sealed -> on_founded
 *
 * The CA comes last, and its key's file goes only then: a start that finds the file goes on where
 * the one before has ended, and one that finds the CA in the state makes nothing again.
 *
 * Later the CA's certificate gets new dates, for the same name and key. */
#include "base/text.h"
#include "meta/security/authority.h"
#include "meta/state/token.h"
#include "net/tls_certificate.h"

#define FAILED_MS 10000u
#define LOOK_MS   60000u

struct duty {
    struct propose_command op;
    uint8_t payload[META_PAYLOAD_BYTES_MAX];
};

static void pause_ms(struct authority *authority, uint64_t wait_ms)
{
    authority->duty_at_ns = env_now_ns(authority->env) + wait_ms * 1000000u;
}

static void fail(
    struct authority *authority, enum meta_command_type type, enum status status, const char *why)
{
    if (status_class(status) != STATUS_CLASS_FINAL && status_class(status) != STATUS_CLASS_FATAL)
        return;
    LOG_EVENT(authority->env, LOG_ERROR, "authority.failed", "command=%s reason=\"%s\"",
        meta_command_name(type), why == NULL ? status_text(status) : why);
    pause_ms(authority, FAILED_MS);
}

static void on_done(struct propose_command *op)
{
    struct authority *authority = (struct authority *)op->context;

    if (lifecycle_is(authority->life, NODE_CLOSING)) {
        lifecycle_on_idle(authority->life);
        return;
    }
    if (op->status != STATUS_OK) {
        fail(authority, op->command.type, op->status, op->why);
        return;
    }
    if (op->command.type == META_AUTHORITY_SET)
        LOG_EVENT(authority->env, LOG_INFO, "authority.stored", "index=%llu",
            (unsigned long long)op->index);
    authority_duty_look(authority);
}

static void submit(struct authority *authority, struct meta_command command)
{
    struct duty *duty = (struct duty *)propose_create(
        authority->propose, sizeof(*duty), &authority->duty_count, on_done, authority);

    if (command.payload.size_bytes > 0)
        memcpy(duty->payload, command.payload.base, command.payload.size_bytes);
    command.payload.base = duty->payload;
    duty->op.command = command;
    propose_submit(authority->propose, NULL, &duty->op);
}

static void found(struct authority *authority)
{
    struct bytes instance = bytes_from_text(authority->config->first_instance);
    struct bytes region = bytes_from_text(authority->config->first_region);
    uint8_t bytes[META_PAYLOAD_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct store *store = authority->store;
    struct meta_row row;
    const char *why;

    if (instance.size_bytes > 0 && store_find(store, store_scratch(store), META_TABLE_INSTANCE, 0,
                                       instance, &row) == STATUS_NOT_FOUND) {
        submit(authority,
            (struct meta_command){ .type = META_INSTANCE_CREATE,
                .row = { .table = META_TABLE_INSTANCE, .instance = { .name = instance } } });
        return;
    }
    if (region.size_bytes > 0 &&
        store_get(store, store_scratch(store), META_TABLE_CLUSTER, 1, 0, &row) == STATUS_OK &&
        !bytes_equal(meta_cluster_region(&row.cluster), region)) {
        submit(authority,
            (struct meta_command){ .type = META_CLUSTER_REGION,
                .row = { .table = META_TABLE_CLUSTER, .cluster = { .region = region } } });
        return;
    }
    enum status status = authority_seal(authority, authority->founding, &out, &why);
    if (status == STATUS_OK)
        submit(authority,
            (struct meta_command){ .type = META_AUTHORITY_SET, .payload = writer_slice(&out) });
    else
        fail(authority, META_AUTHORITY_SET, status, why);
}

/* At two thirds of its life, and in time for certificates that would outlive it. And if it has not
 * begun: a sole voter has dated it while its clock was ahead. */
static bool is_due(struct authority *authority, struct bytes pem)
{
    uint64_t now_ms = env_wall_ms(authority->env);
    uint64_t cluster_ms = authority_now_ms(authority);
    struct tls_certificate ca;

    /* Both clocks: dates from a clock that has leapt would be refused by every node. */
    return tls_certificate_read(pem, &ca) == STATUS_OK &&
           now_ms < cluster_ms + TLS_BACKDATE_MS / 2 &&
           (now_ms >= tls_certificate_due_ms(&ca) || u64_max(now_ms, cluster_ms) < ca.begins_ms ||
               now_ms + authority->config->certificate_life_ms >= ca.ends_ms);
}

static void renew(struct authority *authority)
{
    uint8_t bytes[META_PAYLOAD_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct enrol_authority stored;
    struct tls_ca *ca = NULL;
    char *pem = NULL;
    const char *why;
    enum status status = authority_open(authority, &ca, &why);

    if (status == STATUS_OK)
        status = tls_ca_renew(ca);
    if (status == STATUS_OK)
        status = tls_ca_export(ca, &pem, NULL);
    if (status == STATUS_OK)
        status = token_authority(authority->store, store_scratch(authority->store), &stored);
    if (status == STATUS_OK) {
        enrol_authority_encode(&out,
            &(struct enrol_authority){ bytes_from_text(pem), BYTES_NONE, stored.certificate });
        status = writer_done(&out);
    }
    if (status == STATUS_OK)
        submit(authority,
            (struct meta_command){ .type = META_AUTHORITY_SET, .payload = writer_slice(&out) });
    else
        fail(authority, META_AUTHORITY_SET, status, why);
    tls_ca_destroy(ca);
    mem_free(authority->env->mem, pem);
}

void authority_duty_look(struct authority *authority)
{
    const struct enrol_authority *founding = authority->founding;
    struct enrol_authority stored;

    if (!lifecycle_is(authority->life, NODE_SERVING) || authority->duty_count > 0 ||
        env_now_ns(authority->env) < authority->duty_at_ns)
        return;
    bool has_one =
        token_authority(authority->store, store_scratch(authority->store), &stored) == STATUS_OK;
    bool is_founding = founding->key.size_bytes > 0 && !authority->is_founded;
    if (is_founding && has_one &&
        tls_certificate_is_of(founding->certificate, stored.certificate)) {
        authority->is_founded = true;
        authority->on_founded(authority->context);
        return;
    }
    if (authority_leads(authority) != STATUS_OK)
        return;
    if (is_founding) {
        found(authority);
    } else if (has_one) {
        pause_ms(authority, LOOK_MS);
        if (is_due(authority, stored.certificate))
            renew(authority);
    }
}
