/* Records of the events and of the audit (net/proto/events.h), as JSON and as a line for people. */
#pragma once

#include "net/json.h"
#include "net/proto/events.h"

#define EVENTS_LINE_BYTES 2048

/* The caller's. `name`: of the operator in a record of the audit; NULL: not known. */
struct json_value *events_text_json(const struct events_record *record, const char *name);
/* Of what events_text_json() made. Names that a caller chose cannot move a terminal's cursor. */
void events_text_line(const struct json_value *record, char out[EVENTS_LINE_BYTES]);
