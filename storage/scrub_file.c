/* See scrub_file.h. */
#include "storage/scrub_file.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "base/text.h"

#define MAGIC        0x53514D54u /* "TMQS" */
#define HEADER_BYTES 8u

void scrub_file_encode(const struct scrub_progress *progress, uint8_t out[SCRUB_FILE_BYTES])
{
    struct writer header = writer_make(out, HEADER_BYTES);
    struct writer body = writer_make(out + HEADER_BYTES, SCRUB_FILE_BYTES - HEADER_BYTES);

    writer_u64_le(&body, progress->due_ms);
    writer_u64_le(&body, progress->generation);
    writer_u64_le(&body, progress->last_generation);
    disk_pass_encode(&body, &progress->running);
    disk_pass_encode(&body, &progress->last);
    ASSERT(!body.failed);
    ASSERT(body.used_bytes == SCRUB_FILE_BYTES - HEADER_BYTES);
    writer_u32_le(&header, MAGIC);
    writer_u32_le(&header, crc32c(0, out + HEADER_BYTES, body.used_bytes));
}

enum status scrub_file_decode(struct bytes in, struct scrub_progress *out)
{
    struct reader rest = { in };
    struct scrub_progress progress;
    uint32_t magic, crc;

    TRY(reader_u32_le(&rest, &magic));
    TRY(reader_u32_le(&rest, &crc));
    if (magic != MAGIC || crc != crc32c(0, rest.rest.base, rest.rest.size_bytes))
        return STATUS_CORRUPT;
    TRY(reader_u64_le(&rest, &progress.due_ms));
    TRY(reader_u64_le(&rest, &progress.generation));
    TRY(reader_u64_le(&rest, &progress.last_generation));
    TRY(disk_pass_decode(&rest, &progress.running));
    TRY(disk_pass_decode(&rest, &progress.last));
    *out = progress;
    return STATUS_OK;
}

static void on_closed(struct env_req *req)
{
    struct scrub_file *op = CONTAINER_OF(req, struct scrub_file, req);

    op->done(op);
}

static void on_transfer(struct env_req *req)
{
    struct scrub_file *op = CONTAINER_OF(req, struct scrub_file, req);

    if (op->out != NULL && req->status == STATUS_OK &&
        scrub_file_decode(bytes_make(op->bytes, req->result), op->out) != STATUS_OK)
        LOG_EVENT(
            op->env, LOG_INFO, "scrub.forgotten", "bytes=%llu", (unsigned long long)req->result);
    env_file_close(op->env, req, op->file, on_closed);
}

static void on_opened(struct env_req *req)
{
    struct scrub_file *op = CONTAINER_OF(req, struct scrub_file, req);

    if (req->status != STATUS_OK)
        op->done(op);
    else if (op->out != NULL)
        env_file_read(op->env, req, op->file, op->bytes, sizeof(op->bytes), 0, on_transfer);
    else
        env_file_write(op->env, req, op->file, op->bytes, sizeof(op->bytes), 0, on_transfer);
}

static void file_open(struct scrub_file *op, unsigned flags)
{
    char path[ENV_PATH_BYTES_MAX];

    (void)text_format(path, sizeof(path), "%s/scrub", op->dir);
    env_file_open(op->env, &op->req, path, flags, &op->file, on_opened);
}

void scrub_file_read(struct scrub_file *op, struct scrub_progress *out)
{
    op->out = out;
    file_open(op, ENV_FILE_READ);
}

void scrub_file_write(struct scrub_file *op, const struct scrub_progress *progress)
{
    op->out = NULL;
    scrub_file_encode(progress, op->bytes);
    file_open(op, ENV_FILE_WRITE | ENV_FILE_CREATE);
}
