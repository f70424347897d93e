/* How several voters begin, and why an emptied disk cannot pass for one. A voter without a log asks
 * all that --voters names:
 *
 *   hello   version u8 = 1, from id u64, from disk 16, to id u64, digest of --voters u64
 *   answer  version u8 = 1, id u64, disk 16, configuration blob (empty: blank, too), payload of
 *           entry 1 blob (empty: not there any more)
 *
 * A member answers with the configuration: if it names us with our disk, we take entry 1 from it
 * (or wait to be sent a snapshot); if it names us with another disk, this disk was emptied or
 * exchanged and has no vote: the node stops. If all are blank, the voter with the lowest id (and no
 * other) writes entry 1, which names all disks, once it has heard from everybody. So there is one
 * author of entry 1 on one disk, and nobody counts on a voter whose disk it does not know. */
#include "base/assert.h"
#include "base/text.h"
#include "meta/raft/raft_node_private.h"

#define VERSION      1
#define ASK_MS       100
#define ANSWER_MS    1000
#define HELLO_BYTES  41
#define ANSWER_BYTES (32 + 2 * (RAFT_CONFIGURATION_BYTES + 8))

struct asked {
    struct raft_bootstrap *bootstrap;
    uint64_t id;
    struct uuid disk; /* zero: no answer yet */
    bool is_asking;
    struct rpc_call call;
};

struct raft_bootstrap {
    struct raft_node *node; /* NULL: stopped, waits for its calls */
    struct env *env;
    struct env_timer timer;
    uint32_t inflight;
    struct asked list[RAFT_VOTERS_MAX];
    uint32_t count;
};

struct answer {
    uint64_t id;
    struct uuid disk;
    struct bytes configuration;
    struct bytes first;
};

/* ---- entry 1 --------------------------------------------------------------------------------- */

static void entry_stage(struct raft_node *node, struct bytes configuration)
{
    if (node->log.state.term == 0)
        raft_log_vote(&node->log, 1, 0);
    raft_log_append(&node->log, 1, RAFT_RECORD_CHANGE, configuration);
}

/* As every version has written it: without a disk. */
static struct raft_buffer sole_voter_encode(struct raft_node *node)
{
    struct raft_configuration conf;
    struct raft_buffer bytes;

    raft_node_heap_enter(node);
    raft_configuration_init(&conf);
    int code = raft_configuration_add(&conf, node->options.id, node->options.address, RAFT_VOTER);
    ASSERT(code == 0);
    code = raft_configuration_encode(&conf, &bytes);
    ASSERT(code == 0);
    raft_configuration_close(&conf);
    raft_node_heap_leave();
    return bytes;
}

void raft_bootstrap_stage(struct raft_node *node, const struct raft_voters *voters)
{
    struct raft_buffer bytes =
        voters == NULL ? sole_voter_encode(node) : raft_members_encode(node, voters);

    entry_stage(node, bytes_make(bytes.base, bytes.len));
    raft_members_free(node, bytes);
}

/* All are blank and known: the lowest id decides who they are. */
static void write_first_entry(struct raft_bootstrap *bootstrap)
{
    struct raft_node *node = bootstrap->node;
    struct raft_voters voters = node->options.voters;

    for (uint32_t i = 0; i < bootstrap->count; i++)
        raft_voters_find(&voters, bootstrap->list[i].id)->disk = bootstrap->list[i].disk;
    raft_voters_find(&voters, node->options.id)->disk = node->options.disk;
    LOG_EVENT(node->env, LOG_INFO, "raft.founded", "voters=%u", voters.count);
    raft_bootstrap_stop(node);
    raft_bootstrap_stage(node, &voters);
    raft_log_flush(&node->log);
}

/* A member says who votes. */
static void adopt(struct raft_node *node, const struct answer *answer)
{
    struct raft_voters voters;
    char reason[512];

    if (raft_check_configuration(answer->configuration) != STATUS_OK ||
        raft_voters_read(answer->configuration, &voters) != STATUS_OK)
        return; /* bytes of a peer: asked again */
    const struct raft_voter *us = raft_voters_find(&voters, node->options.id);
    const struct raft_voter *them = raft_voters_find(&voters, answer->id);
    if (them == NULL || !uuid_equal(them->disk, answer->disk))
        return;
    if (us == NULL || !uuid_equal(us->disk, node->options.disk)) {
        (void)text_format(reason, sizeof(reason),
            us == NULL
                ? "the cluster has no voter %llu, according to %s: add a new node with --join"
                : "voter %llu of this cluster has another disk, according to %s. This disk was "
                  "wiped or replaced and lacks the voter's earlier votes, so it cannot vote. Put "
                  "the old disk back, or remove the voter (tidectl meta remove) and let a new node "
                  "join",
            (unsigned long long)node->options.id, them->address);
        raft_node_fail(node, STATUS_CONFLICT, reason);
        return;
    }
    raft_bootstrap_stop(node);
    if (answer->first.size_bytes > 0 && raft_check_configuration(answer->first) == STATUS_OK) {
        entry_stage(node, answer->first);
        raft_log_flush(&node->log);
        return;
    }
    node->voters = voters; /* the log comes as a snapshot */
    raft_start_run(node);
}

/* ---- asking ---------------------------------------------------------------------------------- */

static MUST_USE enum status answer_decode(struct bytes payload, struct answer *out)
{
    struct reader in = { payload };
    uint8_t version;

    TRY(reader_u8(&in, &version));
    if (version != VERSION)
        return STATUS_VERSION;
    TRY(reader_u64_le(&in, &out->id));
    TRY(reader_copy(&in, out->disk.bytes, sizeof(struct uuid)));
    TRY(reader_blob(&in, RAFT_CONFIGURATION_BYTES, &out->configuration));
    TRY(reader_blob(&in, RAFT_CONFIGURATION_BYTES, &out->first));
    return reader_left(&in) == 0 && !uuid_is_zero(out->disk) ? STATUS_OK : STATUS_INVALID;
}

static void take_answer(struct asked *asked, const struct rpc_call *call)
{
    struct raft_bootstrap *bootstrap = asked->bootstrap;
    struct raft_node *node = bootstrap->node;
    struct answer answer;

    if (call->status == STATUS_CONFLICT) {
        raft_node_fail(node, STATUS_CONFLICT,
            "another voter was given other --voters than this one: they must be the same"
            " everywhere");
        return;
    }
    if (call->status == STATUS_UNAUTHENTICATED && call->answer.size_bytes > 0) {
        raft_node_fail(node, STATUS_CONFLICT,
            "the cluster has removed this voter and revoked its certificate. Let a new node join,"
            " with --join, a token and an empty directory");
        return;
    }
    if (call->status != STATUS_OK || answer_decode(call->answer, &answer) != STATUS_OK ||
        answer.id != asked->id)
        return;
    if (answer.configuration.size_bytes > 0) {
        adopt(node, &answer);
        return;
    }
    asked->disk = answer.disk;
    for (uint32_t i = 0; i < bootstrap->count; i++) {
        if (uuid_is_zero(bootstrap->list[i].disk))
            return;
    }
    if (node->options.voters.list[0].id == node->options.id)
        write_first_entry(bootstrap);
}

static void on_done(struct rpc_call *call)
{
    struct asked *asked = CONTAINER_OF(call, struct asked, call);
    struct raft_bootstrap *bootstrap = asked->bootstrap;

    asked->is_asking = false;
    if (bootstrap->node != NULL)
        take_answer(asked, call);
    bootstrap->inflight--; /* until here it keeps what we stand in */
    if (bootstrap->node == NULL && bootstrap->inflight == 0)
        mem_free(bootstrap->env->mem, bootstrap);
}

static void ask(struct raft_bootstrap *bootstrap, struct asked *asked)
{
    struct raft_node *node = bootstrap->node;
    struct rpc_client *client = raft_peers_client(node->peers, asked->id);
    uint8_t bytes[HELLO_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));

    if (asked->is_asking || client == NULL || !rpc_client_is_up(client))
        return;
    writer_u8(&out, VERSION);
    writer_u64_le(&out, node->options.id);
    writer_copy(&out, node->options.disk.bytes, sizeof(struct uuid));
    writer_u64_le(&out, asked->id);
    writer_u64_le(&out, raft_voters_digest(&node->options.voters));
    ASSERT(!out.failed);
    asked->is_asking = true;
    bootstrap->inflight++;
    asked->call = (struct rpc_call){ .method = RAFT_METHOD_HELLO,
        .payload = writer_slice(&out),
        .deadline_ns = env_now_ns(node->env) + (uint64_t)ANSWER_MS * 1000000u,
        .done = on_done };
    rpc_client_call(client, &asked->call);
}

static void on_timer(struct env_timer *timer)
{
    struct raft_bootstrap *bootstrap = CONTAINER_OF(timer, struct raft_bootstrap, timer);

    for (uint32_t i = 0; i < bootstrap->count; i++)
        ask(bootstrap, &bootstrap->list[i]);
    env_timer_after_ms(bootstrap->env, &bootstrap->timer, ASK_MS, on_timer);
}

void raft_bootstrap_begin(struct raft_node *node)
{
    struct raft_bootstrap *bootstrap =
        (struct raft_bootstrap *)mem_alloc(node->env->mem, sizeof(*bootstrap));
    const struct raft_voters *voters = &node->options.voters;

    ASSERT(node->phase == BOOTSTRAPPING);
    bootstrap->node = node;
    bootstrap->env = node->env;
    for (uint32_t i = 0; i < voters->count; i++) {
        struct asked *asked = &bootstrap->list[bootstrap->count];

        if (voters->list[i].id == node->options.id)
            continue;
        asked->bootstrap = bootstrap;
        asked->id = voters->list[i].id;
        bootstrap->count++;
    }
    node->bootstrap = bootstrap;
    env_timer_after_ms(node->env, &bootstrap->timer, 1, on_timer);
}

void raft_bootstrap_stop(struct raft_node *node)
{
    struct raft_bootstrap *bootstrap = node->bootstrap;

    if (bootstrap == NULL)
        return;
    node->bootstrap = NULL;
    bootstrap->node = NULL;
    env_timer_stop(bootstrap->env, &bootstrap->timer);
    if (bootstrap->inflight == 0)
        mem_free(bootstrap->env->mem, bootstrap);
}

/* ---- answering ------------------------------------------------------------------------------- */

static MUST_USE enum status hello_check(struct raft_node *node, struct bytes payload)
{
    struct reader in = { payload };
    struct uuid disk;
    uint64_t from, to, digest;
    uint8_t version;

    TRY(reader_u8(&in, &version));
    if (version != VERSION)
        return STATUS_VERSION;
    TRY(reader_u64_le(&in, &from));
    TRY(reader_copy(&in, disk.bytes, sizeof(disk.bytes)));
    TRY(reader_u64_le(&in, &to));
    TRY(reader_u64_le(&in, &digest));
    if (reader_left(&in) != 0 || from == 0)
        return STATUS_INVALID;
    if (to != node->options.id || to == 0)
        return STATUS_DENIED;
    const struct raft_voter *voter = raft_voters_find(&node->voters, from);
    if (node->voters.count == 0)
        return digest == raft_voters_digest(&node->options.voters) ? STATUS_OK : STATUS_CONFLICT;
    if (voter == NULL || !uuid_equal(voter->disk, disk))
        LOG_EVENT(
            node->env, LOG_WARN, "voter.unknown_disk", "voter=%llu", (unsigned long long)from);
    return STATUS_OK;
}

void raft_bootstrap_on_hello(struct rpc_request *request, void *context)
{
    struct raft_node *node = (struct raft_node *)context;
    const struct raft_log_entry *first = raft_log_at(&node->log, 1);
    uint64_t newest_index;
    struct bytes newest = raft_members_at(node, raft_log_last(&node->log), &newest_index);
    uint8_t bytes[ANSWER_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));
    enum status status = STATUS_UNAVAILABLE;

    if (node->phase == RUNNING || node->phase == BOOTSTRAPPING)
        status = hello_check(node, request->payload);
    /* What is being written is not said yet: it must not be taken back. */
    if (status == STATUS_OK && node->phase == BOOTSTRAPPING && raft_log_last(&node->log) > 0)
        status = STATUS_UNAVAILABLE;
    if (status != STATUS_OK) {
        rpc_request_answer(request, status, BYTES_NONE);
        return;
    }
    writer_u8(&out, VERSION);
    writer_u64_le(&out, node->options.id);
    writer_copy(&out, node->options.disk.bytes, sizeof(struct uuid));
    writer_blob(&out, newest);
    /* Where it is still who votes: else the log comes as a snapshot. */
    bool is_first = first != NULL && bytes_equal(first->payload, newest);
    writer_blob(&out, is_first ? newest : BYTES_NONE);
    ASSERT(!out.failed);
    rpc_request_answer(request, STATUS_OK, writer_slice(&out));
}
