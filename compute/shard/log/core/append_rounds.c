/* Round n has place n % APPEND_ROUNDS_MAX, here and in each member; a ticket is 1 + the place. */
#include "compute/shard/log/core/append_rounds.h"

#include "base/assert.h"
#include "base/base.h"
#include "base/list.h"

#define LARGE_RECORDS  8u      /* where fewer are usual, none is waited for */
#define SECOND_RECORDS 32u     /* fewer never begin a round beside another */
#define GATHER_NS_MAX  500000u /* for the clients that were answered to send again */

static struct append_round *round_of(struct append_rounds *rounds, uint64_t number)
{
    return &rounds->rounds[number % APPEND_ROUNDS_MAX];
}

/* The newest round, if blocks may still join it. */
static struct append_round *round_open(struct append_rounds *rounds)
{
    struct append_round *round = round_of(rounds, rounds->newest);

    return round->member_count > 0 && !round->is_sent ? round : NULL;
}

static struct append_round *round_oldest(struct append_rounds *rounds)
{
    struct append_round *older = round_of(rounds, rounds->newest + 1); /* the next one's place */
    struct append_round *newest = round_of(rounds, rounds->newest);

    if (older->member_count > 0)
        return older;
    return newest->member_count > 0 ? newest : NULL;
}

/* Until when the next round waits for those that are out, or to be worth its commit; 0: not. */
static uint64_t next_due_ns(struct append_rounds *rounds)
{
    const struct append_round *oldest = round_oldest(rounds);
    uint32_t usual = rounds->usual_eighths / 8;

    if (oldest != NULL) {
        bool has_place = round_of(rounds, rounds->newest + 1)->member_count == 0;

        if (has_place && round_open(rounds) == NULL &&
            rounds->waiting_records >= u64_max(SECOND_RECORDS, usual / 3))
            return 0;
        return oldest->began_ns + APPEND_ROUND_NS_MAX;
    }
    if (usual < LARGE_RECORDS || rounds->waiting_records >= usual * 5 / 8)
        return 0;
    return rounds->last_end_ns + u64_min(rounds->last_took_ns / 2, GATHER_NS_MAX);
}

static void stop_waiting(struct append_rounds *rounds, struct append_member *member)
{
    member->is_waiting = false;
    rounds->waiting_records -= member->record_count;
    DL_DELETE(rounds->waiting, member);
}

static void make_all_ready(struct append_rounds *rounds)
{
    struct append_member *member;

    rounds->wake_at_ns = 0;
    while ((member = rounds->waiting) != NULL) {
        stop_waiting(rounds, member);
        DL_APPEND(rounds->ready, member);
    }
}

struct append_member *append_rounds_take_ready(struct append_rounds *rounds)
{
    struct append_member *member = rounds->ready;

    if (member != NULL)
        DL_DELETE(rounds->ready, member);
    return member;
}

bool append_rounds_has_place(const struct append_member *member)
{
    for (uint32_t i = 0; i < APPEND_ROUNDS_MAX; i++) {
        if (member->rounds[i].count == 0)
            return true;
    }
    return false;
}

static bool is_in(const struct append_member *member, uint64_t number)
{
    uint32_t place = number % APPEND_ROUNDS_MAX;

    return member->rounds[place].count > 0 && member->rounds[place].number == number;
}

bool append_rounds_may_close(struct append_rounds *rounds, struct append_member *member,
    uint32_t record_count, uint64_t now_ns)
{
    const struct append_round *open = round_open(rounds);

    ASSERT(rounds->ready == NULL);
    if (member->is_waiting)
        stop_waiting(rounds, member);
    if (open != NULL && !is_in(member, open->number))
        return true;
    bool is_patient = member->patience_ns != 0;
    if (is_patient &&
        (member->patient_at_ns == 0 || now_ns + member->patience_ns < member->patient_at_ns))
        member->patient_at_ns = now_ns + member->patience_ns;
    member->record_count = is_patient ? 0 : record_count;
    rounds->waiting_records += member->record_count;
    uint64_t due_ns = u64_max(next_due_ns(rounds), is_patient ? member->patient_at_ns : 0);
    if (due_ns <= now_ns) {
        rounds->waiting_records -= member->record_count;
        make_all_ready(rounds);
        return true;
    }
    if (rounds->waiting == NULL || due_ns < rounds->wake_at_ns)
        rounds->wake_at_ns = due_ns;
    member->is_waiting = true;
    DL_APPEND(rounds->waiting, member);
    return false;
}

uint8_t append_rounds_closed(struct append_rounds *rounds, struct append_member *member,
    uint32_t record_count, uint64_t now_ns)
{
    struct append_round *round = round_open(rounds);

    member->patient_at_ns = 0;
    if (round == NULL) {
        round = round_of(rounds, rounds->newest + 1);
        if (round->member_count > 0)
            return 0;
        *round = (struct append_round){ .number = ++rounds->newest, .began_ns = now_ns };
    }
    uint32_t place = round->number % APPEND_ROUNDS_MAX;
    if (member->rounds[place].count > 0 && member->rounds[place].number != round->number)
        return 0; /* it was left behind in an old one */
    round->record_count += member->patience_ns != 0 ? 0 : record_count;
    round->member_count += member->rounds[place].count == 0;
    member->rounds[place].number = round->number;
    member->rounds[place].count++;
    return (uint8_t)(1 + place);
}

void append_rounds_sent(struct append_rounds *rounds)
{
    round_of(rounds, rounds->newest)->is_sent = true;
}

/* A member has no block in this round any more. With the last one the round is over. */
static void round_leave(struct append_rounds *rounds, uint64_t number, uint64_t now_ns)
{
    struct append_round *round = round_of(rounds, number);

    if (round->number != number || round->member_count == 0)
        return; /* it went on without this member */
    if (--round->member_count > 0)
        return;
    rounds->last_end_ns = now_ns;
    rounds->last_took_ns = now_ns - round->began_ns;
    rounds->usual_eighths +=
        round->record_count + rounds->waiting_records - rounds->usual_eighths / 8;
    make_all_ready(rounds);
}

void append_rounds_durable(
    struct append_rounds *rounds, struct append_member *member, uint8_t ticket, uint64_t now_ns)
{
    if (ticket == 0 || member->rounds[ticket - 1].count == 0)
        return;
    if (--member->rounds[ticket - 1].count == 0)
        round_leave(rounds, member->rounds[ticket - 1].number, now_ns);
}

void append_rounds_leave(
    struct append_rounds *rounds, struct append_member *member, uint64_t now_ns)
{
    for (uint32_t i = 0; i < APPEND_ROUNDS_MAX; i++) {
        if (member->rounds[i].count > 0)
            round_leave(rounds, member->rounds[i].number, now_ns);
        member->rounds[i].count = 0;
    }
    member->patient_at_ns = 0;
    if (!member->is_waiting)
        return;
    stop_waiting(rounds, member);
    if (rounds->waiting == NULL)
        rounds->wake_at_ns = 0;
}

/* A round that is still out after its time is late: the others go on without it. */
void append_rounds_wake(struct append_rounds *rounds, uint64_t now_ns)
{
    struct append_round *oldest;

    while (
        (oldest = round_oldest(rounds)) != NULL && oldest->began_ns + APPEND_ROUND_NS_MAX <= now_ns)
        oldest->member_count = 0;
    uint64_t due_ns = next_due_ns(rounds);
    if (oldest != NULL && rounds->waiting != NULL && due_ns > now_ns)
        rounds->wake_at_ns = due_ns;
    else
        make_all_ready(rounds);
}
