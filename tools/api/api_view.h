/* What a tenant gets of an answer. An operation's result is written for operators, and may name
 * nodes, operators, and topics or groups that the user's rules hide. So a user's answer is built
 * from lists of allowed fields, and a new field reaches no user until it is listed. */
#pragma once

#include "tools/api/api_call.h"

/* Returns a copy of `value` with only the listed fields and the visible rows. `schema` is a name
 * such as "Topic", for one object or an array of them. An unknown schema has no fields. */
struct json_value *api_view_of(
    const struct api_call *call, const char *schema, const struct json_value *value);
/* Replaces the answer with its view, unless there is none or the caller is an operator. */
void api_view_apply(struct api_call *call, const char *schema);
