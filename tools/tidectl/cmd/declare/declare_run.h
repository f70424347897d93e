/* Sends the commands of a plan, phase by phase. Within a phase many are under way at once, because
 * each waits for the metadata log and for the compute nodes. */
#pragma once

#include "tools/tidectl/cmd/declare/declare_plan.h"

struct declare_failure {
    const struct declare_step *step; /* the first that failed; NULL if none did */
    enum status status;
    char text[META_TEXT_BYTES_MAX + 1]; /* the service's sentence, or empty */
    uint32_t uncertain_count;           /* steps that may have been carried out, or not */
};

/* Sets is_done of the steps. After a failure it begins no further one. */
void declare_run(struct admin_meta *meta, struct declare_plan *plan, struct declare_failure *out);
