/* Core. Renewal of push deliveries. A client that never says how long it needs gets
 * its messages for a while (`period`, 60 s); gateways tell every period/6 which clients they hear
 * of, and what a living client has with half a period left or less gets another one, up to the
 * delivery's own end. Renewals are records, the client's number and the end are in the DELIVERY: a
 * later owner goes on with them. A client that says goodbye gives back what it has.
 *
 * Clients acknowledge only where they got a message. So the number in a delivery is the client's,
 * XOR that of the address, its place: once no node has that address any more the delivery is
 * renewed for nobody, however alive its client is at other nodes.
 *
 * A delivery whose answer was lost is nobody's: it would be renewed for hours for a client that
 * never got it. So the first renewal waits for the gateway's word that the answer arrived, and
 * comes at once with it: then a later owner knows it too. A gateway that died says nothing, and
 * what it gave at the end comes again after the invisible time. */
#pragma once

#include "compute/shard/core/ops/shard_core.h"

#define CORE_RENEW_TICKS   6u    /* in a period */
#define CORE_RENEW_GONE_MS 1000u /* what a client that said goodbye had is visible after it */

void core_renew_deinit(struct shard_core *core);
/* These live, now; then renews. */
void core_renew_seen(struct shard_core *core, const struct shard_clients *clients);
/* The first of them said goodbye. */
void core_renew_gone(struct shard_core *core, const struct shard_clients *clients);
