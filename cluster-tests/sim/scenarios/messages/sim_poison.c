/* See sim_poison.h. */
#include "cluster-tests/sim/scenarios/messages/sim_poison.h"

#include "base/text.h"
#include "compute/shard/core/state/custody_state.h"

#define POISON_PERIOD 150u /* one value in so many kills */
#define POISON_END    600u /* later values are sound, so that the drain ends in time */
#define WORK_MS_MAX   60u
#define KILL_MS_MAX   400u

void sim_poison_draw(struct sim_options *options)
{
    options->push = options->groups = 1;
    options->topics = options->attempts = 2;
    options->consumers = 4;
    options->think_ms = 200;
    options->retention_s = options->secrets = options->stays_full = 0;
}

/* Within one message group, they use up their attempts one after another. That takes longer. */
static bool is_poisonous(const struct sim_clients *clients, uint64_t value)
{
    return value % POISON_PERIOD == POISON_PERIOD / 10 &&
           value < (clients->world->options.fifo != 0 ? POISON_END / 2 : POISON_END);
}

bool sim_poison_is_worker(const struct sim_process *process)
{
    return process->clients->world->options.poison != 0 && process->kind == SIM_CONSUMER &&
           process->group == 0;
}

/* A message whose invisible time has passed may have been buried for that reason. */
static void lose_messages(struct sim_process *process)
{
    struct sim_clients *clients = process->clients;
    uint64_t now_us = sim_client_now_us(clients);

    for (uint32_t i = process->next_held; i < process->held_count; i++) {
        const struct history_event *got = &process->held[i].event;

        if (got->value < SIM_VALUES_MAX && now_us < got->invoked_us + got->hidden_ms * 1000)
            clients->killed_attempts[got->value] = (uint8_t)u64_min(got->attempt, UINT8_MAX);
    }
    process->held_count = process->next_held = 0;
    process->is_working = process->is_repeating = false;
    process->is_lost = process->is_busy; /* an answer that is on its way reaches nobody */
    process->asked = 0;
}

static void die(struct sim_machine *machine)
{
    struct sim_clients *clients = machine->clients;

    sim_world_say(clients->world, "the consumer of machine %u dies", machine->number);
    (void)text_format(machine->client_id, sizeof(machine->client_id), "worker@%u@%llu",
        machine->number, (unsigned long long)sim_client_now_us(clients));
    for (uint32_t i = 0; i < clients->process_count; i++) {
        if (clients->processes[i].machine == machine)
            lose_messages(&clients->processes[i]);
    }
    for (uint32_t i = 0; i < SIM_COMPUTES_MAX; i++) {
        if (machine->links[i].grpc != NULL)
            grpc_client_close(machine->links[i].grpc);
    }
}

bool sim_poison_works(struct sim_process *process)
{
    if (!sim_poison_is_worker(process))
        return false;
    bool is_fatal = is_poisonous(process->clients, process->held[process->next_held].event.value);
    process->is_working = !process->is_working;
    if (!process->is_working && !is_fatal)
        return false;
    if (!process->is_working)
        die(process->machine);
    sim_client_next(process, 1 + prng_below(&process->prng, is_fatal ? KILL_MS_MAX : WORK_MS_MAX));
    return true;
}

static uint32_t last_attempt(const struct history *history, uint32_t group, uint64_t value)
{
    uint32_t attempt = 0;

    for (size_t i = 0; i < history->count; i++) {
        const struct history_event *got = &history->events[i];

        if (got->kind == HISTORY_GOT && got->group == group && got->value == value)
            attempt = u32_max(attempt, got->attempt);
    }
    return attempt;
}

/* A message that has had all of its trials is excused, because faults can disturb each of them. */
const char *sim_poison_judge(struct sim_clients *clients)
{
    const struct sim_options *options = &clients->world->options;
    struct history *history = &clients->history;
    char name[16];

    if (options->poison == 0)
        return NULL;
    uint32_t group = history_name(history, bytes_from_text(sim_operator_group(0, name)));
    uint32_t dead =
        history_name(history, bytes_from_text(sim_operator_topic(SIM_TOPICS_MAX, name)));
    for (size_t i = 0; i < history->count; i++) {
        const struct history_event *letter = &history->events[i];

        if (letter->kind != HISTORY_GOT || letter->topic != dead ||
            is_poisonous(clients, letter->value) || letter->value >= SIM_VALUES_MAX)
            continue;
        uint32_t attempt = last_attempt(history, group, letter->value);
        if (attempt < options->attempts || attempt != clients->killed_attempts[letter->value] ||
            attempt >= options->attempts + CUSTODY_TRIALS_MAX)
            continue;
        (void)text_format(clients->refusal, sizeof(clients->refusal),
            "the sound value %llu is a dead letter, because another killed its attempt %u",
            (unsigned long long)letter->value, attempt);
        return clients->refusal;
    }
    return NULL;
}
