/* Settings of a program: `--config FILE` first, if it is given, then the command line over it. Read
 * before the loop exists, so outside the env's requests. */
#include <stdio.h>

#include "base/env_uv/env_uv.h"
#include "base/text.h"

#define CONFIG_FILE_BYTES_MAX (64u << 10)
#define CONFIG_ARGUMENTS_MAX  256

static enum status config_say(struct config_error *error, const char *path, const char *what)
{
    (void)text_format(error->text, sizeof(error->text), "--config: %s: %s", path, what);
    return STATUS_INVALID;
}

/* `text` has TEXT_DECODED_BYTES(CONFIG_FILE_BYTES_MAX). */
static enum status config_read(const char *path, char *text, struct config_error *error)
{
    char raw[CONFIG_FILE_BYTES_MAX];
    FILE *file = fopen(path, "re");

    if (file == NULL)
        return config_say(error, path, "it cannot be opened");
    size_t size_bytes = fread(raw, 1, sizeof(raw), file);
    bool is_bad = ferror(file) != 0 || size_bytes == sizeof(raw) ||
                  text_decode(bytes_make(raw, size_bytes), text, &size_bytes) != STATUS_OK;
    (void)fclose(file);
    return is_bad ? config_say(error, path, "it is no text of less than 64 KiB") : STATUS_OK;
}

enum status env_uv_config_parse(const struct config_table *table, void *target, int argc,
    char **argv, struct config_error *error)
{
    char *rest[CONFIG_ARGUMENTS_MAX];
    char text[TEXT_DECODED_BYTES(CONFIG_FILE_BYTES_MAX)];
    const char *path = NULL;
    int count = 0;

    for (int i = 0; i < argc; i++) {
        bool is_pair = i > 0 && strcmp(argv[i], "--config") == 0;

        if (is_pair && i + 1 == argc)
            return config_say(error, "", "a file name has to follow");
        if (is_pair || (i > 0 && strncmp(argv[i], "--config=", 9) == 0)) {
            if (path != NULL)
                return config_say(error, path, "one file is read, not two");
            path = is_pair ? argv[++i] : argv[i] + 9;
            continue;
        }
        if (count == CONFIG_ARGUMENTS_MAX)
            return config_say(error, "", "too many arguments");
        rest[count++] = argv[i];
    }
    if (path != NULL) {
        TRY(config_read(path, text, error));
        TRY(config_parse_text(table, target, text, error));
    }
    return config_parse_args(table, target, count, rest, error);
}
