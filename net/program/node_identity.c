/* See node_identity.h.
 *
 *   read:   open -> read -> close
 *   write:  open node.id.new -> write -> sync -> close -> rename -> sync the directory; where the
 *           disk has no space for that: open node.id -> write -> sync -> close */
#include "net/program/node_identity.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "base/reader.h"
#include "base/text.h"
#include "base/writer.h"

#define CRC_AT (NODE_IDENTITY_BYTES - 4)

static const uint8_t magic[8] = { 'T', 'I', 'D', 'E', 'N', 'O', 'D', 'E' };

void node_identity_encode(const struct node_identity *identity, uint8_t out[NODE_IDENTITY_BYTES])
{
    struct writer writer = writer_make(out, NODE_IDENTITY_BYTES);

    writer_copy(&writer, magic, sizeof(magic));
    writer_u32_le(&writer, NODE_IDENTITY_VERSION);
    writer_u8(&writer, identity->role);
    writer_copy(&writer, identity->cluster.bytes, sizeof(struct uuid));
    writer_copy(&writer, identity->node.bytes, sizeof(struct uuid));
    writer_copy(&writer, identity->disk.bytes, sizeof(struct uuid));
    writer_u64_le(&writer, identity->incarnation);
    ASSERT(writer.used_bytes == CRC_AT);
    writer_u32_le(&writer, crc32c(0, out, CRC_AT));
}

enum status node_identity_decode(struct bytes in, struct node_identity *out)
{
    struct reader reader = { in };
    struct node_identity identity;
    struct bytes mark;
    uint32_t version, crc;

    if (in.size_bytes < sizeof(magic) + sizeof(version))
        return STATUS_CORRUPT;
    TRY(reader_bytes(&reader, sizeof(magic), &mark));
    TRY(reader_u32_le(&reader, &version));
    if (memcmp(mark.base, magic, sizeof(magic)) != 0)
        return STATUS_CORRUPT;
    if (in.size_bytes != NODE_IDENTITY_BYTES)
        return version > NODE_IDENTITY_VERSION ? STATUS_VERSION : STATUS_CORRUPT;
    TRY(reader_u8(&reader, &identity.role));
    TRY(reader_copy(&reader, identity.cluster.bytes, sizeof(struct uuid)));
    TRY(reader_copy(&reader, identity.node.bytes, sizeof(struct uuid)));
    TRY(reader_copy(&reader, identity.disk.bytes, sizeof(struct uuid)));
    TRY(reader_u64_le(&reader, &identity.incarnation));
    TRY(reader_u32_le(&reader, &crc));
    if (crc32c(0, in.base, CRC_AT) != crc)
        return STATUS_CORRUPT; /* also a flipped bit in the version */
    if (version != NODE_IDENTITY_VERSION)
        return STATUS_VERSION;
    *out = identity;
    return STATUS_OK;
}

static struct node_identity_op *op_of(struct env_req *req)
{
    return CONTAINER_OF(req, struct node_identity_op, req);
}

static void finish(struct node_identity_op *op, enum status status)
{
    node_identity_cb done = op->done;

    op->done = NULL;
    done(op, status);
}

static void begin(
    struct node_identity_op *op, struct env *env, const char *directory, node_identity_cb done)
{
    bool fits = text_format(op->path, sizeof(op->path), "%s/node.id", directory) &&
                text_format(op->path_new, sizeof(op->path_new), "%s/node.id.new", directory);

    ASSERT(fits);
    ASSERT(op->done == NULL);
    op->env = env;
    op->directory = directory;
    op->done = done;
    op->file = NULL;
    op->status = STATUS_OK;
    op->is_in_place = false;
}

/* ---- read ------------------------------------------------------------------------------------ */

static void read_on_closed(struct env_req *req)
{
    finish(op_of(req), op_of(req)->status);
}

static void read_on_read(struct env_req *req)
{
    struct node_identity_op *op = op_of(req);

    op->status = req->status;
    if (op->status == STATUS_OK)
        op->status =
            node_identity_decode(bytes_make(op->bytes, (size_t)req->result), &op->identity);
    env_file_close(op->env, &op->req, op->file, read_on_closed);
}

static void read_on_open(struct env_req *req)
{
    struct node_identity_op *op = op_of(req);

    if (req->status != STATUS_OK) {
        finish(op, req->status);
        return;
    }
    env_file_read(op->env, &op->req, op->file, op->bytes, sizeof(op->bytes), 0, read_on_read);
}

void node_identity_read(
    struct node_identity_op *op, struct env *env, const char *directory, node_identity_cb done)
{
    begin(op, env, directory, done);
    env_file_open(env, &op->req, op->path, ENV_FILE_READ, &op->file, read_on_open);
}

/* ---- write ----------------------------------------------------------------------------------- */

static void write_on_dir_synced(struct env_req *req)
{
    finish(op_of(req), req->status);
}

static void write_on_renamed(struct env_req *req)
{
    struct node_identity_op *op = op_of(req);

    if (req->status != STATUS_OK) {
        finish(op, req->status);
        return;
    }
    env_dir_sync(op->env, &op->req, op->directory, write_on_dir_synced);
}

static void write_on_open(struct env_req *req);

/* Every start writes it, and a disk that others have filled must not keep a node away: the file
 * that is there is written over. It lies in one sector, which a power cut leaves old or new. */
static bool write_in_place(struct node_identity_op *op, enum status status)
{
    if (status != STATUS_FULL || op->is_in_place)
        return false;
    op->is_in_place = true;
    env_file_open(op->env, &op->req, op->path, ENV_FILE_WRITE, &op->file, write_on_open);
    return true;
}

static void write_on_closed(struct env_req *req)
{
    struct node_identity_op *op = op_of(req);

    if (write_in_place(op, op->status))
        return;
    if (op->status != STATUS_OK || op->is_in_place) {
        finish(op, op->status);
        return;
    }
    env_path_rename(op->env, &op->req, op->path_new, op->path, write_on_renamed);
}

static void write_on_synced(struct env_req *req)
{
    struct node_identity_op *op = op_of(req);

    op->status = req->status;
    env_file_close(op->env, &op->req, op->file, write_on_closed);
}

static void write_on_written(struct env_req *req)
{
    struct node_identity_op *op = op_of(req);

    op->status = req->status;
    if (op->status != STATUS_OK)
        env_file_close(op->env, &op->req, op->file, write_on_closed);
    else
        env_file_sync(op->env, &op->req, op->file, write_on_synced);
}

static void write_on_open(struct env_req *req)
{
    struct node_identity_op *op = op_of(req);

    if (req->status != STATUS_OK) {
        if (!write_in_place(op, req->status)) /* NOT_FOUND: the first start, and no space */
            finish(op, op->is_in_place ? STATUS_FULL : req->status);
        return;
    }
    env_file_write(
        op->env, &op->req, op->file, op->bytes, NODE_IDENTITY_BYTES, 0, write_on_written);
}

void node_identity_write(
    struct node_identity_op *op, struct env *env, const char *directory, node_identity_cb done)
{
    begin(op, env, directory, done);
    node_identity_encode(&op->identity, op->bytes);
    env_file_open(
        env, &op->req, op->path_new, ENV_FILE_WRITE | ENV_FILE_CREATE, &op->file, write_on_open);
}
