/* A price table from a CSV file, as people write it and spreadsheets save it. The first line names
 * the columns: item, price, and if needed from, to, free, currency, per; others are ignored.
 * Commas, semicolons or tabs stand between them, a point or a comma before decimals. A number that
 * could mean two things is refused, never guessed. */
#pragma once

#include "meta/billing/core/rate.h"

#define PRICE_FILE_BYTES_MAX (256u << 10)
#define PRICE_FILE_WHY_BYTES 256

/* False with a sentence in `why`, which names the line where there is one. */
bool price_file_read(struct mem *mem, struct bytes file, struct rate_prices *out, char *why);
