/* A request takes two timers of its node: one until it takes effect, and one until its response
 * arrives. All of its state is in the node's memory, so a crash discards it. */
#include "storage/s3/tests/sim_bucket.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/checksum.h"
#include "base/env_command.h"
#include "base/env_http.h"
#include "base/text.h"
#include "storage/s3/s3_sign.h"
#include "storage/s3/s3_xml.h"

#define REGION       "us-east-1"
#define FIELD_BYTES  2048u
#define DELAY_MS_MAX 15u
#define SKEW_MS_MAX  900000u

struct sim_bucket {
    struct mem mem;
    struct env_sim_world *world; /* borrowed */
    uint64_t wall_base_ms;
    struct prng prng;
    struct s3_credentials credentials;
    struct sim_bucket_faults faults;
    sim_bucket_observer observer;
    void *observer_context;
    struct sim_bucket_object *objects;
    uint32_t count;
};

struct link {
    struct env_http http;
    struct sim_bucket *bucket; /* borrowed */
    struct env *env;           /* borrowed */
    struct env_command command;
};

/* It lives in the request's impl, and its pointers are borrowed. */
struct exchange {
    struct env_timer timer;
    struct sim_bucket *bucket;
    struct env *env;
    struct env_http_request *request;
};
static_assert(sizeof(struct exchange) <= ENV_REQ_IMPL_BYTES, "an exchange lives in impl");

static uint32_t lower_bound(const struct sim_bucket *bucket, const char *key)
{
    uint32_t low = 0, high = bucket->count;

    while (low < high) {
        uint32_t middle = (low + high) / 2;

        if (strcmp(bucket->objects[middle].key, key) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

uint32_t sim_bucket_count(const struct sim_bucket *bucket)
{
    return bucket->count;
}

const struct sim_bucket_object *sim_bucket_at(const struct sim_bucket *bucket, uint32_t index)
{
    ASSERT(index < bucket->count);
    return &bucket->objects[index];
}

const struct sim_bucket_object *sim_bucket_find(const struct sim_bucket *bucket, const char *key)
{
    uint32_t index = lower_bound(bucket, key);

    if (index == bucket->count || strcmp(bucket->objects[index].key, key) != 0)
        return NULL;
    return &bucket->objects[index];
}

static struct sim_bucket_object *existing(struct sim_bucket *bucket, const char *key)
{
    ASSERT(sim_bucket_find(bucket, key) != NULL);
    return &bucket->objects[lower_bound(bucket, key)];
}

void sim_bucket_put(struct sim_bucket *bucket, const char *key, struct bytes data)
{
    struct sim_bucket_object object = { mem_copy_text(&bucket->mem, key),
        (uint8_t *)mem_alloc(&bucket->mem, data.size_bytes + 1), data.size_bytes,
        checksum_xxh3(data), crc32c(0, data.base, data.size_bytes), SIM_BUCKET_INTACT };
    uint32_t index = lower_bound(bucket, key);

    if (data.size_bytes > 0)
        memcpy(object.data, data.base, data.size_bytes);
    if (sim_bucket_find(bucket, key) != NULL)
        sim_bucket_delete(bucket, key);
    bucket->objects = (struct sim_bucket_object *)mem_realloc(
        &bucket->mem, bucket->objects, (bucket->count + 1) * sizeof(object));
    memmove(&bucket->objects[index + 1], &bucket->objects[index],
        (bucket->count - index) * sizeof(object));
    bucket->objects[index] = object;
    bucket->count++;
}

void sim_bucket_truncate(struct sim_bucket *bucket, const char *key, size_t size_bytes)
{
    struct sim_bucket_object *object = existing(bucket, key);

    ASSERT(size_bytes <= object->size_bytes);
    object->size_bytes = size_bytes;
    object->etag++;
}

void sim_bucket_change(struct sim_bucket *bucket, const char *key, size_t position)
{
    struct sim_bucket_object *object = existing(bucket, key);

    ASSERT(position < object->size_bytes);
    object->data[position]++;
    object->etag++;
}

void sim_bucket_spoil(struct sim_bucket *bucket, const char *key, enum sim_bucket_state state)
{
    struct sim_bucket_object *object = existing(bucket, key);

    object->state = state;
    if (state == SIM_BUCKET_ROTTEN)
        object->data[object->size_bytes / 2]++;
}

void sim_bucket_delete(struct sim_bucket *bucket, const char *key)
{
    struct sim_bucket_object *object = existing(bucket, key);

    mem_free(&bucket->mem, object->key);
    mem_free(&bucket->mem, object->data);
    bucket->count--;
    memmove(
        object, object + 1, (size_t)(bucket->objects + bucket->count - object) * sizeof(*object));
}

static bool strikes(struct sim_bucket *bucket, uint32_t in_thousand)
{
    return in_thousand > 0 && prng_chance(&bucket->prng, in_thousand);
}

/* Copies the value that follows `name` in a URL or in headers. It is empty if there is none. */
static void field(const char *text, const char *name, char *out)
{
    const char *at = strstr(text, name);

    at = at != NULL ? at + strlen(name) : "";
    (void)text_copy(out, FIELD_BYTES, bytes_make(at, strcspn(at, "?&\n")));
    bool is_valid = s3_xml_unescape(out);
    ASSERT(is_valid);
}

static void respond(struct exchange *exchange, uint32_t code, struct bytes body)
{
    struct env_http_request *request = exchange->request;
    struct env_http_response *response = &request->response;

    if (code == 200)
        body = bytes_after(body, u64_min(body.size_bytes, request->skip_bytes));
    response->code = code;
    response->body_bytes = u64_min(body.size_bytes, request->body_bytes_max);
    response->is_whole = response->body_bytes == body.size_bytes;
    if (response->body_bytes > 0) {
        response->body = (uint8_t *)mem_alloc(exchange->env->mem, response->body_bytes);
        memcpy(response->body, body.base, response->body_bytes);
    }
}

/* Like S3, it echoes the request's headers, including the session token. */
static void respond_error(struct exchange *exchange, uint32_t http_code, const char *code)
{
    char xml[2 * S3_TOKEN_BYTES];

    (void)text_format(xml, sizeof(xml), "<Error><Code>%s</Code><Message>%s</Message></Error>", code,
        exchange->request->headers);
    respond(exchange, http_code, bytes_from_text(xml));
}

static void serve_get(struct exchange *exchange, const char *key)
{
    struct sim_bucket *bucket = exchange->bucket;
    struct env_http_response *response = &exchange->request->response;
    const struct sim_bucket_object *object = sim_bucket_find(bucket, key);
    char range[FIELD_BYTES], *dash;

    field(exchange->request->headers, "\nrange:bytes=", range);
    size_t first = strtoull(range, &dash, 10);
    ASSERT(*dash == '-');
    if (object == NULL || strikes(bucket, bucket->faults.spurious_404)) {
        respond_error(exchange, 404, "NoSuchKey");
    } else if (object->state == SIM_BUCKET_ARCHIVED) {
        respond_error(exchange, 403, "InvalidObjectState");
    } else if (object->state == SIM_BUCKET_UNREADABLE) {
        respond_error(exchange, 500, "InternalError");
    } else if (bucket->faults.ignores_range) {
        response->has_etag = true;
        respond(exchange, 200, bytes_make(object->data, object->size_bytes));
    } else if (first >= object->size_bytes) {
        respond_error(exchange, 416, "InvalidRange");
    } else {
        size_t end = u64_min(strtoull(dash + 1, NULL, 10) + 1, object->size_bytes);

        response->has_etag = true;
        (void)text_format(response->content_range, sizeof(response->content_range),
            "bytes %zu-%zu/%zu", first, end - 1, object->size_bytes);
        respond(exchange, 206, bytes_make(object->data + first, end - first));
    }
}

static void notify(struct exchange *exchange, enum sim_bucket_event event, const char *key)
{
    struct sim_bucket *bucket = exchange->bucket;

    if (bucket->observer != NULL)
        bucket->observer(bucket->observer_context, exchange->env, event, existing(bucket, key));
}

static void serve_put(struct exchange *exchange, const char *key)
{
    const struct sim_bucket_object *old = sim_bucket_find(exchange->bucket, key);
    const char *slash = strrchr(key, '/');
    bool may_change = strcmp(slash != NULL ? slash + 1 : key, "owner") == 0 ||
                      strstr(key, "probe/") == key || strstr(key, "/probe/") != NULL;

    if (old != NULL && !may_change)
        ASSERT(old->put_hash == checksum_xxh3(exchange->request->body));
    sim_bucket_put(exchange->bucket, key, exchange->request->body);
    notify(exchange, SIM_BUCKET_PUT, key);
    exchange->request->response.has_etag = true;
    respond(exchange, 200, BYTES_NONE);
}

static void serve_delete(struct exchange *exchange, const char *key)
{
    if (sim_bucket_find(exchange->bucket, key) != NULL) {
        notify(exchange, SIM_BUCKET_DELETE, key);
        sim_bucket_delete(exchange->bucket, key);
    }
    respond(exchange, 204, BYTES_NONE);
}

/* A continuation token is eight random digits and the last key that was listed. */
static void serve_list(struct exchange *exchange, const char *query)
{
    struct sim_bucket *bucket = exchange->bucket;
    char prefix[FIELD_BYTES], start[FIELD_BYTES], token[FIELD_BYTES], text[FIELD_BYTES];
    uint32_t left_count = bucket->faults.page_objects_max;
    bool is_truncated = false;

    field(query, "prefix=", prefix);
    field(query, "start-after=", start);
    field(query, "continuation-token=", token);
    const char *after = token[0] != 0 ? token + 8 : start;
    if (left_count == 0 || left_count > S3_PAGE_OBJECTS_MAX)
        left_count = S3_PAGE_OBJECTS_MAX;
    if (strikes(bucket, bucket->faults.empty_page))
        left_count = 0;
    size_t xml_bytes = (u64_min(left_count, bucket->count) + 2) * sizeof(text);
    struct writer out = writer_make(mem_alloc(&bucket->mem, xml_bytes), xml_bytes);
    writer_bytes(&out, BYTES_LITERAL("<ListBucketResult>"));
    for (uint32_t i = lower_bound(bucket, prefix); i < bucket->count; i++) {
        const struct sim_bucket_object *object = &bucket->objects[i];

        if (strncmp(object->key, prefix, strlen(prefix)) != 0)
            break;
        if (strcmp(object->key, after) <= 0)
            continue;
        is_truncated = left_count == 0;
        if (is_truncated)
            break;
        (void)text_format(text, sizeof(text),
            "<Contents><Key><![CDATA[%s]]></Key><Size>%zu</Size><ETag>\"%08x\"</ETag>"
            "<StorageClass>%s</StorageClass></Contents>",
            object->key, object->size_bytes, object->etag,
            object->state == SIM_BUCKET_ARCHIVED ? "GLACIER" : "STANDARD");
        writer_bytes(&out, bytes_from_text(text));
        after = object->key;
        left_count--;
    }
    (void)text_format(text, sizeof(text),
        "<IsTruncated>%s</IsTruncated><NextContinuationToken>%08x<![CDATA[%s]]>"
        "</NextContinuationToken></ListBucketResult>",
        is_truncated ? "true" : "false", (unsigned)prng_next(&bucket->prng), after);
    writer_bytes(&out, bytes_from_text(text));
    ASSERT(out.base != NULL);
    ASSERT(!out.failed);
    respond(exchange, 200, writer_slice(&out));
    mem_free(&bucket->mem, out.base);
}

static int compare_date(const char *date, uint64_t wall_ms)
{
    char full[TEXT_TIME_BYTES], compact[TEXT_TIME_BYTES];

    text_time(wall_ms, full);
    (void)text_format(compact, sizeof(compact), "%.4s%.2s%.5s%.2s%.2sZ", full, full + 5, full + 8,
        full + 14, full + 17);
    return strcmp(date, compact);
}

/* Returns the code with which the bucket refuses the request, or NULL. */
static const char *refusal_of(const struct exchange *exchange, const char *target)
{
    const struct env_http_request *request = exchange->request;
    const struct s3_credentials *credentials = &exchange->bucket->credentials;
    const char *authorization = strstr(request->headers, "authorization:");
    char date[FIELD_BYTES], payload[FIELD_BYTES], expected[S3_TOKEN_BYTES + 32];
    struct writer out = writer_make(expected, sizeof(expected));
    uint64_t now_ms = request->response.date_ms;

    ASSERT(authorization != NULL);
    field(request->headers, "x-amz-date:", date);
    field(request->headers, "x-amz-content-sha256:", payload);
    if (strstr(authorization, "/" REGION "/") == NULL)
        return "AuthorizationHeaderMalformed";
    if (compare_date(date, now_ms - SKEW_MS_MAX) < 0 ||
        compare_date(date, now_ms + SKEW_MS_MAX) > 0)
        return "RequestTimeTooSkewed";
    const struct s3_sign_input input = { request->method, target,
        bytes_make(request->headers, (size_t)(authorization - request->headers)), payload, date,
        REGION };
    s3_sign(&input, credentials, &out);
    if (!bytes_equal_text(writer_slice(&out), authorization))
        return "SignatureDoesNotMatch";
    (void)text_format(expected, sizeof(expected), "x-amz-security-token:%s\n", credentials->token);
    if (credentials->token[0] != 0 && strstr(request->headers, expected) == NULL)
        return "ExpiredToken";
    return exchange->bucket->faults.is_refusing ? "AccessDenied" : NULL;
}

static void serve(struct exchange *exchange)
{
    struct sim_bucket *bucket = exchange->bucket;
    struct env_http_request *request = exchange->request;
    const char *host = request->url + strcspn(request->url, ":") + strlen("://");
    const char *target = host + strcspn(host, "/");
    bool is_path_style = strstr(host, SIM_BUCKET_HOST "/") == host;
    struct bytes name = is_path_style ? bytes_make(target + 1, strcspn(target + 1, "/?"))
                                      : bytes_make(host, strcspn(host, "."));
    char key[FIELD_BYTES];

    request->response.date_ms =
        (bucket->wall_base_ms + env_sim_now_ns(bucket->world) / 1000000) / 1000 * 1000;
    field(is_path_style ? target + 1 : target, "/", key);
    const char *refusal = refusal_of(exchange, target);
    if (strikes(bucket, bucket->faults.foreign_404))
        respond(exchange, 404, BYTES_LITERAL("<html>Not Found</html>"));
    else if (strikes(bucket, bucket->faults.throttle))
        respond_error(exchange, 503, "SlowDown");
    else if (refusal != NULL)
        respond_error(exchange, 403, refusal);
    else if (!bytes_equal_text(name, SIM_BUCKET_NAME))
        respond_error(exchange, 404, "NoSuchBucket");
    else if (strikes(bucket, bucket->faults.error_in_200))
        respond_error(exchange, 200, "InternalError");
    else if (strstr(target, "?lifecycle") != NULL)
        respond_error(exchange, 404, "NoSuchLifecycleConfiguration");
    else if (key[0] == 0)
        serve_list(exchange, target);
    else if (strcmp(request->method, "GET") == 0)
        serve_get(exchange, key);
    else if (strcmp(request->method, "PUT") == 0)
        serve_put(exchange, key);
    else
        serve_delete(exchange, key);
}

static void on_answered(struct env_timer *timer)
{
    struct env_req *req = &CONTAINER_OF(timer, struct exchange, timer)->request->req;

    req->inflight = false;
    req->cb(req);
}

static void on_arrived(struct env_timer *timer)
{
    struct exchange *exchange = CONTAINER_OF(timer, struct exchange, timer);
    struct sim_bucket *bucket = exchange->bucket;
    const struct sim_bucket_faults *faults = &bucket->faults;
    struct env_http_request *request = exchange->request;
    bool is_lost = faults->is_down || strstr(request->url, SIM_BUCKET_HOST "/") == NULL;

    env_timer_after_ms(exchange->env, timer,
        prng_between(&bucket->prng, 1, DELAY_MS_MAX) + u64_min(faults->slow_ms, ENV_HTTP_STALL_MS),
        on_answered);
    if (!is_lost)
        serve(exchange);
    if (request->response.body_bytes > 0 && strikes(bucket, faults->cut_transfer)) {
        request->response.body_bytes /= 2;
        request->response.is_whole = false;
        is_lost = request->response.code >= 300 || strikes(bucket, 500);
    }
    if (is_lost || faults->slow_ms >= ENV_HTTP_STALL_MS || strikes(bucket, faults->lost_response)) {
        request->req.status = STATUS_UNAVAILABLE;
        request->response.error = "the connection failed";
    }
}

static void op_submit(struct env_http *http, struct env_http_request *request)
{
    struct link *link = CONTAINER_OF(http, struct link, http);
    struct exchange *exchange = (struct exchange *)(void *)request->req.impl;

    ASSERT(!request->req.inflight);
    request->req.inflight = true;
    *exchange = (struct exchange){ .bucket = link->bucket, .env = link->env, .request = request };
    env_timer_after_ms(link->env, &exchange->timer,
        prng_between(&link->bucket->prng, 1, DELAY_MS_MAX), on_arrived);
}

static void op_cancel(UNUSED struct env_http *http, struct env_http_request *request)
{
    struct exchange *exchange = (struct exchange *)(void *)request->req.impl;

    ASSERT(request->req.inflight);
    request->req.status = STATUS_CANCELLED;
    env_timer_after_ms(exchange->env, &exchange->timer, 0, on_answered);
}

struct process {
    struct env_timer timer;
    struct env_command_request *request;
};

static void on_process_exit(struct env_timer *timer)
{
    struct env_req *req = &CONTAINER_OF(timer, struct process, timer)->request->req;

    req->cb(req);
}

static void op_run(struct env_command *command, struct env_command_request *request)
{
    struct link *link = CONTAINER_OF(command, struct link, command);
    struct process *process = (struct process *)(void *)request->req.impl;
    const struct s3_credentials *keys = &link->bucket->credentials;
    uint64_t life_ms = prng_between(&link->bucket->prng, 10000, 60000);
    char expiry[TEXT_TIME_BYTES];

    ASSERT(strcmp(request->words[2], "the queue") == 0 && request->words[3] == NULL);
    text_time(env_wall_ms(link->env) + life_ms, expiry);
    (void)text_format((char *)request->output, request->output_bytes,
        "{\"Version\": 1, \"AccessKeyId\": \"%s\", \"SecretAccessKey\": \"%s\","
        " \"SessionToken\": \"%s\", \"Expiration\": \"%s\"}",
        keys->access_key, keys->secret, keys->token, expiry);
    request->req.result = strlen((const char *)request->output);
    request->req.status = link->bucket->faults.process_fails ? STATUS_IO : STATUS_OK;
    *process = (struct process){ .request = request };
    if (!link->bucket->faults.process_hangs)
        env_timer_after_ms(link->env, &process->timer, life_ms / 1000, on_process_exit);
}

static void op_kill(struct env_command *command, struct env_command_request *request)
{
    request->req.status = STATUS_CANCELLED;
    env_timer_after_ms(CONTAINER_OF(command, struct link, command)->env,
        &((struct process *)(void *)request->req.impl)->timer, 0, on_process_exit);
}

static bool op_may_name(
    UNUSED struct env_command *command, UNUSED struct env_file *file, UNUSED const char *path)
{
    return true;
}

struct sim_bucket *sim_bucket_create(struct env_sim_world *world, uint64_t seed, uint64_t wall_ms)
{
    struct sim_bucket *bucket = (struct sim_bucket *)calloc(1, sizeof(*bucket));

    ASSERT(bucket != NULL);
    mem_init(&bucket->mem, 0);
    prng_init(&bucket->prng, seed);
    bucket->world = world;
    bucket->wall_base_ms = wall_ms - env_sim_now_ns(world) / 1000000;
    sim_bucket_set_credentials(bucket, SIM_BUCKET_CREDENTIALS);
    return bucket;
}

void sim_bucket_destroy(struct sim_bucket *bucket)
{
    mem_release_all(&bucket->mem);
    mem_deinit(&bucket->mem);
    free(bucket);
}

void sim_bucket_attach(struct sim_bucket *bucket, struct env *env)
{
    /* The link is in the bucket's memory, so that it does not count as a leak of the node. */
    struct link *link = (struct link *)mem_alloc(&bucket->mem, sizeof(*link));

    *link =
        (struct link){ { op_submit, op_cancel }, bucket, env, { op_run, op_kill, op_may_name } };
    env->http = &link->http;
    env->command = &link->command;
}

struct bucket_settings sim_bucket_settings(const char *credentials_file)
{
    struct bucket_settings settings = {
        .url = SIM_BUCKET_URL, .region = REGION, .profile = "default", .generation = 1
    };

    (void)text_copy(
        settings.credentials_file, BUCKET_TEXT_BYTES, bytes_from_text(credentials_file));
    return settings;
}

void sim_bucket_set_credentials(struct sim_bucket *bucket, const char *text)
{
    const char *problem = s3_credentials_parse(&bucket->mem, bytes_from_text(text), "default",
        &bucket->credentials, &(struct s3_source){ .process = "" });

    ASSERT(problem == NULL);
}

struct sim_bucket_faults *sim_bucket_faults(struct sim_bucket *bucket)
{
    return &bucket->faults;
}

void sim_bucket_observe(struct sim_bucket *bucket, sim_bucket_observer observer, void *context)
{
    bucket->observer = observer;
    bucket->observer_context = context;
}
