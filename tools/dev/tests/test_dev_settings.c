/* `dev up --config FILE`: which role gets which line, and what each refusal names. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "tools/admin/admin_file.h"
#include "tools/admin/tests/args_fixture.h"
#include "tools/dev/dev_settings.h"

static const struct admin_flag flags[] = {
    ADMIN_FLAG(TEXT, "config", "FILE", ""),
    { 0 },
};

static struct admin admin;
static struct dev_cluster cluster;

static void settings_free(struct dev_settings *given)
{
    for (unsigned role = 0; role < ARRAY_COUNT(given->texts); role++)
        mem_free(admin.mem, given->texts[role]);
    memset(given, 0, sizeof(*given));
}

static void setup(void)
{
    const struct env_uv_options options = { .log_level = LOG_ERROR };

    cr_assert_eq(env_uv_create(&options, &admin.env), STATUS_OK);
    admin.mem = admin.env->mem;
    (void)snprintf(cluster.dir, sizeof(cluster.dir), "/tmp/tidectl-XXXXXX");
    cr_assert_not_null(mkdtemp(cluster.dir));
}

static void teardown(void)
{
    char command[128];

    (void)snprintf(command, sizeof(command), "rm -r %.64s", cluster.dir);
    cr_assert_eq(system(command), 0);
    env_uv_destroy(admin.env); /* asserts that no memory is left */
}

TestSuite(dev_settings, .init = setup, .fini = teardown);

/* The error goes to *said (512 bytes). */
static int settings_of(const char *text, struct dev_settings *out, char *said)
{
    char path[128];
    char flag[] = "--config";
    char *words[] = { flag, path };
    struct admin_args args;
    char line[ADMIN_LINE_BYTES] = "";

    (void)snprintf(path, sizeof(path), "%.64s/file", cluster.dir);
    cr_assert_eq(admin_file_replace(path, bytes_from_text(text), 0600), STATUS_OK);
    args_from(&args, flags, NULL, 2, (const char *const *)words);
    int code = dev_settings_read(&admin, &args, out);
    if (code != ADMIN_DONE)
        admin_error_format(&admin.error, line);
    (void)snprintf(said, 512, "%.511s", line);
    return code;
}

/* Goal: a line goes to its role, or to each role that has the setting; the role's own one wins. */
Test(dev_settings, each_role_gets_its_lines)
{
    struct dev_settings settings;
    char said[512], path[DEV_PATH_BYTES];

    cr_assert_eq(settings_of("log-level = debug\nCompute.Log_Level = \"warn\" # less\n"
                             "storage.volume-bytes = 32MiB\nrenew = 50ms\n",
                     &settings, said),
        ADMIN_DONE, "%s", said);
    cr_expect_str_eq(settings.texts[META_ROLE_META], "log-level = \"debug\"\n");
    cr_expect_str_eq(settings.texts[META_ROLE_STORAGE],
        "log-level = \"debug\"\nvolume-bytes = \"32MiB\"\nrenew = \"50ms\"\n");
    cr_expect_str_eq(settings.texts[META_ROLE_COMPUTE], "log-level = \"warn\"\nrenew = \"50ms\"\n");
    cr_expect_eq(dev_settings_number(&settings, META_ROLE_STORAGE, "volume-bytes"), MIB(32));
    cr_expect_eq(dev_settings_number(&settings, META_ROLE_META, "node-tps"), 0);
    cr_expect_not(dev_settings_path(&cluster, META_ROLE_STORAGE, path, sizeof(path)));
    cr_assert_eq(dev_settings_write(&admin, &settings, &cluster), ADMIN_DONE);
    cr_expect(dev_settings_path(&cluster, META_ROLE_STORAGE, path, sizeof(path)));
    cr_expect_eq(dev_settings_compare(&admin, &settings, &cluster), ADMIN_DONE);
    settings_free(&settings);

    cr_assert_eq(settings_of("LOG-LEVEL = DEBUG\nRENEW = 50ms\nstorage.volume-bytes = 33554432\n"
                             "compute.log-level = Warn\nmeta.waiting-limit = 8192\n",
                     &settings, said),
        ADMIN_DONE, "%s", said);
    cr_expect_eq(dev_settings_compare(&admin, &settings, &cluster), ADMIN_DONE, "in other words");
    settings_free(&settings);
    cr_assert_eq(settings_of("log-level = debug\n", &settings, said), ADMIN_DONE);
    cr_expect_eq(dev_settings_compare(&admin, &settings, &cluster), ADMIN_CONFLICT, "less");
    settings_free(&settings);
    cr_assert_eq(settings_of("compute.renew = 60ms\n", &settings, said), ADMIN_DONE);
    cr_expect_eq(dev_settings_compare(&admin, &settings, &cluster), ADMIN_CONFLICT, "another");
    settings_free(&settings);
    cr_assert_eq(dev_settings_write(&admin, &settings, &cluster), ADMIN_DONE);
    cr_expect_not(
        dev_settings_path(&cluster, META_ROLE_STORAGE, path, sizeof(path)), "ended with its start");
}

/* If they do not, each compute node opens its VIP port, which Apache's dashboard connects to. */
Test(dev_settings, only_a_list_or_none_chooses_the_further_ports)
{
    static const struct {
        const char *text;
        bool is_chosen;
    } rows[] = {
        { "meta.log-level = warn\n", false },
        { "log-level = warn\n", false },
        { "remoting-ports = auto\n", false },
        { "remoting-ports = none\n", true },
        { "log-level = warn\ncompute.remoting-ports = 19876,18080\nrenew = 50ms\n", true },
    };
    struct dev_settings settings;
    char said[512];

    for (unsigned i = 0; i < ARRAY_COUNT(rows); i++) {
        cr_assert_eq(settings_of(rows[i].text, &settings, said), ADMIN_DONE, "%s", said);
        cr_assert_eq(dev_settings_write(&admin, &settings, &cluster), ADMIN_DONE);
        cr_expect_eq(
            dev_settings_choose_ports(&admin, &cluster), rows[i].is_chosen, "%s", rows[i].text);
        settings_free(&settings);
    }
}

Test(dev_settings, refusals)
{
    static const char *const rows[][2] = {
        { "\nstorage.volum-bytes = 1", "line 2: storage.volum-bytes: there is no such setting; did "
                                       "you mean storage.volume-bytes?" },
        { "storag.volume-bytes = 1", "did you mean storage.volume-bytes?" },
        { "meta.volume-bytes = 1", "line 1: meta.volume-bytes: there is no such setting" },
        { "log-levle = info", "did you mean log-level?" },
        { "zzzzzzzz = 1", "line 1: zzzzzzzz: there is no such setting (" },
        { "storage.volume-bytes = 1KiB", "line 1: volume-bytes: 1KiB is below 32MiB" },
        { "compute.listen = 0.0.0.0:1", "line 1: listen: `dev up` manages this setting" },
        { "insecure = true", "line 1: insecure: `dev up` manages this setting" },
        { "meta.first-region = cn-beijing",
            "first-region: this setting has no effect under `dev up`" },
        { "renew = 20ms\nrenew = 30ms", "line 2: renew: this setting is given twice" },
        { "compute.log-level = loud",
            "line 1: log-level: the value must be debug, info, warn or error" },
        { "log-level", "line 1: expected `name = value`" },
    };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        struct dev_settings settings;
        char said[512];

        cr_expect_eq(settings_of(rows[i][0], &settings, said), ADMIN_USAGE, "%s", rows[i][0]);
        cr_expect_not_null(strstr(said, rows[i][1]), "%s: %s", rows[i][0], said);
        settings_free(&settings);
    }
}
