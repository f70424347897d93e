/* Says in words what a command of the audit asked for, such as "type=delay queues=8". Settings have
 * the names and the values of their flags. The stored record is not changed, so this also works for
 * the records of earlier versions. */
#pragma once

#include "net/proto/events.h"

/* Writes nothing if the record's `arguments` (events_text.h) are words already. */
void audit_details_write(const struct events_record *record, char *out, size_t out_bytes);
