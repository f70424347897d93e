/* Bytes of a metadata node's disk and of its peers: the head file, rows of raft.db, configurations,
 * messages of other voters. The first byte
 * says as what the rest is read, and whether its checksum is made right so that what lies behind it
 * is reached. */
#include "base/assert.h"
#include "base/checksum.h"
#include "meta/raft/raft_check.h"
#include "meta/raft/raft_codec.h"
#include "meta/raft/raft_head.h"
#include "meta/raft/raft_record.h"

#define INPUT_BYTES_MAX 16384
#define HEAD_CRC_AT     52

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static void seal_end(uint8_t *base, size_t size_bytes)
{
    if (size_bytes < 5)
        return;
    base[0] = 1;
    uint32_t crc = crc32c(0, base, size_bytes - 4);
    memcpy(base + size_bytes - 4, &crc, 4);
}

static void check_head(uint8_t *base, size_t size_bytes, bool seals)
{
    uint8_t file[RAFT_HEAD_FILE_BYTES] = { 0 }, again[RAFT_HEAD_SLOT_BYTES];
    struct raft_head head;

    memcpy(file, base, size_bytes < HEAD_CRC_AT ? size_bytes : HEAD_CRC_AT);
    if (seals) {
        memcpy(file, "TIDEHEAD\1\0\0\0\0\0\0\0", 16);
        uint32_t crc = crc32c(0, file, HEAD_CRC_AT);
        memcpy(file + HEAD_CRC_AT, &crc, 4);
    }
    if (raft_head_pick(bytes_make(file, sizeof(file)), &head) == STATUS_OK) {
        raft_head_encode(&head, again);
        ASSERT(memcmp(again, file, sizeof(again)) == 0);
    }
    if (raft_head_pick(bytes_make(base, size_bytes), &head) == STATUS_OK)
        ASSERT(head.generation > 0);
}

static void check_entry(uint8_t *base, size_t size_bytes, bool seals)
{
    struct raft_record_entry entry;
    uint8_t again[INPUT_BYTES_MAX + 64];
    struct writer out = writer_make(again, sizeof(again));

    if (seals && size_bytes > 4) {
        uint32_t chain = crc32c(7, base, size_bytes - 4);
        memcpy(base + size_bytes - 4, &chain, 4);
    }
    if (raft_record_entry_decode(bytes_make(base, size_bytes), 7, &entry) != STATUS_OK)
        return;
    ASSERT(entry.payload.size_bytes < size_bytes);
    raft_record_entry_encode(&out, 7, &entry);
    ASSERT(!out.failed);
    ASSERT(raft_record_entry_decode(writer_slice(&out), 7, &entry) == STATUS_OK);
}

/* What passes the check, libraft's own decoder must take without reading beyond it. */
static void check_configuration(const uint8_t *base, size_t size_bytes)
{
    struct raft_configuration conf;
    struct raft_buffer buffer;

    if (raft_check_configuration(bytes_make(base, size_bytes)) != STATUS_OK)
        return;
    buffer.base = raft_malloc(size_bytes); /* exact: a byte too far is seen */
    buffer.len = size_bytes;
    memcpy(buffer.base, base, size_bytes);
    if (raft_configuration_decode(&buffer, &conf) == 0) {
        ASSERT(conf.n > 0);
        raft_configuration_close(&conf);
    }
    raft_free(buffer.base);
}

/* A message that is taken is within its bounds, and says the same again when it is one that needs
 * no log. */
static void check_message(const uint8_t *base, size_t size_bytes)
{
    struct mem mem;
    struct raft_received *got;
    struct raft_log log = { .cache_first = 1 };
    uint8_t again[INPUT_BYTES_MAX + 64];
    struct writer out = writer_make(again, sizeof(again));
    struct raft_envelope envelope;
    struct raft_voter sender;

    if (raft_codec_introduction_decode(bytes_make(base, size_bytes), &envelope, &sender) ==
        STATUS_OK)
        ASSERT(sender.id > 0);
    mem_init(&mem, 0);
    if (raft_codec_decode(&mem, bytes_make(base, size_bytes), &got) != STATUS_OK)
        return;
    ASSERT(got->entry_count <= RAFT_CODEC_ENTRIES_MAX);
    for (unsigned i = 0; i < got->entry_count; i++)
        ASSERT(got->entries[i].payload.size_bytes < size_bytes);
    if (got->message.type != RAFT_APPEND_ENTRIES && got->message.type != RAFT_INSTALL_SNAPSHOT) {
        raft_codec_encode(&out, &got->envelope, &got->message, &log, NULL, NULL);
        ASSERT(!out.failed);
        ASSERT(out.used_bytes == size_bytes);
        ASSERT(memcmp(again, base, size_bytes) == 0);
    }
    raft_codec_free(&mem, got);
    ASSERT(mem.used_bytes == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    uint8_t base[INPUT_BYTES_MAX];
    struct raft_record_state state;
    struct raft_record_snapshot snapshot;

    if (size_bytes < 1 || size_bytes > sizeof(base))
        return 0;
    bool seals = (data[0] & 0x80) != 0;
    size_t size = size_bytes - 1;
    memcpy(base, data + 1, size);
    switch (data[0] % 6) {
    case 0:
        check_head(base, size, seals);
        break;
    case 1:
        check_entry(base, size, seals);
        break;
    case 2:
        if (seals)
            seal_end(base, size);
        if (raft_record_state_decode(bytes_make(base, size), &state) == STATUS_OK)
            ASSERT(state.last_index >= state.base_index);
        break;
    case 3:
        if (seals)
            seal_end(base, size);
        if (raft_record_snapshot_decode(bytes_make(base, size), &snapshot) == STATUS_OK)
            ASSERT(snapshot.configuration_index <= snapshot.index);
        break;
    case 4:
        check_configuration(base, size);
        break;
    default:
        check_message(base, size);
        break;
    }
    return 0;
}
