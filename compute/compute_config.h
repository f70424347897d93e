/* Declares struct compute_config, which holds the settings in config.def. */
#pragma once

#define CONFIG_NAME compute_config
#define CONFIG_DEF  "compute/config.def"
#include "base/config/config_table.h"
