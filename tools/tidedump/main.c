/* tidedump: prints and verifies what the roles keep on disk. It only reads. */
#include <stdio.h>
#include <string.h>

#include "base/config/flags.h"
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
    struct flags flags = { .argv = argv, .argc = argc, .next_index = 1 };
    struct flags_argument argument;

    while (flags_next(&flags, &argument)) {
        if (flags_match_switch(&argument, "help", 'h'))
            return usage(stdout, 0);
        if (flags_match_switch(&argument, "version", 0)) {
            (void)printf("tidedump %s\n", TIDE_VERSION);
            return 0;
        }
        if (flags_match_switch(&argument, "verify", 0))
            only_verify = true;
        else if (argument.text[0] == '-' || directory != NULL)
            return usage(stderr, 1);
        else if (what == NULL)
            what = argument.text;
        else
            directory = argument.text;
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
