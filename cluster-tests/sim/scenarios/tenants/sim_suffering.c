/* See sim_suffering.h. Nothing here runs until clients suffer, so other runs keep their history. */
#include "cluster-tests/sim/scenarios/tenants/sim_suffering.h"

#include "base/reader.h"
#include "base/text.h"
#include "cluster-tests/sim/harness/sim_program.h"
#include "tools/admin/cluster/health_gather.h"

#define GAP_MS         10000u
#define GRPC_EXHAUSTED 8
#define AGAIN_MS       3000u
#define LOOKS_MAX      10u /* amid faults: a restart loses a node's record of its refusals */
#define STEP_NS        UINT64_C(20000000)

enum series_kind { AT_LIMIT, BY_ERROR, SERIES_KINDS };

struct series {
    uint64_t first_ms, last_ms; /* 0: there is none */
    bool is_checked;
};

struct sim_suffering {
    struct sim_clients *clients;
    const char *instance;
    struct series series[SERIES_KINDS];
    enum series_kind checking;
    uint64_t sends_ok; /* when the series of errors began */
    uint32_t check_count;
    struct sim_program inspector; /* its world is NULL until it is needed */
    struct health_report *report;
    char wrong[400];
};

static uint64_t now_ms(const struct sim_suffering *suffering)
{
    return sim_world_now_ms(suffering->clients->world) + 1;
}

/* ---- the health check ------------------------------------------------------------------------ */

bool sim_suffering_names(
    const struct health_report *report, enum health_kind kind, const char *instance)
{
    for (uint32_t i = 0; i < report->count; i++) {
        const struct health_finding *finding = &report->findings[i];

        if ((kind == HEALTH_KIND_COUNT || finding->kind == kind) &&
            health_rules[finding->kind].severity >= HEALTH_WARNING && finding->advice[0] != 0 &&
            (strstr(finding->subject, instance) != NULL ||
                strstr(finding->problem, instance) != NULL))
            return true;
    }
    return false;
}

static void look(struct sim_suffering *suffering, struct admin_meta *meta)
{
    struct health_facts facts;

    health_gather(meta, &facts);
    health_judge(&facts, suffering->report);
}

static void look_once(struct sim_program *program)
{
    look(CONTAINER_OF(program, struct sim_suffering, inspector),
        sim_program_connect(program, program->world));
}

static bool is_explained(const struct sim_suffering *suffering)
{
    if (suffering->checking == BY_ERROR)
        return sim_suffering_names(suffering->report, HEALTH_KIND_COUNT, suffering->instance);
    return sim_suffering_names(suffering->report, HEALTH_REFUSED, suffering->instance) ||
           sim_suffering_names(suffering->report, HEALTH_INSTANCE_FULL, suffering->instance);
}

static void inspect(struct sim_program *program)
{
    struct sim_suffering *suffering = CONTAINER_OF(program, struct sim_suffering, inspector);
    const struct series *series = &suffering->series[suffering->checking];
    struct admin_meta *meta = sim_program_connect(program, program->world);
    uint32_t looks_max = program->world->options.ceiling != 0 ? 1 : LOOKS_MAX;

    for (uint32_t count = 1;; count++) {
        look(suffering, meta);
        if (is_explained(suffering) || !series->is_checked ||
            now_ms(suffering) > series->last_ms + AGAIN_MS)
            return;
        if (count == looks_max)
            break;
        sim_program_sleep(program, AGAIN_MS);
    }
    (void)text_format(suffering->wrong, sizeof(suffering->wrong),
        "health hides a ceiling: instance %s was refused for a minute, and health says: %.200s",
        suffering->instance,
        suffering->report->count == 0 ? "ok" : suffering->report->findings[0].problem);
}

static void start(struct sim_suffering *suffering, void (*body)(struct sim_program *program))
{
    struct sim_world *world = suffering->clients->world;

    if (suffering->inspector.world == NULL) {
        sim_program_init(&suffering->inspector, world, suffering->instance);
        suffering->report =
            (struct health_report *)mem_alloc(world->operator_env->mem, sizeof(*suffering->report));
    }
    sim_program_start(&suffering->inspector, body);
}

static void await_inspector(struct sim_suffering *suffering)
{
    struct sim_world *world = suffering->clients->world;

    while (sim_program_runs(&suffering->inspector))
        sim_world_run_until(world, env_sim_now_ns(world->sim) + STEP_NS);
}

const struct health_report *sim_suffering_look(struct sim_suffering *suffering)
{
    await_inspector(suffering);
    start(suffering, look_once);
    await_inspector(suffering);
    return suffering->report;
}

/* ---- what clients hear ----------------------------------------------------------------------- */

static void note(struct sim_suffering *suffering, enum series_kind kind)
{
    struct series *series = &suffering->series[kind];
    uint64_t at_ms = now_ms(suffering), sends_ok = suffering->clients->sends_ok;

    if (series->first_ms == 0 || at_ms > series->last_ms + GAP_MS ||
        (kind == BY_ERROR && sends_ok != suffering->sends_ok))
        *series = (struct series){ .first_ms = at_ms };
    if (kind == BY_ERROR)
        suffering->sends_ok = sends_ok;
    series->last_ms = at_ms;
    if (at_ms < series->first_ms + SIM_SUFFERING_MS || series->is_checked ||
        sim_program_runs(&suffering->inspector))
        return;
    series->is_checked = true;
    suffering->checking = kind;
    suffering->check_count++;
    start(suffering, inspect);
}

/* Every answer begins with its status, and that with its code, which has three bytes. */
static int code_of(struct bytes message)
{
    size_t at = message.size_bytes > 1 && (message.base[1] & 0x80) != 0 ? 3 : 2;

    if (message.size_bytes < at + 4 || message.base[0] != 0x0a || message.base[at] != 0x08)
        return 0;
    const uint8_t *code = &message.base[at + 1];
    return (code[0] & 0x7f) | (code[1] & 0x7f) << 7 | (code[2] & 0x7f) << 14;
}

static bool says(struct bytes message, const char *text)
{
    return memmem(message.base, message.size_bytes, text, strlen(text)) != NULL;
}

void sim_suffering_on_message(struct sim_process *process, struct bytes message)
{
    struct sim_suffering *suffering = process->clients->suffering;
    int code = code_of(message);

    if (code == SIM_CODE_TOO_MANY && process->kind == SIM_CONSUMER && says(message, "overloaded"))
        (void)text_format(suffering->wrong, sizeof(suffering->wrong),
            "an overloaded node has refused a consumer");
    if (code == SIM_CODE_TOO_MANY && !says(message, "throttled: the "))
        note(suffering, AT_LIMIT);
    else if (code / 10000 == 5)
        note(suffering, BY_ERROR);
}

void sim_suffering_on_end(struct sim_process *process, int code)
{
    if (code == GRPC_EXHAUSTED)
        note(process->clients->suffering, AT_LIMIT);
}

/* ---- life cycle ------------------------------------------------------------------------------ */

struct sim_suffering *sim_suffering_create(struct sim_clients *clients, const char *instance)
{
    struct sim_suffering *suffering =
        (struct sim_suffering *)mem_alloc(clients->world->operator_env->mem, sizeof(*suffering));

    suffering->clients = clients;
    suffering->instance = instance;
    return suffering;
}

void sim_suffering_destroy(struct sim_suffering *suffering)
{
    struct mem *mem = suffering->clients->world->operator_env->mem;

    ASSERT((suffering->report == NULL) == (suffering->inspector.world == NULL));
    if (suffering->inspector.world != NULL)
        sim_program_deinit(&suffering->inspector);
    mem_free(mem, suffering->report);
    mem_free(mem, suffering);
}

const char *sim_suffering_verdict(const struct sim_suffering *suffering)
{
    return suffering->wrong[0] != 0 ? suffering->wrong : NULL;
}

uint32_t sim_suffering_check_count(const struct sim_suffering *suffering)
{
    return suffering->check_count;
}
