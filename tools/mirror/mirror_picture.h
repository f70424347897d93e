/* One consistent picture of a mirror: what the source has, what the target has of it, and whether
 * each topic can be copied. All verbs of `tidectl mirror` begin with it. Taking it changes nothing
 * and prints nothing. The picture owns copies of the target's rows, so it outlives the view. */
#pragma once

#include "tools/mirror/core/mirror_layout.h"
#include "tools/mirror/mirror_target.h"

/* The parts that cost more calls. The queues' bounds and the cursors are always there. */
enum mirror_picture_part {
    MIRROR_PICTURE_GROUPS = 1,    /* the groups' commits and members, by look_groups() */
    MIRROR_PICTURE_POSITIONS = 2, /* these, and where the groups stand in the target */
    MIRROR_PICTURE_SURVEY = 4,    /* clients, sizes and notes, by survey() */
};

struct mirror_picture_lane {
    const struct mirror_queue *source;  /* NULL: no source was asked, or it lacks the queue now */
    struct mirror_lane lane;            /* its topic id is 0 while the queue has no place here */
    const struct mirror_cursor *cursor; /* NULL: the lane has not begun */
    bool is_asked;                      /* the picture has a source */
};

/* A topic, or the dead letters or retries of a group. */
struct mirror_picture_topic {
    struct bytes name; /* at the source; "%DLQ%g" or "%RETRY%g" if `source` is NULL */
    enum mirror_kind kind;
    const struct mirror_topic *source; /* NULL: no source was asked, or it does not list it */
    const struct meta_topic *row;      /* of a TOPIC; NULL: the target has none */
    const struct meta_group *group;    /* of DEAD and RETRY; NULL: the target has none */
    enum mirror_verdict verdict;       /* without a source it is always RESUMABLE */
    const char *refusal;               /* with NOT_ALLOWED: the rule that forbids it */
    bool is_deferred;                  /* see mirror_layout_is_deferred() */
    /* Lane i belongs to queue i of `source`. The lanes of a TOPIC that have only a cursor follow,
     * in the order of their queues here. */
    struct mirror_picture_lane *lanes;
    uint32_t lane_count;
};

struct mirror_picture_group {
    const struct mirror_group *source;
    const struct meta_group *row; /* NULL: the target has none */
    /* The row here, if it copies an earlier group of that name at a TideMQ source. A standby's
     * `row` is then NULL, so that nothing of the new group is mixed with the old one's
     * positions. */
    const struct meta_group *earlier;
    const char *remedy;  /* with `earlier` */
    const char *refusal; /* the rule that forbids its name or settings, or NULL */
    /* With MIRROR_PICTURE_POSITIONS: one for each of source->commits. The outcome is NO_LANE also
     * if the lane or the group is not here yet. It is 0 where positions are never copied: in dead
     * letters and in deferred retries. */
    struct mirror_position *positions;
};

struct mirror_picture {
    struct mirror_source *source;  /* borrowed; may be NULL */
    struct mirror_catalog catalog; /* empty without a source */
    bool has_source;               /* the source has answered, so a failure was the target's */
    uint64_t began_ms;             /* on the clock of mirror_copy_now_ms() */
    /* The source is TideMQ, the target has format 17, and none of its topics follows another
     * source. Only then may a run replace empty topics, and make groups and the instance equal. */
    bool is_standby;
    /* Entry i belongs to topic i of the catalog. The selected topics that are mirrors here but are
     * not in the catalog follow, by name: with a source only those that were copied from it, and
     * without one all, followed by the dead letters and retries that have cursors. */
    struct mirror_picture_topic *topics;
    uint32_t topic_count;
    struct mirror_picture_group *groups; /* entry i belongs to group i of the catalog */
    uint32_t group_count;
    bool has_mirrors, has_switched; /* among all topics of the instance, selected or not */
    struct mirror_cursors cursors;  /* of the whole instance */
    /* The brokers that may hold messages but were not seen, as "a, b": the silent ones, and those
     * that only the selected topics' queue maps name. A name server forgets a stopped broker. */
    char absent_brokers[MIRROR_TEXT_BYTES];
    struct meta_group *group_rows; /* all of the instance, by name */
    uint32_t group_row_count;
    struct mirror_selection selection;

    /* private */
    bool has_other_source;         /* a topic follows it */
    char flags[MIRROR_TEXT_BYTES]; /* that name the target in a command; each follows a space */
    struct arena arena;
    struct meta_topic *topic_rows; /* by name */
    uint32_t topic_row_count;
};

/* `source` may be NULL: the picture then has what the target alone knows. `parts` is a set of enum
 * mirror_picture_part. The caller frees the picture, also after a failure. */
bool mirror_picture_take(struct mirror_picture *picture, struct mirror_source *source,
    struct mirror_target *target, const struct mirror_selection *selection, unsigned parts,
    struct mirror_problem *problem);
/* Reads the target's rows and cursors again, without positions. The catalog stays where it is, and
 * all other pointers into the picture end. After a failure the picture can only be freed. */
bool mirror_picture_retake_target(
    struct mirror_picture *picture, struct mirror_target *target, struct mirror_problem *problem);
/* Adds MIRROR_PICTURE_POSITIONS to a picture that has MIRROR_PICTURE_GROUPS. */
bool mirror_picture_ask_positions(
    struct mirror_picture *picture, struct mirror_target *target, struct mirror_problem *problem);
void mirror_picture_free(struct mirror_picture *picture, struct mem *mem);

/* Returns the target's topic of that name, mirrored or not, or NULL. */
const struct meta_topic *mirror_picture_row(
    const struct mirror_picture *picture, struct bytes name);
const struct meta_group *mirror_picture_group_row(
    const struct mirror_picture *picture, struct bytes name);
/* Returns true if one of the group's topics is switched. For a group without positions, any topic
 * of the instance counts. */
bool mirror_picture_has_switched_group(
    const struct mirror_picture *picture, const struct mirror_group *group);
/* Returns the source's group of that name, or NULL. */
const struct mirror_picture_group *mirror_picture_group(
    const struct mirror_picture *picture, struct bytes name);
/* Returns true if the source has a setting that needs FORMAT_SETTINGS here. */
bool mirror_picture_has_settings(const struct mirror_picture *picture);
#define MIRROR_PICTURE_FORMAT_TEXT                                                                 \
    "The source's paused groups, write queues, delay levels and pull limit are not copied until "  \
    "the target has format 17. Upgrade its nodes, and run `tidectl cluster upgrade finalize` "     \
    "before the switch."
/* Returns true if nothing is wrong with the topic. Otherwise it describes the verdict and its
 * remedy. The code is ADMIN_UNREACHABLE for the verdicts that only need the mirror to wait. */
bool mirror_picture_check(const struct mirror_picture *picture,
    const struct mirror_picture_topic *topic, struct mirror_problem *problem);
/* The same for a group. */
bool mirror_picture_check_group(
    const struct mirror_picture_group *group, struct mirror_problem *problem);
/* Returns false if the group awaits a retry of a message that left the source's queue before the
 * copy began. `only` limits the check to one topic, and may be NULL. */
bool mirror_picture_check_spared(const struct mirror_picture *picture,
    const struct mirror_picture_group *group, const struct mirror_picture_topic *only,
    struct mirror_problem *problem);
/* Returns the `remedy` of a group that has an earlier row. */
const char *mirror_picture_group_remedy(
    const struct mirror_picture *picture, const struct mirror_picture_group *group);
/* Like mirror_picture_check(), for a LITE topic. One without messages needs only its row. */
bool mirror_picture_check_lite(const struct mirror_picture *picture, const struct mirror_lite *lite,
    struct mirror_problem *problem);

/* Describes that a queue of the source's topic `name` is no longer the one that was copied.
 * `evidence` says how that shows. Returns false. */
bool mirror_picture_explain_replaced(const struct mirror_picture *picture, enum mirror_kind kind,
    struct bytes name, const char *evidence, struct mirror_problem *problem);
/* Describes that the cursor's runner copies its topic already. Returns false. */
bool mirror_picture_explain_lease(
    const struct mirror_cursor *cursor, struct mirror_problem *problem);

/* Returns the number of the lane's messages that are not copied yet, as far as that is known. A
 * deferred retry lane that has not begun counts all its messages, also those that were consumed. */
uint64_t mirror_picture_left(const struct mirror_picture_lane *lane);

/* Returns true, and fills in *out, if that lane has a place here and handled dead letters at the
 * source. */
bool mirror_picture_handled(
    const struct mirror_picture_topic *topic, uint32_t lane_index, struct mirror_letters *out);

static inline bool mirror_picture_is_switched(const struct mirror_picture_topic *topic)
{
    return topic->row != NULL && topic->row->mirror == META_MIRROR_SWITCHED;
}

/* Returns true if a mirror has reported on the lane within its lease. */
static inline bool mirror_picture_is_leased(const struct mirror_cursor *cursor)
{
    return cursor != NULL && cursor->runner.id != 0 && cursor->silent_ms < MIRROR_LEASE_MS;
}
