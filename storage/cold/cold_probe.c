/* Answers BUCKET_PROBE and BUCKET_CLAIM. It tries settings that are not the cluster's yet, so it
 * has an S3 client of its own. It writes nothing under a prefix of another cluster. */
#include "storage/cold/cold_private.h"

#define FIRST_MS     5000u  /* A wrong address is reported soon. */
#define ALL_MS       40000u /* A server that has just started may be slow to take writes. */
#define SKEW_MS_MAX  900000 /* S3 refuses signatures beyond this, but not every server does. */
#define RANGE_OFFSET 8u

enum step { READ_MARKER, WRITE, READ, LIST, DELETE, READ_DELETED, RULES, CLAIM };

static const struct {
    enum s3_method method;
    const char *action;
} steps[] = {
    [READ_MARKER] = { S3_GET, "read the owner marker" },
    [WRITE] = { S3_PUT, "write an object" },
    [READ] = { S3_GET, "read an object" },
    [LIST] = { S3_LIST, "list objects" },
    [DELETE] = { S3_DELETE, "delete an object" },
    [READ_DELETED] = { S3_GET, "confirm a deletion" },
    [RULES] = { S3_GET, "read the lifecycle rules" },
    [CLAIM] = { S3_PUT, "write the owner marker" },
};

struct cold_probe {
    struct cold *cold;
    struct rpc_request *request;
    struct s3_client *s3; /* NULL: it is closing */
    struct s3_call call;
    enum step step;
    uint64_t generation, until_ms;
    char marker[COLD_MARKER_BYTES]; /* also the content of the test object */
    struct bucket_outcome outcome;
    struct s3_rules rules;
};

static void on_call(struct s3_call *call);

void cold_probe_answer(struct rpc_request *request, const struct bucket_outcome *outcome)
{
    uint8_t bytes[BUCKET_OUTCOME_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));

    bucket_outcome_encode(&out, outcome);
    ASSERT(!out.failed);
    rpc_request_answer(request, STATUS_OK, writer_slice(&out));
}

/* The node's server waits for this answer, and so for the client, before it closes. */
static void on_closed(void *context)
{
    struct cold_probe *probe = (struct cold_probe *)context;
    struct mem *mem = probe->cold->env->mem;

    probe->cold->probe = NULL;
    if (probe->cold->is_closing)
        rpc_request_answer(probe->request, STATUS_UNAVAILABLE, BYTES_NONE);
    else
        cold_probe_answer(probe->request, &probe->outcome);
    mem_free(mem, probe);
}

void cold_probe_close(struct cold *cold)
{
    if (cold->probe == NULL || cold->probe->s3 == NULL)
        return;
    s3_client_close(cold->probe->s3, on_closed, cold->probe);
    cold->probe->s3 = NULL;
}

static void submit(struct cold_probe *probe)
{
    struct s3_call *call = &probe->call;
    uint64_t left_ms = probe->until_ms - u64_min(probe->until_ms, env_now_ms(probe->cold->env));
    char node[TEXT_UUID_BYTES];

    *call = (struct s3_call){ .method = steps[probe->step].method,
        .key = COLD_MARKER_KEY,
        .position = probe->step == READ ? RANGE_OFFSET : 0,
        .size_bytes = COLD_MARKER_BYTES,
        .is_lifecycle = probe->step == RULES,
        .timeout_ms = probe->step == READ_MARKER || probe->step == RULES
                          ? FIRST_MS
                          : u64_max(left_ms, FIRST_MS),
        .done = on_call };
    if (call->method == S3_PUT)
        call->body = bytes_from_text(probe->marker);
    text_hex(probe->cold->node.bytes, sizeof(probe->cold->node.bytes), false, node);
    if (probe->step != READ_MARKER && probe->step != CLAIM)
        (void)text_format(call->key, sizeof(call->key), "probe/%s", node);
    s3_client_submit(probe->s3, call);
}

static bool is_as_expected(const struct cold_probe *probe)
{
    const struct s3_call *call = &probe->call;

    if (probe->step == READ)
        return call->status == STATUS_OK &&
               bytes_equal_text(call->data, probe->marker + RANGE_OFFSET);
    if (probe->step == LIST)
        return call->object_count > 0 && strcmp(call->objects[0].key, call->key) == 0;
    return probe->step != READ_DELETED || call->status == STATUS_NOT_FOUND;
}

/* Returns false if the probe has failed. */
static bool judge(struct cold_probe *probe)
{
    const struct s3_call *call = &probe->call;
    struct bucket_outcome *out = &probe->outcome;
    bool has_failed = call->status == STATUS_UNAVAILABLE;

    if (call->rules.expiry_days != 0)
        probe->rules.expiry_days = call->rules.expiry_days;
    if (probe->step == RULES) { /* The key need not have this permission. */
        probe->rules.archive_days = call->rules.archive_days;
        bucket_rules_text(probe->rules.expiry_days, probe->rules.archive_days, out->reason);
        return true;
    }
    if (call->ahead_ms > SKEW_MS_MAX || call->ahead_ms < -SKEW_MS_MAX) {
        out->fault = BUCKET_FAULT_CLOCK;
        (void)text_format(out->reason, sizeof(out->reason),
            "this node's clock differs from the bucket's by %+lld minutes. Synchronize the clocks",
            (long long)(call->ahead_ms / 60000));
        return false;
    }
    if (has_failed || !is_as_expected(probe)) {
        out->fault = has_failed ? call->outcome.fault : BUCKET_FAULT_SERVER;
        (void)text_format(out->reason, sizeof(out->reason), "cannot %s: %s",
            steps[probe->step].action,
            has_failed ? call->outcome.reason
                       : "the server does not show the last change. Use a strongly consistent one");
        return false;
    }
    if (probe->step == READ_MARKER)
        cold_layout_judge_marker(probe->cold->cluster, probe->generation,
            call->status == STATUS_OK ? &call->data : NULL, out);
    if (probe->step == CLAIM)
        *out = (struct bucket_outcome){ .fault = BUCKET_FAULT_NONE };
    return out->fault != BUCKET_FAULT_OTHER_CLUSTER;
}

static void on_call(struct s3_call *call)
{
    struct cold_probe *probe = CONTAINER_OF(call, struct cold_probe, call);
    enum step last = probe->request->method == BUCKET_CLAIM ? CLAIM : RULES;

    if (probe->s3 == NULL || !judge(probe) || probe->step == last) {
        cold_probe_close(probe->cold);
        return;
    }
    probe->step = (enum step)(probe->step + 1);
    submit(probe);
}

void cold_probe_on_request(struct rpc_request *request, void *context)
{
    struct cold *cold = (struct cold *)context;
    struct bucket_settings settings;
    enum status status = bucket_settings_decode(request->payload, &settings);

    if (status == STATUS_OK && (cold->probe != NULL || cold->is_closing))
        status = STATUS_OVERLOAD;
    if (status != STATUS_OK) {
        rpc_request_answer(request, status, BYTES_NONE);
        return;
    }
    struct cold_probe *probe = (struct cold_probe *)mem_alloc(cold->env->mem, sizeof(*probe));
    probe->cold = cold;
    probe->request = request;
    probe->until_ms = env_now_ms(cold->env) + ALL_MS;
    probe->generation = settings.generation;
    (void)cold_layout_marker(cold->cluster, settings.generation, probe->marker);
    probe->s3 = s3_client_create(cold->env, &cold->link.counts);
    s3_client_configure(probe->s3, &settings);
    cold->probe = probe;
    submit(probe);
}
