/* See remoting_cache.h. */
#include "compute/gateway/remoting/core/remoting_cache.h"

#define NS_PER_MS UINT64_C(1000000)
#define FULL_MS   1000u  /* a consumer with free space pulls again at once */
#define STUCK_MS  3000u  /* shorter than the clients' period of commits */
#define CHECK_MS  500u   /* between two checks */
#define DROP_MS   30000u /* Java and Go take 10 s for a drop, and up to 20 s for the next pull */

static bool has_passed(uint64_t since_ns, uint64_t duration_ms, uint64_t now_ns)
{
    return since_ns != 0 && now_ns >= since_ns + duration_ms * NS_PER_MS;
}

void remoting_cache_on_pull(struct remoting_cache *cache, uint64_t offset, uint64_t now_ns)
{
    if (!cache->is_known || cache->is_sent_back || offset != cache->end) {
        cache->from = cache->end = offset;
        cache->from_ns = now_ns;
        cache->is_new = true;
    }
    cache->is_known = true;
    cache->is_sent_back = false;
    cache->filled_ns = 0;
}

void remoting_cache_on_answer(struct remoting_cache *cache, enum remoting_cache_answer answer,
    uint64_t next_offset, uint64_t now_ns)
{
    cache->is_sent_back = answer == REMOTING_CACHE_SENT_BACK;
    if (cache->is_sent_back)
        return;
    if (cache->is_new)
        cache->told_ns = 0;
    if (cache->from >= cache->end)
        cache->from_ns = now_ns;
    cache->is_new = false;
    cache->end = next_offset;
    cache->filled_ns = answer == REMOTING_CACHE_MESSAGES ? now_ns : 0;
}

void remoting_cache_on_commit(struct remoting_cache *cache, uint64_t offset, uint64_t now_ns)
{
    if (offset != cache->from)
        cache->from_ns = now_ns;
    cache->from = offset;
}

static bool needs_check(const struct remoting_cache *cache, bool outlives_moves, uint64_t now_ns)
{
    if (cache->is_sent_back)
        return outlives_moves;
    return cache->from < cache->end && (has_passed(cache->filled_ns, FULL_MS, now_ns) ||
                                           has_passed(cache->from_ns, STUCK_MS, now_ns));
}

bool remoting_cache_begin_check(struct remoting_cache *cache, bool outlives_moves, uint64_t now_ns)
{
    if (!cache->is_known || !needs_check(cache, outlives_moves, now_ns) ||
        (cache->checked_ns != 0 && !has_passed(cache->checked_ns, CHECK_MS, now_ns)))
        return false;
    cache->checked_ns = now_ns;
    return true;
}

bool remoting_cache_begin_drop(struct remoting_cache *cache, uint64_t offset, uint64_t now_ns)
{
    if (cache->told_ns != 0 && cache->told_offset == offset &&
        !has_passed(cache->told_ns, DROP_MS, now_ns))
        return false;
    cache->told_ns = now_ns;
    cache->told_offset = offset;
    return true;
}
