/* Goal: keys are made once, a certificate of another CA is left alone, and a line of node.conf is
 * replaced without harm to the others. Method: a temporary directory. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"
#include "net/program/node_files.h"
#include "net/tls_context.h"

static const char *path_of(const struct node_files *files, const char *name)
{
    static char path[2 * ENV_PATH_BYTES_MAX];

    (void)text_format(path, sizeof(path), "%s/%s", files->directory, name);
    return path;
}

Test(node_files, keys_stay_and_so_does_a_public_certificate_of_another_ca)
{
    static const char *const names[] = { "node.key", "public.key", "public.pem", "ca.pem" };
    static struct node_files files = { .directory = "/tmp/tidemq-files-XXXXXX",
        .has_public = true };
    char key[ENROL_PEM_BYTES_MAX], *pems[2];
    struct env *env;
    struct stat found;
    int lock, other;

    cr_assert_not_null(mkdtemp(files.directory));
    cr_assert_eq(env_uv_create(&(struct env_uv_options){ LOG_ERROR }, &env), STATUS_OK);
    cr_assert_eq(env_uv_store_lock(files.directory, &lock), STATUS_OK);
    cr_expect_eq(env_uv_store_lock(files.directory, &other), STATUS_IN_USE);
    env_uv_store_unlock(lock);
    cr_assert_eq(node_files_prepare(&files, env->mem), STATUS_OK);
    memcpy(key, files.key, sizeof(key));
    cr_assert_eq(node_files_prepare(&files, env->mem), STATUS_OK);
    cr_expect(key[0] != 0 && strcmp(key, files.key) == 0 && strcmp(key, files.public_key) != 0);
    cr_expect(stat(path_of(&files, "node.key"), &found) == 0 && (found.st_mode & 077) == 0);
    for (int i = 0; i < 2; i++) {
        struct tls_ca *ca;

        cr_assert_eq(tls_ca_create(env, "a CA", &ca), STATUS_OK);
        cr_assert_eq(tls_ca_export(ca, &pems[i], NULL), STATUS_OK);
        tls_ca_destroy(ca);
        const struct enrol_grant grant = { .ca = bytes_from_text(pems[0]),
            .public_certificate = bytes_from_text(pems[i]) };
        cr_assert_eq(node_files_store(&files, &grant), STATUS_OK);
        cr_assert_eq(node_files_load(&files), STATUS_OK);
        cr_expect_eq(files.public_key[0] != 0, i == 0, "the cluster is asked for ours alone");
    }
    for (size_t i = 0; i < ARRAY_COUNT(names); i++)
        cr_expect_eq(env_uv_store_remove(path_of(&files, names[i])), STATUS_OK);
    cr_expect_eq(rmdir(files.directory), 0, "nothing else was left");
    mem_free(env->mem, pems[0]);
    mem_free(env->mem, pems[1]);
    env_uv_destroy(env);
}

Test(node_files, one_line_is_replaced)
{
    char text[NODE_FILES_CONF_BYTES] = "# mine\nmeta = a:1 # old\nname = x";

    cr_assert(node_files_set(text, "name", BYTES_LITERAL("x")));
    cr_assert(node_files_set(text, "meta", BYTES_LITERAL("b:1,c:1")));
    cr_assert(node_files_set(text, "zone", BYTES_NONE));
    cr_expect_not(node_files_set(text, "zone", BYTES_LITERAL("a\nb")));
    cr_expect_str_eq(text, "# mine\nname = x\nmeta = \"b:1,c:1\"\n");
}
