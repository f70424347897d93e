/* See sim_space.h. */
#include "cluster-tests/sim/scenarios/tenants/sim_space.h"

#include "base/metrics.h"
#include "base/text.h"
#include "meta/billing/core/ledger.h"
#include "net/proto/ask.h"
#include "net/proto/purge.h"
#include "storage/core/segment.h"

#define MS           UINT64_C(1000000)
#define KEPT_TOPIC   0u
#define JUNK_TOPIC   1u
#define KEPT_BYTES   KIB(512)
#define JUNK_BYTES   KIB(2560)
#define SEGMENT_KIB  64u
#define FILL_MS_MAX  60000u
#define FREED_MS_MAX 60000u
#define STEP_MS      500u
#define QUIET_MS     3000u /* for the calls that are under way */
#define CALL_MS      2000u

enum plot { JUNK_FIRST, JUNK_BELOW_LIMIT, JUNK_ABOVE_LIMIT, PLOT_COUNT };
enum removal { BY_DELETION = 1, BY_PURGE, BY_RETENTION }; /* the values of --deletions */

struct story {
    struct sim_operator *op;
    struct sim_world *world;
    struct sim_clients *clients;
    enum plot plot;
    uint64_t kept_bytes, limit_bytes, lag;
    struct env_timer timer;
    struct meta_client_call deletion, question;
    bool is_deleted, is_answered, is_closed;
    struct rpc_peers *computes; /* NULL unless the topic is purged */
    struct rpc_call purge;
    struct purge_request request;
    struct purge_counts purged; /* by the last try */
    uint32_t try_count;
    struct bill_buffer answer;
    struct ledger_account account;
    struct ledger_hour hour;
    char why[200];
};

void sim_space_draw(struct sim_options *options)
{
    options->topics = 2;
    options->producers = 4;
    options->storage = 3; /* each has everything */
    options->body_bytes = 20000;
    options->think_ms = 60;
    options->segment_kib = SEGMENT_KIB;
    options->volume_kib = 4096;
    options->retention_s = options->stays_full = options->drains = options->push = 0;
    options->twins = options->secrets = 0;
    options->faults &= (1u << SIM_FAULT_CLOCK) - 1; /* clocks and disks stay well */
}

static void wait_ms(struct story *story, uint64_t ms)
{
    sim_world_run_until(story->world, env_sim_now_ns(story->world->sim) + ms * MS);
}

/* ---- what the cluster says ------------------------------------------------------------------- */

/* One copy of all logs. */
static uint64_t disk_bytes(struct story *story)
{
    uint64_t most_bytes = 0;

    for (uint32_t i = 1; i <= story->world->options.storage; i++) {
        const struct sim_node *node = sim_world_node(story->world, SIM_STORAGE, i);
        uint64_t sum_bytes = 0;

        if (node->env == NULL || node->has_stopped || storage_node_not_ready(node->storage) != NULL)
            continue;
        for (const struct segment *segment = storage_node_store(node->storage)->table.segments;
            segment != NULL; segment = (const struct segment *)segment->hh.next)
            sum_bytes += segment->is_deleted ? 0 : segment_stored_bytes(segment);
        most_bytes = u64_max(most_bytes, sum_bytes);
    }
    return most_bytes;
}

static void question_on_done(struct meta_client_call *call)
{
    struct story *story = (struct story *)call->context;

    story->is_answered = true;
    bill_put_text(&story->answer, call->status == STATUS_OK ? call->result : BYTES_NONE);
}

/* The leader's answer; empty if there is none. It is valid until the next question. */
static struct reader ask(struct story *story, enum meta_method method, struct bytes payload)
{
    struct reader result = { BYTES_NONE };

    bill_buffer_free(&story->answer);
    story->is_answered = false;
    story->question = (struct meta_client_call){ .method = (uint16_t)method,
        .payload = payload,
        .deadline_ns = env_now_ns(story->world->operator_env) + CALL_MS * MS,
        .done = question_on_done,
        .context = story };
    meta_client_call(story->op->meta, &story->question);
    while (!story->is_answered)
        wait_ms(story, 1);
    struct reader in = { bill_buffer_bytes(&story->answer) };
    if (bill_take_text(&in, BILL_ROW_BYTES_MAX, &result.rest) != STATUS_OK)
        result.rest = BYTES_NONE;
    return result;
}

/* 0: the leader does not say. */
static uint64_t counted_bytes(struct story *story)
{
    static const uint8_t id[sizeof(uint64_t)] = { 1 };
    struct reader in = ask(story, META_STORED, bytes_make(id, sizeof(id)));
    uint64_t size_bytes;

    return reader_u64_le(&in, &size_bytes) == STATUS_OK ? size_bytes : 0;
}

static struct bytes ledger_row(struct story *story, uint64_t kind, uint64_t key)
{
    struct bill_buffer question = { .mem = story->answer.mem };
    struct bill_keys keys = { kind, key, key + 1 };
    struct bytes row;

    BILL_PUT(&question, BILL_KEYS, keys);
    struct reader in = ask(story, META_LEDGER, bill_buffer_bytes(&question));
    bill_buffer_free(&question);
    if (BILL_TAKE(&in, BILL_KEYS, keys) != STATUS_OK ||
        bill_take_text(&in, BILL_ROW_BYTES_MAX, &row) != STATUS_OK)
        return BYTES_NONE;
    return row;
}

/* The storage of the last hour that has ended; 0: the leader does not say. */
static uint64_t billed_bytes(struct story *story)
{
    if (ledger_account_decode(ledger_row(story, LEDGER_ACCOUNT, 1), &story->account) != STATUS_OK)
        return 0;
    uint64_t key = ledger_key(1, story->account.head.open_seq - 1);
    return ledger_hour_decode(ledger_row(story, LEDGER_HOUR, key), &story->hour) == STATUS_OK
               ? story->hour.head.samples.stored_bytes
               : 0;
}

static uint64_t lag_of_page(char *page)
{
    static const char name[] = "rocketmq_consumer_lag_messages{";
    uint64_t sum = 0, value;
    char *rest;

    for (char *line = strtok_r(page, "\n", &rest); line != NULL;
        line = strtok_r(NULL, "\n", &rest)) {
        const char *last = strrchr(line, ' ');

        if (strncmp(line, name, strlen(name)) == 0 && strstr(line, "topic=\"t0\"") != NULL &&
            last != NULL && text_parse_u64(bytes_from_text(last + 1), &value) == STATUS_OK)
            sum += value;
    }
    return sum;
}

/* Of the kept topic, summed over the groups and the compute nodes. */
static uint64_t scraped_lag(struct story *story)
{
    uint64_t sum = 0;

    for (uint32_t i = 1; i <= story->world->options.compute; i++) {
        const struct sim_node *node = sim_world_node(story->world, SIM_COMPUTE, i);
        size_t page_bytes;
        char *page;

        if (node->env == NULL || node->has_stopped)
            continue;
        metrics_render(node->env->metrics, node->env->mem, &page, &page_bytes);
        sum += lag_of_page(page);
        mem_free(node->env->mem, page);
    }
    return sum;
}

/* ---- before the faults ----------------------------------------------------------------------- */

static void set_clients(
    struct story *story, enum sim_kind_of_process kind, uint32_t topic, bool is_on)
{
    for (uint32_t i = 0; i < story->clients->process_count; i++) {
        struct sim_process *process = &story->clients->processes[i];

        if (process->kind != kind || process->topic != topic || process->group == SIM_GROUPS_MAX)
            continue;
        process->is_on = is_on;
        env_timer_stop(process->machine->env, &process->timer);
        if (is_on)
            sim_client_next(process, 1);
    }
}

/* Returns by how much the logs have grown. */
static uint64_t fill(struct story *story, uint32_t topic, uint64_t size_bytes)
{
    uint64_t before_bytes = disk_bytes(story);

    set_clients(story, SIM_PRODUCER, topic, true);
    for (uint64_t ms = 0; ms < FILL_MS_MAX && disk_bytes(story) < before_bytes + size_bytes;
        ms += 20)
        wait_ms(story, 20);
    if (topic == JUNK_TOPIC) /* the instance is awake now; 0 if the other topic comes later */
        story->lag = scraped_lag(story);
    set_clients(story, SIM_PRODUCER, topic, false);
    wait_ms(story, QUIET_MS);
    return disk_bytes(story) - before_bytes;
}

/* The groups get their positions and stop. So all that is sent is their lag. */
static void fill_kept(struct story *story)
{
    set_clients(story, SIM_CONSUMER, KEPT_TOPIC, true);
    story->kept_bytes = fill(story, KEPT_TOPIC, KEPT_BYTES / 2);
    set_clients(story, SIM_CONSUMER, KEPT_TOPIC, false);
    story->kept_bytes += fill(story, KEPT_TOPIC, KEPT_BYTES / 2);
}

static bool prepare(struct story *story)
{
    if (story->plot != JUNK_FIRST)
        fill_kept(story);
    uint64_t junk_bytes = fill(story, JUNK_TOPIC, JUNK_BYTES);
    if (story->plot == JUNK_FIRST)
        fill_kept(story);
    story->limit_bytes =
        story->plot == JUNK_BELOW_LIMIT ? junk_bytes + story->kept_bytes / 2 : MIB(1);
    const struct meta_row row = { .table = META_TABLE_INSTANCE,
        .instance = { .name = BYTES_LITERAL("default"), .max_storage_bytes = story->limit_bytes } };
    story->world->is_pause = true;
    for (uint64_t ms = 0; ms < FILL_MS_MAX && story->lag == 0; ms += QUIET_MS) {
        wait_ms(story, QUIET_MS);
        story->lag = scraped_lag(story);
    }
    (void)text_format(story->why, sizeof(story->why), "the topics were not filled, or have no lag");
    return junk_bytes >= JUNK_BYTES && story->lag > 0 &&
           sim_operator_command(story->op, &row, META_INSTANCE_UPDATE) == STATUS_OK;
}

/* ---- the deletion ---------------------------------------------------------------------------- */

static void deletion_begin(struct env_timer *timer);

static void deletion_on_done(struct meta_client_call *call)
{
    struct story *story = (struct story *)call->context;

    /* Not found: an earlier try was uncertain. */
    story->is_deleted = call->status == STATUS_OK || call->status == STATUS_NOT_FOUND;
    sim_world_say(story->world, "the topic is deleted: %s", status_name(call->status));
    if (!story->is_deleted)
        env_timer_after_ms(story->world->operator_env, &story->timer, STEP_MS, deletion_begin);
}

static void purge_on_done(struct rpc_call *call)
{
    struct story *story = CONTAINER_OF(call, struct story, purge);
    struct reader in = { call->status == STATUS_OK ? call->answer : BYTES_NONE };
    struct ask_answer answer;
    struct purge_counts counts;
    uint32_t done_count = 0;

    story->purged = (struct purge_counts){ 0 };
    while (ask_answer_next(&in, &answer) == STATUS_OK && answer.status == STATUS_OK &&
           reader_copy(&(struct reader){ answer.bytes }, &counts, sizeof(counts)) == STATUS_OK) {
        story->purged.removed_count += counts.removed_count;
        story->purged.newer_count += counts.newer_count;
        done_count++;
    }
    story->is_deleted = done_count == story->world->options.shards;
    sim_world_say(story->world, "the topic is purged in %u shards", done_count);
    if (!story->is_deleted)
        env_timer_after_ms(story->world->operator_env, &story->timer, STEP_MS, deletion_begin);
}

static void purge_prepare(struct story *story)
{
    struct sim_world *world = story->world;

    story->computes = rpc_peers_create(&(struct rpc_peers_options){ .env = world->operator_env,
        .role = TLS_ROLE_COMPUTE,
        .tls = world->operator_tls,
        .cluster = world->cluster });
    for (uint32_t i = 1; i <= world->options.compute; i++) {
        struct env_address address = { .port = 9721 };

        (void)text_format(address.host, sizeof(address.host), "c%u", i);
        rpc_peers_node(story->computes, sim_world_node(world, SIM_COMPUTE, i)->uuid, &address);
    }
    for (uint32_t i = 0; i < story->op->topic_count; i++) {
        if (strcmp(story->op->topics[i].name, "t1") == 0)
            story->request.topic.value = story->op->topics[i].id;
    }
    story->request.before_ms = env_wall_ms(world->operator_env);
}

static void purge_begin(struct story *story)
{
    struct sim_world *world = story->world;
    uint32_t compute = 1 + story->try_count++ % (uint32_t)world->options.compute;
    uint8_t payload[128];
    struct writer out = writer_make(payload, sizeof(payload));

    if (story->computes == NULL)
        purge_prepare(story);
    ask_request_encode(&out, &(struct ask_request){ .instance = story->op->instance,
                                 .shard = ASK_EVERY_SHARD,
                                 .verb = ASK_TOPIC_PURGE,
                                 .note.subject = BYTES_LITERAL("t1"),
                                 .bytes = bytes_make(&story->request, sizeof(story->request)) });
    story->purge = (struct rpc_call){ .method = ASK_OPERATOR,
        .payload = writer_slice(&out),
        .deadline_ns = env_now_ns(world->operator_env) + CALL_MS * MS,
        .done = purge_on_done };
    rpc_peers_call(
        story->computes, sim_world_node(world, SIM_COMPUTE, compute)->uuid, &story->purge);
}

static void purge_on_closed(void *context)
{
    ((struct story *)context)->is_closed = true;
}

static void deletion_begin(struct env_timer *timer)
{
    struct story *story = CONTAINER_OF(timer, struct story, timer);

    if (story->world->options.deletions == BY_PURGE) {
        purge_begin(story);
        return;
    }
    story->deletion = (struct meta_client_call){ .method = META_COMMAND,
        .command = { .type = META_TOPIC_DELETE,
            .row = { .table = META_TABLE_TOPIC,
                .topic = { .instance = story->op->instance, .name = BYTES_LITERAL("t1") } } },
        .deadline_ns = env_now_ns(story->world->operator_env) + CALL_MS * MS,
        .done = deletion_on_done,
        .context = story };
    if (story->world->options.deletions == BY_RETENTION) {
        story->deletion.command.type = META_TOPIC_UPDATE;
        story->deletion.command.row.topic.retention_ms = META_RETENTION_MS_MIN;
    }
    meta_client_call(story->op->meta, &story->deletion);
}

/* ---- the judge ------------------------------------------------------------------------------- */

static bool is_near(struct story *story, const char *what, uint64_t size_bytes, uint64_t due_bytes)
{
    uint64_t slack_bytes = story->kept_bytes / 4;

    (void)text_format(story->why, sizeof(story->why), "%s %llu bytes after a deletion, not %llu",
        what, (unsigned long long)size_bytes, (unsigned long long)due_bytes);
    return size_bytes + slack_bytes >= due_bytes && size_bytes <= due_bytes + slack_bytes;
}

static bool is_asleep(const struct sim_operator *op)
{
    for (uint32_t i = 0; i < op->shard_count; i++) {
        if (!op->shards[i].sleep.is_sealed)
            return false;
    }
    return true;
}

static bool is_freed(struct story *story)
{
    const struct sim_options *options = &story->world->options;
    uint64_t on_disk_bytes = disk_bytes(story);
    uint64_t due_bytes =
        u64_max(story->kept_bytes, on_disk_bytes - u64_min(on_disk_bytes, story->limit_bytes));
    /* In each shard one segment may hold both topics. A roll comes a few blocks late. */
    uint64_t left_bytes = options->shards * KIB(4 * SEGMENT_KIB);

    if (!is_near(story, "the limit counts", counted_bytes(story), due_bytes) ||
        !is_near(story, "the bill counts", billed_bytes(story), due_bytes))
        return false;
    (void)text_format(story->why, sizeof(story->why), "the disks keep %llu bytes after a deletion",
        (unsigned long long)on_disk_bytes);
    if (story->plot == JUNK_FIRST && on_disk_bytes > story->kept_bytes + left_bytes)
        return false;
    (void)text_format(story->why, sizeof(story->why), "the instance stays awake after a deletion");
    if (options->sleep_ms != 0 && !is_asleep(story->op))
        return false;
    uint64_t lag = scraped_lag(story);
    (void)text_format(story->why, sizeof(story->why), "the metrics show a lag of %llu, not %llu",
        (unsigned long long)lag, (unsigned long long)story->lag);
    return lag == story->lag;
}

static bool must_be_freed(struct story *story)
{
    uint64_t until_ms = sim_world_now_ms(story->world) + FREED_MS_MAX;

    while (sim_world_now_ms(story->world) < until_ms) {
        if (is_freed(story))
            return true;
        wait_ms(story, STEP_MS);
    }
    return false;
}

static uint64_t unread_count(const struct sim_clients *clients)
{
    const struct history *history = &clients->history;
    uint64_t count = 0;

    for (size_t i = 0; i < history->count; i++) {
        const struct history_event *event = &history->events[i];

        count += event->kind == HISTORY_SEND && event->outcome == HISTORY_OK &&
                 strcmp(history_name_text(history, event->topic), "t0") == 0 &&
                 (clients->values[event->value] >> (1 + SIM_GROUPS_MAX) & 1) == 0;
    }
    return count;
}

static bool must_be_read(struct story *story)
{
    story->world->is_pause = false;
    story->clients->only_drain = true;
    sim_client_audit(story->clients, true);
    for (uint64_t ms = 0; ms < FREED_MS_MAX && unread_count(story->clients) > 0; ms += STEP_MS)
        wait_ms(story, STEP_MS);
    uint64_t count = unread_count(story->clients);
    (void)text_format(story->why, sizeof(story->why),
        "%llu messages went with another topic's deletion", (unsigned long long)count);
    return count == 0;
}

static bool must_spare_newer(struct story *story)
{
    const struct meta_row row = { .table = META_TABLE_INSTANCE,
        .instance = { .name = BYTES_LITERAL("default"), .max_storage_bytes = MIB(1024) } };

    story->world->is_pause = false;
    (void)sim_operator_command(story->op, &row, META_INSTANCE_UPDATE);
    (void)fill(story, JUNK_TOPIC, KEPT_BYTES / 2);
    story->is_deleted = false;
    purge_begin(story);
    while (!story->is_deleted)
        wait_ms(story, STEP_MS);
    (void)text_format(story->why, sizeof(story->why),
        "a repeated purge removed %llu messages and left %llu",
        (unsigned long long)story->purged.removed_count,
        (unsigned long long)story->purged.newer_count);
    return story->purged.removed_count == 0 && story->purged.newer_count > 0;
}

static bool tell(struct story *story, struct sim_nemesis *nemesis)
{
    struct sim_world *world = story->world;
    uint64_t faults_ms = world->options.seconds * 1000;

    if (!prepare(story))
        return false;
    env_timer_after_ms(world->operator_env, &story->timer, faults_ms / 8, deletion_begin);
    sim_nemesis_run(nemesis, faults_ms);
    sim_nemesis_heal(nemesis);
    while (!story->is_deleted)
        wait_ms(story, STEP_MS);
    if (world->options.deletions == BY_RETENTION)
        wait_ms(story, META_RETENTION_MS_MIN);
    if (!must_be_freed(story))
        return false;
    for (uint32_t i = 0; i < world->count; i++)
        sim_world_stop(&world->nodes[i], true);
    if (!must_be_freed(story) || (story->computes != NULL && !must_spare_newer(story)) ||
        !must_be_read(story))
        return false;
    (void)text_format(story->why, sizeof(story->why), "%llu errors in logs",
        (unsigned long long)env_sim_log_errors(world->sim));
    return env_sim_log_errors(world->sim) == 0;
}

bool sim_space_run(struct sim_operator *op, struct sim_nemesis *nemesis,
    struct sim_clients *clients, char *why, size_t why_bytes)
{
    struct mem *mem = op->world->operator_env->mem;
    struct story *story = (struct story *)mem_alloc(mem, sizeof(*story));

    story->op = op;
    story->world = op->world;
    story->clients = clients;
    story->plot = (enum plot)(op->world->options.seed % PLOT_COUNT);
    story->answer.mem = mem;
    clients->is_noise = true;
    bool is_right = tell(story, nemesis);
    sim_client_stop(clients);
    if (story->computes != NULL)
        rpc_peers_close(story->computes, purge_on_closed, story);
    while (story->computes != NULL && !story->is_closed)
        wait_ms(story, 1);
    (void)text_format(why, why_bytes, "%s", story->why);
    bill_buffer_free(&story->answer);
    mem_free(mem, story);
    return is_right;
}
