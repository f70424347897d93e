/* A running node keeps its certificates fresh. It shows the cluster what it has, and the cluster
 * says whether it is time: so neither this host's clock nor a changed certificate-life can make it
 * miss the day. When that clock is set, it asks at once: what was issued or refused by the wrong
 * time must not stand. tls_files.c takes up what is written. Files are read and written on a
 * worker.
 *
 *   WAITING -> LOADING -> ASKING -> STORING -> WAITING
 *
 * A voter asks its own state, and has a second turn for DIR/operator: the way in for an operator
 * whose own certificate has run out. */
#include "base/assert.h"
#include "net/address.h"
#include "net/program/node_files.h"
#include "net/program/program_private.h"
#include "net/tls_certificate.h"

#define CALL_MS      5000u
#define FIRST_MS     500u
#define RETRY_MS_MIN 250u
#define AGAIN_MS_MAX 60000u
#define CLOCK_MS     1000u /* between looks at the clock, and the least that counts as a step */

enum { WAITING, LOADING, ASKING, STORING };

static const struct sm_state renewal_states[] = {
    [WAITING] = { "waiting", SM_TO(LOADING) },
    [LOADING] = { "loading", SM_TO(ASKING) | SM_TO(WAITING) },
    [ASKING] = { "asking", SM_TO(STORING) | SM_TO(WAITING) },
    [STORING] = { "storing", SM_TO(WAITING) },
};

struct program_renewal {
    struct env_timer timer;
    struct env_req req;
    struct meta_client_call call;
    struct program *program;
    struct env *env;
    struct meta_client *meta; /* NULL: a voter, or closed */
    void (*closed)(struct program *program);
    struct sm sm;
    uint64_t again_ms, next_ms;
    int64_t clock_ms; /* the wall clock less the monotonic one, when the node's last turn began */
    uint32_t failed_count, conf_failed_count;
    bool is_operators_turn, has_new_voters;
    char voters[CONFIG_TEXT_BYTES_MAX]; /* the newest that the node has seen; empty: none yet */

    /* the worker's, while it runs */
    struct node_files files;
    char voters_to_store[CONFIG_TEXT_BYTES_MAX];
    struct enrol_grant grant;
    enum status status, conf_status; /* of the certificates, and of node.conf */
    uint8_t bytes[ENROL_BYTES_MAX];
};

static void on_timer(struct env_timer *timer);

static void close_if_idle(struct program_renewal *renewal)
{
    struct program *program = renewal->program;
    void (*closed)(struct program *program) = renewal->closed;

    if (renewal->sm.now != WAITING || renewal->meta != NULL)
        return;
    program->renewal = NULL;
    mem_free(renewal->env->mem, renewal);
    closed(program);
}

static int64_t clock_of(struct env *env)
{
    return (int64_t)env_wall_ms(env) - (int64_t)env_now_ms(env);
}

static void on_wait(struct env_timer *timer)
{
    struct program_renewal *renewal = CONTAINER_OF(timer, struct program_renewal, timer);
    uint64_t left_ms = renewal->next_ms - u64_min(renewal->next_ms, env_now_ms(renewal->env));
    int64_t step_ms = clock_of(renewal->env) - renewal->clock_ms;

    if (left_ms == 0 || step_ms > CLOCK_MS || step_ms < -(int64_t)CLOCK_MS)
        on_timer(timer);
    else
        env_timer_after_ms(renewal->env, timer, u64_min(left_ms, CLOCK_MS), on_wait);
}

static void turn_end(struct program_renewal *renewal, uint64_t again_ms)
{
    const struct program *program = renewal->program;

    sm_move(&renewal->sm, WAITING);
    node_files_wipe(&renewal->files);
    if (renewal->closed != NULL) {
        close_if_idle(renewal);
        return;
    }
    renewal->again_ms =
        renewal->is_operators_turn ? u64_min(renewal->again_ms, again_ms) : again_ms;
    renewal->is_operators_turn =
        !renewal->is_operators_turn && program->certify != NULL && program->data != NULL;
    bool is_urgent = renewal->is_operators_turn || renewal->has_new_voters;
    renewal->next_ms = env_now_ms(renewal->env) + (is_urgent ? 0 : renewal->again_ms);
    env_timer_after_ms(renewal->env, &renewal->timer, is_urgent ? 0 : RETRY_MS_MIN, on_wait);
}

/* It is said once the certificate is due, at each doubling: before, nothing is amiss yet. */
static void turn_fail(struct program_renewal *renewal, enum status status, struct bytes why)
{
    uint64_t now_ms = env_wall_ms(renewal->env);
    struct tls_certificate own = { .ends_ms = 0 };
    char date[TEXT_TIME_BYTES];

    (void)!tls_certificate_read(bytes_from_text(renewal->files.certificate), &own);
    bool is_due =
        renewal->sm.now != ASKING || (own.ends_ms != 0 && now_ms >= tls_certificate_due_ms(&own));
    uint32_t count = renewal->failed_count += is_due;
    text_time(own.ends_ms, date);
    if (why.size_bytes == 0)
        why = bytes_from_text(status_text(status));
    if (is_due && (count & (count - 1)) == 0 && renewal->closed == NULL)
        LOG_EVENT(renewal->env, LOG_WARN, "certificate.not_renewed",
            "directory=%s ends=%s reason=\"%.*s\" count=%u", renewal->files.directory, date,
            (int)why.size_bytes, (const char *)why.base, count);
    uint64_t wait_ms = (own.ends_ms - u64_min(own.ends_ms, now_ms)) / 30; /* ten tries in a third */
    if (status == STATUS_AGAIN)
        wait_ms = 0; /* the node is starting */
    else if (wait_ms == 0)
        wait_ms = (uint64_t)RETRY_MS_MIN * count;
    turn_end(renewal, u64_min(u64_max(wait_ms, RETRY_MS_MIN), AGAIN_MS_MAX));
}

static void turn_fail_on_disk(struct program_renewal *renewal)
{
    char why[PROGRAM_PATH_BYTES];

    (void)text_format(
        why, sizeof(why), "%s: %s", renewal->files.failed, status_text(renewal->status));
    turn_fail(renewal, renewal->status, bytes_from_text(why));
}

/* ---- on the worker --------------------------------------------------------------------------- */

static MUST_USE enum status voters_store(struct program_renewal *renewal)
{
    char before[NODE_FILES_CONF_BYTES], text[NODE_FILES_CONF_BYTES];
    char path[PROGRAM_PATH_BYTES];

    if (renewal->voters_to_store[0] == 0 || renewal->program->data == NULL)
        return STATUS_OK;
    (void)text_format(path, sizeof(path), "%s/node.conf", renewal->program->data);
    TRY(env_uv_store_read(path, before, sizeof(before)));
    memcpy(text, before, sizeof(text));
    if (!node_files_set(text, "meta", bytes_from_text(renewal->voters_to_store)))
        return STATUS_TOO_LARGE;
    return strcmp(text, before) == 0 ? STATUS_OK
                                     : env_uv_store_replace(path, bytes_from_text(text));
}

static void load(void *argument)
{
    struct program_renewal *renewal = (struct program_renewal *)argument;

    renewal->status = node_files_load(&renewal->files);
    renewal->conf_status = voters_store(renewal);
}

static void store(void *argument)
{
    struct program_renewal *renewal = (struct program_renewal *)argument;

    renewal->status = node_files_store(&renewal->files, &renewal->grant);
}

/* ---- a turn ---------------------------------------------------------------------------------- */

static void on_stored(struct env_req *req)
{
    struct program_renewal *renewal = CONTAINER_OF(req, struct program_renewal, req);
    const struct enrol_grant *grant = &renewal->grant;
    bool is_new = grant->certificate.size_bytes + grant->public_certificate.size_bytes > 0 ||
                  !bytes_equal_text(grant->ca, renewal->files.ca);

    if (renewal->status != STATUS_OK) {
        turn_fail_on_disk(renewal);
        return;
    }
    if (is_new && !renewal->is_operators_turn) {
        LOG_EVENT(renewal->env, LOG_INFO, "certificate.renewed", "directory=%s",
            renewal->files.directory);
        tls_files_look(renewal->program->files);
    }
    renewal->failed_count = 0;
    turn_end(renewal, u64_min(u64_max(grant->again_ms, RETRY_MS_MIN), AGAIN_MS_MAX));
}

/* The grant is in `bytes`. */
static void on_granted(struct program_renewal *renewal, size_t size_bytes)
{
    const struct enrol_holding holding = node_files_holding(&renewal->files, "");
    const char *why = "the answer cannot be read";

    if (enrol_grant_decode(bytes_make(renewal->bytes, size_bytes), &renewal->grant) == STATUS_OK)
        why = enrol_grant_why_not(&renewal->grant, &holding, env_wall_ms(renewal->env));
    if (why != NULL) {
        turn_fail(renewal, STATUS_INVALID, bytes_from_text(why));
        return;
    }
    sm_move(&renewal->sm, STORING);
    env_work(renewal->env, &renewal->req, store, renewal, on_stored);
}

static void on_answer(struct meta_client_call *call)
{
    struct program_renewal *renewal = CONTAINER_OF(call, struct program_renewal, call);
    struct writer kept = writer_make(renewal->bytes, sizeof(renewal->bytes));

    if (call->status != STATUS_OK) {
        turn_fail(renewal, call->status, call->answer.text);
        return;
    }
    writer_bytes(&kept, call->result);
    on_granted(renewal, kept.used_bytes);
}

static void ask_own_state(struct program_renewal *renewal, struct bytes request)
{
    uint8_t bytes[ENROL_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));
    const char *why = "";
    enum status status = renewal->program->certify(renewal->program, request, &out, &why);

    if (status != STATUS_OK) {
        turn_fail(renewal, status, bytes_from_text(why));
        return;
    }
    memcpy(renewal->bytes, bytes, out.used_bytes);
    on_granted(renewal, out.used_bytes);
}

/* No reason to let a certificate end. Each turn tries again; a line for each doubling. */
static void conf_judge(struct program_renewal *renewal)
{
    uint32_t count = renewal->conf_status == STATUS_OK ? 0 : renewal->conf_failed_count + 1;

    renewal->conf_failed_count = count;
    if (count > 0 && (count & (count - 1)) == 0)
        LOG_EVENT(renewal->env, LOG_WARN, "node.voters_not_stored",
            "file=%s/node.conf reason=\"%s\" count=%u", renewal->program->data,
            status_text(renewal->conf_status), count);
}

static void on_loaded(struct env_req *req)
{
    struct program_renewal *renewal = CONTAINER_OF(req, struct program_renewal, req);
    const struct program *program = renewal->program;
    const struct enrol_holding holding = node_files_holding(&renewal->files, program->hosts);
    struct writer out = writer_make(renewal->bytes, sizeof(renewal->bytes));
    uint8_t role = renewal->is_operators_turn ? ENROL_OPERATOR : (uint8_t)program->role;

    conf_judge(renewal);
    if (renewal->status == STATUS_OK)
        renewal->status = enrol_renewal_encode(role, &holding, &out);
    if (renewal->status != STATUS_OK || renewal->closed != NULL) {
        turn_fail_on_disk(renewal);
        return;
    }
    sm_move(&renewal->sm, ASKING);
    if (program->certify != NULL) {
        ask_own_state(renewal, writer_slice(&out));
        return;
    }
    renewal->call = (struct meta_client_call){ .method = META_CERTIFY,
        .payload = writer_slice(&out),
        .deadline_ns = env_now_ns(renewal->env) + CALL_MS * UINT64_C(1000000),
        .done = on_answer };
    meta_client_call(renewal->meta, &renewal->call);
}

static void files_choose(struct program_renewal *renewal, bool is_operators)
{
    const struct program *program = renewal->program;

    (void)text_format(renewal->files.directory, sizeof(renewal->files.directory), "%s%s",
        is_operators ? program->data : program->tls_directory, is_operators ? "/operator" : "");
    renewal->files.has_public = !is_operators && program->role != TLS_ROLE_STORAGE;
}

static void on_timer(struct env_timer *timer)
{
    struct program_renewal *renewal = CONTAINER_OF(timer, struct program_renewal, timer);

    sm_move(&renewal->sm, LOADING);
    if (!renewal->is_operators_turn)
        renewal->clock_ms = clock_of(renewal->env);
    files_choose(renewal, renewal->is_operators_turn);
    memcpy(renewal->voters_to_store, renewal->voters, sizeof(renewal->voters));
    renewal->has_new_voters = false;
    env_work(renewal->env, &renewal->req, load, renewal, on_loaded);
}

/* ---- life ------------------------------------------------------------------------------------ */

void program_on_voters(void *context, const char *addresses)
{
    struct program_renewal *renewal = ((struct program *)context)->renewal;
    struct env_address list[META_CLIENT_ADDRESSES_MAX];
    uint32_t count;

    if (renewal == NULL || renewal->closed != NULL || strcmp(renewal->voters, addresses) == 0 ||
        address_parse_list(bytes_from_text(addresses), PROGRAM_META_PORT, list,
            META_CLIENT_ADDRESSES_MAX, &count) != STATUS_OK)
        return;
    (void)text_format(renewal->voters, sizeof(renewal->voters), "%s", addresses);
    renewal->has_new_voters = true;
    meta_client_set_addresses(renewal->meta, list, count);
    if (renewal->sm.now == WAITING)
        env_timer_after_ms(renewal->env, &renewal->timer, 0, on_timer);
}

/* A renewal neither replaces a damaged key nor notices a wrong signature. Nothing else depends on
 * this pair, so it is made again. */
static MUST_USE enum status operator_drop_damaged(struct program_renewal *renewal, struct bytes ca)
{
    const struct node_files *files = &renewal->files;
    char path[PROGRAM_PATH_BYTES];
    enum tls_flaw flaw =
        tls_certificate_flaw(bytes_from_text(files->certificate), bytes_from_text(files->key), ca);

    if (flaw == TLS_FLAW_NONE || (flaw == TLS_FLAW_CERTIFICATE && files->certificate[0] == 0))
        return STATUS_OK;
    (void)text_format(path, sizeof(path), "%s/node.pem", files->directory);
    TRY(env_uv_store_replace(path, BYTES_LITERAL("")));
    (void)text_format(path, sizeof(path), "%s/node.key", files->directory);
    char *key = tls_key_create(renewal->env->mem);
    enum status status = env_uv_store_replace(path, bytes_from_text(key));
    tls_key_free(renewal->env->mem, key);
    return status;
}

/* A key of its own, and the CA to check its first certificate by. A failure shows at its turn. */
static void operator_prepare(struct program_renewal *renewal)
{
    struct bytes ca;
    char *text = program_load(renewal->program, "ca.pem", &ca);

    files_choose(renewal, true);
    if (node_files_prepare(&renewal->files, renewal->env->mem) == STATUS_OK &&
        operator_drop_damaged(renewal, ca) == STATUS_OK)
        (void)!node_files_store(&renewal->files, &(struct enrol_grant){ .ca = ca });
    node_files_wipe(&renewal->files);
    mem_free(renewal->env->mem, text);
}

void program_renew_start(struct program *program)
{
    struct meta_client_options options = {
        .env = program->env, .tls = program->tls, .cluster = program->cluster
    };

    /* A list that cannot be read is for the node to refuse. */
    if (!program->renews ||
        (program->certify == NULL &&
            address_parse_list(bytes_from_text(program->meta), PROGRAM_META_PORT, options.addresses,
                META_CLIENT_ADDRESSES_MAX, &options.address_count) != STATUS_OK))
        return;
    struct program_renewal *renewal =
        (struct program_renewal *)mem_alloc(program->env->mem, sizeof(*renewal));
    renewal->program = program;
    renewal->env = program->env;
    sm_init(&renewal->sm, renewal_states, ARRAY_COUNT(renewal_states), WAITING);
    /* Its connections last: the leader takes one that ends for the death of the node. */
    if (program->certify == NULL)
        renewal->meta = meta_client_create(&options);
    else if (program->data != NULL)
        operator_prepare(renewal);
    program->renewal = renewal;
    env_timer_after_ms(program->env, &renewal->timer, FIRST_MS, on_timer);
}

static void on_client_closed(void *context)
{
    struct program_renewal *renewal = (struct program_renewal *)context;

    renewal->meta = NULL;
    close_if_idle(renewal);
}

void program_renew_close(struct program *program, void (*closed)(struct program *program))
{
    struct program_renewal *renewal = program->renewal;

    if (renewal == NULL) {
        closed(program);
        return;
    }
    ASSERT(renewal->closed == NULL);
    renewal->closed = closed;
    env_timer_stop(renewal->env, &renewal->timer);
    if (renewal->meta != NULL)
        meta_client_close(renewal->meta, on_client_closed, renewal);
    else
        close_if_idle(renewal);
}
