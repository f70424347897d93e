/* See roll_call.h. Each question has a connection of its own, which ends with the answer. */
#include "meta/voters/roll_call.h"

#include "base/assert.h"
#include "base/bug.h"
#include "base/text.h"
#include "net/proto/probe.h"
#include "net/proto/voters.h"

#define NS_PER_MS    UINT64_C(1000000)
#define FRESH_MS     1500u /* members ask each other every second */
#define ANSWER_MS    2000u
#define PAUSE_MS     3000u /* from the start of one round to the next */
#define MISSED_TICKS 3u    /* voters that start together have connected by then */

const struct witness_standing *roll_call_answer(const struct roll_call *roll_call, uint64_t id)
{
    ASSERT(id != 0);
    for (uint32_t i = 0; i < RAFT_VOTERS_MAX; i++) {
        const struct witnesses_peer *peer = &roll_call->witnesses->peers[i];

        if (peer->id != id || peer->answered_ns == 0 ||
            env_now_ns(roll_call->env) - peer->answered_ns > FRESH_MS * NS_PER_MS)
            continue;
        const struct rpc_client *client = raft_node_member(roll_call->raft, id).client;
        return client != NULL && rpc_client_is_up(client) ? &peer->standing : NULL;
    }
    return NULL;
}

static bool is_silent(const struct roll_call *roll_call, const struct raft_voter *member)
{
    return member->id != raft_node_status(roll_call->raft).id &&
           roll_call_answer(roll_call, member->id) == NULL;
}

static void release(struct roll_call *roll_call)
{
    roll_call->has_ended = true;
    raft_node_hold(roll_call->raft, false);
}

/* ---- one question ---------------------------------------------------------------------------- */

static void on_closed(void *context)
{
    struct roll_call_question *question = (struct roll_call_question *)context;
    struct roll_call *roll_call = question->roll_call;

    ASSERT(roll_call->open_count > 0);
    question->roll_call = NULL;
    roll_call->open_count--;
    if (lifecycle_is(roll_call->life, NODE_CLOSING))
        lifecycle_on_idle(roll_call->life);
}

static void question_end(struct roll_call_question *question)
{
    struct rpc_client *client = question->client;

    if (client == NULL)
        return;
    ASSERT(question->roll_call->asking_count > 0);
    question->roll_call->asking_count--;
    question->client = NULL;
    rpc_client_close(client, on_closed, question);
}

static void on_answer(struct rpc_call *call)
{
    struct roll_call_question *question = CONTAINER_OF(call, struct roll_call_question, call);
    struct roll_call *roll_call = question->roll_call;
    struct meta_answer answer;

    if (lifecycle_is(roll_call->life, NODE_SERVING) && call->status == STATUS_UNAUTHENTICATED &&
        meta_answer_decode(call->answer, &answer) == STATUS_OK && answer.text.size_bytes > 0 &&
        memmem(answer.text.base, answer.text.size_bytes, VOTERS_REMOVED, strlen(VOTERS_REMOVED)) !=
            NULL)
        roll_call->on_removed(roll_call->context, answer.text);
    question_end(question);
}

/* Returns NULL if no slot is free, or if the last question to that node has not closed yet. A
 * lookup of a name cannot be cancelled. With a slow name server, further lookups would pile up and
 * delay the connections to the other voters. */
static struct roll_call_question *slot_for(struct roll_call *roll_call, struct uuid node)
{
    struct roll_call_question *slot = NULL;

    for (uint32_t i = 0; i < ARRAY_COUNT(roll_call->questions); i++) {
        struct roll_call_question *question = &roll_call->questions[i];

        if (question->roll_call == NULL)
            slot = question;
        else if (uuid_equal(question->node, node))
            return NULL;
    }
    return slot;
}

/* Any call shows a revoked certificate. A voter also judges the mark in a report. */
static void ask(struct roll_call *roll_call, const struct meta_node *node)
{
    bool is_voter = node->role == META_ROLE_META;
    struct rpc_client_options options = { .env = roll_call->env, .tls = roll_call->tls };
    uint8_t bytes[WITNESS_REPORT_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct roll_call_question *question = slot_for(roll_call, node->uuid);

    if (question == NULL || text_parse_address(node->rpc, options.address.host,
                                sizeof(options.address.host), &options.address.port) != STATUS_OK)
        return;
    if (roll_call->tls != NULL)
        options.expected_role = is_voter ? TLS_ROLE_META : TLS_ROLE_STORAGE;
    memcpy(options.cluster_uuid, roll_call->identity->cluster.bytes, sizeof(options.cluster_uuid));
    if (is_voter)
        witness_report_encode(&out, &(struct witness_report){ .node = roll_call->identity->node,
                                        .role = META_ROLE_META,
                                        .mark = roll_call->witnesses->standing.applied });
    roll_call->asking_count++;
    roll_call->open_count++;
    ASSERT(question->client == NULL);
    *question = (struct roll_call_question){ .roll_call = roll_call,
        .client = rpc_client_create(&options),
        .node = node->uuid,
        .call = { .method = is_voter ? (uint16_t)WITNESS_REPORT : (uint16_t)PROBE_GAUGES,
            .payload = writer_slice(&out),
            .deadline_ns = env_now_ns(roll_call->env) + ANSWER_MS * NS_PER_MS,
            .done = on_answer } };
    rpc_client_call(question->client, &question->call);
}

/* ---- rounds ---------------------------------------------------------------------------------- */

struct round {
    struct roll_call *roll_call;
    uint32_t storage_count; /* that were visited */
};

static bool round_visit(void *context, const struct meta_row *row)
{
    struct round *round = (struct round *)context;
    struct roll_call *roll_call = round->roll_call;
    const struct raft_voter *member =
        raft_voters_of_disk(raft_node_members(roll_call->raft), row->node.disk);

    if (row->node.role == META_ROLE_META && member != NULL && is_silent(roll_call, member))
        ask(roll_call, &row->node);
    if (row->node.role != META_ROLE_STORAGE || row->node.state == META_NODE_REMOVED)
        return true;
    uint32_t at = round->storage_count++;
    if (at >= roll_call->storage_skip && at < roll_call->storage_skip + ROLL_CALL_STORAGE_MAX)
        ask(roll_call, &row->node);
    return true;
}

static void round_begin(struct roll_call *roll_call)
{
    struct round round = { .roll_call = roll_call };

    ASSERT(roll_call->asking_count == 0);
    roll_call->round_count++;
    roll_call->due_ns = env_now_ns(roll_call->env) + PAUSE_MS * NS_PER_MS;
    if (store_all(roll_call->store, META_TABLE_NODE, round_visit, &round) != STATUS_OK)
        return; /* the next round tries again */
    roll_call->storage_skip += ROLL_CALL_STORAGE_MAX;
    if (roll_call->storage_skip >= round.storage_count)
        roll_call->storage_skip = 0;
}

void roll_call_look(struct roll_call *roll_call)
{
    const struct raft_voters *members = raft_node_members(roll_call->raft);
    /* A sole voter that no storage node reports to may have been shut out by another survivor. */
    bool is_missing = members->count == 1 && roll_call->witnesses->waiting != 0;

    for (uint32_t i = 0; i < members->count; i++)
        is_missing |= is_silent(roll_call, &members->list[i]);
    if (store_format(roll_call->store) < FORMAT_PARTITIONS || BUG(roll_call->env, no_roll_call))
        is_missing = false;
    roll_call->missed_count = is_missing ? roll_call->missed_count + 1 : 0;
    if (!is_missing || (roll_call->round_count > 0 && roll_call->asking_count == 0))
        release(roll_call);
    if (roll_call->missed_count >= MISSED_TICKS && roll_call->asking_count == 0 &&
        env_now_ns(roll_call->env) >= roll_call->due_ns)
        round_begin(roll_call);
}

void roll_call_init(struct roll_call *roll_call)
{
    /* Voters of earlier versions do not report, and those of a new cluster have no past. */
    roll_call->has_ended = store_format(roll_call->store) < FORMAT_PARTITIONS;
    raft_node_hold(roll_call->raft, !roll_call->has_ended);
}

void roll_call_stop(struct roll_call *roll_call)
{
    for (uint32_t i = 0; i < ARRAY_COUNT(roll_call->questions); i++)
        question_end(&roll_call->questions[i]);
}
