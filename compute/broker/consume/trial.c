/* See trial.h. */
#include "compute/broker/consume/trial.h"

#include "base/assert.h"
#include "base/list.h"
#include "base/log.h"
#include "base/text.h"
#include "compute/broker/clients/session.h"
#include "compute/router/ask_all.h"
#include "net/proto/custody.h"

#define NS_PER_MS    UINT64_C(1000000)
#define ROUND_MS     1000u /* for the answers of all shards */
#define PAUSE_MS_MIN 20u   /* between two rounds; it grows while nothing changes */
#define PAUSE_MS_MAX 500u
#define IDLE_MS      10000u /* a run ends if its client has had nothing to do for this long */
/* After this many invisible times, trials begin beside what the client still holds. A message that
 * has run for so long is unlikely to kill it, and one that hangs must not stop it for hours. For
 * the same reason, a trial that takes so long counts as an ordinary delivery from then on. */
#define DRAIN_PERIODS 3u
#define CLIENTS_MAX   64u /* of one process */

static_assert(ROUND_MS + PAUSE_MS_MAX < TRIAL_LEASE_MS, "a reservation lasts until the next round");

struct trial_run {
    struct trial_run *prev, *next; /* in broker->trials */
    struct broker *broker;
    struct instance_id instance;
    struct ask_all ask;
    struct env_timer timer;
    uint64_t drain_ns;   /* how long the client's ordinary deliveries are waited for */
    uint64_t empty_ns;   /* when it last held none of them, or when the run began */
    uint64_t changed_ns; /* when the counts last changed */
    uint64_t busy_ns;    /* the same, or when the client last had something to finish */
    struct trial_counts counts;
    char process[NAME_BYTES_MAX + 1]; /* how the ids of its process begin; empty if unknown */
    uint32_t client_count;            /* The first receivers are the clients of that process. */
    uint32_t receiver_count;
    struct trial_request request; /* it is sent together with the receivers */
    uint64_t receivers[TRIAL_RECEIVERS_MAX];
};

static_assert(offsetof(struct trial_run, receivers) ==
                  offsetof(struct trial_run, request) + sizeof(struct trial_request),
    "the receivers follow the request");

static void on_round(struct ask_all *ask);

/* The official clients begin their ids with HOST@PID, followed by @ or #. */
static struct bytes process_of(const char *client_id)
{
    const char *at = strchr(client_id, '@');
    const char *end = at == NULL ? NULL : at + 1 + strspn(at + 1, "0123456789");

    if (at == NULL || end == at + 1 || (*end != '@' && *end != '#'))
        return BYTES_NONE;
    return bytes_make(client_id, (size_t)(end + 1 - client_id));
}

static bool has_client(const struct trial_run *run, uint64_t client)
{
    for (uint32_t i = 0; i < run->client_count; i++) {
        if (run->receivers[i] == client)
            return true;
    }
    return false;
}

/* A message of any group kills all consumers of its process, so the run reserves them all. */
static void add_sibling(struct session *session, void *context)
{
    struct trial_run *run = (struct trial_run *)context;

    if (session->instance.value != run->instance.value || session->kind == SESSION_PRODUCER ||
        strncmp(session->client_id, run->process, strlen(run->process)) != 0)
        return;
    uint64_t client = custody_client(run->instance, bytes_from_text(session->client_id));
    if (run->client_count < CLIENTS_MAX && !has_client(run, client))
        run->receivers[run->client_count++] = client;
}

static void add_receivers(const struct view_node *node, void *context)
{
    struct trial_run *run = (struct trial_run *)context;
    uint64_t place = custody_place(bytes_from_text(node->advertise));

    for (uint32_t i = 0; i < run->client_count && run->receiver_count < TRIAL_RECEIVERS_MAX; i++)
        run->receivers[run->receiver_count++] = run->receivers[i] ^ place;
}

static void begin_round(struct trial_run *run)
{
    struct broker *broker = run->broker;

    if (run->process[0] != 0)
        session_each(broker->sessions, add_sibling, run);
    run->receiver_count = run->client_count;
    cluster_view_each_compute(broker->view, add_receivers, run);
    run->ask = (struct ask_all){
        .request = { .instance = run->instance,
            .shard = ASK_EVERY_SHARD,
            .verb = ASK_GROUP_TRIAL,
            .bytes = bytes_make(&run->request,
                sizeof(run->request) + run->receiver_count * sizeof(run->receivers[0])) },
        .until_ns = env_now_ns(broker->env) + ROUND_MS * NS_PER_MS,
        .done = on_round
    };
    ask_all_submit(broker->asker, &run->ask);
}

static void on_timer(struct env_timer *timer)
{
    begin_round(CONTAINER_OF(timer, struct trial_run, timer));
}

/* The answers of one round. */
struct survey {
    struct trial_counts sum;
    struct trial_counts permitted; /* of that shard */
    uint64_t next_shard;           /* one that has suspects, or TRIAL_NO_SHARD */
    bool is_complete;
    bool is_refused;
};

static struct survey survey_of(const struct trial_run *run)
{
    const struct ask_all *ask = &run->ask;
    struct survey survey = {
        .next_shard = TRIAL_NO_SHARD, .is_complete = true, .is_refused = ask->status != STATUS_OK
    };

    for (uint32_t i = 0; i < ask->answer_count; i++) {
        const struct ask_answer *answer = &ask->answers[i];
        struct reader in = { answer->bytes };
        struct trial_counts counts;

        survey.is_refused |= answer->status == STATUS_CONFLICT || answer->status == STATUS_IN_USE;
        if (answer->status != STATUS_OK || reader_copy(&in, &counts, sizeof(counts)) != STATUS_OK) {
            survey.is_complete = false;
            continue;
        }
        survey.sum.held += counts.held;
        survey.sum.alone += counts.alone;
        survey.sum.suspects += counts.suspects;
        if (answer->shard == run->request.permitted)
            survey.permitted = counts;
        if (counts.suspects > 0)
            survey.next_shard = answer->shard;
    }
    return survey;
}

/* A permit moves to another shard only after a round without one. That round shows whether the
 * shard before has begun a trial in the meantime. */
static uint64_t next_permit(
    const struct trial_run *run, const struct survey *survey, bool is_draining)
{
    if (!survey->is_complete || is_draining || survey->sum.alone > survey->permitted.alone)
        return TRIAL_NO_SHARD;
    if (run->request.permitted == TRIAL_NO_SHARD)
        return survey->next_shard;
    return survey->permitted.suspects > 0 ? run->request.permitted : TRIAL_NO_SHARD;
}

static void on_round(struct ask_all *ask)
{
    struct trial_run *run = CONTAINER_OF(ask, struct trial_run, ask);
    struct broker *broker = run->broker;
    uint64_t now_ns = env_now_ns(broker->env);

    if (run->request.is_release != 0) {
        DL_DELETE(broker->trials, run);
        mem_free(broker->env->mem, run);
        broker_task_end(broker);
        return;
    }
    const struct survey survey = survey_of(run);
    if (survey.is_complete && survey.sum.held == 0)
        run->empty_ns = now_ns;
    bool is_draining = survey.sum.held > 0 && now_ns < run->empty_ns + run->drain_ns;
    uint64_t permitted = next_permit(run, &survey, is_draining);
    if (survey.is_complete && memcmp(&survey.sum, &run->counts, sizeof(run->counts)) != 0) {
        run->counts = survey.sum;
        run->changed_ns = run->busy_ns = now_ns;
    }
    if (survey.sum.alone > 0 || (survey.is_complete && is_draining))
        run->busy_ns = now_ns;
    bool is_done = survey.is_complete && survey.sum.suspects + survey.sum.alone == 0 &&
                   run->request.permitted == TRIAL_NO_SHARD;
    bool is_hanging = survey.sum.alone > 0 && now_ns >= run->changed_ns + run->drain_ns;
    if (is_hanging) /* it has been waited for already */
        run->empty_ns = run->changed_ns;
    run->request.is_disturbed = !survey.is_complete || is_draining || is_hanging;
    run->request.is_release =
        is_done || survey.is_refused || now_ns >= run->busy_ns + IDLE_MS * NS_PER_MS;
    uint64_t pause_ms =
        run->request.is_release != 0 || permitted != run->request.permitted
            ? 0
            : u64_min(PAUSE_MS_MIN + (now_ns - run->changed_ns) / NS_PER_MS / 8, PAUSE_MS_MAX);
    run->request.permitted = permitted;
    env_timer_after_ms(broker->env, &run->timer, pause_ms, on_timer);
}

bool trial_is_running(const struct consume_op *poll)
{
    for (const struct trial_run *run = poll->broker->trials; run != NULL; run = run->next) {
        if (has_client(run, poll->push_client))
            return true;
    }
    return false;
}

void trial_begin(const struct consume_op *poll)
{
    struct broker *broker = poll->broker;
    const struct view_group *group = cluster_view_group_by_id(broker->view, poll->group);
    uint64_t now_ns = env_now_ns(broker->env);

    ASSERT(poll->push_client != 0);
    if (group == NULL || broker->self->is_stopping || trial_is_running(poll))
        return;
    struct trial_run *run = (struct trial_run *)mem_alloc(broker->env->mem, sizeof(*run));
    run->broker = broker;
    run->instance = poll->instance;
    run->changed_ns = run->busy_ns = run->empty_ns = now_ns;
    run->drain_ns = DRAIN_PERIODS * poll->invisible_ms * NS_PER_MS;
    run->request = (struct trial_request){ .group = poll->group,
        .topic = poll->topic,
        .lite_client = poll->filter.lite_client,
        .attempt_max = group->max_attempts,
        .token = env_random(broker->env),
        .permitted = TRIAL_NO_SHARD };
    run->receivers[run->client_count++] = poll->push_client;
    (void)text_copy(run->process, sizeof(run->process), process_of(poll->push_client_id));
    DL_APPEND(broker->trials, run);
    broker_task_begin(broker);
    broker->metrics->trial_run_count++;
    LOG_EVENT(broker->env, LOG_WARN, "group.trials_begun", "instance=%llu group=%s topic=%s",
        (unsigned long long)poll->instance.value, group->name, poll->topic_name);
    begin_round(run);
}
