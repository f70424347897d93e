/* See core_member.h. */
#include "compute/shard/core/classic/core_member.h"

#include "base/assert.h"
#include "base/bug.h"
#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/ops/core_interest.h"
#include "net/proto/ids_codec.h"

#define STEP_MS_MAX    2000u /* the clock advances by no more in one sweep */
#define SWEEP_ENDS_MAX 4096u
#define ACTIVE_MS      45000u /* an idle consumer pulls at least every 25 s */
#define TWIN_TURNS     2u     /* late renewals can give each seat one turn when a client moves */

/* The members of one group. Any record about a claim makes it stale. */
struct members {
    struct member_claim *const *at;
    uint32_t count;
};

static struct members members_of(const struct shard_core *core, struct group_id group)
{
    const struct member_set *set = &core->state.members;
    uint32_t first = member_set_index(set, &(struct record_claim){ .group = group });
    uint32_t end = member_set_index(set, &(struct record_claim){ .group = group, .topic = { 1 } });

    return (struct members){ first == end ? NULL : set->at + first, end - first };
}

static struct member_claim *find(
    const struct shard_core *core, struct group_id group, struct bytes client)
{
    return member_set_find(
        &core->state.members, &(struct record_claim){ .group = group, .client = client });
}

/* ---- records --------------------------------------------------------------------------------- */

void core_member_write(struct shard_core *core, struct record_claim claim)
{
    (void)shard_core_write(
        core, &(struct record){
                  .type = claim.topic.value != 0 ? RECORD_LOCK : RECORD_MEMBER, .claim = claim });
}

bool core_member_has_space(const struct shard_core *core, size_t more_bytes)
{
    return core->state.members.memory_bytes + more_bytes <=
           (core->restriction == SHARD_NO_GROWTH ? CORE_MEMBER_RESTRICTED_BYTES_MAX
                                                 : CORE_MEMBER_BYTES_MAX);
}

void core_member_end(struct shard_core *core, const struct member_claim *claim)
{
    struct record_claim end = member_set_record(claim);

    end.description = BYTES_NONE;
    if (end.topic.value != 0)
        end.client = BYTES_NONE;
    core_member_write(core, end);
    if (end.topic.value != 0)
        core_interest_offer(core, end.topic, end.group);
}

/* Any record since the BEGIN states its claim, so claims may come and go between two steps. */
bool core_member_restate(struct shard_core *core, bool is_begin)
{
    struct member_set *set = &core->state.members;
    uint64_t end_bytes = core->state.raw_bytes + core->limits.checkpoint_part_bytes;

    if (is_begin) {
        set->checkpoint_count++;
        set->is_restating = true;
        return false;
    }
    for (uint32_t i = 0; set->is_restating && i < set->count; i++) {
        if (set->at[i]->stated_in == set->checkpoint_count)
            continue;
        if (core->state.raw_bytes >= end_bytes)
            return true;
        core_member_write(core, member_set_record(set->at[i]));
    }
    set->is_restating = false;
    return false;
}

/* ---- seats ----------------------------------------------------------------------------------- */

static struct bytes address_of(const struct member_set_seat *seat)
{
    return bytes_make(seat->address, seat->address_bytes);
}

static struct bytes host_of(const struct member_set_seat *seat)
{
    size_t size_bytes = seat->address_bytes;

    while (size_bytes > 0 && seat->address[size_bytes - 1] != ':')
        size_bytes--;
    return bytes_make(seat->address, size_bytes);
}

/* Removes a seat. If it exists, it is copied to `out`. */
static void take_seat(struct member_claim *member, struct uuid node, struct bytes address,
    struct member_set_seat *out)
{
    uint32_t kept_count = 0;

    for (uint32_t i = 0; i < member->seat_count; i++) {
        const struct member_set_seat seat = member->seats[i];

        if (uuid_equal(seat.node, node) && bytes_equal(address_of(&seat), address))
            *out = seat;
        else
            member->seats[kept_count++] = seat;
    }
    member->seat_count = kept_count;
}

static bool is_connected(const struct shard_core *core, const struct member_set_seat *seat)
{
    return seat->named_ms + MEMBER_CLOSED_MS > core->state.members.clock_ms;
}

static bool is_active(const struct shard_core *core, const struct member_set_seat *seat)
{
    return seat->active_until_ms > core->state.members.clock_ms && is_connected(core, seat);
}

/* Active seats stay, or many twins would displace each other before they are recognised. */
static bool make_space(const struct shard_core *core, struct member_claim *member)
{
    for (uint32_t i = member->seat_count; i-- > 0 && member->seat_count == MEMBER_SEATS_MAX;) {
        struct member_set_seat *seat = &member->seats[i];

        if (!is_active(core, seat))
            memmove(seat, seat + 1, (--member->seat_count - i) * sizeof(*seat));
    }
    return member->seat_count < MEMBER_SEATS_MAX;
}

/* The member's first seat was active since its last renewal. */
static void note_active(const struct shard_core *core, struct member_claim *member)
{
    struct member_set_seat *seat = &member->seats[0];

    if (!is_active(core, seat))
        seat->is_overtaken = seat->is_twin = false;
    seat->turn_count = seat->is_overtaken ? (uint8_t)u64_min(seat->turn_count + 1u, TWIN_TURNS) : 0;
    seat->is_overtaken = false;
    seat->active_until_ms = core->state.members.clock_ms + ACTIVE_MS;
    for (struct member_set_seat *other = seat + 1; other < seat + member->seat_count; other++) {
        if (seat->turn_count == TWIN_TURNS && other->turn_count == TWIN_TURNS &&
            !other->is_overtaken)
            seat->is_twin = other->is_twin = true;
        other->is_overtaken = true;
    }
}

static void name_seat(const struct shard_core *core, struct member_claim *member, struct uuid node,
    struct bytes address, bool was_active)
{
    struct member_set_seat seat = { .node = node,
        .first_ms = core->state.members.clock_ms,
        .address_bytes = (uint8_t)address.size_bytes };
    struct writer out = writer_make(seat.address, sizeof(seat.address));

    writer_bytes(&out, address);
    ASSERT(!out.failed);
    take_seat(member, node, address, &seat);
    seat.named_ms = core->state.members.clock_ms;
    member->is_closing = false;
    if (!make_space(core, member))
        return;
    member->seat_count++;
    memmove(member->seats + 1, member->seats, (member->seat_count - 1) * sizeof(seat));
    member->seats[0] = seat;
    if (was_active)
        note_active(core, member);
}

static uint32_t count_active(
    const struct shard_core *core, const struct member_claim *member, bool only_twins)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < member->seat_count; i++)
        count += is_active(core, &member->seats[i]) && (!only_twins || member->seats[i].is_twin);
    return count;
}

static bool was_host_active(const struct member_claim *member, struct bytes host)
{
    for (uint32_t i = 0; i < member->seat_count; i++) {
        if (member->seats[i].active_until_ms != 0 && bytes_equal(host_of(&member->seats[i]), host))
            return true;
    }
    return false;
}

/* Addresses decide only if the older host was never active, as before format 16. Otherwise its
 * connection may be the half-open one of a client that has restarted on another host. */
static bool is_duplicate(const struct shard_core *core, const struct member_claim *member)
{
    for (uint32_t i = 1; i < member->seat_count; i++) {
        const struct member_set_seat *newest = &member->seats[0], *other = &member->seats[i];

        if (other->named_ms > newest->first_ms && is_connected(core, other) &&
            !bytes_equal(host_of(newest), host_of(other)) &&
            !was_host_active(member, host_of(other->first_ms <= newest->first_ms ? other : newest)))
            return true;
    }
    return count_active(core, member, true) > 1;
}

static bool has_expired(const struct shard_core *core, const struct member_claim *claim)
{
    uint64_t clock_ms = core->state.members.clock_ms;

    if (member_set_is_lock(claim))
        return clock_ms > claim->renewed_ms + MEMBER_LOCK_MS;
    if (claim->is_closing && claim->is_own && claim->seat_count == 0)
        return true;
    uint64_t named_ms = claim->seat_count > 0 ? claim->seats[0].named_ms : 0;
    return clock_ms > named_ms + (claim->is_closing ? MEMBER_CLOSED_MS : MEMBER_SILENT_MS);
}

void core_member_sweep(struct shard_core *core)
{
    struct member_set *set = &core->state.members;
    uint32_t ends_left = SWEEP_ENDS_MAX;

    if (shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
        return; /* such a shard refuses renewals */
    if (set->swept_ms != 0 && core->now_ms > set->swept_ms)
        set->clock_ms += u64_min(core->now_ms - set->swept_ms, STEP_MS_MAX);
    set->swept_ms = core->now_ms;
    for (uint32_t i = set->count; i-- > 0 && ends_left > 0;) {
        if (!has_expired(core, set->at[i]))
            continue;
        core_member_end(core, set->at[i]);
        ends_left--;
    }
}

/* ---- news ------------------------------------------------------------------------------------ */

static uint64_t version_of(struct members members)
{
    uint64_t sum = 0;

    for (uint32_t i = 0; i < members.count; i++)
        sum += members.at[i]->hash;
    return sum | 1;
}

/* Returns true once for each time that the subscriptions begin to differ. Broadcasting members do
 * not share queues, so each may have its own. */
static bool note_differing(struct members members)
{
    const struct member_description *first = NULL;
    bool differs = false, was_told = false;

    for (uint32_t i = 0; i < members.count; i++) {
        const struct member_description *description = &members.at[i]->description;

        was_told |= members.at[i]->is_differ_told;
        if (description->is_broadcast)
            continue;
        if (first == NULL)
            first = description;
        differs = differs || !bytes_equal(first->subscriptions, description->subscriptions);
    }
    for (uint32_t i = 0; i < members.count; i++)
        members.at[i]->is_differ_told = differs;
    return differs && !was_told;
}

/* The same for namespaces. A broadcasting member counts too: it gets the others' messages. */
static bool note_namespaces(struct members members)
{
    bool differs = false, was_told = false;

    for (uint32_t i = 0; i < members.count; i++) {
        was_told |= members.at[i]->is_namespace_told;
        differs = differs || !bytes_equal(members.at[0]->description.namespace_v2,
                                 members.at[i]->description.namespace_v2);
    }
    for (uint32_t i = 0; i < members.count; i++)
        members.at[i]->is_namespace_told = differs;
    return differs && !was_told;
}

/* Returns an id that has begun to be used by several consumers, or an empty slice. */
static struct bytes note_duplicate(const struct shard_core *core, struct members members)
{
    for (uint32_t i = 0; i < members.count; i++) {
        struct member_claim *member = members.at[i];
        bool was_told = member->is_duplicate_told;

        member->is_duplicate_told = is_duplicate(core, member);
        if (member->is_duplicate_told && !was_told)
            return member->client;
    }
    return BYTES_NONE;
}

/* Returns an id whose active seats may be twins, or an empty slice. Idle twins would need a minute
 * to take their turns without a probe. */
static struct bytes find_suspect(const struct shard_core *core, struct members members)
{
    for (uint32_t i = 0; i < members.count; i++) {
        if (count_active(core, members.at[i], false) > 1 &&
            count_active(core, members.at[i], true) < 2)
            return members.at[i]->client;
    }
    return BYTES_NONE;
}

static void answer_change(
    const struct shard_core *core, struct ask_work *work, struct group_id group, bool has_changed)
{
    member_news_encode(core_ask_answer(work, MEMBER_NEWS_BYTES_MAX),
        &(struct member_news){ .group = group,
            .version = version_of(members_of(core, group)),
            .flags = has_changed ? MEMBER_NEWS_CHANGED : 0 });
}

/* ---- verbs ----------------------------------------------------------------------------------- */

static enum status begin_verb(struct shard_core *core)
{
    if (BUG(core, members_lost_at_failover)) {
        const struct member_set *set = &core->state.members;

        for (uint32_t i = set->count; i-- > 0;) {
            if (!set->at[i]->is_own && !member_set_is_lock(set->at[i]))
                core_member_end(core, set->at[i]);
        }
    }
    return shard_core_format(core) >= FORMAT_CLASSIC ? STATUS_OK : STATUS_VERSION;
}

static bool has_place(const struct shard_core *core, const struct member_claim *member,
    const struct record_claim *record)
{
    if (member == NULL)
        return members_of(core, record->group).count < MEMBER_GROUP_MAX &&
               core_member_has_space(core, member_set_claim_bytes(record));
    return record->description.size_bytes <= member->encoded.size_bytes ||
           core_member_has_space(core, record->description.size_bytes - member->encoded.size_bytes);
}

enum status core_ask_member_join(struct shard_core *core, struct ask_work *work)
{
    struct member_change change;

    TRY(begin_verb(core));
    TRY(member_change_decode(work->request, &change));
    if (change.description.size_bytes == 0)
        return STATUS_INVALID;
    const struct record_claim record = {
        .group = change.group, .client = change.client, .description = change.description
    };
    struct member_claim *member = find(core, change.group, change.client);
    bool is_new = member == NULL;
    bool has_changed = is_new || !bytes_equal(member->encoded, change.description);
    if (!has_place(core, member, &record))
        return STATUS_TOO_LARGE;
    if (has_changed)
        core_member_write(core, record);
    member = find(core, change.group, change.client);
    ASSERT(member != NULL);
    member->is_own |= is_new;
    name_seat(core, member, change.node, change.address, false);
    answer_change(core, work, change.group, has_changed);
    return STATUS_OK;
}

enum status core_ask_member_leave(struct shard_core *core, struct ask_work *work)
{
    struct member_change change;
    struct member_set_seat seat;

    TRY(begin_verb(core));
    TRY(member_change_decode(work->request, &change));
    struct member_claim *member = find(core, change.group, change.client);
    if (member != NULL) {
        take_seat(member, change.node, change.address, &seat);
        member->is_closing = true;
    }
    bool has_left = member != NULL && ((change.is_final && count_active(core, member, true) == 0) ||
                                          has_expired(core, member));
    if (has_left)
        core_member_end(core, member);
    answer_change(core, work, change.group, has_left);
    return STATUS_OK;
}

static enum status renew_group(
    struct shard_core *core, struct reader *in, struct uuid node, struct member_news *out)
{
    struct member_renewal renewal;

    TRY(member_renewal_next(in, &renewal));
    for (uint32_t i = 0; i < renewal.count; i++) {
        struct bytes client, address;
        bool was_active = member_active_next(in);

        TRY(member_name_next(in, &client, &address));
        struct member_claim *member = find(core, renewal.group, client);
        if (member != NULL)
            name_seat(core, member, node, address, was_active);
    }
    struct members members = members_of(core, renewal.group);
    *out = (struct member_news){ .group = renewal.group,
        .version = version_of(members),
        .client = note_duplicate(core, members) };
    if (out->client.size_bytes > 0) {
        out->flags = MEMBER_NEWS_DUPLICATE;
    } else {
        out->client = find_suspect(core, members);
        out->flags = out->client.size_bytes > 0 ? MEMBER_NEWS_PROBE : 0;
    }
    if (note_differing(members))
        out->flags |= MEMBER_NEWS_DIFFER;
    if (note_namespaces(members))
        out->flags |= MEMBER_NEWS_NAMESPACES;
    if (out->flags == 0 && out->version == renewal.version)
        out->version = 0;
    return STATUS_OK;
}

enum status core_ask_member_renew(struct shard_core *core, struct ask_work *work)
{
    struct reader in = { work->request };
    struct uuid node;
    bool has_news = false;

    TRY(begin_verb(core));
    TRY(reader_uuid(&in, &node));
    while (reader_left(&in) > 0) {
        struct member_news news;

        TRY(renew_group(core, &in, node, &news));
        if (news.version == 0)
            continue;
        member_news_encode(core_ask_answer(work, MEMBER_NEWS_BYTES_MAX), &news);
        has_news = true;
    }
    return has_news ? STATUS_OK : STATUS_NOT_FOUND;
}

static void answer_line(struct ask_work *work, const struct member_line *line)
{
    member_line_encode(core_ask_answer(work, member_line_bytes(line)), line);
}

static void answer_member(
    const struct shard_core *core, struct ask_work *work, const struct member_claim *member)
{
    struct member_line line = { .client = member->client,
        .has_description = true,
        .description = member->description,
        .is_duplicate = is_duplicate(core, member) };

    for (uint32_t i = 0; i < member->seat_count; i++) {
        const struct member_set_seat *seat = &member->seats[i];
        uint64_t age_ms = core->state.members.clock_ms - seat->named_ms;

        if (age_ms <= MEMBER_SILENT_MS)
            line.seats[line.seat_count++] =
                (struct member_seat){ seat->node, address_of(seat), (uint32_t)age_ms };
    }
    answer_line(work, &line);
}

/* Returns the encoded subscription of that topic, or an empty slice. */
static struct bytes subscription_of(const struct member_claim *member, struct bytes topic)
{
    struct reader in = { member->description.subscriptions };
    struct member_subscription subscription;

    for (struct bytes from = in.rest; member_subscription_next(&in, &subscription) == STATUS_OK;
        from = in.rest) {
        if (bytes_equal(subscription.topic, topic))
            return bytes_make(from.base, from.size_bytes - reader_left(&in));
    }
    return BYTES_NONE;
}

static void answer_topic(struct ask_work *work, struct members members, struct bytes topic)
{
    const struct member_claim *chosen = members.at[0];
    struct bytes agreed = BYTES_NONE;

    for (uint32_t i = 0; i < members.count; i++) {
        struct bytes own = subscription_of(members.at[i], topic);

        if (own.size_bytes == 0 || bytes_equal(own, agreed))
            continue;
        if (agreed.size_bytes > 0) {
            agreed = BYTES_NONE;
            break;
        }
        chosen = members.at[i];
        agreed = own;
    }
    struct member_line line = {
        .client = chosen->client, .has_description = true, .description = chosen->description
    };
    line.description.subscriptions = agreed;
    answer_line(work, &line);
}

enum status core_ask_member_list(struct shard_core *core, struct ask_work *work)
{
    struct member_query query;

    TRY(begin_verb(core));
    TRY(member_query_decode(work->request, &query));
    struct members members = members_of(core, query.group);
    if (query.detail == MEMBER_DETAIL_TOPIC && members.count > 0) {
        answer_topic(work, members, query.topic);
        return STATUS_OK;
    }
    for (uint32_t i = 0; i < members.count; i++) {
        if (query.detail == MEMBER_DETAIL_IDS)
            answer_line(work, &(struct member_line){ .client = members.at[i]->client });
        else
            answer_member(core, work, members.at[i]);
    }
    return STATUS_OK;
}
