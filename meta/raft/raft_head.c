/* See raft_head.h. */
#include "meta/raft/raft_head.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "net/proto/fields.h"

#define VERSION 1u
#define CRC_AT  52u

static const uint8_t magic[8] = { 'T', 'I', 'D', 'E', 'H', 'E', 'A', 'D' };

static const struct fields_entry head_fields[] = {
    FIXED_FIELD(raft_head, generation, 8),
    FIXED_FIELD(raft_head, term, 8),
    FIXED_FIELD(raft_head, vote, 8),
    FIXED_FIELD(raft_head, last_index, 8),
    FIXED_FIELD(raft_head, chain, 4),
};

void raft_head_encode(const struct raft_head *head, uint8_t out[RAFT_HEAD_SLOT_BYTES])
{
    struct writer writer = writer_make(out, RAFT_HEAD_SLOT_BYTES);

    memset(out, 0, RAFT_HEAD_SLOT_BYTES);
    writer_copy(&writer, magic, sizeof(magic));
    writer_u32_le(&writer, VERSION);
    writer_u32_le(&writer, 0);
    fields_encode(&writer, FIELDS(head_fields), head);
    ASSERT(writer.used_bytes == CRC_AT);
    writer_u32_le(&writer, crc32c(0, out, CRC_AT));
}

enum status raft_head_decode(struct bytes slot, struct raft_head *out)
{
    struct reader in = { slot };
    struct bytes mark;
    struct raft_head head;
    uint32_t version, reserved, crc;

    if (slot.size_bytes != RAFT_HEAD_SLOT_BYTES)
        return STATUS_CORRUPT;
    TRY(reader_bytes(&in, sizeof(magic), &mark));
    TRY(reader_u32_le(&in, &version));
    TRY(reader_u32_le(&in, &reserved));
    TRY(fields_decode(&in, FIELDS(head_fields), &head));
    TRY(reader_u32_le(&in, &crc));
    if (memcmp(mark.base, magic, sizeof(magic)) != 0 || crc32c(0, slot.base, CRC_AT) != crc)
        return STATUS_CORRUPT;
    if (version != VERSION)
        return STATUS_VERSION;
    if (reserved != 0 || head.generation == 0)
        return STATUS_CORRUPT;
    *out = head;
    return STATUS_OK;
}

enum status raft_head_pick(struct bytes file, struct raft_head *out)
{
    struct raft_head best = { 0 };
    bool is_version = false;

    if (file.size_bytes == 0)
        return STATUS_NOT_FOUND;
    for (size_t at = 0; at + RAFT_HEAD_SLOT_BYTES <= file.size_bytes; at += RAFT_HEAD_SLOT_BYTES) {
        struct raft_head head;
        enum status status =
            raft_head_decode(bytes_make(file.base + at, RAFT_HEAD_SLOT_BYTES), &head);

        is_version = is_version || status == STATUS_VERSION;
        if (status != STATUS_OK || at / RAFT_HEAD_SLOT_BYTES != head.generation % 2)
            continue;
        if (head.generation > best.generation)
            best = head;
    }
    if (best.generation == 0)
        return is_version ? STATUS_VERSION : STATUS_CORRUPT;
    *out = best;
    return STATUS_OK;
}

/* ---- the file -------------------------------------------------------------------------------- */

static void finish(struct raft_head_file *file, enum status status)
{
    raft_head_cb done = file->done;

    file->done = NULL;
    done(file, status);
}

static void on_read(struct env_req *req)
{
    struct raft_head_file *file = CONTAINER_OF(req, struct raft_head_file, req);

    if (req->status != STATUS_OK) {
        finish(file, req->status);
        return;
    }
    finish(file, raft_head_pick(bytes_make(file->buffer, (size_t)req->result), &file->head));
}

static void on_open(struct env_req *req)
{
    struct raft_head_file *file = CONTAINER_OF(req, struct raft_head_file, req);

    if (req->status != STATUS_OK) {
        file->file = NULL;
        finish(file, req->status);
        return;
    }
    env_file_read(
        file->env, &file->req, file->file, file->buffer, RAFT_HEAD_FILE_BYTES, 0, on_read);
}

void raft_head_file_open(
    struct raft_head_file *file, struct env *env, const char *path, bool create, raft_head_cb done)
{
    unsigned flags = ENV_FILE_READ | ENV_FILE_WRITE | ENV_FILE_DIRECT | ENV_FILE_DSYNC;

    ASSERT(file->file == NULL);
    ASSERT(file->done == NULL);
    file->env = env;
    file->done = done;
    file->buffer =
        (uint8_t *)mem_alloc_aligned(env->mem, RAFT_HEAD_FILE_BYTES, ENV_DIRECT_ALIGN_BYTES);
    memset(file->buffer, 0, RAFT_HEAD_FILE_BYTES);
    env_file_open(
        env, &file->req, path, create ? flags | ENV_FILE_CREATE : flags, &file->file, on_open);
}

static void on_written(struct env_req *req)
{
    struct raft_head_file *file = CONTAINER_OF(req, struct raft_head_file, req);

    finish(file, req->status);
}

void raft_head_file_write(
    struct raft_head_file *file, const struct raft_head *head, raft_head_cb done)
{
    uint64_t slot = head->generation % 2;

    ASSERT(file->file != NULL);
    ASSERT(file->done == NULL);
    ASSERT(head->generation > file->head.generation);
    file->head = *head;
    file->done = done;
    raft_head_encode(head, file->buffer);
    env_file_write(file->env, &file->req, file->file, file->buffer, RAFT_HEAD_SLOT_BYTES,
        slot * RAFT_HEAD_SLOT_BYTES, on_written);
}

static void on_closed(struct env_req *req)
{
    struct raft_head_file *file = CONTAINER_OF(req, struct raft_head_file, req);

    file->file = NULL;
    if (file->buffer != NULL)
        mem_free(file->env->mem, file->buffer);
    file->buffer = NULL;
    finish(file, req->status);
}

void raft_head_file_close(struct raft_head_file *file, raft_head_cb done)
{
    ASSERT(file->env != NULL);
    ASSERT(file->done == NULL);
    file->done = done;
    if (file->file == NULL)
        env_defer(file->env, &file->req, on_closed);
    else
        env_file_close(file->env, &file->req, file->file, on_closed);
}
