/* Messages between voters: what is written reads back field by field, every cut of it and every
 * wrong field is refused, and random bytes do no harm. */
#include <criterion/criterion.h>

#include "base/prng.h"
#include "meta/raft/raft_codec.h"

#define FIXTURE 8192

static struct mem mem;

static const struct raft_envelope envelope = { .from_id = 1,
    .from_disk = { { 1, 2, 3 } },
    .incarnation = 4,
    .sequence = 5,
    .to_id = 2,
    .to_disk = { { 9, 8, 7 } } };

/* An append with entries, by hand: the encoder takes them from a log. */
static size_t append_make(uint8_t *bytes, uint64_t term, uint8_t type, struct bytes payload)
{
    struct writer out = writer_make(bytes, FIXTURE);
    struct raft_message message = { .type = RAFT_APPEND_ENTRIES };
    struct raft_log log = { .cache_first = 100 };

    message.append_entries = (struct raft_append_entries){
        .term = 9, .prev_log_index = 7, .prev_log_term = 3, .leader_commit = 6
    };
    raft_codec_encode(&out, &envelope, &message, &log, NULL, NULL);
    cr_assert(!out.failed);
    out.used_bytes -= 4;
    writer_u32_le(&out, 2);
    for (unsigned i = 0; i < 2; i++) {
        writer_u64_le(&out, term);
        writer_u8(&out, i == 0 ? (uint8_t)RAFT_RECORD_COMMAND : type);
        writer_blob(&out, i == 0 ? BYTES_LITERAL("abc") : payload);
    }
    cr_assert(!out.failed);
    return out.used_bytes;
}

static enum status decode(const uint8_t *bytes, size_t size_bytes, struct raft_received **out)
{
    return raft_codec_decode(&mem, bytes_make(bytes, size_bytes), out);
}

/* No prefix of it is a message. */
static void check_cuts(const uint8_t *bytes, size_t size_bytes)
{
    struct raft_received *received;

    for (size_t cut = 0; cut < size_bytes; cut++)
        cr_assert_neq(decode(bytes, cut, &received), STATUS_OK, "cut %zu", cut);
}

static struct raft_received *round_trip(
    const struct raft_message *message, const struct raft_record_snapshot *snapshot)
{
    static const struct raft_ticket ticket = { 0x1234, 70000, 0xABCDEF };
    struct raft_log log = { .cache_first = 100 };
    uint8_t bytes[FIXTURE];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct raft_received *received;

    cr_assert_leq(raft_codec_bytes(message, &log), sizeof(bytes));
    raft_codec_encode(&out, &envelope, message, &log, snapshot, &ticket);
    cr_assert(!out.failed);
    cr_assert_leq(out.used_bytes, raft_codec_bytes(message, &log));
    check_cuts(bytes, out.used_bytes);
    bytes[out.used_bytes] = 0; /* and one too many */
    cr_assert_neq(decode(bytes, out.used_bytes + 1, &received), STATUS_OK);
    cr_assert_eq(decode(bytes, out.used_bytes, &received), STATUS_OK);
    cr_assert_eq(memcmp(&received->envelope, &envelope, sizeof(envelope)), 0);
    cr_assert_eq(received->message.type, message->type);
    cr_assert_eq(received->message.server_id, 1);
    return received;
}

TestSuite(raft_codec);

Test(raft_codec, every_kind_reads_back)
{
    struct raft_message message = { .type = RAFT_REQUEST_VOTE };
    struct raft_received *got;

    mem_init(&mem, 0);
    message.request_vote = (struct raft_request_vote){ 2, 8, 1, 70, 7, true, true };
    got = round_trip(&message, NULL);
    cr_assert_eq(
        memcmp(&got->message.request_vote, &message.request_vote, sizeof(message.request_vote)), 0);
    raft_codec_free(&mem, got);
    message.type = RAFT_REQUEST_VOTE_RESULT;
    message.request_vote_result = (struct raft_request_vote_result){ 2, 8, true, false, 1, 77 };
    got = round_trip(&message, NULL);
    cr_assert_eq(got->message.request_vote_result.term, 8);
    cr_assert(got->message.request_vote_result.vote_granted);
    cr_assert_not(got->message.request_vote_result.pre_vote);
    cr_assert_eq(got->message.request_vote_result.capacity, 77);
    cr_assert_eq(got->message.request_vote_result.version, 2);
    raft_codec_free(&mem, got);
    message.type = RAFT_APPEND_ENTRIES_RESULT;
    message.append_entries_result = (struct raft_append_entries_result){ 2, 8, 5, 4, 1, 9 };
    got = round_trip(&message, NULL);
    cr_assert_eq(got->message.append_entries_result.rejected, 5);
    cr_assert_eq(got->message.append_entries_result.last_log_index, 4);
    cr_assert_eq(got->message.append_entries_result.version, 2);
    raft_codec_free(&mem, got);
    message.type = RAFT_TIMEOUT_NOW;
    message.timeout_now = (struct raft_timeout_now){ 0, 8, 70, 7 };
    got = round_trip(&message, NULL);
    cr_assert_eq(got->message.timeout_now.last_log_term, 7);
    raft_codec_free(&mem, got);
    cr_assert_eq(mem.used_bytes, 0);
}

Test(raft_codec, an_install_carries_configuration_and_ticket)
{
    struct raft_configuration conf;
    struct raft_buffer encoded;
    struct raft_message message = { .type = RAFT_INSTALL_SNAPSHOT };

    mem_init(&mem, 0);
    raft_configuration_init(&conf);
    cr_assert_eq(raft_configuration_add(&conf, 1, "a:1/00", RAFT_VOTER), 0);
    cr_assert_eq(raft_configuration_encode(&conf, &encoded), 0);
    struct raft_record_snapshot snapshot = { .index = 50,
        .term = 6,
        .configuration_index = 1,
        .configuration = bytes_make(encoded.base, encoded.len) };
    message.install_snapshot.term = 8;
    struct raft_received *got = round_trip(&message, &snapshot);
    cr_assert_eq(got->message.install_snapshot.last_index, 50);
    cr_assert_eq(got->message.install_snapshot.last_term, 6);
    cr_assert_eq(got->message.install_snapshot.conf_index, 1);
    cr_assert(bytes_equal(got->configuration, snapshot.configuration));
    cr_assert_eq(got->ticket.chain, 0x1234);
    cr_assert_eq(got->ticket.size_bytes, 70000);
    cr_assert_eq(got->ticket.state_hash, 0xABCDEF);
    raft_codec_free(&mem, got);
    raft_free(encoded.base);
    raft_configuration_close(&conf);
    cr_assert_eq(mem.used_bytes, 0);
}

Test(raft_codec, entries_are_checked)
{
    uint8_t bytes[FIXTURE];
    struct raft_received *got;
    size_t size = append_make(bytes, 9, RAFT_RECORD_COMMAND, BYTES_LITERAL("de"));

    mem_init(&mem, 0);
    check_cuts(bytes, size);
    cr_assert_eq(decode(bytes, size, &got), STATUS_OK);
    cr_assert_eq(got->entry_count, 2);
    cr_assert(bytes_equal_text(got->entries[1].payload, "de"));
    cr_assert_eq(got->message.append_entries.prev_log_index, 7);
    cr_assert_eq(got->message.append_entries.n_entries, 0);
    raft_codec_free(&mem, got);
    const struct {
        uint64_t term;
        uint8_t type;
        struct bytes payload;
    } wrong[] = { { 10, RAFT_RECORD_COMMAND, BYTES_LITERAL("de") }, /* above the leader's */
        { 2, RAFT_RECORD_COMMAND, BYTES_LITERAL("de") },            /* below the previous one */
        { 9, 0, BYTES_LITERAL("de") }, { 9, 4, BYTES_LITERAL("de") },
        { 9, RAFT_RECORD_COMMAND, BYTES_NONE },
        { 9, RAFT_RECORD_BARRIER, BYTES_LITERAL("1234567") },
        { 9, RAFT_RECORD_CHANGE, BYTES_LITERAL("no configuration") } };
    for (size_t i = 0; i < ARRAY_COUNT(wrong); i++) {
        size = append_make(bytes, wrong[i].term, wrong[i].type, wrong[i].payload);
        cr_assert_eq(decode(bytes, size, &got), STATUS_INVALID, "%zu", i);
    }
    cr_assert_eq(mem.used_bytes, 0);
}

/* Method: each byte of a right message becomes another one. It is refused, or it is a message whose
 * fields are within bounds. */
Test(raft_codec, changed_bytes_do_no_harm)
{
    uint8_t bytes[FIXTURE], changed[FIXTURE];
    struct raft_received *got;
    struct prng prng;
    size_t size = append_make(bytes, 9, RAFT_RECORD_COMMAND, BYTES_LITERAL("de"));
    unsigned refused = 0;

    mem_init(&mem, 0);
    prng_init(&prng, 3);
    for (size_t at = 0; at < size; at++) {
        for (unsigned k = 0; k < 16; k++) {
            memcpy(changed, bytes, size);
            changed[at] ^= (uint8_t)prng_between(&prng, 1, 255);
            enum status status = decode(changed, size, &got);
            refused += status != STATUS_OK;
            if (status != STATUS_OK)
                continue;
            cr_assert_leq(got->entry_count, RAFT_CODEC_ENTRIES_MAX);
            cr_assert_gt(got->envelope.sequence, 0);
            raft_codec_free(&mem, got);
        }
    }
    cr_assert_gt(refused, 300);
    cr_assert_eq(decode(bytes, size, &got), STATUS_OK);
    raft_codec_free(&mem, got);
    bytes[0] = 2; /* a later version of us */
    cr_assert_eq(decode(bytes, size, &got), STATUS_VERSION);
    cr_assert_eq(mem.used_bytes, 0);
}
