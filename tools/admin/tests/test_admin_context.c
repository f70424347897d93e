/* config.toml: what is read from it, and that an edit keeps what is not ours. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tools/admin/admin_context.h"
#include "tools/admin/admin_file.h"

static const char text[] =
    "# mine\ncurrent = \"prod\"\n\n[contexts.prod]\nmeta = \"mq:9701\"\n"
    "tls = \"/etc/tidemq\" # why\nport = 7\n[contexts.dev]\nmeta = \"old:1\"\n"
    "[other]\nmeta = \"not this\"\n";

Test(admin_context, reads)
{
    char value[64];

    cr_assert(admin_context_read(text, NULL, "current", value, sizeof(value)));
    cr_assert_str_eq(value, "prod");
    cr_assert(admin_context_read(text, "prod", "meta", value, sizeof(value)));
    cr_assert_str_eq(value, "mq:9701");
    cr_assert(admin_context_read(text, "dev", "meta", value, sizeof(value)));
    cr_assert_str_eq(value, "old:1");
    cr_assert_not(admin_context_read(text, "dev", "tls", value, sizeof(value)));
    cr_assert_not(admin_context_read(text, "prod", "port", value, sizeof(value)), "no text");
    cr_assert_not(admin_context_read(text, "pro", "meta", value, sizeof(value)));
    cr_assert_not(admin_context_read(text, NULL, "meta", value, sizeof(value)));
    cr_assert_not(admin_context_read("", NULL, "current", value, sizeof(value)));
}

/* Goal: the section is replaced, everything else stays byte for byte, a selection too. */
Test(admin_context, edits)
{
    static const struct admin_context context = { "127.0.0.1:9701", "/d/operator", "/d/client.json",
        "" };
    struct mem mem;

    mem_init(&mem, 0);
    char *edited = admin_context_edit(&mem, text, "dev", &context);
    cr_assert_str_eq(edited, "# mine\ncurrent = \"prod\"\n\n[contexts.prod]\nmeta = \"mq:9701\"\n"
                             "tls = \"/etc/tidemq\" # why\nport = 7\n[other]\nmeta = \"not this\"\n"
                             "[contexts.dev]\nmeta = \"127.0.0.1:9701\"\ntls = "
                             "\"/d/operator\"\nclient = \"/d/client.json\"\n");
    char *again = admin_context_edit(&mem, edited, "dev", &context);
    cr_assert_str_eq(again, edited, "an edit of what it made changes nothing");
    mem_free(&mem, again);
    mem_free(&mem, edited);
    edited = admin_context_edit(&mem, "", "dev", &context);
    cr_assert_eq(strncmp(edited, "current = \"dev\"\n[contexts.dev]\n", 30), 0, "%s", edited);
    mem_free(&mem, edited);
    mem_deinit(&mem);
}

/* Goal: a context that a person typed is found, whatever quotes and blanks are there; an edit
 * replaces it, and cuts no long line. */
Test(admin_context, typed_by_hand)
{
    static const struct admin_context context = { "m:1", "/t", "/c", "" };
    static const char *const rows[] = { "[contexts.dev]\nmeta = \"old:1\"\n",
        "[ contexts.\"dev\" ]   # mine\nmeta = 'old:1'\n", "[Contexts.dev]\n  Meta=old:1 # why\n",
        "[contexts.dev2]\nmeta = \"no\"\n[contexts.dev]\nmeta = \u201Cold:1\u201D\n" };
    char value[64], line[4096];
    struct mem mem;

    mem_init(&mem, 0);
    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        cr_expect(admin_context_read(rows[i], "dev", "meta", value, sizeof(value)), "%zu", i);
        cr_expect_str_eq(value, "old:1", "%zu", i);
        char *edited = admin_context_edit(&mem, rows[i], "dev", &context);
        cr_expect_null(strstr(edited, "old:1"), "%zu: %s", i, edited);
        mem_free(&mem, edited);
    }
    memset(line, 'x', sizeof(line) - 1);
    line[0] = '#';
    line[sizeof(line) - 1] = 0;
    char *edited = admin_context_edit(&mem, line, "dev", &context);
    cr_expect_not_null(strstr(edited, line));
    mem_free(&mem, edited);
    mem_deinit(&mem);
}

/* ---- which cluster --------------------------------------------------------------------------- */

static char root[] = "/tmp/tidectl-XXXXXX";
static struct admin admin;

static void put(const char *name, const char *content)
{
    char path[128];

    (void)snprintf(path, sizeof(path), "%s/%s", root, name);
    cr_assert_eq(admin_file_replace(path, bytes_from_text(content), 0600), STATUS_OK);
}

/* `here` has a cluster, `there` another one, `empty` none; the selected context is a third. */
static void find_setup(void)
{
    static const char *const dirs[] = { "", "/here", "/here/.tidemq", "/there", "/empty" };
    const struct env_uv_options options = { .log_level = LOG_ERROR };
    char path[128];

    cr_assert_eq(env_uv_create(&options, &admin.env), STATUS_OK);
    admin.mem = admin.env->mem;
    cr_assert_not_null(mkdtemp(root));
    for (size_t i = 1; i < ARRAY_COUNT(dirs); i++) {
        (void)snprintf(path, sizeof(path), "%s%s", root, dirs[i]);
        cr_assert_eq(mkdir(path, 0700), 0);
    }
    put("here/.tidemq/cluster.json", "{\"meta\":[\"127.0.0.1:1\",\"127.0.0.1:2\"]}");
    put("there/cluster.json", "{\"meta\":[\"there:1\"]}");
    put("config.toml", "current = \"prod\"\n[contexts.prod]\nmeta = \"prod:1\"\ntls = \"/p\"\n"
                       "client = \"/p/client.json\"\n[contexts.test]\nmeta = \"test:1\"\n");
    (void)snprintf(path, sizeof(path), "%s/config.toml", root);
    (void)setenv("TIDEMQ_CONFIG", path, 1);
    (void)unsetenv("TIDEMQ_DIR");
    (void)unsetenv("TIDEMQ_CONTEXT");
    (void)unsetenv("TIDEMQ_META");
    (void)unsetenv("TIDEMQ_TLS");
}

static void find_teardown(void)
{
    char command[128];

    cr_assert_eq(chdir("/"), 0);
    (void)snprintf(command, sizeof(command), "rm -r %s", root);
    cr_assert_eq(system(command), 0);
    env_uv_destroy(admin.env);
}

TestSuite(admin_context_find, .init = find_setup, .fini = find_teardown);

struct search {
    const char *from;                 /* working directory, below root */
    const char *dir, *context, *meta; /* flags; a directory that begins with '/' is below root */
    const char *variables[2][2];      /* name, value */
    int code;
    const char *found; /* its metadata service */
};

static int search(const struct search *row, struct admin_context *out, bool for_client)
{
    static char places[2][128];
    char path[128];

    (void)snprintf(path, sizeof(path), "%s/%s", root, row->from);
    cr_assert_eq(chdir(path), 0);
    for (unsigned i = 0; i < 2; i++) {
        const char *value = row->variables[i][1];

        if (value == NULL)
            continue;
        (void)snprintf(path, sizeof(path), "%s%s", value[0] == '/' ? root : "", value);
        (void)setenv(row->variables[i][0], path, 1);
    }
    if (row->dir != NULL)
        (void)snprintf(places[0], sizeof(places[0]), "%s%s", root, row->dir);
    admin.place.dir = row->dir == NULL ? NULL : places[0];
    admin.place.context = row->context;
    admin.place.meta = row->meta;
    admin.place.tls = NULL;
    admin_place_from_environment(&admin);
    int code = for_client ? admin_context_client(&admin, out) : admin_context_find(&admin, out);
    for (unsigned i = 0; i < 2; i++) {
        if (row->variables[i][0] != NULL)
            (void)unsetenv(row->variables[i][0]);
    }
    return code;
}

/* Goal: a cluster that is named and is not there is an error, in whatever way it is named; it is
 * never another cluster that answers. Method: every place has a cluster of its own. */
Test(admin_context_find, named_or_nothing)
{
    static const struct search rows[] = {
        { "here", NULL, NULL, NULL, { { NULL } }, ADMIN_DONE, "127.0.0.1:1,127.0.0.1:2" },
        { "empty", NULL, NULL, NULL, { { NULL } }, ADMIN_DONE, "prod:1" },
        { "here", "/there", NULL, NULL, { { NULL } }, ADMIN_DONE, "there:1" },
        { "here", "/nowhere", NULL, NULL, { { NULL } }, ADMIN_NOT_FOUND, NULL },
        { "here", "/empty", NULL, NULL, { { NULL } }, ADMIN_NOT_FOUND, NULL },
        { "here", NULL, NULL, NULL, { { "TIDEMQ_DIR", "/there" } }, ADMIN_DONE, "there:1" },
        { "here", NULL, NULL, NULL, { { "TIDEMQ_DIR", "/nowhere" } }, ADMIN_NOT_FOUND, NULL },
        { "here", NULL, "test", NULL, { { NULL } }, ADMIN_DONE, "test:1" },
        { "here", NULL, "tset", NULL, { { NULL } }, ADMIN_USAGE, NULL },
        { "here", NULL, NULL, NULL, { { "TIDEMQ_CONTEXT", "test" } }, ADMIN_DONE, "test:1" },
        { "here", NULL, NULL, NULL, { { "TIDEMQ_CONTEXT", "tset" } }, ADMIN_USAGE, NULL },
        /* The command line goes before the environment, whatever kind of place it names. */
        { "here", "/there", NULL, NULL, { { "TIDEMQ_CONTEXT", "test" } }, ADMIN_DONE, "there:1" },
        { "here", "/there", NULL, NULL, { { "TIDEMQ_META", "m:1" }, { "TIDEMQ_TLS", "/t" } },
            ADMIN_DONE, "there:1" },
        { "here", NULL, "test", NULL, { { "TIDEMQ_META", "m:1" }, { "TIDEMQ_TLS", "/t" } },
            ADMIN_DONE, "test:1" },
        { "here", NULL, "test", NULL, { { "TIDEMQ_DIR", "/there" } }, ADMIN_DONE, "test:1" },
        { "here", NULL, NULL, NULL, { { "TIDEMQ_META", "m:1" }, { "TIDEMQ_TLS", "/t" } },
            ADMIN_DONE, "m:1" },
    };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        struct admin_context found;

        cr_expect_eq(search(&rows[i], &found, false), rows[i].code, "row %zu", i);
        if (rows[i].found != NULL)
            cr_expect_str_eq(found.meta, rows[i].found, "row %zu: %s", i, found.meta);
    }
}

/* Goal: what cannot be read is not skipped, and a selection that names nothing is said. */
Test(admin_context_find, broken_places)
{
    static const struct search here = { .from = "here" }, empty = { .from = "empty" };
    struct admin_context found;

    put("here/.tidemq/cluster.json", "{\"meta\":");
    cr_expect_neq(search(&here, &found, false), ADMIN_DONE);
    put("here/.tidemq/cluster.json", "{\"meta\":[]}");
    cr_expect_neq(search(&here, &found, false), ADMIN_DONE);
    put("config.toml", "current = \"gone\"\n[contexts.test]\nmeta = \"test:1\"\n");
    cr_expect_eq(search(&empty, &found, false), ADMIN_USAGE);
    put("config.toml", "");
    cr_expect_eq(search(&empty, &found, false), ADMIN_DONE);
    cr_expect_str_eq(found.meta, "");
}

/* Goal: messages never go to the cluster of this directory when --meta names another one. */
Test(admin_context_find, client_is_of_that_cluster)
{
    static const struct search same = { .from = "here", .meta = "localhost:2" },
                               other = { .from = "here", .meta = "other:1" };
    struct admin_context found;

    cr_expect_eq(search(&same, &found, true), ADMIN_DONE);
    cr_expect_str_eq(found.client, ".tidemq/client.json");
    cr_expect_eq(search(&other, &found, true), ADMIN_USAGE);
}
