/* Programs make topics and groups by the classic protocol, at any compute node, amid the faults
 * (--admin=1). They are the admin users of two more instances, which choose equal names with other
 * settings, and a user who is no admin.
 *
 *   - No answer has the other instance's name, and no topic is found that only the other has (C18).
 *   - What was answered as made is there as it was wished. What was refused is not.
 *   - What is there is in the audit once, under the name of its user. */
#pragma once

#include "cluster-tests/sim/harness/sim_operator.h"

struct sim_admin;

/* NULL: the run has none. */
struct sim_admin *sim_admin_start(struct sim_operator *op);
/* After the heal: judges, deletes the two instances and frees it. NULL, or what is wrong, in
 * op->text. */
const char *sim_admin_end(struct sim_admin *admin);
