/* The work of `tidectl mirror run`. The messages move by themselves (mirror_copy.h). This module
 * does the rest in *rounds* of about a second: it looks at the source, creates topics and groups,
 * starts and stops flows, copies positions, and decides when the run is over.
 *
 * A run has no state that matters after its end, so it may be killed at any time. The session's
 * host gets what an operator has to know as notes and warnings, and each problem only once. */
#pragma once

#include "tools/admin/admin_progress.h"
#include "tools/mirror/mirror_copy.h"

struct mirror_sent;
struct mirror_snapshots;

/* A group, or something else that the run has a remark about. */
struct mirror_subject {
    char *name;                     /* "group billing" */
    struct mirror_problem *problem; /* what is not copied, or NULL; ADMIN_DONE: it is no failure */

    /* private */
    struct group_id group; /* the id that the group had here last; 0: none yet */
    uint64_t searched_id;  /* the newest copy that mirror_run_origins.c has searched for */
    bool has_moved;        /* the group consumes here */
    bool was_paused;       /* at the source, when its settings were last followed */
    bool is_listed;
    UT_hash_handle hh;
};

/* An outage of the source or of the target. */
struct mirror_outage {
    uint64_t since_ms; /* 0: there is none */
    bool is_present;   /* in this round */
    bool is_said;
    struct mirror_problem problem;
};

/* What the run remembers about storing its state at the target; see mirror_run_record.c. */
struct mirror_record {
    uint64_t due_ms;  /* of the next write, unless the state changes before */
    uint64_t hash;    /* of the state that was last written */
    uint64_t seen_ms; /* when the last picture began that showed the whole source; 0: none has */
    bool has_failed, has_told_format;
};

struct mirror_run {
    /* in */
    struct mirror_source *source;
    struct admin_meta *source_cluster; /* of a TideMQ source, else NULL */
    struct mirror_target *target;
    struct mirror_selection selection;
    const char *selection_name; /* tells this mirror's state from others; NULL or "": all topics */
    struct mirror_selection losses; /* the topics of --accept-loss; without `has` there is none */
    uint64_t bytes_per_s;           /* 0: no limit */
    bool is_until_caught_up;

    /* out */
    struct mirror_copy copy;
    struct mirror_picture *picture;        /* NULL until mirror_run_begin() has succeeded */
    struct mirror_subject *subjects;       /* by name */
    struct mirror_problem *extras_problem; /* what copy_extras() cannot copy, or NULL */
    uint64_t began_ms;
    bool is_caught_up, is_interrupted;

    /* private */
    struct admin *admin;
    struct mirror_outage source_outage, target_outage;
    uint64_t looked_ms;  /* when the last look at the source began */
    uint64_t picture_ms; /* when the next picture is due */
    struct mirror_record record;
    uint64_t certificates_ms;
    size_t compacted_bytes[2]; /* the arenas of the two clusters after their last compaction */
    struct mirror_sent *sent;  /* the positions that the shards have */
    struct mirror_snapshots *snapshots;
    uint64_t grouped_ms; /* when the last look at the groups began */
    uint64_t sent_ms;    /* when they were last forgotten */
    uint64_t pass_began_ms,
        pass_ms;      /* the present pass towards the goals, and the last one's time */
    bool has_started; /* a follower outlasts outages from then on */
    /* The source's settings when they were last followed; see mirror_run_settings.c. */
    char delay_levels[DELAY_LEVELS_TEXT_BYTES];
    uint32_t max_pull_messages;
    bool is_resuming; /* an earlier run began the copy, and this one has not followed them yet */
    bool has_told_format, has_told_levels;
    uint32_t asked_shard_count; /* that the run last asked the target for */
    uint64_t asked_shards_ms;
    bool has_extras; /* copy_extras() has more to do */
    struct admin_progress progress;
    uint64_t shown_count; /* the messages that were copied by the last round */
};

/* `name` shows operators who has the leases, such as "host-1, pid 42".
 * Precondition: the inputs are set, and the rest is zero. */
void mirror_run_init(struct mirror_run *run, const char *name);
/* Takes the first picture, and waits for the leases of a mirror that has died. It changes nothing.
 * These two return an enum admin_code. If that is only the code of a warning, admin->error is not
 * set. */
int mirror_run_begin(struct mirror_run *run);
/* Copies until the run is caught up, is interrupted, or cannot go on. */
int mirror_run_follow(struct mirror_run *run);
void mirror_run_deinit(struct mirror_run *run);

/* These two are called from the loop. The first makes the two functions above return soon. */
void mirror_run_interrupt(struct mirror_run *run);
void mirror_run_reload_certificates(struct mirror_run *run);

/* Returns the exit code of a run that ends now: that of the first topic or group with a problem. */
int mirror_run_exit_code(const struct mirror_run *run);
/* Returns the number of the track's messages that are known to be left at the source. */
uint64_t mirror_run_left(const struct mirror_track *track);
