/* Answers a request with a process of its own, `tidectl dev console-api`. So the console and
 * tidectl share one implementation, and no query runs on the loop that Raft needs.
 *
 * The child reads one line of JSON that describes the request and its sender, and then the body.
 * console_reply.h describes what it writes. The child checks the user's rights.
 *
 * A job is queued until there is a free slot for it. The users of one instance count as one login,
 * because they can create further users. One login cannot take all slots, and neither can all
 * tenants together. Live tails, which mostly wait, cannot take all slots of a login or of the node.
 * The tenants divide their slots and their part of the queue by console_share.h, and a free slot
 * goes to the login that holds least. */
#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "meta/console/api_json.h"
#include "meta/console/console_private.h"
#include "meta/console/console_reply.h"
#include "net/rpc/meta_client.h"

#define OUTPUT_BYTES_MAX (32u << 20)
#define QUEUED_MAX       64u /* one login may have a quarter of them */
#define CORE_PARTS       2u  /* one address may use this part of a core, in the long run */
#define ADDRESSES_BYTES  (META_CLIENT_ADDRESSES_MAX * (NAME_BYTES_MAX + 1))
#define WHY_BYTES        256

struct console_job {
    struct console_job *prev, *next;
    struct console *console;
    struct http_admin_request *request; /* NULL: its port has closed */
    struct child child;
    char *head;                /* the first line of the child's input */
    struct instance_id tenant; /* 0: an operator */
    char actor[NAME_BYTES_MAX + 1], debtor[NAME_BYTES_MAX + 1];
    char addresses[ADDRESSES_BYTES]; /* of the voters */
    bool is_running, is_tail, is_change;
};

/* ---- the child's input ----------------------------------------------------------------------- */

struct query {
    struct mem *mem;
    struct json_value *object;
    bool is_bad;
};

static bool is_text(struct bytes text)
{
    return text_is_utf8(text) && memchr(text.base, 0, text.size_bytes) == NULL;
}

static void query_visit(struct bytes name, struct bytes value, void *context)
{
    struct query *query = (struct query *)context;
    char *key = (char *)mem_alloc(query->mem, name.size_bytes + 1);

    (void)text_copy(key, name.size_bytes + 1, name);
    if (!is_text(name) || !is_text(value) || json_get(query->object, key) != NULL)
        query->is_bad = true;
    else if (name.size_bytes > 0) /* else it is a stray & */
        json_put_bytes(query->object, key, value);
    mem_free(query->mem, key);
}

/* Returns the line, which the caller frees, or NULL if the URL cannot be put into one. */
static char *head_make(
    struct mem *mem, const struct http_admin_request *request, const struct console_login *login)
{
    struct query query = { mem, json_make_object(), false };
    struct json_value *head = json_make_object();
    char *line = NULL;

    http_admin_arguments(request, query_visit, &query);
    json_put_text(head, "method", request->method);
    json_put_text(head, "path", request->encoded_path);
    json_put(head, "query", query.object);
    json_put_text(head, "user", login->user.instance.value != 0 ? login->name : "");
    json_put_text(head, "actor", login->name);
    json_put_text(head, "role", console_login_role(login));
    json_put_text(head, "instance", login->instance);
    json_put_text(head, "peer", request->peer);
    if (!query.is_bad && is_text(bytes_from_text(request->encoded_path))) {
        line = json_print(mem, head, JSON_STYLE_WIRE);
        size_t size_bytes = strlen(line);
        line = (char *)mem_realloc(mem, line, size_bytes + 2);
        memcpy(line + size_bytes, "\n", 2);
    }
    json_release(head);
    return line;
}

struct voter_list {
    struct console_job *job;
    bool wants_own;
    uint32_t count;
};

static bool voter_visit(void *context, const struct meta_row *row)
{
    struct voter_list *list = (struct voter_list *)context;
    char *addresses = list->job->addresses;
    size_t used_bytes = strlen(addresses);

    if (row->node.role == META_ROLE_META && row->node.state != META_NODE_REMOVED &&
        row->node.rpc.size_bytes > 0 && list->count < META_CLIENT_ADDRESSES_MAX &&
        bytes_equal_text(row->node.name, list->job->console->config->name) == list->wants_own)
        (void)text_format(addresses + used_bytes, ADDRESSES_BYTES - used_bytes, "%s%.*s",
            list->count++ == 0 ? "" : ",", (int)row->node.rpc.size_bytes,
            (const char *)row->node.rpc.base);
    return true;
}

/* This node comes first, because it is known to run. */
static MUST_USE enum status addresses_find(struct console_job *job)
{
    struct voter_list list = { .job = job, .wants_own = true };

    TRY(store_all(job->console->store, META_TABLE_NODE, voter_visit, &list));
    list.wants_own = false;
    TRY(store_all(job->console->store, META_TABLE_NODE, voter_visit, &list));
    return list.count > 0 ? STATUS_OK : STATUS_NOT_FOUND;
}

/* ---- the answer ------------------------------------------------------------------------------ */

static void job_send(const struct console_job *job, const struct console_reply *reply)
{
    char cost[24];
    const char *const headers[] = { "X-TideMQ-Cost-Ms", cost,
        reply->disposition[0] != 0 ? "Content-Disposition" : NULL, reply->disposition, NULL };

    (void)text_format(cost, sizeof(cost), "%llu", (unsigned long long)job->child.cpu_ms);
    console_send(job->request, reply->code, reply->type, reply->body, headers);
}

static void job_fail(
    const struct console_job *job, enum console_code code, const char *why, const char *hint)
{
    struct console *console = job->console;
    struct json_value *object = json_make_object();
    uint64_t count = ++console->failed_child_count;

    if ((count & (count - 1)) == 0) /* a line for each doubling */
        LOG_EVENT(console->env, LOG_WARN, "console.command_failed", "reason=\"%s\" count=%llu", why,
            (unsigned long long)count);
    json_put_text(object, "error", why);
    json_put_text(object, "hint", hint);
    char *text = json_print(console->env->mem, object, JSON_STYLE_WIRE);
    job_send(job, &(struct console_reply){
                      .code = code, .type = "application/json", .body = bytes_from_text(text) });
    mem_free(console->env->mem, text);
    json_release(object);
}

static void job_answer(const struct console_job *job)
{
    const struct child *child = &job->child;
    const char *hint = NULL;
    struct console_reply reply;
    char why[WHY_BYTES];

    if (child->status == STATUS_OK && console_reply_parse(child->output, &reply) == STATUS_OK) {
        job_send(job, &reply);
        return;
    }
    if (child->status == STATUS_TIMEOUT) {
        (void)text_format(
            why, sizeof(why), "tidectl did not answer in %u s", API_REQUEST_TIMEOUT_MS / 1000);
        hint = "run `tidectl cluster health` to find the cause";
    } else if (child->status == STATUS_TOO_LARGE) {
        (void)text_format(
            why, sizeof(why), "the answer is larger than %u MiB", OUTPUT_BYTES_MAX >> 20);
        hint = "ask for less, or use tidectl";
    } else if (child->status == STATUS_OK) {
        (void)text_format(
            why, sizeof(why), "tidectl exited with code %d and without an answer", child->code);
        hint = "check that tidectl on the metadata node's host has the node's version";
    } else {
        (void)text_format(why, sizeof(why), "tidectl was ended by signal %d", child->code);
        hint = "check whether the metadata node's host has run out of memory";
    }
    if (job->is_change && child->status != STATUS_OK)
        hint = "the change may or may not have happened: check before you retry";
    job_fail(
        job, child->status == STATUS_TIMEOUT ? CONSOLE_TIMEOUT : CONSOLE_BAD_GATEWAY, why, hint);
}

/* ---- jobs ------------------------------------------------------------------------------------ */

struct job_counts {
    uint32_t all, tails, of_tenants, of_login, tails_of_login;
};

/* Counts the jobs that run, or those that are queued. */
static struct job_counts jobs_count(const struct console_job *job, bool is_running)
{
    struct job_counts counts = { 0 };

    for (const struct console_job *other = job->console->jobs; other != NULL; other = other->next) {
        bool is_same = other->tenant.value == job->tenant.value &&
                       (job->tenant.value != 0 || strcmp(other->actor, job->actor) == 0);

        if (other->is_running != is_running)
            continue;
        counts.all++;
        counts.tails += other->is_tail;
        counts.of_tenants += other->tenant.value != 0;
        counts.of_login += is_same;
        counts.tails_of_login += is_same && other->is_tail;
    }
    return counts;
}

static bool is_within_share(
    const struct console_job *job, uint64_t limit, uint32_t total_count, uint32_t own_count)
{
    return job->tenant.value == 0 || console_share_admits(&job->console->share, job->tenant.value,
                                         (struct fair_use){ limit, total_count, own_count });
}

static bool job_may_run(const struct console_job *job)
{
    struct job_counts running = jobs_count(job, true);
    uint64_t limit = job->console->config->console_processes;

    if (running.all >= limit || running.of_login >= limit / 2 ||
        !is_within_share(job, limit - 1, running.of_tenants, running.of_login))
        return false;
    return !job->is_tail ||
           (running.tails < limit / 2 && running.tails_of_login < limit / 4 &&
               is_within_share(job, limit / 2, running.tails, running.tails_of_login));
}

static bool job_may_wait(const struct console_job *job)
{
    struct job_counts queued = jobs_count(job, false);

    return queued.all < QUEUED_MAX && queued.of_login < QUEUED_MAX / 4 &&
           is_within_share(job, QUEUED_MAX / 4 * 3, queued.of_tenants, queued.of_login);
}

/* Returns the oldest job that may run, among those of the logins that hold least, or NULL. */
static struct console_job *job_next(const struct console *console)
{
    struct console_job *best = NULL;
    uint64_t best_own = UINT64_MAX;

    for (struct console_job *job = console->jobs; job != NULL; job = job->next) {
        if (job->is_running || !job_may_run(job))
            continue;
        uint64_t own =
            console_share_own(&console->share, job->tenant.value, jobs_count(job, true).of_login);
        if (own < best_own) {
            best = job;
            best_own = own;
        }
    }
    return best;
}

static void job_destroy(struct console_job *job)
{
    struct console *console = job->console;

    ASSERT(job != console->jobs || job->prev == job || job->next != NULL);
    DL_DELETE(console->jobs, job);
    mem_free(console->env->mem, job->head);
    mem_free(console->env->mem, job);
}

static void job_on_done(struct child *child);

static void job_start(struct console_job *job)
{
    struct console *console = job->console;
    const char *const argv[] = { "tidectl", "dev", "console-api", "--meta", job->addresses, "--tls",
        console->config->tls, NULL };
    char why[WHY_BYTES];

    job->child = (struct child){ .argv = argv,
        .input = { bytes_from_text(job->head), job->request->body },
        .output_bytes_max = OUTPUT_BYTES_MAX,
        .timeout_ms = API_REQUEST_TIMEOUT_MS,
        .done = job_on_done };
    enum status status = console->runner.start(console->env, &job->child);
    job->child.argv = NULL;
    job->is_running = status == STATUS_OK;
    if (job->is_running)
        return;
    (void)text_format(why, sizeof(why), "the metadata node cannot start tidectl: %s",
        status == STATUS_NOT_FOUND ? "it is not installed" : status_text(status));
    job_fail(job, CONSOLE_UNAVAILABLE, why,
        "this part of the console needs tidectl in the directory of tidemq-meta, or on the node's "
        "PATH; no restart is needed");
    job_destroy(job);
}

static void job_on_done(struct child *child)
{
    struct console_job *job = CONTAINER_OF(child, struct console_job, child);
    struct console *console = job->console;

    if (job->request != NULL && job->request->is_secure)
        console_access_charge(
            &console->debts, job->debtor, env_now_ms(console->env), child->cpu_ms * CORE_PARTS);
    if (job->request != NULL)
        job_answer(job);
    job_destroy(job);
    while ((job = job_next(console)) != NULL)
        job_start(job);
    console_close_step(console);
}

static void job_on_cancel(struct http_admin_request *request)
{
    struct console_job *job = (struct console_job *)request->context;

    job->request = NULL;
    if (job->is_running)
        job->console->runner.kill(&job->child);
    else
        job_destroy(job);
}

void console_child_ask(
    struct console *console, struct http_admin_request *request, const struct console_login *login)
{
    struct instance_id tenant = login->user.instance;
    struct console_job *job = (struct console_job *)mem_alloc(console->env->mem, sizeof(*job));
    const char *last = strrchr(request->path, '/');

    job->console = console;
    job->request = request;
    job->head = head_make(console->env->mem, request, login);
    job->tenant = tenant;
    job->is_tail = last != NULL && strcmp(last, "/tail") == 0;
    job->is_change = strcmp(request->method, "GET") != 0;
    memcpy(job->actor, login->name, sizeof(job->actor));
    memcpy(job->debtor, login->debtor, sizeof(job->debtor));
    if (tenant.value != 0)
        console_share_note_request(&console->share, tenant.value, env_now_ms(console->env));
    bool may_run = job_may_run(job), may_wait = job_may_wait(job);
    DL_APPEND(console->jobs, job);
    if (job->head == NULL) {
        console_refuse(console, request, CONSOLE_BAD_REQUEST,
            "the URL has a parameter twice, or text that is not UTF-8");
    } else if (!may_run && !may_wait) {
        console_refuse_crowded(console, request, tenant, CONSOLE_TOO_MANY,
            "too many requests are waiting at this metadata node: try again in a few seconds");
    } else if (addresses_find(job) != STATUS_OK) {
        console_refuse_unreadable(console, request);
    } else {
        request->context = job;
        request->on_cancel = job_on_cancel;
        if (may_run)
            job_start(job);
        return;
    }
    job_destroy(job);
}
