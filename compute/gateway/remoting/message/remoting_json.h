/* Reads the members of a request's JSON body as leniently as Apache's brokers do, whose parser is
 * fastjson. A name may differ as remoting_name_matches() allows, and a number or a boolean may be
 * quoted. Clients in other languages than Java depend on both.
 *
 * The functions are otherwise like json_get() and its relatives. Use those for a map, whose keys
 * are data. A name that is not found exactly costs a pass over the object's members. */
#pragma once

#include "net/json.h"

const struct json_value *remoting_json_get(const struct json_value *object, const char *name);
/* Returns "" if there is no such text. */
const char *remoting_json_text(const struct json_value *object, const char *name);
int64_t remoting_json_i64(const struct json_value *object, const char *name, int64_t fallback);
bool remoting_json_bool(const struct json_value *object, const char *name, bool fallback);
