/* Goal: an upgrade of pods never takes a quorum down, and ends once the faults have stopped.
 * Method: a table of single decisions, and a seeded simulation in steps of one second. In it pods
 * crash and lose their readiness, revisions come and are rolled back, and two Jobs run, stall and
 * are killed. It has no disruption budget, so the decision alone has to be safe. */
#include <criterion/criterion.h>

#include "base/bug.h"
#include "base/prng.h"
#include "base/text.h"
#include "tools/tidectl/core/pod_upgrade.h"

#define SETS_MAX      7
#define PODS_MAX      16
#define PAUSE_SECONDS 5u
#define FAULT_SECONDS 400u
#define CALM_SECONDS  800u
#define SEED_COUNT    60u

struct look {
    struct pod_set sets[SETS_MAX];
    struct pod pods[PODS_MAX];
    struct pod_view view;
};

static struct pod_set set_make(enum pod_role role)
{
    return (struct pod_set){
        .name = "set", .role = role, .pause_ms = PAUSE_SECONDS * UINT64_C(1000), .revision = "r"
    };
}

/* ---- single decisions ------------------------------------------------------------------------ */

/* `pods` has a word each for storage, compute and metadata, and in it a letter for each pod: r is
 * ready, f freshly ready, u unready, s stopped, t terminating, and - missing. A capital letter is
 * an outdated pod. The pods are named s0, s1, c0 and so on. */
static void look_parse(const char *pods, struct look *look)
{
    struct pod_view *view = &look->view;

    *look =
        (struct look){ .sets = { set_make(POD_STORAGE), set_make(POD_COMPUTE), set_make(POD_META) },
            .view = { .sets = look->sets, .set_count = 3, .pods = look->pods, .now_ms = 60000 } };
    for (struct pod_set *set = look->sets; *pods != 0; pods++) {
        if (*pods == ' ') {
            set++;
            continue;
        }
        const unsigned ordinal = set->replica_count++;
        if (*pods == '-')
            continue;
        struct pod *pod = &look->pods[view->pod_count++];

        (void)text_format(pod->name, sizeof(pod->name), "%c%u", "scm"[set->role], ordinal);
        pod->set = set;
        pod->is_outdated = *pods < 'a';
        pod->since_ms = strchr("fF", *pods) != NULL ? view->now_ms - 1 : 0;
        pod->state = strchr("sS", *pods) != NULL   ? POD_STOPPED
                     : strchr("uU", *pods) != NULL ? POD_UNREADY
                     : strchr("tT", *pods) != NULL ? POD_TERMINATING
                                                   : POD_READY;
    }
}

Test(pod_upgrade, the_next_step)
{
    static const struct {
        const char *pods;
        enum pod_action action;
        const char *name;
    } cases[] = {
        { "RRR RR RRR", POD_EVICT, "s2" },
        { "RRf RR RRR", POD_WAIT, "s2" },
        { "RRT RR RRR", POD_WAIT, "s2" },
        { "RR- RR RRR", POD_WAIT, "set" },
        { "rrr RR RRR", POD_EVICT, "c1" },
        { "rrr Rf RRR", POD_WAIT, "c1" },
        { "rrr rr RRr", POD_EVICT, "m1" },
        { "rrr rr frr", POD_DONE, "every pod" },
        { "rrr rr urr", POD_WAIT, "m0" },
        { "R R R", POD_EVICT, "s0" },
        /* Pods that are down go first. If that does not repair them, the upgrade stops. */
        { "RRR RR SRR", POD_DELETE, "m0" },
        { "RRR RR sSU", POD_DELETE, "m1" },
        { "RRR RR ssU", POD_WAIT, "m0" },
        { "sRR RR RRR", POD_WAIT, "s0" },
        /* Pods that run without being ready go one at a time. */
        { "RUR RR RRR", POD_DELETE, "s1" },
        { "UUU RR RRR", POD_DELETE, "s0" },
        { "uUU RR RRR", POD_WAIT, "s0" },
        { "fUU RR RRR", POD_WAIT, "s1" },
        { "rUU RR RRR", POD_DELETE, "s1" },
        { "UUU UU uuu", POD_WAIT, "s0" },
        { "UUU UU uUU", POD_DELETE, "m1" },
    };
    struct look look;

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        look_parse(cases[i].pods, &look);
        const struct pod_step step = pod_upgrade_plan(&look.view);

        cr_assert_eq(step.action, cases[i].action, "%s", cases[i].pods);
        cr_assert_str_eq(step.name, cases[i].name, "%s", cases[i].pods);
    }
    look_parse("rrr rr rrr", &look);
    look.sets[POD_META].revision[0] = 0;
    cr_assert_eq(pod_upgrade_plan(&look.view).action, POD_WAIT, "the controller is behind");
}

/* ---- the simulation -------------------------------------------------------------------------- */

struct world_pod {
    unsigned set_index, revision;
    enum pod_state state;
    bool is_missing;
    unsigned changed_second, next_second; /* of its last change, and of its next own one */
};

struct job {
    struct look looks[2]; /* the last one and the next one, in turn */
    unsigned look_count, stalled_until_second;
    bool is_done;
};

struct world {
    struct prng prng;
    struct pod_set sets[SETS_MAX];
    struct world_pod pods[PODS_MAX];
    unsigned set_count, pod_count, revision, second;
    struct job jobs[2];
    const char *bug;
    const char *violation; /* NULL: none so far */
};

static void role_add(struct world *world, enum pod_role role, unsigned pod_count, unsigned zones)
{
    for (unsigned i = 0; i < zones; i++)
        world->sets[world->set_count + i] = set_make(role);
    for (unsigned i = 0; i < pod_count; i++) {
        const unsigned set_index = world->set_count + i % zones;

        world->sets[set_index].replica_count++;
        world->pods[world->pod_count++] =
            (struct world_pod){ .set_index = set_index, .state = POD_READY };
    }
    world->set_count += zones;
}

static void pod_change(struct world *world, struct world_pod *pod, enum pod_state state)
{
    pod->state = state;
    pod->changed_second = world->second;
    pod->next_second = world->second + (unsigned)prng_between(&world->prng, 1, 8);
}

/* A pod goes from terminating to missing, stopped, unready and ready. */
static void pod_advance(struct world *world, struct world_pod *pod)
{
    if (pod->state == POD_READY || world->second < pod->next_second)
        return;
    if (pod->is_missing) {
        pod->is_missing = false;
        pod->revision = world->revision;
        pod_change(world, pod, POD_STOPPED);
    } else if (pod->state == POD_TERMINATING) {
        pod->is_missing = true;
        pod_change(world, pod, POD_TERMINATING);
    } else {
        pod_change(world, pod, pod->state == POD_STOPPED ? POD_UNREADY : POD_READY);
    }
}

static void faults_inject(struct world *world)
{
    static const enum pod_state failures[] = { POD_STOPPED, POD_UNREADY, POD_TERMINATING };
    struct prng *prng = &world->prng;
    struct world_pod *pod = &world->pods[prng_below(prng, world->pod_count)];
    struct job *job = &world->jobs[prng_below(prng, ARRAY_COUNT(world->jobs))];

    if (prng_chance(prng, 40) && pod->state == POD_READY) {
        pod_change(world, pod, failures[prng_below(prng, ARRAY_COUNT(failures))]);
        pod->next_second += prng_chance(prng, 300) ? 30 : 0;
    }
    if (prng_chance(prng, 15))
        world->revision = (unsigned)prng_below(prng, 3); /* an upgrade or a rollback */
    if (prng_chance(prng, 10))
        job->look_count = 0; /* its pod is killed */
    if (prng_chance(prng, 50))
        job->stalled_until_second = world->second + (unsigned)prng_below(prng, 30);
}

/* Only a pod that runs can be part of a quorum. It may go only if all others of its role have run
 * for the pause. If it is ready, they must also have been ready for that long. */
static void restart(struct world *world, struct world_pod *pod)
{
    for (unsigned i = 0; i < world->pod_count && pod->state != POD_STOPPED; i++) {
        const struct world_pod *other = &world->pods[i];

        if (other == pod || world->sets[other->set_index].role != world->sets[pod->set_index].role)
            continue;
        if (other->state != POD_READY && (other->state != POD_UNREADY || pod->state == POD_READY))
            world->violation = "a second pod of a role was taken down";
        else if (world->second < other->changed_second + PAUSE_SECONDS)
            world->violation = "the pause was not kept";
    }
    if (pod->revision == world->revision)
        world->violation = "a pod that was up to date was restarted";
    pod_change(world, pod, POD_TERMINATING);
}

static void job_run(struct world *world, struct job *job)
{
    const struct pod_view none = { .pod_count = 0 };
    struct look *look = &job->looks[job->look_count % 2];
    struct world_pod *sources[PODS_MAX];

    look->view = (struct pod_view){ .sets = world->sets,
        .set_count = world->set_count,
        .pods = look->pods,
        .now_ms = world->second * UINT64_C(1000),
        .bug = world->bug };
    for (unsigned i = 0; i < world->pod_count; i++) {
        struct world_pod *source = &world->pods[i];
        struct pod *pod = &look->pods[look->view.pod_count];

        if (source->is_missing)
            continue;
        sources[look->view.pod_count++] = source;
        pod->name[0] = (char)('a' + i);
        pod->set = &world->sets[source->set_index];
        pod->state = source->state;
        pod->is_outdated = source->revision != world->revision;
        (void)text_format(pod->mark, sizeof(pod->mark), "%u", source->changed_second);
    }
    pod_upgrade_track(
        job->look_count == 0 ? &none : &job->looks[(job->look_count + 1) % 2].view, &look->view);
    job->look_count++;
    const struct pod_step step = pod_upgrade_plan(&look->view);
    job->is_done = step.action == POD_DONE;
    if (step.pod != NULL)
        restart(world, sources[step.pod - look->pods]);
}

/* NULL, or what went wrong. */
static const char *simulate(uint64_t seed, const char *bug)
{
    struct world world = { .revision = 1, .bug = bug };

    prng_init(&world.prng, seed);
    const unsigned zones = prng_chance(&world.prng, 500) ? 3 : 1;
    role_add(&world, POD_META, prng_chance(&world.prng, 700) ? 3 : 5, zones);
    role_add(&world, POD_STORAGE, (unsigned)prng_between(&world.prng, 3, 6), zones);
    role_add(&world, POD_COMPUTE, (unsigned)prng_between(&world.prng, 1, 3), 1);
    for (world.second = 1; world.violation == NULL; world.second++) {
        for (unsigned i = 0; i < world.pod_count; i++)
            pod_advance(&world, &world.pods[i]);
        if (world.second < FAULT_SECONDS)
            faults_inject(&world);
        for (unsigned i = 0; i < ARRAY_COUNT(world.jobs); i++) {
            world.jobs[i].is_done = false;
            if (world.second >= world.jobs[i].stalled_until_second)
                job_run(&world, &world.jobs[i]);
        }
        if (world.second >= FAULT_SECONDS && world.jobs[0].is_done)
            break;
        if (world.second == FAULT_SECONDS + CALM_SECONDS)
            return "the upgrade did not end";
    }
    for (unsigned i = 0; i < world.pod_count && world.violation == NULL; i++) {
        if (world.pods[i].revision != world.revision || world.pods[i].state != POD_READY)
            return "the upgrade ended too early";
    }
    return world.violation;
}

Test(pod_upgrade, random_failures_never_cost_a_quorum)
{
    for (unsigned seed = 1; seed <= SEED_COUNT; seed++) {
        const char *violation = simulate(seed, NULL);

        cr_assert_null(violation, "seed %u: %s", seed, violation);
    }
}

#if BUG_COMPILED
Test(pod_upgrade, the_simulation_finds_each_planted_bug)
{
    static const char *const bugs[] = { "pod_no_pause", "pod_missing_ignored",
        "pod_other_zone_ignored", "pod_unready_is_free", "pod_restart_unnoticed" };

    for (size_t i = 0; i < ARRAY_COUNT(bugs); i++) {
        unsigned seed = 1;

        while (seed <= SEED_COUNT && simulate(seed, bugs[i]) == NULL)
            seed++;
        cr_expect_leq(seed, SEED_COUNT, "no seed finds %s", bugs[i]);
    }
}
#endif
