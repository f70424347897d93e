/* tidectl export: prints the file that `tidectl apply` reads, as YAML or JSON. */
#include <errno.h>
#include <stdio.h>

#include "tools/admin/declare/declare_write.h"
#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/tool_print.h"

/* *context is the character before the next field: a dash begins an entry of a list. Names and
 * patterns are quoted, so that other programs too read `no` or `007` as text. None of their
 * characters needs an escape. */
static void print_field(const char *key, const char *text, void *context)
{
    char *mark = (char *)context;
    bool is_name = strcmp(key, "name") == 0 || strcmp(key, "user") == 0 ||
                   strcmp(key, "topic") == 0 || strcmp(key, "group") == 0;
    const char *quote = is_name ? "\"" : "";

    printf("  %c %s: %s%s%s\n", *mark, key, quote, text, quote);
    *mark = ' ';
}

static void print_list(const struct json_value *object, const char *key, const char *quote)
{
    const struct json_value *list = json_get(object, key);

    if (list == NULL)
        return;
    printf("    %s: [", key);
    for (size_t i = 0; i < json_count(list); i++)
        printf("%s%s%s%s", i == 0 ? "" : ", ", quote, json_at_text(list, i, ""), quote);
    printf("]\n");
}

static void print_instance_field(const char *key, const char *text, UNUSED void *context)
{
    const char *quote = strcmp(key, "brokerName") == 0 ? "\"" : "";

    printf("  %s: %s%s%s\n", key, quote, text, quote);
}

static void print_yaml(UNUSED struct admin *admin, UNUSED const struct admin_args *args,
    const struct json_value *document)
{
    static const char *const sections[] = { "topics", "groups", "rules" };

    if (json_get(document, "instance") != NULL) {
        printf("instance:\n");
        json_each_scalar(json_get(document, "instance"), print_instance_field, NULL);
        printf("\n");
    }
    for (size_t i = 0; i < ARRAY_COUNT(sections); i++) {
        const struct json_value *list = json_get(document, sections[i]);

        printf("%s%s:%s\n", i == 0 ? "" : "\n", sections[i], json_count(list) == 0 ? " []" : "");
        for (size_t k = 0; k < json_count(list); k++) {
            char mark = '-';

            json_each_scalar(json_at(list, k), print_field, &mark);
            print_list(json_at(list, k), "actions", "");
            print_list(json_at(list, k), "from", "\"");
        }
    }
}

static int export_instance(struct admin *admin, const struct admin_args *args)
{
    struct json_value *document = NULL;
    int code = admin_command_run(admin, &declare_export, args, &document);

    ADMIN_TRY(tool_print_result(admin, args, code, document, print_yaml));
    /* With --prune, a file that a full disk has cut off would delete what it lacks. */
    if (fflush(stdout) != 0 || ferror(stdout))
        return tool_fail(
            ADMIN_FAILED, "export", NULL, "the output is incomplete: %s", strerror(errno));
    return ADMIN_DONE;
}

const struct tool_command tool_cmd_export[] = {
    { .declared = &declare_export, .run = export_instance },
    { 0 },
};
