/* See voter_introduce.h.
 *
 *   REGISTER -> ACTIVATE -> RENEW (every RENEW_MS) -> REGISTER when a renewal is not known */
#include "meta/voter_introduce.h"

#include "base/assert.h"
#include "base/text.h"

#define CALL_MS  3000u
#define AGAIN_MS 100u
#define RENEW_MS 300u

enum introduce_step { REGISTER, ACTIVATE, RENEW };

struct voter_introduce {
    struct voter_introduce_options options;
    struct env *env;
    struct meta_client *client;
    struct meta_client_call call;
    struct env_timer timer;
    enum introduce_step step;
    bool is_known;
    bool is_closing;
    void (*closed)(void *context);
};

static void on_timer(struct env_timer *timer);

static void again(struct voter_introduce *introduce, uint64_t ms)
{
    if (!introduce->is_closing)
        env_timer_after_ms(introduce->env, &introduce->timer, ms, on_timer);
}

static void refused(struct voter_introduce *introduce, const struct meta_client_call *call)
{
    char reason[META_TEXT_BYTES_MAX + 1];

    (void)text_copy(reason, sizeof(reason), call->answer.text);
    if (reason[0] == 0)
        (void)text_format(reason, sizeof(reason), "%s", status_text(call->status));
    introduce->options.on_refused(introduce->options.context, call->status, reason);
}

static void on_done(struct meta_client_call *call)
{
    struct voter_introduce *introduce = CONTAINER_OF(call, struct voter_introduce, call);

    if (introduce->is_closing)
        return;
    if (introduce->step == RENEW) {
        introduce->is_known =
            call->status != STATUS_OK ? introduce->is_known : call->renew_result.is_known;
        if (!introduce->is_known)
            introduce->step = REGISTER;
        again(introduce, introduce->is_known ? RENEW_MS : 1);
        return;
    }
    bool is_final =
        status_class(call->status) == STATUS_CLASS_FINAL || call->status == STATUS_FENCED;
    if (is_final && call->status != STATUS_CANCELLED) {
        refused(introduce, call);
        return;
    }
    if (call->status == STATUS_OK) {
        introduce->is_known = introduce->step == ACTIVATE;
        introduce->step = introduce->step == REGISTER ? ACTIVATE : RENEW;
    }
    again(introduce, call->status == STATUS_OK ? 1 : AGAIN_MS);
}

static void on_timer(struct env_timer *timer)
{
    struct voter_introduce *introduce = CONTAINER_OF(timer, struct voter_introduce, timer);
    struct meta_client_call *call = &introduce->call;
    const struct meta_node *row = &introduce->options.row;

    memset(call, 0, sizeof(*call));
    call->deadline_ns = env_now_ns(introduce->env) + (uint64_t)CALL_MS * 1000000u;
    call->done = on_done;
    if (introduce->step == RENEW) {
        call->method = META_RENEW;
        call->renew.node = (struct owner_id){ row->uuid, row->incarnation };
        call->renew.state = META_NODE_ACTIVE;
        call->renew.format = FORMAT_READ(introduce->env);
        if (!introduce->options.leads(introduce->options.context))
            call->renew.wall_ms = env_wall_ms(introduce->env);
        call->renew.watch_index = introduce->options.watch_index(introduce->options.context);
    } else {
        call->method = META_COMMAND;
        call->command.type = introduce->step == REGISTER ? META_NODE_REGISTER : META_NODE_ACTIVATE;
        call->command.row.table = META_TABLE_NODE;
        call->command.row.node = *row;
    }
    meta_client_call(introduce->client, call);
}

struct voter_introduce *voter_introduce_create(const struct voter_introduce_options *options)
{
    struct voter_introduce *introduce =
        (struct voter_introduce *)mem_alloc(options->env->mem, sizeof(*introduce));
    struct meta_client_options client = {
        .env = options->env, .tls = options->tls, .cluster = options->cluster
    };

    _Static_assert(RAFT_VOTERS_MAX <= META_CLIENT_ADDRESSES_MAX, "the client can ask all of them");
    introduce->options = *options;
    introduce->options.voters = NULL;
    introduce->env = options->env;
    for (uint32_t i = 0; i < options->voters->count; i++) {
        struct env_address *address = &client.addresses[client.address_count++];
        enum status status = text_parse_address(bytes_from_text(options->voters->list[i].address),
            address->host, sizeof(address->host), &address->port);

        ASSERT(status == STATUS_OK);
    }
    introduce->client = meta_client_create(&client);
    again(introduce, 1);
    return introduce;
}

bool voter_introduce_is_known(const struct voter_introduce *introduce)
{
    return introduce->is_known;
}

static void on_client_closed(void *context)
{
    struct voter_introduce *introduce = (struct voter_introduce *)context;
    void (*closed)(void *context) = introduce->closed;
    void *closed_context = introduce->options.context;

    mem_free(introduce->env->mem, introduce);
    closed(closed_context);
}

void voter_introduce_close(struct voter_introduce *introduce, void (*closed)(void *context))
{
    ASSERT(!introduce->is_closing);
    introduce->is_closing = true;
    introduce->closed = closed;
    env_timer_stop(introduce->env, &introduce->timer);
    meta_client_close(introduce->client, on_client_closed, introduce);
}
