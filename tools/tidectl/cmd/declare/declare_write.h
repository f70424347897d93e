/* Writes an instance as the file that declare_file.h reads. The file has no secrets. */
#pragma once

#include <stdio.h>

#include "tools/admin/admin_meta.h"

/* The topics, groups and rules of meta->instance, sorted by name. The caller releases the value. */
struct json_value *declare_write_json(const struct admin_meta *meta);
/* Writes such a value as YAML. */
void declare_write_yaml(const struct json_value *document, FILE *out);
