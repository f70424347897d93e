/* The table of meta's knobs: config.def. */
#include "meta/metadata_node.h"

#define CONFIG_NAME meta_config
#define CONFIG_DEF  "meta/config.def"
#define CONFIG_IMPLEMENT
#include "base/config_table.h"
