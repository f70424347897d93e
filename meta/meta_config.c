/* The table of meta's knobs: config.def. */
#include "meta/meta_config.h"

#define CONFIG_NAME meta_config
#define CONFIG_DEF  "meta/config.def"
#define CONFIG_IMPLEMENT
#include "base/config/config_table.h"
