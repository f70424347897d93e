/* See raft_check.h; the traps are numbered as in ADR 0002. */
#include "meta/raft/raft_check.h"

#include "base/assert.h"
#include "base/reader.h"

#define CONFIGURATION_FORMAT  1u
#define CONFIGURATION_SERVERS 16u

static void check_start(struct raft_check *check, const struct raft_event *event)
{
    const struct raft_snapshot_metadata *snapshot = event->start.metadata;
    raft_index index = event->start.start_index;

    ASSERT(!check->is_started);
    ASSERT(index >= 1); /* T6 */
    if (snapshot != NULL)
        ASSERT(index <= snapshot->index + 1);
    else
        ASSERT(index == 1);
    if (snapshot == NULL && event->start.n_entries > 0)
        ASSERT(event->start.entries[0].type == RAFT_CHANGE);
    for (unsigned i = 0; i < event->start.n_entries; i++) {
        ASSERT(event->start.entries[i].term >= 1);
        ASSERT(event->start.entries[i].term <= event->start.term);
        /* T3: a sole voter leads at once, so it must do so in a term of its own. */
        ASSERT_IF(check->is_sole_voter, event->start.entries[i].term < event->start.term);
        if (i > 0)
            ASSERT(event->start.entries[i].term >= event->start.entries[i - 1].term);
    }
    ASSERT_IF(check->is_sole_voter, event->start.voted_for == check->id);
    check->is_started = true;
    check->persisted = index + event->start.n_entries - 1;
    check->last = check->persisted;
    if (snapshot != NULL)
        check->snapshot = snapshot->index;
}

static void check_submit(const struct raft *raft, const struct raft_event *event)
{
    ASSERT(event->submit.n > 0);
    ASSERT(raft_transferee(raft) == 0); /* T5 */
    for (unsigned i = 0; i < event->submit.n; i++) {
        const struct raft_entry *entry = &event->submit.entries[i];

        ASSERT(entry->term == raft_current_term(raft));
        ASSERT(entry->batch != NULL);
        ASSERT_IF(entry->type == RAFT_CHANGE, event->submit.n == 1); /* T2 */
        ASSERT_IF(entry->type == RAFT_BARRIER, entry->buf.len == 8);
    }
}

static void check_receive(
    const struct raft_check *check, const struct raft *raft, const struct raft_message *message)
{
    ASSERT(message != NULL);
    ASSERT(message->server_id > 0);
    ASSERT(message->server_id != check->id);
    ASSERT(message->server_address != NULL);
    ASSERT(!check->is_sole_voter);
    if (message->type == RAFT_REQUEST_VOTE_RESULT)
        ASSERT(raft->state == RAFT_CANDIDATE); /* T10 */
    if (message->type == RAFT_INSTALL_SNAPSHOT)
        ASSERT(!check->is_installing); /* the core would lose its memory */
    if (message->type != RAFT_APPEND_ENTRIES)
        return;
    for (unsigned i = 0; i < message->append_entries.n_entries; i++) {
        const struct raft_entry *entry = &message->append_entries.entries[i];

        ASSERT(entry->batch != NULL);
        ASSERT(entry->batch == message->append_entries.entries[0].batch);
        ASSERT_IF(entry->type == RAFT_CHANGE, i == 0); /* T1 */
        ASSERT(entry->term <= message->append_entries.term);
    }
}

void raft_check_before(struct raft_check *check, struct raft *raft, const struct raft_event *event)
{
    ASSERT(event->time >= check->time_ms); /* T13 */
    check->time_ms = event->time;
    if (event->type == RAFT_START) {
        check_start(check, event);
        return;
    }
    ASSERT(check->is_started);
    switch (event->type) {
    case RAFT_PERSISTED_ENTRIES:
        ASSERT(!check->is_installing);
        ASSERT(event->persisted_entries.index > check->persisted);
        ASSERT(event->persisted_entries.index <= raft_last_index(raft));
        check->persisted = event->persisted_entries.index;
        return;
    case RAFT_CONFIGURATION:
        ASSERT(event->configuration.index <= raft_commit_index(raft));
        ASSERT(event->configuration.conf.n > 0);
        return;
    case RAFT_SNAPSHOT:
        ASSERT(event->snapshot.trailing > check->inflight_max); /* T11 */
        ASSERT(event->snapshot.metadata.index > check->snapshot);
        ASSERT(event->snapshot.metadata.index <= raft_commit_index(raft));
        ASSERT(event->snapshot.metadata.index <= check->persisted);
        check->snapshot = event->snapshot.metadata.index;
        return;
    case RAFT_SUBMIT:
        check_submit(raft, event);
        return;
    case RAFT_RECEIVE:
        check_receive(check, raft, event->receive.message);
        return;
    case RAFT_PERSISTED_SNAPSHOT:
        ASSERT(check->is_installing);
        ASSERT(event->persisted_snapshot.last);
        ASSERT(event->persisted_snapshot.metadata.index == check->last);
        check->is_installing = false;
        check->snapshot = check->persisted = check->last;
        return;
    case RAFT_TIMEOUT:
        return;
    case RAFT_TRANSFER:
        ASSERT(event->transfer.server_id != 0);
        ASSERT(raft_transferee(raft) == 0);
        return;
    case RAFT_START:
    case RAFT_CATCH_UP:
        break;
    }
    ASSERT(false && "an event that nobody makes");
}

static bool state_may_follow(enum raft_state before, enum raft_state after)
{
    switch (before) {
    case RAFT_UNAVAILABLE:
        return true; /* before START */
    case RAFT_FOLLOWER:
        return true; /* a sole voter leads in the same step */
    case RAFT_CANDIDATE:
        return after != RAFT_UNAVAILABLE;
    case RAFT_LEADER:
        return after == RAFT_LEADER || after == RAFT_FOLLOWER;
    }
    return false;
}

void raft_check_after(struct raft_check *check, struct raft *raft, const struct raft_event *event,
    const struct raft_update *update, int code)
{
    raft_index last = raft_last_index(raft);

    if (code != 0) {
        /* NOTLEADER, NOSPACE and CANTCHANGE are answers; nothing else may fail. */
        ASSERT_IF(code == RAFT_NOTLEADER || code == RAFT_NOSPACE || code == RAFT_CANTCHANGE,
            event->type == RAFT_SUBMIT);
        return;
    }
    ASSERT(raft_current_term(raft) >= check->term);
    ASSERT(raft_commit_index(raft) >= check->commit);
    ASSERT_IF(!check->is_installing, raft_commit_index(raft) <= last);
    ASSERT(state_may_follow(check->state, (enum raft_state)raft_state(raft)));
    if ((update->flags & (RAFT_UPDATE_ENTRIES)) != 0) {
        ASSERT(update->entries.n > 0);
        ASSERT_IF(check->is_sole_voter, update->entries.index == check->last + 1);
        ASSERT(update->entries.index <= check->last + 1);
        ASSERT(update->entries.index > check->snapshot);
        ASSERT(update->entries.index + update->entries.n - 1 == last);
        ASSERT(!check->is_installing);
        check->persisted =
            check->persisted < update->entries.index ? check->persisted : update->entries.index - 1;
    } else if ((update->flags & (RAFT_UPDATE_SNAPSHOT)) != 0) {
        ASSERT(event->type == RAFT_RECEIVE);
        ASSERT(update->snapshot.last);
        ASSERT(update->snapshot.metadata.index > check->snapshot);
        ASSERT(update->snapshot.metadata.index == last);
        check->is_installing = true;
    } else if (event->type != RAFT_START) {
        ASSERT(last == check->last);
    }
    ASSERT_IF(check->is_sole_voter, raft_voted_for(raft) == check->id);
    ASSERT_IF(check->is_sole_voter, (update->flags & (RAFT_UPDATE_MESSAGES)) == 0);
    check->term = raft_current_term(raft);
    check->commit = raft_commit_index(raft);
    check->last = last;
    check->state = (enum raft_state)raft_state(raft);
}

void raft_check_change(
    struct raft_check *check, const struct raft_voters *before, const struct raft_voters *after)
{
    uint32_t kept = 0, promoted = 0;
    bool is_leader_kept = false;

    for (uint32_t i = 0; i < after->count; i++) {
        const struct raft_voter *now = &after->list[i];

        ASSERT(i == 0 || now->id > after->list[i - 1].id);
        is_leader_kept |= now->id == check->id && !now->is_standby;
        for (uint32_t k = 0; k < before->count; k++) {
            kept += before->list[k].id == now->id;
            promoted +=
                before->list[k].id == now->id && before->list[k].is_standby != now->is_standby;
        }
    }
    ASSERT(before->count - kept + after->count - kept + promoted == 1);
    ASSERT(is_leader_kept);
    check->is_sole_voter = false;
}

void raft_check_members(const struct raft *raft, const struct raft_voters *voters)
{
    ASSERT(raft->configuration.n == voters->count);
    for (unsigned i = 0; i < raft->configuration.n; i++) {
        const struct raft_server *server = &raft->configuration.servers[i];

        for (uint32_t k = 0; k < voters->count; k++)
            ASSERT_IF(server->id == voters->list[k].id,
                (server->role != RAFT_VOTER) == voters->list[k].is_standby);
    }
}

void raft_check_outgoing(struct raft_message *message, raft_term term, bool is_stale)
{
    struct raft_request_vote_result *vote = &message->request_vote_result;

    if (message->type == RAFT_REQUEST_VOTE_RESULT && vote->pre_vote && !vote->vote_granted &&
        vote->term < term)
        vote->term = term;
    if (message->type == RAFT_APPEND_ENTRIES_RESULT && is_stale)
        message->append_entries_result.last_log_index = 0;
}

enum status raft_check_configuration(struct bytes bytes)
{
    struct reader in = { bytes };
    uint8_t version, role;
    uint64_t count, id;
    uint64_t ids[CONFIGURATION_SERVERS];

    if (reader_u8(&in, &version) != STATUS_OK || version != CONFIGURATION_FORMAT ||
        reader_u64_le(&in, &count) != STATUS_OK || count == 0 || count > CONFIGURATION_SERVERS)
        return STATUS_CORRUPT;
    for (uint64_t i = 0; i < count; i++) {
        struct bytes address;

        if (reader_u64_le(&in, &id) != STATUS_OK || id == 0)
            return STATUS_CORRUPT;
        address = in.rest;
        const uint8_t *end = NULL;
        if (address.size_bytes > 0)
            end = (const uint8_t *)memchr(address.base, 0, address.size_bytes);
        if (end == NULL || end == address.base)
            return STATUS_CORRUPT;
        if (reader_bytes(&in, (size_t)(end - address.base) + 1, &address) != STATUS_OK ||
            reader_u8(&in, &role) != STATUS_OK || role > RAFT_SPARE)
            return STATUS_CORRUPT;
        for (uint64_t k = 0; k < i; k++) {
            if (ids[k] == id)
                return STATUS_CORRUPT;
        }
        ids[i] = id;
    }
    if (reader_left(&in) >= 8) /* padded to the next multiple of 8, no further */
        return STATUS_CORRUPT;
    return STATUS_OK;
}

uint64_t raft_check_wake_ms(
    enum raft_state state, raft_time timeout_ms, uint64_t now_ms, uint64_t heartbeat_ms)
{
    uint64_t soonest_ms = state == RAFT_LEADER ? now_ms + heartbeat_ms / 2 : now_ms + 1;

    return u64_max(timeout_ms, soonest_ms);
}
