/* See turns.h. An entry stays after its request was admitted, so that its client is still known. */
#include "compute/quota/core/turns.h"

struct turn_key turns_key(uint64_t client, uint64_t shape, uint32_t units)
{
    return (struct turn_key){ client, shape, (uint32_t)(32 - __builtin_clz(units | 1)) };
}

static bool is_waiting(const struct turn *turn, uint64_t now_ms)
{
    return turn->since_ms != 0 && now_ms < turn->due_ms + TURNS_KEEP_MS;
}

static struct turn *of_client(struct turns *turns, struct turn_key key, uint64_t now_ms)
{
    if (now_ms >= turns->due_ms + TURNS_KEEP_MS)
        turns->count = 0;
    for (uint32_t i = 0; i < turns->count; i++) {
        struct turn *turn = &turns->at[i];

        if (turn->key.client == key.client && turn->key.size_class == key.size_class)
            return turn;
    }
    return NULL;
}

static bool is_overdue(const struct turn *turn, uint64_t now_ms)
{
    return now_ms >= turn->due_ms + TURNS_GRACE_MS;
}

static bool is_spread(const struct turns *turns, uint64_t now_ms)
{
    return now_ms < turns->spread_until_ms;
}

/* The turn was promised to a request of this shape, whose client may come back under a new id. */
static bool is_alike(const struct turn *turn, uint64_t shape)
{
    return !turn->is_known && turn->since_ms != 0 && turn->turn_ms != 0 && turn->key.shape == shape;
}

/* The turn that an unknown client takes over; NULL: it counts as a new request. A command that has
 * missed a turn does not keep to the times, so its turn may be taken over early too. */
static struct turn *of_shape(struct turns *turns, uint64_t shape, uint64_t now_ms)
{
    struct turn *due = NULL, *missed = NULL, *last = NULL;
    uint32_t count = 0;

    for (struct turn *turn = turns->at; turn < turns->at + turns->count; turn++) {
        if (!is_alike(turn, shape) || !is_waiting(turn, now_ms))
            continue;
        count++;
        if (last == NULL || turn->rank > last->rank)
            last = turn;
        if (turn->turn_ms <= now_ms && !is_overdue(turn, now_ms)) {
            if (due == NULL || turn->rank < due->rank)
                due = turn;
        } else if (turn->has_missed || is_overdue(turn, now_ms)) {
            if (missed == NULL || turn->rank < missed->rank)
                missed = turn;
        }
    }
    if (due != NULL)
        return due;
    if (missed != NULL)
        return missed;
    return count < (is_spread(turns, now_ms) ? 1 : TURNS_ALIKE_MAX) ? NULL : last;
}

struct turn *turns_find(struct turns *turns, struct turn_key key, uint64_t now_ms)
{
    struct turn *turn = of_client(turns, key, now_ms);

    return turn != NULL && is_waiting(turn, now_ms) ? turn : NULL;
}

/* Lower goes first: entries that do not wait, then overdue ones, then small ones. */
static uint32_t worth(const struct turn *turn, uint64_t now_ms)
{
    if (!is_waiting(turn, now_ms))
        return 0;
    return now_ms > turn->due_ms + TURNS_KEEP_MS / 10 ? 1 : 1 + turn->key.size_class;
}

static void put_last(struct turns *turns, struct turn *turn, uint64_t now_ms)
{
    turn->since_ms = u64_max(now_ms, 1);
    turn->rank = ++turns->rank;
}

static struct turn *free_entry(struct turns *turns, uint64_t now_ms)
{
    struct turn *least = &turns->at[0];

    if (turns->count < TURNS_MAX)
        return &turns->at[turns->count++];
    for (struct turn *turn = least + 1; turn < turns->at + TURNS_MAX; turn++) {
        if (worth(turn, now_ms) < worth(least, now_ms) ||
            (worth(turn, now_ms) == worth(least, now_ms) && turn->since_ms > least->since_ms))
            least = turn;
    }
    return least;
}

struct turn *turns_enter(struct turns *turns, struct turn_key key, uint64_t now_ms)
{
    struct turn *turn = of_client(turns, key, now_ms);

    if (turn == NULL) {
        turn = free_entry(turns, now_ms);
        *turn = (struct turn){ 0 };
    }
    if (!is_waiting(turn, now_ms)) {
        *turn = (struct turn){ .key = key, .is_known = turn->is_known };
        put_last(turns, turn, now_ms);
    }
    turn->due_ms = now_ms;
    turns->due_ms = u64_max(turns->due_ms, now_ms);
    return turn;
}

void turns_promise(struct turns *turns, struct turn *turn, uint64_t due_ms)
{
    turn->due_ms = due_ms;
    turn->turn_ms = turn->turn_ms == 0 ? due_ms : u64_min(turn->turn_ms, due_ms);
    turns->due_ms = u64_max(turns->due_ms, due_ms);
}

bool turns_is_expected(const struct turns *turns, const struct turn *turn, uint64_t now_ms)
{
    if (turn->since_ms == 0 || is_overdue(turn, now_ms))
        return false;
    if (!is_alike(turn, turn->key.shape))
        return true;
    /* A command that retries too early collects several turns, and needs only one. So the later
     * ones lapse with the first that stays unused. */
    for (const struct turn *other = turns->at; other < turns->at + turns->count; other++) {
        if (is_alike(other, turn->key.shape) && is_overdue(other, now_ms) &&
            other->rank < turn->rank && !is_overdue(other, turn->since_ms))
            return false;
    }
    return true;
}

static void note_lateness(struct turns *turns, struct turn *turn, uint64_t now_ms)
{
    uint64_t allowed_ms = turn->is_known ? TURNS_LATE_MS : TURNS_GRACE_MS;

    if (turn->loan_units == 0 || turn->has_missed || now_ms < turn->due_ms + allowed_ms)
        return;
    turn->has_missed = true;
    /* A command would be put behind its own surplus turns. And a client that seems late here may
     * have been on time at another node. */
    if (turn->is_known && !is_spread(turns, now_ms))
        put_last(turns, turn, now_ms);
}

bool turns_redeem(struct turns *turns, struct turn_key key, uint64_t now_ms)
{
    struct turn *turn = of_client(turns, key, now_ms);

    if (turn != NULL)
        turn->is_known = true;
    else
        turn = of_shape(turns, key.shape, now_ms);
    if (turn == NULL || !is_waiting(turn, now_ms))
        return false;
    turn->key = key;
    if (turn->turn_ms == 0 || now_ms < turn->turn_ms)
        return false;
    note_lateness(turns, turn, now_ms);
    turn->turn_ms = 0;
    return true;
}

void turns_resume(struct turns *turns, struct turn_key key, uint64_t now_ms)
{
    struct turn *turn = turns_find(turns, key, now_ms);

    if (turn == NULL)
        return;
    if (turn->is_asking && is_overdue(turn, now_ms))
        put_last(turns, turn, now_ms);
    turn->is_asking = false;
}

void turns_leave(struct turns *turns, struct turn_key key, uint64_t now_ms)
{
    struct turn *turn = turns_find(turns, key, now_ms);

    if (turn != NULL)
        turn->since_ms = 0;
}
