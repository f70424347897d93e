/* See token.h. */
#include "meta/state/token.h"

#define NEW_ONE ": make a new one with `tidectl token create`"

enum status token_member(
    struct store *store, struct arena *arena, struct uuid node, struct enrol_member *out)
{
    struct bytes item;

    TRY(store_item_get(store, arena, STORE_KIND_MEMBER, enrol_id(node.bytes), &item));
    return enrol_member_decode(item, out) == STATUS_OK ? STATUS_OK : STATUS_CORRUPT;
}

enum status token_ticket(
    struct store *store, struct arena *arena, uint64_t id, struct enrol_ticket *out)
{
    struct reader item;

    TRY(store_item_get(store, arena, STORE_KIND_TICKET, id, &item.rest));
    return enrol_ticket_decode(&item, out) == STATUS_OK ? STATUS_OK : STATUS_CORRUPT;
}

enum status token_authority(struct store *store, struct arena *arena, struct enrol_authority *out)
{
    struct bytes item;

    TRY(store_item_get(store, arena, STORE_KIND_AUTHORITY, 0, &item));
    return enrol_authority_decode(item, out) == STATUS_OK ? STATUS_OK : STATUS_CORRUPT;
}

enum status token_judge(struct store *store, struct arena *arena, const struct enrol_member *asked,
    struct enrol_ticket *out, const char **why)
{
    struct enrol_member member;
    enum status status = token_ticket(store, arena, enrol_id(asked->hash), out);

    *why = "the cluster does not know this token, or not any more" NEW_ONE;
    if (status != STATUS_OK)
        return status == STATUS_NOT_FOUND ? STATUS_DENIED : status;
    /* Not in constant time: how much of a hash is right says nothing of the secret. */
    if (memcmp(out->hash, asked->hash, sizeof(out->hash)) != 0)
        return STATUS_DENIED;
    status = token_member(store, arena, asked->node, &member);
    if (status != STATUS_OK && status != STATUS_NOT_FOUND)
        return status;
    bool is_repeat = status == STATUS_OK && uuid_equal(member.node, asked->node) &&
                     memcmp(member.hash, asked->hash, sizeof(member.hash)) == 0;
    if (out->is_revoked)
        *why = "the token was revoked" NEW_ONE;
    else if (asked->enrolled_ms >= out->expires_ms)
        *why = "the token has expired" NEW_ONE;
    else if (out->role != asked->role)
        *why = "the token is for another role" NEW_ONE;
    else if (out->used_count >= out->uses && !is_repeat)
        *why = "the token is used up" NEW_ONE;
    else
        return STATUS_OK;
    return STATUS_DENIED;
}
