/* tidedump: prints and verifies what the roles keep on disk. It only reads. */
#include <stdio.h>
#include <string.h>

#include "tools/tidedump/dump.h"

static int usage(FILE *out, int code)
{
    (void)fputs(
        "tidedump: print and verify the data files of a node, without changing them\n\n"
        "  tidedump journal DIR [--verify]   Print the journal of a storage node\n"
        "  tidedump meta DIR [--verify]      Print the Raft log and state of a metadata node\n"
        "  tidedump identity DIR             Print the identity of a node (node.id)\n\n"
        "DIR is a node's data directory. --verify prints only summaries and corruption.\n"
        "Exit codes: 0 no problem, 1 unreadable or from a later version, 9 corrupt.\n",
        out);
    return code;
}

int main(int argc, char **argv)
{
    bool only_verify = false;
    const char *what = NULL, *directory = NULL;

    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0)
            return usage(stdout, 0);
        if (strcmp(argv[i], "--version") == 0) {
            (void)printf("tidedump %s\n", TIDE_VERSION);
            return 0;
        }
        if (strcmp(argv[i], "--verify") == 0)
            only_verify = true;
        else if (argv[i][0] == '-' || directory != NULL)
            return usage(stderr, 1);
        else if (what == NULL)
            what = argv[i];
        else
            directory = argv[i];
    }
    if (what == NULL || directory == NULL)
        return usage(stderr, 1);
    if (strcmp(what, "journal") == 0)
        return dump_journal(directory, only_verify, stdout);
    if (strcmp(what, "meta") == 0)
        return dump_meta(directory, only_verify, stdout);
    if (strcmp(what, "identity") == 0)
        return dump_identity(directory, stdout);
    return usage(stderr, 1);
}
