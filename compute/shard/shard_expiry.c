/* See shard_expiry.h. */
#include "compute/shard/shard_expiry.h"

#include "compute/shard/shard_private.h"
#include "net/proto/sleep.h"

/* Messages expire in steps, because each removal costs block loads and a metadata command. */
#define STEP_PARTS   16u
#define STEP_MS_MAX  600000u
#define JUMP_MS      5000u /* a smaller difference between two clocks is drift */
#define SLEEP_MS_MIN (2 * SLEEP_DUE_LEAD_MS)

/* Returns 0 if the topic has no retention of its own, or if the instance's is not longer. */
static uint64_t retention_of(const struct shard *shard, struct topic_id topic)
{
    const struct shard_options *options = &shard->options;

    if (options->topic_retention_ms == NULL || shard_core_format(&shard->core) < FORMAT_GROWTH)
        return 0;
    uint64_t retention_ms = options->topic_retention_ms(topic, options->context);
    return options->retention_ms == 0 || retention_ms < options->retention_ms ? retention_ms : 0;
}

/* Moves *topic to the next one that a round visits. Returns false if there is none. */
static bool topic_next(const struct shard *shard, struct topic_id *topic)
{
    const struct shard_state *state = &shard->core.state;

    do {
        uint32_t i = shard_state_queue_index(state, (struct topic_id){ topic->value + 1 }, 0);

        if (i == state->queue_count || !purge_applies_to(state->queues[i]->topic))
            return false;
        *topic = state->queues[i]->topic;
    } while (retention_of(shard, *topic) == 0 && removal_find(&state->removals, *topic) == NULL);
    return true;
}

/* ---- time ------------------------------------------------------------------------------------ */

/* Returns for how long this owner has seen the log's time pass without a jump. */
static uint64_t steady_for_ms(struct shard *shard)
{
    struct shard_expiry *expiry = &shard->topic_expiry;
    uint64_t now_ns = env_now_ns(shard->env), now_ms = shard->core.now_ms;
    uint64_t passed_ms = (now_ns - expiry->steady_ns) / 1000000u;
    uint64_t expected_ms = expiry->steady_ms + passed_ms;

    if (expiry->steady_ms != 0 && now_ms <= expected_ms + JUMP_MS &&
        expected_ms <= now_ms + JUMP_MS)
        return passed_ms;
    expiry->steady_ns = now_ns;
    expiry->steady_ms = now_ms;
    return 0;
}

static uint64_t step_of(uint64_t retention_ms)
{
    return u64_min(u64_max(retention_ms / STEP_PARTS, 1), STEP_MS_MAX);
}

/* Returns the store time before which messages have expired. It goes by the time of the instance's
 * retention, which neither an outage nor a clock jump advances (shard_core_keep()). That time may
 * need days to catch up, so the log's own time counts again after a whole steady retention. */
static uint64_t expired_ms(struct shard *shard, uint64_t retention_ms)
{
    bool is_steady = steady_for_ms(shard) >= retention_ms + JUMP_MS;
    uint64_t now_ms = is_steady ? shard->core.now_ms : shard->core.kept_ms;

    if (retention_ms == 0 || now_ms <= retention_ms)
        return 0;
    return (now_ms - retention_ms) / step_of(retention_ms) * step_of(retention_ms);
}

/* About the topics that have messages and a retention of their own. */
struct survey {
    bool has_expired;
    uint64_t shortest_ms; /* of their retentions; 0: there is none */
    uint64_t sleep_ms;    /* how long the shard may sleep; UINT64_MAX: for ever */
};

static struct survey survey_make(struct shard *shard)
{
    const struct shard_state *state = &shard->core.state;
    struct survey survey = { .sleep_ms = UINT64_MAX };

    for (struct topic_id topic = { 0 }; topic_next(shard, &topic);) {
        uint64_t retention_ms = retention_of(shard, topic), oldest_ms = UINT64_MAX;

        SHARD_EACH_QUEUE (i, state, topic)
            oldest_ms = u64_min(oldest_ms, core_purge_oldest_ms(state->queues[i]));
        if (retention_ms == 0 || oldest_ms == UINT64_MAX)
            continue;
        shard_look_at_time(shard);
        uint64_t before_ms = expired_ms(shard, retention_ms);
        uint64_t left_ms = oldest_ms - u64_min(oldest_ms, before_ms) + step_of(retention_ms);
        survey.has_expired |= oldest_ms < before_ms;
        survey.sleep_ms =
            u64_min(survey.sleep_ms, u64_max(left_ms, retention_ms / RETENTION_PARTS));
        if (survey.shortest_ms == 0 || retention_ms < survey.shortest_ms)
            survey.shortest_ms = retention_ms;
    }
    return survey;
}

/* ---- rounds ---------------------------------------------------------------------------------- */

void shard_expiry_look(struct shard *shard)
{
    struct shard_expiry *expiry = &shard->topic_expiry;

    if (!shard_is_serving(shard))
        return;
    shard->core.topic_retention_ms = survey_make(shard).shortest_ms;
    if (expiry->is_running || !topic_next(shard, &(struct topic_id){ 0 }))
        return;
    expiry->is_running = true;
    expiry->pass.request.topic.value = 0;
    shard_turn_later(shard);
}

/* Returns false if the round is over. */
static bool pass_begin(struct shard *shard)
{
    struct shard_expiry *expiry = &shard->topic_expiry;
    struct purge_request request = expiry->pass.request;

    if (!topic_next(shard, &request.topic))
        return false;
    request.spares_copies = 1;
    request.before_ms = expired_ms(shard, retention_of(shard, request.topic));
    expiry->pass = core_purge_begin(&shard->core, PURGE_EXPIRY, request);
    return true;
}

void shard_expiry_turn(struct shard *shard)
{
    struct shard_expiry *expiry = &shard->topic_expiry;
    struct shard_core *core = &shard->core;

    /* A turn follows when the load ends, or when a block becomes durable. */
    if (!shard_load_is_idle(&expiry->load) ||
        shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
        return;
    shard_look_at_time(shard);
    const struct purge_request *request = &expiry->pass.request;
    if (expiry->is_in_topic &&
        request->before_ms > expired_ms(shard, retention_of(shard, request->topic)))
        expiry->is_in_topic = false; /* the retention was raised, or time was set back */
    if (!expiry->is_in_topic && !pass_begin(shard)) {
        expiry->is_running = false;
        shard_load_release(&expiry->load);
        return;
    }
    core->stall.is_skipping = true; /* The pass then removes what the index shows to be old. */
    expiry->is_in_topic = core_purge_step(core, &expiry->pass, &expiry->wait) == STATUS_AGAIN;
    core->stall.is_skipping = false;
    shard_turn_later(shard);
    if (!expiry->is_in_topic || expiry->wait.load_position == SHARD_NO_POSITION)
        return;
    uint64_t position = core_find_next_load(core, &expiry->wait);
    enum status status = shard_load_want(shard, &expiry->load, position, false);
    if (status != STATUS_AGAIN)
        shard_core_mark_unreadable(core, position, status);
}

bool shard_expiry_is_done(struct shard *shard)
{
    if (survey_make(shard).has_expired)
        shard_expiry_look(shard);
    return !shard->topic_expiry.is_running;
}

uint64_t shard_expiry_wake_ms(struct shard *shard)
{
    const struct survey survey = survey_make(shard);

    if (survey.sleep_ms == UINT64_MAX || BUG(shard->env, expiry_oversleeps))
        return UINT64_MAX;
    /* The leader wakes an instance SLEEP_DUE_LEAD_MS early. */
    return shard_time_ms(shard) + SLEEP_DUE_LEAD_MS +
           (survey.has_expired ? 0 : u64_max(survey.sleep_ms, SLEEP_MS_MIN));
}
