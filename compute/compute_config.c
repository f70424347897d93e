/* The table of config.def's knobs. */
#include "compute/compute_config.h"

#define CONFIG_IMPLEMENT
#define CONFIG_NAME compute_config
#define CONFIG_DEF  "compute/config.def"
#include "base/config/config_table.h"
