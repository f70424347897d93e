/* Included with CONFIG_DEF set to the path of a config.def and CONFIG_NAME to the struct's name:
 *     #define CONFIG_NAME storage_config
 *     #define CONFIG_DEF "storage/config.def"
 *     #include "base/config/config_table.h"
 * In a header this gives `struct storage_config`; with CONFIG_IMPLEMENT also
 * `const struct config_table storage_config_table`. */
#include "base/config/config.h"

#define CONFIG_PASTE_(a, b) a##b
#define CONFIG_PASTE(a, b)  CONFIG_PASTE_(a, b)

#ifndef CONFIG_IMPLEMENT
struct CONFIG_NAME {
#define CONFIG_U64(field, name, value, low, high, help)      uint64_t field;
#define CONFIG_DURATION(field, name, value, low, high, help) uint64_t field;
#define CONFIG_BOOL(field, name, value, help)                bool field;
#define CONFIG_TEXT(field, name, value, help)                char field[CONFIG_TEXT_BYTES_MAX];
#include CONFIG_DEF
#undef CONFIG_U64
#undef CONFIG_DURATION
#undef CONFIG_BOOL
#undef CONFIG_TEXT
};
extern const struct config_table CONFIG_PASTE(CONFIG_NAME, _table);
#else
static const struct config_entry CONFIG_PASTE(CONFIG_NAME, _entries)[] = {
#define CONFIG_AT(field) offsetof(struct CONFIG_NAME, field)
#define CONFIG_U64(field, name, value, low, high, help)                                            \
    { name, CONFIG_TYPE_U64, CONFIG_AT(field), value, low, high, NULL, help },
#define CONFIG_DURATION(field, name, value, low, high, help)                                       \
    { name, CONFIG_TYPE_DURATION, CONFIG_AT(field), value, low, high, NULL, help },
#define CONFIG_BOOL(field, name, value, help)                                                      \
    { name, CONFIG_TYPE_BOOL, CONFIG_AT(field), value, 0, 1, NULL, help },
#define CONFIG_TEXT(field, name, value, help)                                                      \
    { name, CONFIG_TYPE_TEXT, CONFIG_AT(field), 0, 0, 0, value, help },
#include CONFIG_DEF
#undef CONFIG_U64
#undef CONFIG_DURATION
#undef CONFIG_BOOL
#undef CONFIG_TEXT
#undef CONFIG_AT
};
const struct config_table CONFIG_PASTE(CONFIG_NAME, _table) = {
    CONFIG_PASTE(CONFIG_NAME, _entries),
    sizeof(CONFIG_PASTE(CONFIG_NAME, _entries)) / sizeof(struct config_entry),
};
#endif
#undef CONFIG_NAME
#undef CONFIG_DEF
#undef CONFIG_IMPLEMENT
#undef CONFIG_PASTE
#undef CONFIG_PASTE_
