/* The settings of a metadata node, as `struct meta_config`. config.def lists them. */
#pragma once

#define CONFIG_NAME meta_config
#define CONFIG_DEF  "meta/config.def"
#include "base/config/config_table.h"
