/* Goal: golden bytes of the internal frame; every bit of the header is protected; a stream of
 * frames comes out the same however it is cut; a length that lies costs no memory. Method: round
 * trips, one flipped bit at a time, drawn cuts. */
#include <criterion/criterion.h>

#include "base/checksum.h"
#include "base/prng.h"
#include "base/text.h"
#include "net/rpc/frame.h"

static struct frame_header sample(void)
{
    struct frame_header header = {
        .kind = FRAME_REQUEST,
        .method = 0x0102,
        .call_id = 0x1122334455667788,
        .deadline_ms = 1500,
        .status = 0,
        .payload_bytes = 3,
        .payload_crc = crc32c(0, "abc", 3),
    };

    memset(header.cluster_uuid, 0xC1, 16);
    return header;
}

static void reseal(uint8_t head[FRAME_HEADER_BYTES])
{
    uint32_t crc = crc32c(0, head, 52);

    memcpy(head + 52, &crc, 4);
}

Test(frame, golden_bytes)
{
    struct frame_header header = sample();
    struct frame_header back;
    uint8_t head[FRAME_HEADER_BYTES];
    char hex[2 * FRAME_HEADER_BYTES + 1];

    frame_header_encode(&header, head);
    text_hex(head, sizeof(head), false, hex);
    cr_assert_str_eq(hex, "544d5146"
                          "01"
                          "01"
                          "0201"
                          "8877665544332211"
                          "c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1"
                          "dc050000"
                          "00000000"
                          "03000000"
                          "b73f4b36"
                          "00000000"
                          "1159637d");
    cr_assert_eq(frame_header_decode(bytes_make(head, sizeof(head)), &back), STATUS_OK);
    cr_assert_eq(back.kind, header.kind);
    cr_assert_eq(back.method, header.method);
    cr_assert_eq(back.call_id, header.call_id);
    cr_assert_eq(back.deadline_ms, header.deadline_ms);
    cr_assert_eq(back.payload_bytes, 3);
    cr_assert_eq(back.payload_crc, header.payload_crc);
    cr_assert_arr_eq(back.cluster_uuid, header.cluster_uuid, 16);
}

Test(frame, refuses)
{
    struct frame_header header = sample();
    struct frame_header back;
    uint8_t head[FRAME_HEADER_BYTES], bad[FRAME_HEADER_BYTES];
    static const struct {
        unsigned at;
        uint8_t value;
        enum status status;
    } sealed[] = {
        { 0, 'X', STATUS_INVALID },                                     /* magic */
        { 4, 2, STATUS_VERSION }, { 5, 0, STATUS_INVALID },             /* kind */
        { 5, 6, STATUS_INVALID }, { 5, FRAME_ONE_WAY, STATUS_INVALID }, /* with a call id */
        { 43, 3, STATUS_TOO_LARGE },                                    /* 48 MiB */
        { 48, 1, STATUS_INVALID },                                      /* reserved */
    };

    frame_header_encode(&header, head);
    for (unsigned bit = 0; bit < 8 * FRAME_HEADER_BYTES; bit++) {
        memcpy(bad, head, sizeof(bad));
        bad[bit / 8] = (uint8_t)(bad[bit / 8] ^ 1u << bit % 8);
        cr_assert_neq(
            frame_header_decode(bytes_make(bad, sizeof(bad)), &back), STATUS_OK, "bit %u", bit);
    }
    for (unsigned i = 0; i < ARRAY_COUNT(sealed); i++) {
        memcpy(bad, head, sizeof(bad));
        bad[sealed[i].at] = sealed[i].value;
        reseal(bad);
        cr_assert_eq(frame_header_decode(bytes_make(bad, sizeof(bad)), &back), sealed[i].status,
            "case %u", i);
    }
    header.call_id = 0;
    frame_header_encode(&header, bad);
    cr_assert_eq(frame_header_decode(bytes_make(bad, sizeof(bad)), &back), STATUS_INVALID);
    cr_assert_eq(frame_header_decode(bytes_make(head, 55), &back), STATUS_INVALID);
}

static size_t put_frame(uint8_t *out, uint64_t call_id, struct bytes payload)
{
    struct frame_header header = { .kind = FRAME_ITEM, .method = 9, .call_id = call_id };

    header.payload_bytes = (uint32_t)payload.size_bytes;
    header.payload_crc = crc32c(0, payload.base, payload.size_bytes);
    frame_header_encode(&header, out);
    if (payload.size_bytes > 0)
        memcpy(out + FRAME_HEADER_BYTES, payload.base, payload.size_bytes);
    return FRAME_HEADER_BYTES + payload.size_bytes;
}

Test(frame, reader_with_any_cut)
{
    static const size_t sizes[] = { 0, 1, 100, 0, 4095, 4096, 4097, 70000, 3 };
    static uint8_t stream[100000], payload[70016];
    struct mem mem;
    struct prng prng;
    size_t size = 0;

    mem_init(&mem, 0);
    prng_init(&prng, 3);
    prng_fill(&prng, payload, sizeof(payload));
    for (size_t i = 0; i < ARRAY_COUNT(sizes); i++)
        size += put_frame(stream + size, i + 1, bytes_make(payload + i, sizes[i]));
    for (unsigned round = 0; round < 200; round++) {
        struct frame_reader reader;
        size_t at = 0;
        uint64_t frames = 0;

        frame_reader_init(&reader, &mem);
        while (at < size) {
            size_t cut =
                (size_t)u64_min(size - at, 1 + prng_below(&prng, round % 2 == 0 ? 90 : 30000));
            struct bytes in = bytes_make(stream + at, cut);
            struct frame frame;
            bool is_ready = true;

            at += cut;
            while (is_ready) {
                cr_assert_eq(frame_reader_next(&reader, &in, &frame, &is_ready), STATUS_OK);
                if (!is_ready)
                    break;
                cr_assert(bytes_equal(frame.payload, bytes_make(payload + frames, sizes[frames])));
                cr_assert_eq(frame.header.call_id, ++frames);
                mem_free(&mem, frame.owned);
            }
            cr_assert_eq(in.size_bytes, 0);
        }
        cr_assert_eq(frames, ARRAY_COUNT(sizes));
        frame_reader_deinit(&reader);
    }
    mem_deinit(&mem);
}

Test(frame, lying_length_and_bad_payload)
{
    struct frame_header header = {
        .kind = FRAME_REQUEST, .call_id = 1, .payload_bytes = FRAME_PAYLOAD_BYTES_MAX
    };
    uint8_t bytes[FRAME_HEADER_BYTES + 1000] = { 0 };
    struct frame_reader reader;
    struct frame frame;
    bool is_ready;
    struct mem mem;

    mem_init(&mem, 0);
    frame_header_encode(&header, bytes);
    struct bytes in = bytes_make(bytes, sizeof(bytes));
    frame_reader_init(&reader, &mem);
    cr_assert_eq(frame_reader_next(&reader, &in, &frame, &is_ready), STATUS_OK);
    cr_assert(!is_ready);
    cr_assert_lt(mem.used_bytes, 8192);
    frame_reader_deinit(&reader);

    size_t size = put_frame(bytes, 5, BYTES_LITERAL("hello"));
    bytes[size - 1] ^= 1;
    in = bytes_make(bytes, size);
    frame_reader_init(&reader, &mem);
    cr_assert_eq(frame_reader_next(&reader, &in, &frame, &is_ready), STATUS_INVALID);
    cr_assert(!is_ready);
    frame_reader_deinit(&reader);

    /* Above the node's memory limit: said, not died of. */
    mem.limit_bytes = 1 << 20;
    header.call_id = 2;
    frame_header_encode(&header, bytes);
    in = bytes_make(bytes, FRAME_HEADER_BYTES);
    frame_reader_init(&reader, &mem);
    enum status status = frame_reader_next(&reader, &in, &frame, &is_ready);
    for (unsigned i = 0; i < 3000 && status == STATUS_OK; i++) {
        in = bytes_make(bytes, 1000);
        status = frame_reader_next(&reader, &in, &frame, &is_ready);
    }
    cr_assert_eq(status, STATUS_NO_MEMORY);
    frame_reader_deinit(&reader);
    mem_deinit(&mem);
}
