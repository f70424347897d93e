/* Sends the commands of a plan, phase by phase. Within a phase many are under way at once, because
 * each waits for the metadata log and for the compute nodes. */
#pragma once

#include "tools/admin/declare/declare_plan.h"
#include "tools/admin/tenants/admin_removal.h"

struct declare_failure {
    const struct declare_step *step; /* the first that failed; NULL if none did */
    enum status status;
    char text[META_TEXT_BYTES_MAX + 1]; /* the service's sentence, or empty */
    uint32_t uncertain_count;           /* steps that may have been carried out, or not */
};

/* Counts the messages that the plan would remove. Returns false if it has no such step. */
bool declare_run_count(
    struct admin *admin, const struct declare_plan *plan, struct admin_removal *sum);
/* Sets is_done of the steps. After a failure it begins no further one. A dry run only tries them.
 * Returns what `tidectl apply -o json` prints, which the caller releases. */
struct json_value *declare_run(
    struct admin_meta *meta, struct declare_plan *plan, struct declare_failure *out);
/* Reports the failure of a run, or else what is still missing to use its new topics. Call it after
 * the result has been shown. Returns an enum admin_code. */
int declare_run_conclude(struct admin_meta *meta, const struct declare_plan *plan,
    const struct declare_failure *failure);
