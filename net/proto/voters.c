/* See voters.h. */
#include "net/proto/voters.h"

#include <strings.h>

#include "base/text.h"
#include "net/proto/fields.h"

static const struct fields_entry list_fields[] = {
    FIXED_FIELD(voters_list, own_id, 8),
    FIXED_FIELD(voters_list, leader_id, 8),
    FIXED_FIELD(voters_list, term, 8),
    FIXED_FIELD(voters_list, commit_index, 8),
    FIXED_FIELD(voters_list, election_ms, 4),
    FIXED_FIELD(voters_list, count, 4),
};

static const struct fields_entry member_fields[] = {
    FIXED_FIELD(voters_member, id, 8),
    FIXED_FIELD(voters_member, node, 16),
    FIXED_FIELD(voters_member, role, 1),
    FLAG_FIELD(voters_member, is_alive),
    FLAG_FIELD(voters_member, is_caught_up),
    FIXED_FIELD(voters_member, hash, 1),
    FIXED_FIELD(voters_member, lag, 8),
    FIXED_FIELD(voters_member, applied_index, 8),
    FIXED_FIELD(voters_member, state_hash, 8),
    BLOB_FIELD(voters_member, name, VOTERS_TEXT_BYTES),
    BLOB_FIELD(voters_member, zone, VOTERS_TEXT_BYTES),
    BLOB_FIELD(voters_member, rpc, VOTERS_TEXT_BYTES),
    BLOB_FIELD(voters_member, raft, VOTERS_TEXT_BYTES),
};

static const struct fields_entry join_fields[] = {
    FIXED_FIELD(voters_join, node, 16),
    FIXED_FIELD(voters_join, disk, 16),
    FIXED_FIELD(voters_join, format, 4),
    BLOB_FIELD(voters_join, name, NAME_BYTES_MAX),
    BLOB_FIELD(voters_join, rpc, NAME_BYTES_MAX),
    BLOB_FIELD(voters_join, raft, NAME_BYTES_MAX),
};

static const struct fields_entry change_fields[] = {
    FIXED_FIELD(voters_change, action, 1),
    FLAG_FIELD(voters_change, is_dry_run),
    FIXED_FIELD(voters_change, id, 8),
    FIXED_FIELD(voters_change, node, 16),
    FIXED_FIELD(voters_change, index, 8),
};

static const struct fields_entry state_fields[] = {
    FIXED_FIELD(voters_state, applied_index, 8),
    FIXED_FIELD(voters_state, hash, 8),
    FLAG_FIELD(voters_state, serves),
    LATER_FIELDS,
    FIXED_FIELD(voters_state, abilities, 1),
};

static_assert(NAME_BYTES_MAX < VOTERS_TEXT_BYTES, "what a node registers can be listed");

void voters_list_encode(struct writer *out, const struct voters_list *list)
{
    fields_encode(out, FIELDS(list_fields), list);
    for (uint32_t i = 0; i < list->count; i++)
        fields_encode(out, FIELDS(member_fields), &list->members[i]);
}

enum status voters_list_decode(struct bytes in, struct voters_list *out)
{
    struct reader reader = { in };
    struct voters_list list = { 0 };

    TRY(fields_decode(&reader, FIELDS(list_fields), &list));
    if (list.count > VOTERS_LISTED_MAX)
        return STATUS_INVALID;
    for (uint32_t i = 0; i < list.count; i++) {
        struct voters_member *member = &list.members[i];

        TRY(fields_decode(&reader, FIELDS(member_fields), member));
        if (member->role < VOTERS_ROLE_VOTER || member->role > VOTERS_ROLE_JOINING ||
            member->hash > VOTERS_HASH_DIFFERS)
            return STATUS_INVALID;
    }
    *out = list;
    return STATUS_OK;
}

void voters_join_encode(struct writer *out, const struct voters_join *join)
{
    fields_encode(out, FIELDS(join_fields), join);
}

enum status voters_join_decode(struct bytes in, struct voters_join *out)
{
    struct reader reader = { in };
    struct voters_join join = { 0 };

    TRY(fields_decode(&reader, FIELDS(join_fields), &join));
    if (uuid_is_zero(join.node) || uuid_is_zero(join.disk) || join.name.size_bytes == 0 ||
        voters_reach(join.rpc) == VOTERS_REACH_NOBODY ||
        voters_reach(join.raft) == VOTERS_REACH_NOBODY)
        return STATUS_INVALID;
    *out = join;
    return STATUS_OK;
}

void voters_change_encode(struct writer *out, const struct voters_change *change)
{
    fields_encode(out, FIELDS(change_fields), change);
}

enum status voters_change_decode(struct bytes in, struct voters_change *out)
{
    struct reader reader = { in };
    struct voters_change change = { 0 };

    TRY(fields_decode(&reader, FIELDS(change_fields), &change));
    if (change.action < VOTERS_PROMOTE || change.action > VOTERS_SNAPSHOT)
        return STATUS_INVALID;
    *out = change;
    return STATUS_OK;
}

void voters_state_encode(struct writer *out, const struct voters_state *state)
{
    fields_encode(out, FIELDS(state_fields), state);
}

enum status voters_state_decode(struct bytes in, struct voters_state *out)
{
    struct reader reader = { in };
    struct voters_state state = { 0 };

    TRY(fields_decode(&reader, FIELDS(state_fields), &state));
    *out = state;
    return STATUS_OK;
}

enum voters_reach voters_reach(struct bytes address)
{
    char host[NAME_BYTES_MAX + 1];
    uint16_t port;

    if (text_parse_address(address, host, sizeof(host), &port) != STATUS_OK || port == 0 ||
        strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0)
        return VOTERS_REACH_NOBODY;
    bool is_v4 = host[strspn(host, "0123456789.")] == 0;
    if ((is_v4 && strncmp(host, "127.", 4) == 0) || strcmp(host, "::1") == 0 ||
        strcasecmp(host, "localhost") == 0)
        return VOTERS_REACH_LOOPBACK;
    return VOTERS_REACH_NETWORK;
}
