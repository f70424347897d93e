/* See revoked.h. The list is short, and it is searched once for each connection. */
#include "net/rpc/revoked.h"

#include "base/assert.h"
#include "net/proto/enrol.h"

/* Who is revoked, or has a marked id and a row. Only entries of rows with such ids ever go. */
struct revoked_entry {
    struct uuid uuid;
    bool is_revoked;
    bool is_stale; /* a snapshot has begun, and has not had its row yet */
    bool has_marked_row;
};

void revoked_deinit(struct revoked *revoked)
{
    mem_free(revoked->mem, revoked->entries);
    revoked->entries = NULL;
    revoked->count = 0;
}

static struct revoked_entry *find(const struct revoked *revoked, struct uuid uuid)
{
    for (uint32_t i = 0; i < revoked->count; i++)
        if (uuid_equal(revoked->entries[i].uuid, uuid))
            return &revoked->entries[i];
    return NULL;
}

static struct revoked_entry *add(struct revoked *revoked, struct uuid uuid)
{
    struct revoked_entry *entry = find(revoked, uuid);

    if (entry != NULL)
        return entry;
    revoked->entries = (struct revoked_entry *)mem_realloc(
        revoked->mem, revoked->entries, (revoked->count + 1) * sizeof(*entry));
    revoked->entries[revoked->count] = (struct revoked_entry){ .uuid = uuid };
    return &revoked->entries[revoked->count++];
}

static bool shut_out(struct revoked_entry *entry)
{
    bool is_new = !entry->is_revoked;

    entry->is_revoked = true;
    return is_new;
}

static bool on_node(struct revoked *revoked, const struct meta_row *row)
{
    bool is_removed = row->node.state == META_NODE_REMOVED;

    if (!enrol_uuid_is_marked(row->node.uuid))
        return is_removed && shut_out(add(revoked, row->node.uuid));
    struct revoked_entry *entry = add(revoked, row->node.uuid);
    if (row->deleted) {
        *entry = revoked->entries[--revoked->count];
        return true;
    }
    entry->has_marked_row = true;
    entry->is_stale = false;
    return is_removed && shut_out(entry);
}

bool revoked_on_row(struct revoked *revoked, const struct meta_row *row)
{
    bool has_grown = false;
    struct uuid uuid;

    if (row->table == META_TABLE_NODE)
        return on_node(revoked, row);
    if (row->table != META_TABLE_CLUSTER)
        return false;
    struct bytes list = row->cluster.revoked;
    for (size_t at = 0; at + REVOKED_ENTRY_BYTES <= list.size_bytes; at += REVOKED_ENTRY_BYTES) {
        memcpy(uuid.bytes, list.base + at, sizeof(uuid.bytes));
        has_grown |= shut_out(add(revoked, uuid));
    }
    return has_grown;
}

void revoked_snapshot_begin(struct revoked *revoked)
{
    for (uint32_t i = 0; i < revoked->count; i++)
        revoked->entries[i].is_stale = revoked->entries[i].has_marked_row;
}

bool revoked_snapshot_end(struct revoked *revoked)
{
    uint32_t count = revoked->count;

    for (uint32_t i = count; i > 0; i--) {
        if (revoked->entries[i - 1].is_stale)
            revoked->entries[i - 1] = revoked->entries[--revoked->count];
    }
    return revoked->count < count;
}

static enum rpc_server_verdict judge(const struct tls_peer *peer, const void *context)
{
    const struct revoked *revoked = (const struct revoked *)context;
    struct uuid uuid;

    memcpy(uuid.bytes, peer->node_uuid, sizeof(uuid.bytes));
    const struct revoked_entry *entry = find(revoked, uuid);
    if (entry != NULL && entry->is_revoked && peer->role == TLS_ROLE_META &&
        revoked->on_voter_refused != NULL)
        revoked->on_voter_refused(uuid, revoked->context);
    if (entry != NULL)
        return entry->is_revoked ? RPC_SERVER_REFUSED : RPC_SERVER_ADMITTED;
    if (peer->role != TLS_ROLE_COMPUTE || !enrol_uuid_is_marked(uuid))
        return RPC_SERVER_ADMITTED;
    return revoked->judge_rowless != NULL ? revoked->judge_rowless(uuid, revoked->context)
                                          : RPC_SERVER_UNKNOWN;
}

void revoked_screen(struct revoked *revoked, struct rpc_server *server)
{
    struct writer out = writer_make(revoked->answer, sizeof(revoked->answer));

    meta_answer_encode_begin(&out, 0,
        BYTES_LITERAL(
            "its certificate is revoked, because it was removed from the cluster, another node "
            "has taken its name, or a recovery has forgotten it. Join or log in again, with an "
            "empty directory and a token"),
        0);
    ASSERT(!out.failed);
    if (server != NULL)
        rpc_server_screen(server, judge, revoked, writer_slice(&out));
}
