/* Joining amid the faults (option `joins`). The operator hands the CA to the cluster and makes
 * tokens; more newcomers than a token has uses contend for it. They give up at any moment and begin
 * again with the same key, so answers are lost. Some tokens are revoked meanwhile; some newcomers
 * have a token of another CA, or show the old certificate of somebody else.
 *
 * Judged by what the newcomers hold in the end, and by nothing inside the cluster:
 *  - a token lets in no more keys than it has uses, and no fewer while some wait
 *  - a key keeps its name, and no two keys or nodes have one name or one id
 *  - nobody gets in who asked first after a revocation was answered, or who has no right to */
#pragma once

#include "cluster-tests/sim/harness/sim_operator.h"

struct sim_join;

/* NULL without the option; the others take that. */
struct sim_join *sim_join_start(struct sim_operator *op);
/* After the heal: lets all finish, judges, and frees. NULL, or what is wrong, in op->text. */
const char *sim_join_end(struct sim_join *join);
