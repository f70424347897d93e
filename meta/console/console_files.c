/* The page's files and its chart library, packed into the program. The build lists every file
 * below tools/console as CONSOLE_FILES: a number, the path in the URL and the path on the disk. */
#include "meta/console/console_private.h"

#include "console_files.inc"

#define PACK(number, at, file)                                                                     \
    __asm__(".pushsection .rodata\n"                                                               \
            "console_files_" #number ": .incbin \"" file "\"\n"                                    \
            "console_files_" #number "_end:\n"                                                     \
            ".popsection");                                                                        \
    __attribute__((visibility("hidden"))) extern const uint8_t console_files_##number[],           \
        console_files_##number##_end[];
CONSOLE_FILES(PACK)

static const char *type_of(const char *path)
{
    static const struct {
        char extension[8], type[32];
    } types[] = {
        { ".html", "text/html; charset=utf-8" },
        { ".css", "text/css; charset=utf-8" },
        { ".js", "text/javascript; charset=utf-8" },
        { ".mjs", "text/javascript; charset=utf-8" },
        { ".json", "application/json" },
        { ".svg", "image/svg+xml" },
        { ".png", "image/png" },
    };
    const char *extension = strrchr(path, '.');

    for (size_t i = 0; extension != NULL && i < ARRAY_COUNT(types); i++) {
        if (strcmp(extension, types[i].extension) == 0)
            return types[i].type;
    }
    return "text/plain; charset=utf-8";
}

bool console_files_find(const char *path, const char **type, struct bytes *body)
{
#define ROW(number, at, file) { at, console_files_##number, console_files_##number##_end },
    static const struct {
        const char *path;
        const uint8_t *base, *end;
    } files[] = { CONSOLE_FILES(ROW) };

    if (strcmp(path, "/") == 0)
        path = "/index.html";
    else if (strcmp(path, "/api/v1/openapi.json") == 0)
        path = "/openapi.json";
    for (size_t i = 0; i < ARRAY_COUNT(files); i++) {
        if (strcmp(path, files[i].path) == 0) {
            *type = type_of(path);
            *body = bytes_make(files[i].base, (uintptr_t)files[i].end - (uintptr_t)files[i].base);
            return true;
        }
    }
    return false;
}
