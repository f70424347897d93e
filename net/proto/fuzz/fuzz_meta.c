/* The first byte says as what the rest is read: row, command, answer, watch item, renewal, results.
 * What is accepted must encode to bytes that decode and encode to themselves. */
#include "base/assert.h"
#include "base/compress.h"
#include "base/text.h"
#include "net/proto/access_rule.h"
#include "net/proto/copies.h"
#include "net/proto/events.h"
#include "net/proto/meta_rpc.h"
#include "net/proto/meta_scope.h"
#include "net/proto/mirror_state.h"
#include "net/proto/own_users.h"
#include "net/proto/probe.h"
#include "net/proto/quota.h"
#include "net/proto/topic_rates.h"
#include "net/proto/voters.h"
#include "net/proto/witness.h"

#define COMMAND_SPACE (2 * META_COMMAND_BYTES_MAX)

/* Any bytes can be decided on and shown. A valid rule encodes to the bytes that it came from. */
static void check_rules(struct bytes in)
{
    const struct access_policy policy = { .rules = in, .is_restricted = true };
    struct access_question question = { .actions = ACCESS_SUB, .name = BYTES_LITERAL("%DLQ%a") };
    bool is_valid = access_rules_are_valid(in);
    char text[ACCESS_RULE_TEXT_BYTES];
    uint8_t again[ACCESS_RULE_BYTES_MAX];
    struct networks networks;
    struct bytes parsed;
    unsigned actions;

    (void)text_copy(text, sizeof(text), in);
    access_source_parse(text, &question.source);
    if (access_actions_parse(text, &actions) == STATUS_OK)
        ASSERT(actions != 0 && actions <= ACCESS_ALL);
    if (access_networks_parse(text, &networks, &parsed) == STATUS_OK)
        ASSERT(access_networks_are_valid(parsed));
    if (!access_policy_allows(&policy, question))
        access_policy_explain(&policy, question, "user", "instance", text, sizeof(text));
    const uint8_t *at = in.base;
    for (struct access_rule rule; access_rule_next(&in, &rule); at = in.base) {
        access_rule_format(&rule, text);
        if (is_valid)
            ASSERT(bytes_equal(bytes_make(again, access_rule_encode(&rule, again)),
                bytes_make(at, (size_t)(in.base - at))));
    }
}

static void check_quota(struct bytes in)
{
    struct quota_report report;
    struct quota_answer answer;
    struct quota_usage usage;
    struct quota_refusal refusal;
    struct arena arena;
    struct mem mem;

    mem_init(&mem, 0);
    arena_init(&arena, &mem, 16u << 20);
    struct topic_rates rates;
    if (topic_rates_decode(in, &rates) == STATUS_OK)
        ASSERT(rates.rates.size_bytes % TOPIC_RATE_BYTES == 0);
    if (quota_report_decode(in, &arena, &report) == STATUS_OK)
        ASSERT(report.claim_count + report.second_count < in.size_bytes);
    if (quota_answer_decode(in, &arena, &answer) == STATUS_OK)
        ASSERT(answer.grant_count < in.size_bytes);
    if (quota_usage_decode(in, &arena, &usage) == STATUS_OK)
        ASSERT(usage.second_count < in.size_bytes);
    if (quota_refusal_decode(in, &refusal) == STATUS_OK)
        ASSERT(refusal.kind <= QUOTA_KIND_LAST);
    arena_deinit(&arena);
    mem_deinit(&mem);
}

static void check_voters(struct bytes in)
{
    struct voters_list list;
    struct voters_join join;
    struct voters_change change;
    struct voters_state state;

    if (voters_state_decode(in, &state) == STATUS_OK)
        ASSERT(in.size_bytes >= VOTERS_STATE_BYTES - 1); /* 0.11 sends no abilities */
    if (voters_list_decode(in, &list) == STATUS_OK)
        ASSERT(list.count <= VOTERS_LISTED_MAX);
    if (voters_join_decode(in, &join) == STATUS_OK)
        ASSERT(join.raft.size_bytes <= NAME_BYTES_MAX);
    if (voters_change_decode(in, &change) == STATUS_OK)
        ASSERT(change.action <= VOTERS_SNAPSHOT);
}

static void check_events(struct bytes in)
{
    struct reader page = { in };
    struct events_record record;
    struct events_request request;
    struct probe probe;

    while (events_page_next(&page, &record) == STATUS_OK) {
        uint8_t bytes[EVENTS_RECORD_BYTES_MAX];
        struct writer out = writer_make(bytes, sizeof(bytes));

        events_record_encode(&out, &record);
        ASSERT(!out.failed); /* the state machine relies on it */
        ASSERT(events_ring_limit(events_ring_of(&record)) > 0);
    }
    if (events_request_decode(in, &request) == STATUS_OK)
        ASSERT(request.ring < EVENTS_RING_COUNT);
    if (probe_decode(in, &probe) == STATUS_OK)
        (void)probe_gauge(&probe, "a", "", 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static size_t row_again(struct bytes in, uint8_t *again, size_t space)
{
    struct reader reader = { in };
    struct writer out = writer_make(again, space);
    struct meta_row row;
    char text[64];

    if (meta_row_decode(&reader, &row) != STATUS_OK) {
        ASSERT(reader.rest.size_bytes == in.size_bytes);
        return 0;
    }
    meta_row_encode(&out, &row);
    ASSERT(!out.failed);
    ASSERT(out.used_bytes <= in.size_bytes - reader_left(&reader)); /* lengths may be overlong */
    meta_row_text(&row, text, sizeof(text));
    meta_row_hide_secrets(&row);
    return out.used_bytes;
}

static size_t command_again(struct bytes in, uint8_t *again, size_t space)
{
    struct reader reader = { in };
    struct writer out = writer_make(again, space);
    struct meta_command command;

    if (meta_command_decode(&reader, &command) != STATUS_OK)
        return 0;
    ASSERT(meta_command_name(command.type)[0] != 'u' || command.type >= META_USER_CREATE);
    meta_command_encode(&out, &command);
    ASSERT(!out.failed);
    return out.used_bytes;
}

/* What our encoder made of it stays as it is. */
static void check_again(
    struct bytes in, size_t (*again)(struct bytes in, uint8_t *out, size_t space))
{
    uint8_t first[COMMAND_SPACE], second[COMMAND_SPACE];
    size_t first_bytes = again(in, first, sizeof(first));

    if (first_bytes == 0)
        return;
    size_t second_bytes = again(bytes_make(first, first_bytes), second, sizeof(second));
    ASSERT(bytes_equal(bytes_make(first, first_bytes), bytes_make(second, second_bytes)));
}

static void walk(struct reader rows, uint32_t row_count)
{
    struct meta_row row;

    for (uint32_t i = 0; i < row_count; i++)
        ASSERT(meta_row_decode(&rows, &row) == STATUS_OK); /* the decoder promised it */
    ASSERT(reader_left(&rows) == 0);
}

static void check_small(struct bytes in)
{
    struct reader reader = { in };
    struct meta_renew renew;
    struct meta_renew_result result;
    struct meta_status_result status;
    struct meta_watch_request request;
    struct meta_scope scope;

    if (meta_renew_decode(&reader, &renew) == STATUS_OK)
        ASSERT(renew.state <= META_NODE_REMOVED);
    reader.rest = in;
    if (meta_renew_result_decode(&reader, &result) == STATUS_OK)
        ASSERT(reader_left(&reader) < in.size_bytes);
    reader.rest = in;
    if (meta_status_decode(&reader, &status) == STATUS_OK)
        ASSERT(status.leader_rpc.size_bytes <= NAME_BYTES_MAX);
    reader.rest = in;
    if (meta_watch_request_decode(&reader, &request) == STATUS_OK)
        ASSERT(reader_left(&reader) < in.size_bytes);
    if (meta_scope_decode(in, &scope) == STATUS_OK)
        ASSERT((scope.kind == META_SCOPE_ALL) == (scope.name.size_bytes == 0));
}

static void check_copies(struct bytes in)
{
    struct copies copies;
    struct copies_node node;

    if (copies_decode(in, &copies) == STATUS_OK &&
        copies_node_find(&copies, (struct uuid){ 0 }, &node))
        ASSERT(in.size_bytes >= COPIES_HEAD_BYTES + COPIES_NODE_BYTES);
}

/* The lists that a decoder has accepted lie within the input. */
static void check_witness(struct bytes in)
{
    struct witness_report report;
    struct witness_standing standing;
    struct witness_holdings holdings;
    struct witness_order order;
    struct witness_outcome outcome;

    ASSERT_IF(witness_report_decode(in, &report) == STATUS_OK,
        in.size_bytes >= WITNESS_REPORT_BYTES_LEAST);
    ASSERT_IF(witness_standing_decode(in, &standing) == STATUS_OK,
        in.size_bytes >= WITNESS_STANDING_BYTES);
    ASSERT_IF(witness_holdings_decode(in, &holdings) == STATUS_OK,
        holdings.copies.size_bytes < in.size_bytes);
    ASSERT_IF(
        witness_order_decode(in, &order) == STATUS_OK, order.holdings.size_bytes < in.size_bytes);
    ASSERT_IF(witness_outcome_decode(in, &outcome) == STATUS_OK,
        outcome.items.size_bytes < in.size_bytes);
}

/* The metadata leader encodes a decoded state again, so the encoder must accept each of them. */
static void check_mirror_state(struct bytes in, struct arena *arena)
{
    uint8_t again[MIRROR_STATE_BYTES_MAX];
    struct mirror_state state;

    if (mirror_state_decode(in, arena, &state) != STATUS_OK)
        return;
    ASSERT(mirror_state_behind_ms(&state, 1000) <= 1000);
    for (uint32_t i = 0; i < state.topic_count; i++)
        ASSERT(mirror_state_topic(&state, state.topics[i].id) == &state.topics[i]);
    enum status status =
        mirror_state_decode(mirror_state_encode(arena->mem, &state, again), arena, &state);
    ASSERT(status == STATUS_OK);
}

/* The input also serves as the body of a state, because a fuzzer rarely finds a zstd frame. */
static void check_mirror_states(struct bytes in)
{
    const struct mirror_state_head head = { .body_bytes = (uint32_t)in.size_bytes };
    uint8_t state[MIRROR_STATE_BYTES_MAX];
    size_t frame_bytes = sizeof(state) - sizeof(head);
    struct mirror_states states;
    struct arena arena;
    struct mem mem;

    mem_init(&mem, 0);
    arena_init(&arena, &mem, 32u << 20);
    check_mirror_state(in, &arena);
    struct compress *compress = compress_create(&mem);
    memcpy(state, &head, sizeof(head));
    if (in.size_bytes > 0 &&
        compress_encode(compress, in, state + sizeof(head), &frame_bytes) == STATUS_OK)
        check_mirror_state(bytes_make(state, sizeof(head) + frame_bytes), &arena);
    compress_destroy(compress);
    if (mirror_states_decode(in, &arena, &states) == STATUS_OK)
        ASSERT(states.count <= MIRROR_STATES_MAX);
    arena_deinit(&arena);
    mem_deinit(&mem);
}

/* A row may have any bytes as its list. An added user is found, unless the list is full. */
static void check_own_users(struct bytes in)
{
    uint8_t added[META_OWN_USERS_BYTES_MAX], removed[META_OWN_USERS_BYTES_MAX];
    const struct bytes key = BYTES_LITERAL("shop");
    struct own_users_version version = { 1, 1 };

    if (in.size_bytes > META_OWN_USERS_BYTES_MAX)
        return;
    struct bytes list = own_users_add(in, key, version, added);
    ASSERT(own_users_find(list, key, &version) || (own_users_flags(list) & OWN_USERS_PARTIAL) != 0);
    list = own_users_remove(list, key, removed);
    ASSERT(!own_users_find(list, key, &version));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    struct meta_answer answer;
    struct meta_watch item;

    if (size_bytes == 0)
        return 0;
    struct bytes in = bytes_make(data + 1, size_bytes - 1);
    switch (data[0] % 5) {
    case 0:
        check_again(in, row_again);
        break;
    case 1:
        check_again(in, command_again);
        break;
    case 2:
        if (meta_answer_decode(in, &answer) == STATUS_OK)
            walk(answer.rows, answer.row_count);
        break;
    case 3:
        if (meta_watch_decode(in, &item) == STATUS_OK)
            walk(item.rows, item.row_count);
        break;
    default:
        check_events(in);
        check_small(in);
        check_witness(in);
        check_quota(in);
        check_voters(in);
        check_copies(in);
        check_rules(in);
        check_mirror_states(in);
        check_own_users(in);
        break;
    }
    return 0;
}
