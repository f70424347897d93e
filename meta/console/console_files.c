/* The page's files (tools/console) and its chart library, packed into the program by the build,
 * which names PAGE_DIR and CHART_JS. */
#include "meta/console/console_private.h"

#define FILES(X)                                                                                   \
    X(index, "/", "text/html; charset=utf-8", PAGE_DIR "/index.html")                              \
    X(style, "/console.css", "text/css; charset=utf-8", PAGE_DIR "/console.css")                   \
    X(script, "/console.js", "text/javascript; charset=utf-8", PAGE_DIR "/console.js")             \
    X(charts, "/charts.js", "text/javascript; charset=utf-8", PAGE_DIR "/charts.js")               \
    X(library, "/chart.min.js", "text/javascript; charset=utf-8", CHART_JS)                        \
    X(icon, "/icon.svg", "image/svg+xml", PAGE_DIR "/icon.svg")                                    \
    X(openapi, "/api/v1/openapi.json", "application/json", PAGE_DIR "/openapi.json")

#define PACK(name, at, kind, file)                                                                 \
    __asm__(".pushsection .rodata\n"                                                               \
            "console_files_" #name ": .incbin \"" file "\"\n"                                      \
            "console_files_" #name "_end:\n"                                                       \
            ".popsection");                                                                        \
    __attribute__((visibility("hidden"))) extern const uint8_t console_files_##name[],             \
        console_files_##name##_end[];
FILES(PACK)

bool console_files_find(const char *path, const char **type, struct bytes *body)
{
#define ROW(name, at, kind, file) { at, kind, console_files_##name, console_files_##name##_end },
    const struct {
        const char *path, *type;
        const uint8_t *base, *end;
    } files[] = { FILES(ROW) };

    for (size_t i = 0; i < ARRAY_COUNT(files); i++) {
        if (strcmp(path, files[i].path) == 0) {
            *type = files[i].type;
            *body = bytes_make(files[i].base, (uintptr_t)files[i].end - (uintptr_t)files[i].base);
            return true;
        }
    }
    return false;
}
