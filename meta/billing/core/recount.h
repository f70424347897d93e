/* Core. Usage counted once more, from the blocks of a log alone. It shares no code with the fold
 * but the records' decoders, and believes none of the counts that METER records repeat. */
#pragma once

#include "meta/billing/core/ledger.h"
#include "meta/billing/core/tallies.h"

struct recount_block {
    uint64_t second; /* 0: it is not metered */
    uint64_t sent, delivered, load;
};

/* One hour. */
struct recount {
    const struct ledger_hour *hour; /* borrowed */
    struct rate_usage usage;
    struct tallies seconds;
};

/* `raw`: a block's records. */
MUST_USE enum status recount_block(struct bytes raw, struct recount_block *out);
void recount_begin(struct recount *recount, struct mem *mem, const struct ledger_hour *hour);
/* Each block of each of the hour's ranges, once. */
void recount_add(struct recount *recount, const struct ledger_range *range, uint64_t position,
    const struct recount_block *block);
/* It holds no memory then. */
void recount_end(struct recount *recount, struct rate_bill *out);
