/* storage_cuts: single seeds of the power-cut campaign, to repeat one or to hunt a planted bug.
 *
 *   storage_cuts --seeds FIRST COUNT [--rot IN_THOUSAND] [--catalog SPAN] [--bug NAME] [--verbose]
 *
 * Stops at the first failure. Exit status: 0 passed, 1 usage, 4 a wrong answer, 134 an assertion.
 */
#include <stdio.h>
#include <stdlib.h>

#include "storage/tests/cut_run.h"

#define CUTS_PER_SEED 50

NO_RETURN static void usage(void)
{
    (void)fprintf(stderr,
        "usage: storage_cuts --seeds FIRST COUNT [--rot IN_THOUSAND] [--catalog SPAN] "
        "[--bug NAME (a build with TIDE_BUGS)] [--verbose]\n");
    exit(1);
}

int main(int argc, char **argv)
{
    struct cut_options options = { .cuts = CUTS_PER_SEED };
    struct cut_result result;
    uint64_t count = 0;

    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--seeds") == 0 && i + 2 < argc) {
            options.seed = strtoull(argv[++i], NULL, 10);
            count = strtoull(argv[++i], NULL, 10);
        } else if (strcmp(argv[i], "--rot") == 0 && i + 1 < argc) {
            options.rot_in_thousand = (uint32_t)strtoul(argv[++i], NULL, 10);
        } else if (strcmp(argv[i], "--catalog") == 0 && i + 1 < argc) {
            options.catalog_span = (uint32_t)strtoul(argv[++i], NULL, 10);
        } else if (strcmp(argv[i], "--verbose") == 0) {
            options.is_verbose = true;
        } else if (BUG_COMPILED && strcmp(argv[i], "--bug") == 0 && i + 1 < argc) {
            options.bug = argv[++i];
        } else {
            usage();
        }
    }
    if (count == 0)
        usage();
    for (uint64_t i = 0; i < count; i++, options.seed++) {
        printf("seed %llu", (unsigned long long)options.seed); /* an assertion ends it here */
        (void)fflush(stdout);
        cut_run(&options, &result);
        printf(": %s\n", result.failure[0] == 0 ? "passed" : result.failure);
        if (result.failure[0] != 0)
            return 4;
    }
    return 0;
}
