/* See member.h. */
#include "net/proto/member.h"

#include "base/assert.h"
#include "base/text.h"
#include "net/proto/ids_codec.h"

/* Each release has two version numbers, the first for its snapshot. */
#define VERSION_4_0_0   212u
#define VERSION_UNKNOWN 612u

static enum status read_client(struct reader *in, struct bytes *out)
{
    TRY(reader_blob(in, MEMBER_CLIENT_BYTES_MAX, out));
    return out->size_bytes > 0 ? STATUS_OK : STATUS_INVALID;
}

static enum status read_group(struct reader *in, struct group_id *out)
{
    TRY(reader_u64_le(in, &out->value));
    return out->value != 0 ? STATUS_OK : STATUS_INVALID;
}

int member_compare(struct bytes a, struct bytes b)
{
    size_t common_bytes = (size_t)u64_min(a.size_bytes, b.size_bytes);
    int order = common_bytes == 0 ? 0 : memcmp(a.base, b.base, common_bytes);

    return order != 0 ? order : (a.size_bytes > b.size_bytes) - (a.size_bytes < b.size_bytes);
}

/* ---- descriptions ---------------------------------------------------------------------------- */

const char *member_type_name(uint8_t type)
{
    static const char *const names[MEMBER_TYPE_COUNT] = { "CONSUME_ACTIVELY", "CONSUME_PASSIVELY",
        "CONSUME_POP" };

    ASSERT(type < MEMBER_TYPE_COUNT);
    return names[type];
}

const char *member_start_name(uint8_t start)
{
    static const char *const names[MEMBER_START_COUNT] = { "CONSUME_FROM_LAST_OFFSET",
        "CONSUME_FROM_LAST_OFFSET_AND_FROM_MIN_WHEN_BOOT_FIRST", "CONSUME_FROM_MIN_OFFSET",
        "CONSUME_FROM_MAX_OFFSET", "CONSUME_FROM_FIRST_OFFSET", "CONSUME_FROM_TIMESTAMP" };

    ASSERT(start < MEMBER_START_COUNT);
    return names[start];
}

const char *member_language_name(uint8_t language)
{
    static const char *const names[] = { "JAVA", "CPP", "DOTNET", "PYTHON", "DELPHI", "ERLANG",
        "RUBY", "OTHER", "HTTP", "GO", "PHP", "OMS", "RUST", "NODE_JS" };

    return language < ARRAY_COUNT(names) ? names[language] : "OTHER";
}

void member_version_text(uint32_t version, char out[MEMBER_VERSION_TEXT_BYTES])
{
    out[0] = 0;
    if (version < VERSION_4_0_0 || version >= VERSION_UNKNOWN)
        return;
    uint32_t release = 400 + (version - VERSION_4_0_0) / 2;
    (void)text_format(
        out, MEMBER_VERSION_TEXT_BYTES, "%u.%u.%u", release / 100, release / 10 % 10, release % 10);
}

size_t member_description_bytes(const struct member_description *description)
{
    size_t size_bytes = MEMBER_DESCRIPTION_HEAD_BYTES + description->subscriptions.size_bytes;

    if (description->namespace_v2.size_bytes == 0)
        return size_bytes;
    /* Both blobs have their size before them, and the flag is between them. */
    return size_bytes + 1 + strlen(MEMBER_NAMESPACE_TOPIC) + 1 +
           (description->namespace_v2.size_bytes < 0x80 ? 1u : 2u) +
           description->namespace_v2.size_bytes;
}

void member_description_encode(struct writer *out, const struct member_description *description)
{
    writer_u8(out, description->language);
    writer_u32_le(out, description->version);
    writer_u8(out, description->is_broadcast);
    writer_u8(out, description->type);
    writer_u8(out, description->start);
    if (description->namespace_v2.size_bytes > 0)
        member_subscription_encode(
            out, &(struct member_subscription){ .topic = BYTES_LITERAL(MEMBER_NAMESPACE_TOPIC),
                     .expression = description->namespace_v2 });
    writer_bytes(out, description->subscriptions);
}

static bool is_namespace(const struct member_subscription *subscription)
{
    return bytes_equal_text(subscription->topic, MEMBER_NAMESPACE_TOPIC) &&
           subscription->expression.size_bytes <= NAME_BYTES_MAX;
}

enum status member_description_decode(struct bytes in, struct member_description *out)
{
    struct reader reader = { in };
    struct member_description description = { 0 };
    struct member_subscription subscription = { 0 };

    TRY(reader_u8(&reader, &description.language));
    TRY(reader_u32_le(&reader, &description.version));
    TRY(reader_flag(&reader, &description.is_broadcast));
    TRY(reader_u8(&reader, &description.type));
    TRY(reader_u8(&reader, &description.start));
    if (description.type >= MEMBER_TYPE_COUNT || description.start >= MEMBER_START_COUNT)
        return STATUS_INVALID;
    description.subscriptions = reader.rest;
    while (reader_left(&reader) > 0) {
        struct bytes before = subscription.topic;

        TRY(member_subscription_next(&reader, &subscription));
        if (member_compare(before, subscription.topic) >= 0)
            return STATUS_INVALID;
        if (before.size_bytes == 0 && is_namespace(&subscription)) {
            description.namespace_v2 = subscription.expression;
            description.subscriptions = reader.rest;
        }
    }
    *out = description;
    return STATUS_OK;
}

void member_subscription_encode(struct writer *out, const struct member_subscription *subscription)
{
    writer_blob(out, subscription->topic);
    writer_u8(out, subscription->is_sql);
    writer_blob(out, subscription->expression);
}

enum status member_subscription_next(struct reader *in, struct member_subscription *out)
{
    if (reader_left(in) == 0)
        return STATUS_END;
    TRY(reader_blob(in, NAME_BYTES_MAX, &out->topic));
    TRY(reader_flag(in, &out->is_sql));
    return reader_blob(in, MEMBER_DESCRIPTION_BYTES_MAX, &out->expression);
}

bool member_subscription_find(struct bytes subscriptions, struct bytes topic,
    struct member_subscription *out, uint32_t *index)
{
    struct reader in = { subscriptions };
    struct member_subscription subscription;

    for (uint32_t i = 0; member_subscription_next(&in, &subscription) == STATUS_OK; i++) {
        if (!bytes_equal(subscription.topic, topic))
            continue;
        *out = subscription;
        if (index != NULL)
            *index = i;
        return true;
    }
    return false;
}

/* ---- joining and leaving --------------------------------------------------------------------- */

size_t member_change_bytes(const struct member_change *change)
{
    return 32 + MEMBER_NAME_BYTES_MAX + change->description.size_bytes;
}

void member_change_encode(struct writer *out, const struct member_change *change)
{
    writer_u64_le(out, change->group.value);
    writer_uuid(out, change->node);
    writer_blob(out, change->address);
    writer_blob(out, change->client);
    writer_u8(out, change->is_final);
    writer_blob(out, change->description);
}

enum status member_change_decode(struct bytes in, struct member_change *out)
{
    struct reader reader = { in };
    struct member_change change = { 0 };
    struct member_description description;

    TRY(read_group(&reader, &change.group));
    TRY(reader_uuid(&reader, &change.node));
    TRY(reader_blob(&reader, MEMBER_ADDRESS_BYTES_MAX, &change.address));
    TRY(read_client(&reader, &change.client));
    TRY(reader_flag(&reader, &change.is_final));
    TRY(reader_blob(&reader, MEMBER_DESCRIPTION_BYTES_MAX, &change.description));
    if (change.description.size_bytes > 0)
        TRY(member_description_decode(change.description, &description));
    if (reader_left(&reader) > 0)
        return STATUS_INVALID;
    *out = change;
    return STATUS_OK;
}

void member_news_encode(struct writer *out, const struct member_news *news)
{
    writer_u64_le(out, news->group.value);
    writer_u64_le(out, news->version);
    writer_u8(out, news->flags);
    writer_blob(out, news->client);
}

enum status member_news_next(struct reader *in, struct member_news *out)
{
    if (reader_left(in) == 0)
        return STATUS_END;
    TRY(read_group(in, &out->group));
    TRY(reader_u64_le(in, &out->version));
    TRY(reader_u8(in, &out->flags));
    return reader_blob(in, MEMBER_CLIENT_BYTES_MAX, &out->client);
}

void member_renewal_encode(struct writer *out, const struct member_renewal *renewal)
{
    writer_u64_le(out, renewal->group.value);
    writer_u64_le(out, renewal->version);
    writer_u32_le(out, renewal->count);
}

enum status member_renewal_next(struct reader *in, struct member_renewal *out)
{
    if (reader_left(in) == 0)
        return STATUS_END;
    TRY(read_group(in, &out->group));
    TRY(reader_u64_le(in, &out->version));
    return reader_u32_le(in, &out->count);
}

/* No name begins with a zero byte, because a client id is never empty. */
void member_active_encode(struct writer *out)
{
    writer_u8(out, 0);
}

bool member_active_next(struct reader *in)
{
    if (reader_left(in) == 0 || in->rest.base[0] != 0)
        return false;
    in->rest = bytes_after(in->rest, 1);
    return true;
}

void member_name_encode(struct writer *out, struct bytes client, struct bytes address)
{
    writer_blob(out, client);
    writer_blob(out, address);
}

enum status member_name_next(struct reader *in, struct bytes *client, struct bytes *address)
{
    TRY(read_client(in, client));
    return reader_blob(in, MEMBER_ADDRESS_BYTES_MAX, address);
}

/* ---- rosters --------------------------------------------------------------------------------- */

void member_query_encode(struct writer *out, const struct member_query *query)
{
    writer_u64_le(out, query->group.value);
    writer_u8(out, query->detail);
    writer_blob(out, query->topic);
}

enum status member_query_decode(struct bytes in, struct member_query *out)
{
    struct reader reader = { in };
    struct member_query query = { 0 };

    TRY(read_group(&reader, &query.group));
    TRY(reader_u8(&reader, &query.detail));
    TRY(reader_blob(&reader, NAME_BYTES_MAX, &query.topic));
    if (query.detail > MEMBER_DETAIL_TOPIC || reader_left(&reader) > 0)
        return STATUS_INVALID;
    *out = query;
    return STATUS_OK;
}

size_t member_line_bytes(const struct member_line *line)
{
    return 8 + line->client.size_bytes + member_description_bytes(&line->description) +
           (size_t)line->seat_count * (21 + MEMBER_ADDRESS_BYTES_MAX);
}

void member_line_encode(struct writer *out, const struct member_line *line)
{
    writer_blob(out, line->client);
    if (line->has_description) {
        writer_varint(out, member_description_bytes(&line->description));
        member_description_encode(out, &line->description);
    } else {
        writer_blob(out, BYTES_NONE);
    }
    writer_u8(out, line->is_duplicate);
    writer_u8(out, (uint8_t)line->seat_count);
    for (uint32_t i = 0; i < line->seat_count; i++) {
        writer_uuid(out, line->seats[i].node);
        writer_blob(out, line->seats[i].address);
        writer_u32_le(out, line->seats[i].age_ms);
    }
}

enum status member_line_next(struct reader *in, struct member_line *out)
{
    struct member_line line = { 0 };
    struct bytes description;
    uint8_t seat_count;

    if (reader_left(in) == 0)
        return STATUS_END;
    TRY(read_client(in, &line.client));
    TRY(reader_blob(in, MEMBER_DESCRIPTION_BYTES_MAX, &description));
    line.has_description = description.size_bytes > 0;
    if (line.has_description)
        TRY(member_description_decode(description, &line.description));
    TRY(reader_flag(in, &line.is_duplicate));
    TRY(reader_u8(in, &seat_count));
    if (seat_count > MEMBER_SEATS_MAX)
        return STATUS_INVALID;
    line.seat_count = seat_count;
    for (uint32_t i = 0; i < line.seat_count; i++) {
        TRY(reader_uuid(in, &line.seats[i].node));
        TRY(reader_blob(in, MEMBER_ADDRESS_BYTES_MAX, &line.seats[i].address));
        TRY(reader_u32_le(in, &line.seats[i].age_ms));
    }
    *out = line;
    return STATUS_OK;
}

enum status member_roster_decode(
    struct bytes answer, struct arena *arena, struct member_roster *out)
{
    struct reader in = { answer };
    struct member_line line;
    uint32_t count = 0;

    for (; reader_left(&in) > 0; count++) {
        if (count == MEMBER_GROUP_MAX)
            return STATUS_INVALID;
        TRY(member_line_next(&in, &line));
    }
    struct member_line *members =
        (struct member_line *)arena_alloc(arena, u64_max(count, 1) * sizeof(*members));
    if (members == NULL)
        return STATUS_OVERLOAD;
    in.rest = answer;
    for (uint32_t i = 0; i < count; i++)
        TRY(member_line_next(&in, &members[i]));
    *out = (struct member_roster){ members, count };
    return STATUS_OK;
}

const struct member_line *member_roster_find(
    const struct member_roster *roster, struct bytes client)
{
    for (uint32_t i = 0; i < roster->count; i++) {
        if (bytes_equal(roster->members[i].client, client))
            return &roster->members[i];
    }
    return NULL;
}

bool member_roster_differs(const struct member_roster *roster)
{
    const struct member_description *first = NULL;

    for (uint32_t i = 0; i < roster->count; i++) {
        const struct member_description *description = &roster->members[i].description;

        if (description->is_broadcast)
            continue;
        if (first == NULL)
            first = description;
        if (!bytes_equal(first->subscriptions, description->subscriptions))
            return true;
    }
    return false;
}

bool member_roster_mixes_namespaces(const struct member_roster *roster)
{
    for (uint32_t i = 1; i < roster->count; i++) {
        if (!bytes_equal(roster->members[0].description.namespace_v2,
                roster->members[i].description.namespace_v2))
            return true;
    }
    return false;
}

/* ---- locks ----------------------------------------------------------------------------------- */

void member_locks_encode(struct writer *out, const struct member_locks *locks)
{
    writer_u64_le(out, locks->group.value);
    writer_u64_le(out, locks->asked_ms);
    writer_blob(out, locks->client);
    writer_bytes(out, locks->queues);
}

enum status member_locks_decode(struct bytes in, struct member_locks *out)
{
    struct reader reader = { in };
    struct member_locks locks = { 0 };
    struct topic_id topic;
    uint32_t queue;

    TRY(read_group(&reader, &locks.group));
    TRY(reader_u64_le(&reader, &locks.asked_ms));
    TRY(read_client(&reader, &locks.client));
    locks.queues = reader.rest;
    if (locks.queues.size_bytes > (size_t)MEMBER_LOCK_QUEUES_MAX * MEMBER_QUEUE_BYTES)
        return STATUS_INVALID;
    while (reader_left(&reader) > 0)
        TRY(member_queue_next(&reader, &topic, &queue));
    *out = locks;
    return STATUS_OK;
}

void member_queue_encode(struct writer *out, struct topic_id topic, uint32_t queue)
{
    writer_u64_le(out, topic.value);
    writer_u32_le(out, queue);
}

enum status member_queue_next(struct reader *in, struct topic_id *topic, uint32_t *queue)
{
    if (reader_left(in) == 0)
        return STATUS_END;
    TRY(reader_u64_le(in, &topic->value));
    TRY(reader_u32_le(in, queue));
    return topic->value != 0 && *queue < QUEUES_MAX ? STATUS_OK : STATUS_INVALID;
}

void member_lock_line_encode(struct writer *out, const struct member_lock_line *line)
{
    member_queue_encode(out, line->topic, line->queue);
    writer_u32_le(out, line->left_ms);
    writer_blob(out, line->client);
}

enum status member_lock_line_next(struct reader *in, struct member_lock_line *out)
{
    TRY(member_queue_next(in, &out->topic, &out->queue));
    TRY(reader_u32_le(in, &out->left_ms));
    return read_client(in, &out->client);
}

/* ---- caches ---------------------------------------------------------------------------------- */

void member_cache_encode(struct writer *out, const struct member_cache *cache)
{
    writer_u64_le(out, cache->group.value);
    member_queue_encode(out, cache->topic, cache->queue);
    writer_u64_le(out, cache->offset);
}

enum status member_cache_next(struct reader *in, struct member_cache *out)
{
    if (reader_left(in) == 0)
        return STATUS_END;
    if (reader_left(in) < MEMBER_CACHE_BYTES)
        return STATUS_INVALID;
    TRY(reader_u64_le(in, &out->group.value));
    TRY(member_queue_next(in, &out->topic, &out->queue));
    return reader_u64_le(in, &out->offset);
}
