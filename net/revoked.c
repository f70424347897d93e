/* See revoked.h. The list is short, and it is searched once for each connection. */
#include "net/revoked.h"

#include "base/assert.h"

void revoked_deinit(struct revoked *revoked)
{
    mem_free(revoked->mem, revoked->uuids);
    revoked->uuids = NULL;
    revoked->count = 0;
}

static bool has(const struct revoked *revoked, const uint8_t *uuid)
{
    for (uint32_t i = 0; i < revoked->count; i++)
        if (memcmp(revoked->uuids[i].bytes, uuid, sizeof(struct uuid)) == 0)
            return true;
    return false;
}

static bool add(struct revoked *revoked, const uint8_t *uuid)
{
    if (has(revoked, uuid))
        return false;
    revoked->uuids = (struct uuid *)mem_realloc(
        revoked->mem, revoked->uuids, (revoked->count + 1) * sizeof(struct uuid));
    memcpy(revoked->uuids[revoked->count++].bytes, uuid, sizeof(struct uuid));
    return true;
}

bool revoked_on_row(struct revoked *revoked, const struct meta_row *row)
{
    bool has_grown = false;

    if (row->table == META_TABLE_NODE)
        return row->node.state == META_NODE_REMOVED && add(revoked, row->node.uuid.bytes);
    if (row->table != META_TABLE_CLUSTER)
        return false;
    struct bytes list = row->cluster.revoked;
    for (size_t at = 0; at + REVOKED_ENTRY_BYTES <= list.size_bytes; at += REVOKED_ENTRY_BYTES)
        has_grown |= add(revoked, list.base + at);
    return has_grown;
}

static bool is_refused(const struct tls_peer *peer, const void *context)
{
    return has((const struct revoked *)context, peer->node_uuid);
}

void revoked_screen(struct revoked *revoked, struct rpc_server *server)
{
    struct writer out = writer_make(revoked->answer, sizeof(revoked->answer));

    meta_answer_encode_begin(&out, 0,
        BYTES_LITERAL("its certificate is revoked, for it was removed from the cluster: join, or "
                      "log in, anew with a token"),
        0);
    ASSERT(!out.failed);
    if (server != NULL)
        rpc_server_screen(server, is_refused, revoked, writer_slice(&out));
}
