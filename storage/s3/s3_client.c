/* Runs the attempts of each call. An operation has one timer, which ends its backoff in the state
 * WAITING and marks its deadline in the other states. */
#include "storage/s3/s3_client.h"

#include "base/list.h"
#include "base/sm.h"
#include "base/text.h"
#include "storage/s3/s3_keyring.h"
#include "storage/s3/s3_response.h"

#define BACKOFF_MS_MIN           100u
#define BACKOFF_THROTTLED_MS_MIN 500u
#define BACKOFF_MS_MAX           5000u
#define UNPACED_BYTES_MAX        256u

enum { WAITING, READING_KEYS, SENDING };

static const struct sm_state operation_states[] = {
    [WAITING] = { "waiting", SM_TO(READING_KEYS) | SM_TO(SENDING) },
    [READING_KEYS] = { "reading keys", SM_TO(WAITING) },
    [SENDING] = { "sending", SM_TO(WAITING) },
};

struct operation {
    struct s3_client *client; /* borrowed */
    struct s3_call *call;     /* borrowed */
    struct operation *prev, *next;
    struct sm sm;
    struct env_timer timer;
    uint64_t deadline_ms, backoff_ms, sent_wall_ms;
    uint32_t failure_count;
    uint64_t read_count_min;   /* The next attempt waits for this read of the credentials file. */
    uint64_t keys_version;     /* of the keyring at the last attempt */
    uint64_t rejected_version; /* of credentials that the server has rejected, or 0 */
    bool uses_fallback, is_fallback_rejected;
    bool is_extended;     /* Its deadline was moved for a source of credentials. */
    struct s3_page *page; /* LIST */
    struct s3_request request;
};

struct s3_client {
    struct env *env;                 /* borrowed */
    struct s3_client_counts *counts; /* borrowed */
    struct bucket_settings settings;
    struct s3_keyring keyring;
    struct operation *operations;
    uint64_t paced_ns; /* The upload rate allows the next large PUT from then on. */
    struct env_timer close_timer;
    void (*closed)(void *context); /* set while the client is closing */
    void *closed_context;
};

static void on_timer(struct env_timer *timer);

static void on_close_timer(struct env_timer *timer)
{
    struct s3_client *client = CONTAINER_OF(timer, struct s3_client, close_timer);
    void (*closed)(void *context) = client->closed;
    void *context = client->closed_context;

    s3_keyring_clear(&client->keyring);
    mem_free(client->env->mem, client);
    closed(context);
}

static void client_close_if_idle(struct s3_client *client)
{
    if (client->closed != NULL && client->operations == NULL && !client->keyring.is_reading)
        env_timer_after_ms(client->env, &client->close_timer, 0, on_close_timer);
}

static void operation_finish(struct operation *op, enum status status)
{
    struct s3_client *client = op->client;

    env_timer_stop(client->env, &op->timer);
    DL_DELETE(client->operations, op);
    op->call->status = status;
    op->call->done(op->call);
    mem_free(client->env->mem, op->page);
    mem_free(client->env->mem, op);
    client_close_if_idle(client);
}

/* Keeps the fault of an earlier attempt, which says more than a timeout. */
static void operation_time_out(struct operation *op)
{
    struct bucket_outcome *outcome = &op->call->outcome;
    bool is_file = op->sm.now == READING_KEYS;

    if (outcome->fault == BUCKET_FAULT_NONE) {
        outcome->fault = is_file ? BUCKET_FAULT_CREDENTIALS_FILE : BUCKET_FAULT_UNREACHABLE;
        (void)text_format(outcome->reason, sizeof(outcome->reason),
            is_file ? "the credentials file was not read within %llu ms; check its disk"
                    : "the bucket did not respond within %llu ms; check its server and the network",
            (unsigned long long)op->call->timeout_ms);
    }
    operation_finish(op, STATUS_UNAVAILABLE);
}

/* Changes the state, and sets the timer to `delay_ms` or the deadline, whichever comes first. */
static void operation_move(struct operation *op, uint32_t state, uint64_t delay_ms)
{
    struct env *env = op->client->env;
    uint64_t left_ms = op->deadline_ms - u64_min(op->deadline_ms, env_now_ms(env));

    sm_move(&op->sm, state);
    env_timer_after_ms(env, &op->timer, u64_min(delay_ms, left_ms), on_timer);
}

/* A read that is already in progress may have missed the latest change, so it does not count. */
static void operation_require_read(struct operation *op)
{
    const struct s3_keyring *keyring = &op->client->keyring;

    op->read_count_min = keyring->read_count + (keyring->is_reading ? 2 : 1);
}

static void operation_on_failure(struct operation *op, enum s3_verdict verdict)
{
    enum bucket_fault fault = op->call->outcome.fault;

    op->client->counts->failed_count++;
    if (fault == BUCKET_FAULT_CREDENTIALS || fault == BUCKET_FAULT_DENIED) {
        op->rejected_version = op->keys_version;
        op->client->keyring.is_rejected |=
            !op->uses_fallback && op->keys_version == op->client->keyring.version;
        op->is_fallback_rejected |= op->uses_fallback;
        operation_require_read(op);
        operation_move(op, WAITING, 0);
    } else if (verdict == S3_VERDICT_RETRY && ++op->failure_count != op->call->attempts_max) {
        uint64_t least_ms =
            fault == BUCKET_FAULT_THROTTLED ? BACKOFF_THROTTLED_MS_MIN : BACKOFF_MS_MIN;

        op->backoff_ms = u64_min(u64_max(2 * op->backoff_ms, least_ms), BACKOFF_MS_MAX);
        operation_move(
            op, WAITING, op->backoff_ms - env_random(op->client->env) % (op->backoff_ms / 2));
    } else {
        operation_finish(op, STATUS_UNAVAILABLE);
    }
}

/* Returns the smallest difference that explains the Date header. The server wrote that header at
 * some time during the attempt, and rounded it down to a second. */
static int64_t clock_ahead_ms(uint64_t sent_ms, uint64_t received_ms, uint64_t date_ms)
{
    if (received_ms < date_ms)
        return -(int64_t)(date_ms - received_ms);
    return sent_ms > date_ms + 1000 ? (int64_t)(sent_ms - date_ms - 1000) : 0;
}

static void operation_judge(struct operation *op)
{
    struct s3_client *client = op->client;
    struct s3_call *call = op->call;
    const struct env_http_request *http = &op->request.http;

    if (http->response.date_ms != 0)
        call->ahead_ms =
            clock_ahead_ms(op->sent_wall_ms, env_wall_ms(client->env), http->response.date_ms);
    enum s3_verdict verdict = s3_response_judge(&op->request, call, op->page);
    if (verdict == S3_VERDICT_RETRY || verdict == S3_VERDICT_REFUSED) {
        operation_on_failure(op, verdict);
        return;
    }
    client->counts->sent_bytes += http->body.size_bytes;
    if (!op->uses_fallback && op->keys_version == client->keyring.version)
        client->keyring.is_accepted = true;
    if (call->has_more && call->object_count == 0) {
        call->has_more = false;
        (void)text_copy(op->request.cursor, S3_CURSOR_BYTES, bytes_from_text(op->page->cursor));
        op->rejected_version = 0;
        operation_move(op, WAITING, 0);
        return;
    }
    operation_finish(op, verdict == S3_VERDICT_OK ? STATUS_OK : STATUS_NOT_FOUND);
}

static void on_response(struct env_req *req)
{
    struct operation *op = CONTAINER_OF(req, struct operation, request.http.req);
    struct s3_client *client = op->client;
    uint8_t *body = op->request.http.response.body;

    client->counts->received_bytes += op->request.http.response.body_bytes;
    if (client->closed != NULL) {
        operation_finish(op, STATUS_CANCELLED);
    } else if (req->status == STATUS_CANCELLED) {
        client->counts->failed_count++;
        operation_time_out(op);
    } else {
        operation_judge(op);
    }
    mem_free(client->env->mem, body);
}

static void operation_attempt(struct operation *op)
{
    struct s3_client *client = op->client;
    struct s3_keyring *keyring = &client->keyring;
    uint64_t now_ms = env_now_ms(client->env);

    if (s3_keyring_expire(keyring))
        operation_require_read(op);
    if (keyring->read_count < op->read_count_min ||
        (!keyring->has_current && keyring->problem == NULL)) {
        operation_move(op, READING_KEYS, UINT64_MAX);
        s3_keyring_read(keyring);
        return;
    }
    bool has_fallback = now_ms < keyring->fallback_until_ms && !op->is_fallback_rejected;
    op->uses_fallback = op->rejected_version == keyring->version;
    if (!keyring->has_current || (op->uses_fallback && !has_fallback)) {
        if (keyring->problem != NULL)
            s3_keyring_explain(keyring, &op->call->outcome);
        operation_finish(op, STATUS_UNAVAILABLE);
        return;
    }
    if (now_ms >= keyring->fresh_until_ms)
        s3_keyring_read(keyring);
    op->keys_version = keyring->version;
    op->sent_wall_ms = env_wall_ms(client->env);
    s3_request_build(&op->request, op->call, &client->settings,
        op->uses_fallback ? &keyring->fallback : &keyring->current, op->sent_wall_ms);
    client->counts->requests[op->call->method]++;
    operation_move(op, SENDING, UINT64_MAX);
    env_http_submit(client->env, &op->request.http, on_response);
}

/* A source has a timeout of its own, and then says what is wrong. */
static void operation_extend(struct operation *op)
{
    op->is_extended = true;
    op->deadline_ms += S3_ISSUER_TIMEOUT_MS;
    env_timer_after_ms(op->client->env, &op->timer, S3_ISSUER_TIMEOUT_MS, on_timer);
}

static void on_timer(struct env_timer *timer)
{
    struct operation *op = CONTAINER_OF(timer, struct operation, timer);
    struct env *env = op->client->env;

    if (op->sm.now == SENDING)
        env_http_cancel(env, &op->request.http);
    else if (op->client->closed != NULL)
        operation_finish(op, STATUS_CANCELLED);
    else if (op->sm.now == READING_KEYS && !op->is_extended &&
             op->client->keyring.issuer.state != S3_ISSUER_IDLE)
        operation_extend(op);
    else if (op->sm.now == READING_KEYS || env_now_ms(env) >= op->deadline_ms)
        operation_time_out(op);
    else
        operation_attempt(op);
}

static void on_keys_read(struct s3_keyring *keyring)
{
    struct s3_client *client = CONTAINER_OF(keyring, struct s3_client, keyring);

    for (struct operation *op = client->operations; op != NULL; op = op->next) {
        if (op->sm.now == READING_KEYS)
            operation_move(op, WAITING, 0);
    }
    client_close_if_idle(client);
}

struct s3_client *s3_client_create(struct env *env, struct s3_client_counts *counts)
{
    struct s3_client *client = (struct s3_client *)mem_alloc(env->mem, sizeof(*client));

    client->env = env;
    client->counts = counts;
    client->keyring.env = env;
    client->keyring.settings = &client->settings;
    client->keyring.on_read = on_keys_read;
    return client;
}

void s3_client_configure(struct s3_client *client, const struct bucket_settings *settings)
{
    ASSERT(bucket_settings_check(settings) == NULL);
    if (strcmp(settings->credentials_file, client->settings.credentials_file) != 0 ||
        strcmp(settings->profile, client->settings.profile) != 0)
        s3_keyring_clear(&client->keyring);
    if (settings->upload_rate != client->settings.upload_rate)
        client->paced_ns = 0;
    client->settings = *settings;
}

/* Returns how long the call has to wait for the upload rate. */
static uint64_t pace_ms(struct s3_client *client, const struct s3_call *call)
{
    uint64_t now_ns = env_now_ns(client->env), rate = client->settings.upload_rate;
    uint64_t start_ns = u64_max(client->paced_ns, now_ns);

    if (rate == 0 || call->method != S3_PUT || call->body.size_bytes <= UNPACED_BYTES_MAX)
        return 0;
    client->paced_ns = start_ns + call->body.size_bytes * UINT64_C(1000000000) / rate;
    return call->is_urgent ? 0 : (start_ns - now_ns) / 1000000u;
}

void s3_client_submit(struct s3_client *client, struct s3_call *call)
{
    struct env *env = client->env;
    struct operation *op = (struct operation *)mem_alloc(env->mem, sizeof(*op));

    ASSERT(env->http != NULL);
    ASSERT(client->settings.url[0] != 0);
    ASSERT(client->closed == NULL);
    /* An empty key would address the bucket itself. */
    ASSERT(call->method == S3_LIST || call->is_lifecycle || call->key[0] != 0);
    ASSERT(call->method != S3_GET || call->is_lifecycle || call->size_bytes > 0);
    call->rules = (struct s3_rules){ 0 };
    call->outcome = (struct bucket_outcome){ .fault = BUCKET_FAULT_NONE };
    call->data = BYTES_NONE;
    call->objects = NULL;
    call->object_count = 0;
    call->has_more = false;
    call->ahead_ms = 0;
    op->client = client;
    op->call = call;
    uint64_t delay_ms = pace_ms(client, call);
    op->deadline_ms = env_now_ms(env) + delay_ms + u64_min(call->timeout_ms, UINT32_MAX);
    if (call->method == S3_LIST)
        op->page = (struct s3_page *)mem_realloc(env->mem, NULL, sizeof(*op->page));
    if (!client->keyring.has_current)
        operation_require_read(op);
    sm_init(&op->sm, operation_states, ARRAY_COUNT(operation_states), WAITING);
    DL_APPEND(client->operations, op);
    env_timer_after_ms(env, &op->timer, delay_ms, on_timer);
}

void s3_client_close(struct s3_client *client, void (*closed)(void *context), void *context)
{
    ASSERT(client->closed == NULL);
    ASSERT(closed != NULL);
    client->closed = closed;
    client->closed_context = context;
    s3_keyring_cancel(&client->keyring);
    for (struct operation *op = client->operations; op != NULL; op = op->next)
        env_timer_after_ms(client->env, &op->timer, 0, on_timer);
    client_close_if_idle(client);
}
