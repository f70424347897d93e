/* Operations as another compute node sends them. The first byte says which; what is accepted keeps
 * its limits, and is accepted again when it is encoded again. */
#include <stdlib.h>

#include "base/assert.h"
#include "compute/router/forward_codec.h"
#include "net/proto/group.h"
#include "net/proto/topic_clients.h"

#define MEMORY_BYTES (16u << 20)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

struct again {
    uint8_t *bytes;
    struct writer out;
};

static struct again begin(size_t size_bytes)
{
    struct again again = { .bytes = (uint8_t *)malloc(size_bytes) };

    ASSERT(again.bytes != NULL);
    again.out = writer_make(again.bytes, size_bytes);
    return again;
}

static void send(struct bytes in, struct arena *arena)
{
    union forward_any_op op = { .send.queue = 0 }, same = op;
    struct shard_id shard;

    if (forward_codec_request_decode(FORWARD_SEND, in, arena, &shard, &op) != STATUS_OK)
        return;
    ASSERT(op.send.message_count >= 1 && op.send.message_count <= SEND_BATCH_MESSAGES_MAX);
    ASSERT(op.send.messages[0].classic.serial != 0 || op.send.message_count <= SEND_MESSAGES_MAX);
    struct again again = begin(forward_codec_request_bytes(&op.head));
    forward_codec_request_encode(&again.out, shard, &op.head);
    ASSERT(writer_done(&again.out) == STATUS_OK);
    ASSERT(forward_codec_request_decode(
               FORWARD_SEND, writer_slice(&again.out), arena, &shard, &same) == STATUS_OK);
    ASSERT(same.send.message_count == op.send.message_count);
    ASSERT((same.send.source == NULL) == (op.send.source == NULL));
    ASSERT(bytes_equal(same.send.messages[0].body, op.send.messages[0].body));
    free(again.bytes);
}

static void receive(struct bytes in, struct arena *arena)
{
    union forward_any_op op = { .send.queue = 0 }, same = op;
    struct shard_id shard;

    if (forward_codec_request_decode(FORWARD_RECEIVE, in, arena, &shard, &op) != STATUS_OK)
        return;
    ASSERT(op.receive.message_max >= 1 && op.receive.message_max <= RECEIVE_MESSAGES_MAX);
    ASSERT(op.receive.queue_step >= 1);
    struct again again = begin(forward_codec_request_bytes(&op.head));
    forward_codec_request_encode(&again.out, shard, &op.head);
    ASSERT(writer_done(&again.out) == STATUS_OK);
    ASSERT(forward_codec_request_decode(
               FORWARD_RECEIVE, writer_slice(&again.out), arena, &shard, &same) == STATUS_OK);
    ASSERT(same.receive.filter.tag_count == op.receive.filter.tag_count);
    free(again.bytes);
}

static void received(struct bytes in, struct arena *arena)
{
    struct shard_receive op = { .head.kind = SHARD_OP_RECEIVE,
        .message_max = RECEIVE_MESSAGES_MAX };

    if (forward_codec_answer_decode(in, arena, &op.head) != STATUS_OK)
        return;
    ASSERT(op.message_count >= 1 && op.message_count <= op.message_max);
    struct again again = begin(forward_codec_answer_bytes(&op.head));
    forward_codec_answer_encode(&again.out, &op.head);
    ASSERT(writer_done(&again.out) == STATUS_OK);
    free(again.bytes);
}

static void interest(struct bytes in, struct arena *arena)
{
    struct shard_interest found = { .context = NULL };
    struct shard_id shard;

    if (forward_codec_interest_decode(in, arena, &shard, &found) != STATUS_OK)
        return;
    ASSERT(found.filter.tag_count <= FILTER_TAGS_MAX);
    struct again again = begin(forward_codec_interest_bytes(&found));
    forward_codec_interest_encode(&again.out, shard, &found);
    ASSERT(writer_done(&again.out) == STATUS_OK);
    ASSERT(again.out.used_bytes == in.size_bytes);
    free(again.bytes);
}

static void receipt(struct bytes in)
{
    union forward_any_op op = { .send.queue = 0 };
    uint8_t bytes[FORWARD_HEAD_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct shard_id shard;

    if (forward_codec_request_decode(FORWARD_ACK, in, NULL, &shard, &op) != STATUS_OK)
        return;
    forward_codec_request_encode(&out, shard, &op.head);
    ASSERT(out.used_bytes == in.size_bytes);
    /* An acknowledgement has no use for the time at its end, before `given`. */
    size_t same_bytes = in.size_bytes;
    if (op.head.kind == SHARD_OP_ACK)
        same_bytes -= (op.head.given != 0 ? 2 : 1) * sizeof(uint64_t);
    ASSERT(memcmp(bytes, in.base, same_bytes) == 0);
}

/* Questions and orders, and what is said of groups: any input may be one of them. */
static void asked(struct bytes in, struct arena *arena)
{
    union forward_any_op op = { .send.queue = 0 };
    struct ask_answer answer = { .bytes = in };
    struct group_members members = { 0 };
    struct ask_request request;
    struct group_reset reset;
    struct group_move *moves;
    struct group_lag lag;
    struct shard_id shard;
    uint32_t count;

    if (forward_codec_request_decode(FORWARD_ASK, in, arena, &shard, &op) == STATUS_OK)
        ASSERT(op.ask.request.size_bytes <= ask_request_bytes_max(op.ask.verb));
    if (ask_request_decode(in, &request) == STATUS_OK)
        ASSERT(ask_request_bytes(&request) >= in.size_bytes);
    if (group_reset_decode(in, &reset) == STATUS_OK)
        ASSERT(
            reset.topics.size_bytes == 0 || reset.topics.size_bytes >= sizeof(struct group_topic));
    if (group_lag_collect((struct group_id){ 1 }, &answer, 1, arena, &lag) == STATUS_OK)
        ASSERT(lag.count * sizeof(*lag.queues) <= in.size_bytes);
    if (group_moves_collect(&answer, 1, arena, &moves, &count) == STATUS_OK)
        ASSERT(count * sizeof(*moves) == in.size_bytes);
    for (unsigned i = 0; i < 2 && group_members_add(&members, in, arena) == STATUS_OK; i++)
        ASSERT(members.count < in.size_bytes);
    for (struct reader answers = { in }; ask_answer_next(&answers, &answer) == STATUS_OK;)
        ASSERT(answer.shard < SHARDS_PER_INSTANCE_MAX);
}

static void clients(struct bytes in)
{
    struct topic_clients_request request;
    struct topic_client client;
    struct reader list;
    bool is_cut;

    if (topic_clients_request_decode(in, &request) == STATUS_OK)
        ASSERT(request.id != 0);
    if (topic_clients_open(in, &is_cut, &list) != STATUS_OK)
        return;
    while (topic_clients_next(&list, &client) == STATUS_OK)
        ASSERT(client.client_id.size_bytes <= NAME_BYTES_MAX);
    ASSERT(reader_left(&list) == 0);
}

static void recall(struct bytes in)
{
    union forward_any_op op = { .send.queue = 0 };
    uint8_t bytes[FORWARD_HEAD_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct shard_id shard;

    if (forward_codec_request_decode(FORWARD_RECALL, in, NULL, &shard, &op) != STATUS_OK)
        return;
    forward_codec_request_encode(&out, shard, &op.head);
    ASSERT(bytes_equal(writer_slice(&out), in));
}

/* Queries, commits and pulls: any input may be one of them, or the answer to one. */
static void reads(struct bytes in, struct arena *arena)
{
    static const uint16_t methods[] = { FORWARD_QUERY, FORWARD_SET, FORWARD_PULL };
    struct shard_query query = { .head.kind = SHARD_OP_QUERY, .kind = SHARD_OFFSET_START };
    struct shard_pull pull = {
        .head.kind = SHARD_OP_PULL, .mode = SHARD_PULL_SHARED, .message_max = RECEIVE_MESSAGES_MAX
    };
    struct shard_id shard;

    for (size_t i = 0; i < ARRAY_COUNT(methods); i++) {
        union forward_any_op op;

        memset(&op, 0, sizeof(op));
        if (forward_codec_request_decode(methods[i], in, arena, &shard, &op) != STATUS_OK)
            continue;
        struct again again = begin(forward_codec_request_bytes(&op.head));
        forward_codec_request_encode(&again.out, shard, &op.head);
        ASSERT(writer_done(&again.out) == STATUS_OK);
        ASSERT(methods[i] == FORWARD_PULL ? op.pull.mode <= SHARD_PULL_LOOKUP
                                          : bytes_equal(writer_slice(&again.out), in));
        free(again.bytes);
    }
    if (forward_codec_answer_decode(in, arena, &query.head) == STATUS_OK)
        ASSERT(query.start <= SHARD_START_OLDEST);
    if (forward_codec_answer_decode(in, arena, &pull.head) == STATUS_OK)
        ASSERT(pull.message_count <= pull.message_max);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    struct arena arena;
    struct mem mem;

    if (size_bytes == 0)
        return 0;
    struct bytes in = bytes_make(data + 1, size_bytes - 1);
    mem_init(&mem, 0);
    arena_init(&arena, &mem, MEMORY_BYTES);
    switch (data[0] % 5) {
    case 0:
        send(in, &arena);
        break;
    case 1:
        receive(in, &arena);
        break;
    case 2:
        received(in, &arena);
        break;
    case 3:
        interest(in, &arena);
        break;
    default:
        receipt(in);
        recall(in);
        break;
    }
    asked(in, &arena);
    reads(in, &arena);
    clients(in);
    arena_deinit(&arena);
    mem_deinit(&mem);
    return 0;
}
