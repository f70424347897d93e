/* Limits of a peer's frames, by their heads: see h2_guard.h. */
#include "net/grpc/h2_guard.h"

#include "base/assert.h"
#include "net/grpc/h2_frame.h"

/* gRPC clients measure the round trip by a PING for each piece of data they get, and open both
 * windows for it. Netty resets a call at its deadline, and again for each frame that comes for it.
 * These follow what we send. */
static const struct {
    uint32_t burst, per_second;
    uint32_t earned, earned_max; /* for each frame that we send; up to this level */
    const char *reason;
} limits[H2_GUARD_KINDS] = {
    [H2_GUARD_RESET] = { 100, 20, 0, 0, "too many streams were reset" },
    [H2_GUARD_LATE_RESET] = { 100, 20, 2, 16384, "too many streams were reset" },
    [H2_GUARD_PING] = { 100, 10, 1, 100, "too many PING frames" },
    [H2_GUARD_SETTINGS] = { 50, 5, 0, 0, "too many SETTINGS frames" },
    [H2_GUARD_PRIORITY] = { 100, 20, 0, 0, "too many PRIORITY or unknown frames" },
    [H2_GUARD_WINDOW] = { 1000, 200, 2, 1000, "too many WINDOW_UPDATE frames" },
    [H2_GUARD_EMPTY] = { 100, 20, 0, 0, "too many empty DATA frames" },
    [H2_GUARD_REFUSED] = { 100, 20, 0, 0, "too many requests without good credentials" },
};

void h2_guard_init(struct h2_guard *guard, bool is_client, uint64_t now_ns)
{
    *guard = (struct h2_guard){ .is_client = is_client,
        .preface_left_bytes = is_client ? 0 : H2_PREFACE_BYTES,
        .since_ns = now_ns };
    for (unsigned i = 0; i < H2_GUARD_KINDS; i++) {
        guard->buckets[i].level_milli = (uint64_t)limits[i].burst * 1000;
        guard->buckets[i].at_ns = now_ns;
    }
}

static enum status guard_stop(struct h2_guard *guard, const char *reason)
{
    guard->reason = reason;
    return STATUS_OVERLOAD;
}

/* With what was earned since the last charge. */
static uint64_t guard_earned_level(struct h2_guard *guard, enum h2_guard_kind kind)
{
    uint64_t level = guard->buckets[kind].level_milli, most = limits[kind].earned_max;
    uint64_t count = u64_min(most, guard->sent_count - guard->buckets[kind].sent_count);

    guard->buckets[kind].sent_count = guard->sent_count;
    return u64_max(level, u64_min(most * 1000, level + count * limits[kind].earned * 1000));
}

enum status h2_guard_charge(struct h2_guard *guard, enum h2_guard_kind kind, uint64_t now_ns)
{
    ASSERT(kind < H2_GUARD_KINDS);
    if ((kind == H2_GUARD_RESET || kind == H2_GUARD_LATE_RESET) && guard->is_client)
        return STATUS_OK; /* a server may refuse what it likes: we asked */
    uint64_t full = (uint64_t)limits[kind].burst * 1000;
    uint64_t passed_us = (now_ns - guard->buckets[kind].at_ns) / 1000;
    uint64_t level = guard_earned_level(guard, kind);
    uint64_t gained = full; /* after burst / per_second seconds; before that the product is small */

    if (passed_us / 1000 < full / limits[kind].per_second)
        gained = passed_us * limits[kind].per_second / 1000;
    if (gained > 0)
        guard->buckets[kind].at_ns = now_ns;
    level = u64_max(level, u64_min(full, level + gained)); /* what was earned may be above */
    guard->buckets[kind].level_milli = level;
    if (level < 1000)
        return guard_stop(guard, limits[kind].reason);
    guard->buckets[kind].level_milli = level - 1000;
    return STATUS_OK;
}

void h2_guard_earn_reset(struct h2_guard *guard)
{
    uint64_t *level = &guard->buckets[H2_GUARD_RESET].level_milli;

    *level = u64_min(H2_GUARD_RESETS_MAX * UINT64_C(1000), *level + 1000);
}

static enum status guard_block_begin(
    struct h2_guard *guard, uint8_t flags, uint32_t size_bytes, uint64_t now_ns)
{
    guard->is_in_block = true;
    guard->is_block_last = (flags & H2_FLAG_END_HEADERS) != 0;
    guard->continuation_count = 0;
    guard->block_bytes = size_bytes;
    if (guard->is_settled)
        guard->since_ns = now_ns;
    if (size_bytes > H2_GUARD_BLOCK_BYTES_MAX)
        return guard_stop(guard, "a header block above 16 KiB");
    return STATUS_OK;
}

static enum status guard_block_continue(struct h2_guard *guard, uint8_t flags, uint32_t size_bytes)
{
    if (!guard->is_in_block)
        return STATUS_OK; /* out of order: the reader ends the connection */
    guard->is_block_last = (flags & H2_FLAG_END_HEADERS) != 0;
    guard->continuation_count++;
    guard->block_bytes += size_bytes;
    if (guard->continuation_count > H2_GUARD_CONTINUATIONS_MAX)
        return guard_stop(guard, "more than 8 CONTINUATION frames");
    if (guard->block_bytes > H2_GUARD_BLOCK_BYTES_MAX)
        return guard_stop(guard, "a header block above 16 KiB");
    return STATUS_OK;
}

static enum status guard_frame(struct h2_guard *guard, uint64_t now_ns)
{
    const uint8_t *head = guard->header;
    uint32_t size_bytes = (uint32_t)head[0] << 16 | (uint32_t)head[1] << 8 | head[2];
    uint8_t flags = head[4];

    guard->payload_left_bytes = size_bytes;
    switch (head[3]) {
    case H2_DATA:
        if (size_bytes > 0 || (flags & H2_FLAG_END_STREAM) != 0)
            return STATUS_OK;
        return h2_guard_charge(guard, H2_GUARD_EMPTY, now_ns);
    case H2_HEADERS:
    case H2_PUSH_PROMISE:
        return guard_block_begin(guard, flags, size_bytes, now_ns);
    case H2_CONTINUATION:
        return guard_block_continue(guard, flags, size_bytes);
    case H2_RST_STREAM:
        return STATUS_OK;
    case H2_SETTINGS:
        return h2_guard_charge(guard, H2_GUARD_SETTINGS, now_ns);
    case H2_PING:
        return h2_guard_charge(guard, H2_GUARD_PING, now_ns);
    case H2_WINDOW_UPDATE:
        return h2_guard_charge(guard, H2_GUARD_WINDOW, now_ns);
    default: /* PRIORITY, GOAWAY, extensions */
        return h2_guard_charge(guard, H2_GUARD_PRIORITY, now_ns);
    }
}

static void guard_frame_end(struct h2_guard *guard)
{
    if (guard->header[3] == H2_SETTINGS)
        guard->is_settled = true;
    if (guard->is_in_block && guard->is_block_last)
        guard->is_in_block = false;
    guard->header_used_bytes = 0;
}

enum status h2_guard_step(struct h2_guard *guard, struct bytes data, uint64_t now_ns)
{
    size_t at = u64_min(guard->preface_left_bytes, data.size_bytes);

    guard->preface_left_bytes = (uint8_t)(guard->preface_left_bytes - at);
    while (at < data.size_bytes) {
        size_t left = data.size_bytes - at;
        if (guard->header_used_bytes < H2_FRAME_HEAD_BYTES) {
            size_t take = u64_min(left, H2_FRAME_HEAD_BYTES - (size_t)guard->header_used_bytes);
            memcpy(guard->header + guard->header_used_bytes, data.base + at, take);
            guard->header_used_bytes = (uint8_t)(guard->header_used_bytes + take);
            at += take;
            if (guard->header_used_bytes < H2_FRAME_HEAD_BYTES)
                break;
            TRY(guard_frame(guard, now_ns));
        } else {
            size_t take = u64_min(left, guard->payload_left_bytes);
            guard->payload_left_bytes -= (uint32_t)take;
            at += take;
        }
        if (guard->payload_left_bytes == 0)
            guard_frame_end(guard);
    }
    return STATUS_OK;
}

uint64_t h2_guard_wake_at_ns(const struct h2_guard *guard)
{
    if (!guard->is_in_block && guard->is_settled)
        return H2_GUARD_NEVER;
    return guard->since_ns + H2_GUARD_BLOCK_NS_MAX;
}

enum status h2_guard_expire(struct h2_guard *guard, uint64_t now_ns)
{
    if (now_ns < h2_guard_wake_at_ns(guard))
        return STATUS_OK;
    return guard_stop(guard,
        guard->is_settled ? "a header block was not completed in 5 s" : "no SETTINGS came in 5 s");
}
