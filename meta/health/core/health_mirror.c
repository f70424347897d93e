/* The findings about mirrors. `tidectl cluster health` and the console share the rule for their
 * stored states. The lag of lanes is known only to the shards, which the console does not ask. */
#include "meta/health/core/health_private.h"

#define GAPS_NAMED_MAX 32u /* of one mirror; more would push out other findings */
#define SLOW_ADVICE                                                                                \
    "This is normal during the first copy. If the lag grows, check the source, the network and "   \
    "the mirror's --rate."

struct telling {
    struct bytes instance;
    health_visit visit;
    void *context;
};

static struct health_finding finding_of(struct bytes instance, enum health_kind kind)
{
    struct health_finding finding = { .kind = kind, .about.kind = HEALTH_ABOUT_INSTANCE };

    SAY(finding.subject, "%.*s", TEXT(instance));
    SAY(finding.command, "tidectl mirror status --instance %.*s", TEXT(instance));
    return finding;
}

/* Names the topic or the group of a state's entry. Any other subject clears the name. */
static void name_entry(struct health_finding *finding, struct bytes subject)
{
    const struct bytes group = BYTES_LITERAL("group ");
    struct bytes name = mirror_state_topic_name(&(struct mirror_state_entry){ .subject = subject });

    finding->about.named_kind = HEALTH_ABOUT_TOPIC;
    if (subject.size_bytes > group.size_bytes &&
        memcmp(subject.base, group.base, group.size_bytes) == 0) {
        finding->about.named_kind = HEALTH_ABOUT_GROUP;
        name = bytes_after(subject, group.size_bytes);
    }
    (void)text_copy(finding->about.named, sizeof(finding->about.named), name);
}

static void gaps_tell(const struct telling *telling, const struct mirror_state *state)
{
    struct health_finding finding = finding_of(telling->instance, HEALTH_MIRROR_GAP);
    uint32_t named_count = 0;

    for (const struct mirror_state_entry *entry = state->entries;
        entry < state->entries + state->entry_count && named_count < GAPS_NAMED_MAX; entry++) {
        char amount[64] = "";

        if (entry->kind != MIRROR_STATE_GAP)
            continue;
        if (entry->left_count > 0)
            SAY(amount, " Messages that are missing: at least %llu.",
                (unsigned long long)entry->left_count);
        else if (mirror_state_has_amount(entry->subject))
            SAY(amount, " How much is missing is unknown.");
        SAY(finding.problem, "The mirror does not copy all of %.*s: %.*s.%s", TEXT(entry->subject),
            TEXT(entry->why), amount);
        if (entry->hint.size_bytes > 0)
            SAY(finding.advice, "Remedy: %.*s.", TEXT(entry->hint));
        else
            SAY(finding.advice, "Read the log of `tidectl mirror run`.");
        name_entry(&finding, entry->subject);
        telling->visit(&finding, telling->context);
        named_count++;
    }
    if (state->head.gap_count <= named_count)
        return;
    SAY(finding.problem, "Further subjects that the mirror of %.*s does not copy: %u.",
        TEXT(state->source), state->head.gap_count - named_count);
    SAY(finding.advice, "The mirror's status and its log name them.");
    name_entry(&finding, BYTES_NONE);
    telling->visit(&finding, telling->context);
}

static const struct mirror_state_entry *entry_find(
    const struct mirror_state *state, enum mirror_state_kind kind)
{
    for (uint32_t i = 0; i < state->entry_count; i++) {
        if (state->entries[i].kind == kind)
            return &state->entries[i];
    }
    return NULL;
}

static void lag_tell(
    const struct telling *telling, const struct mirror_state *state, uint64_t now_ms)
{
    struct health_finding finding = finding_of(telling->instance, HEALTH_MIRROR_LAG);
    const struct mirror_state_entry *outage = entry_find(state, MIRROR_STATE_OUTAGE);
    const struct mirror_state_entry *first = entry_find(state, MIRROR_STATE_UNFINISHED);
    unsigned long long behind_s = mirror_state_behind_ms(state, now_ms) / 1000;
    const char *least = first != NULL || state->head.complete_ms == 0 ? "at least " : "";
    uint64_t silent_ms = mirror_state_silent_ms(state, now_ms);

    if (silent_ms > MIRROR_STATE_SILENT_MS) {
        SAY(finding.problem,
            "The copy of %.*s is %s%llu s behind, and no mirror reports on it. The last report is "
            "%llu s old.",
            TEXT(state->source), least, behind_s, (unsigned long long)(silent_ms / 1000));
        SAY(finding.advice,
            "Read the log of `tidectl mirror run`, and start it again if it has ended. If you no "
            "longer want the copy, switch or delete its topics%s.",
            state->topic_count == 0 ? ", and run `tidectl mirror forget`" : "");
    } else if (outage != NULL) {
        SAY(finding.problem,
            "The copy of %.*s is %s%llu s behind, because the mirror waits for the %.*s: %.*s.",
            TEXT(state->source), least, behind_s, TEXT(outage->subject), TEXT(outage->why));
        SAY(finding.advice, "The mirror continues by itself when the %.*s answers again.",
            TEXT(outage->subject));
    } else {
        if (first != NULL)
            SAY(finding.problem, "The first copy of %.*s has not finished, so its lag is unknown.",
                TEXT(first->subject));
        else
            SAY(finding.problem, "The copy of %.*s is %llu s behind its source.",
                TEXT(state->source), behind_s);
        SAY(finding.advice, SLOW_ADVICE);
        name_entry(&finding, first != NULL ? first->subject : BYTES_NONE);
    }
    telling->visit(&finding, telling->context);
}

void health_mirror_states_judge(
    struct bytes instance, const struct mirror_states *states, health_visit visit, void *context)
{
    const struct telling telling = { instance, visit, context };
    const struct mirror_state_entry *shards = NULL;

    for (uint32_t i = 0; i < states->count; i++) {
        const struct mirror_state *state = &states->all[i];

        if (!state->is_active)
            continue;
        if (mirror_state_behind_ms(state, states->now_ms) > HEALTH_MIRROR_LAG_MS)
            lag_tell(&telling, state, states->now_ms);
        gaps_tell(&telling, state);
        if (shards == NULL)
            shards = entry_find(state, MIRROR_STATE_SHARDS);
    }
    if (shards == NULL)
        return;
    struct health_finding finding = finding_of(instance, HEALTH_MIRROR_SHARDS);

    SAY(finding.problem, "The mirror keeps running, but %.*s.", TEXT(shards->why));
    SAY(finding.advice, "The mirror adds shards if the standby has format 19 and its setting "
                        "max-shards allows them. Finalize the upgrade, or raise that setting.");
    visit(&finding, context);
}

/* ---- tidectl --------------------------------------------------------------------------------- */

static void lanes_judge(struct health_judge *judge, const struct health_mirror *mirror)
{
    FIND(judge, HEALTH_MIRROR_LAG, mirror->instance->name,
        "The copy of topic %.*s is %s%llu s behind its source%s. Topics that are more than %u s "
        "behind: %u.",
        TEXT(mirror->topic), mirror->is_unknown ? "at least " : "",
        (unsigned long long)(mirror->lag_ms / 1000),
        mirror->is_stopped ? ", and no mirror reports on it" : "", HEALTH_MIRROR_LAG_MS / 1000,
        mirror->topic_count);
    judge->finding->about.named_kind = HEALTH_ABOUT_TOPIC;
    SAY(judge->finding->about.named, "%.*s", TEXT(mirror->topic));
    ADVISE(judge, "%s",
        mirror->is_stopped
            ? "Read the log of `tidectl mirror run`, and start it again if it has ended."
            : SLOW_ADVICE);
    COMMAND(judge, "tidectl mirror status --instance %.*s", TEXT(mirror->instance->name));
}

static void unread_judge(struct health_judge *judge, const struct health_mirror *mirror)
{
    FIND(judge, HEALTH_MIRROR_LAG, mirror->instance->name,
        "The mirror's stored state could not be read, so its lag and its gaps are unknown.");
    ADVISE(judge, "Run this command again. The metadata service may have been electing a leader.");
    COMMAND(judge, "tidectl mirror status --instance %.*s", TEXT(mirror->instance->name));
}

struct adding {
    struct health_judge *judge;
    bool skips_lag;
};

static void finding_add(const struct health_finding *finding, void *context)
{
    const struct adding *adding = (const struct adding *)context;

    if (adding->skips_lag && finding->kind == HEALTH_MIRROR_LAG)
        return;
    health_add(adding->judge, finding->kind, BYTES_NONE);
    *adding->judge->finding = *finding;
}

/* An instance gets one finding about its lag. That of the lanes names a topic, but only a state
 * knows the true lag after a restart, and the reason for an outage. */
void health_judge_mirror(struct health_judge *judge, const struct health_mirror *mirror)
{
    struct adding adding = { judge, mirror->topic_count > 0 };

    for (uint32_t i = 0; i < mirror->states.count; i++) {
        const struct mirror_state *state = &mirror->states.all[i];

        if (state->is_active &&
            mirror_state_behind_ms(state, mirror->states.now_ms) > HEALTH_MIRROR_LAG_MS &&
            (mirror->is_unknown ||
                (!mirror->is_stopped && entry_find(state, MIRROR_STATE_OUTAGE) != NULL)))
            adding.skips_lag = false;
    }
    if (adding.skips_lag)
        lanes_judge(judge, mirror);
    else if (mirror->is_unread)
        unread_judge(judge, mirror);
    health_mirror_states_judge(mirror->instance->name, &mirror->states, finding_add, &adding);
}
