/* The table of config.def. */
#include "storage/storage_node.h"

#define CONFIG_NAME storage_config
#define CONFIG_DEF  "storage/config.def"
#define CONFIG_IMPLEMENT
#include "base/config/config_table.h"
