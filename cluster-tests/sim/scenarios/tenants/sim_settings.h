/* The settings of Apache's broker, amid the faults (--settings=1). While the clients run, the
 * operator pauses a group, drains the later queues of the first topic, and sets the delay levels
 * and a higher pull limit. The group is resumed after the heal.
 *
 *   - The paused group gets no message that was sent after the pause. The usual checks then require
 *     that it gets all of them after the resume.
 *   - No later gRPC send is stored in a drained queue. Classic producers keep their stale routes.
 *   - No classic retry comes much earlier than the instance's own first level says. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"

#define SIM_SETTINGS_PULL_TEXT      "200" /* messages that a classic consumer asks for */
#define SIM_SETTINGS_RETRY_FLOOR_MS 2500u /* between the default first level and the own one */

struct sim_settings {
    struct sim_operator *op; /* NULL: the run does not have the option */
    struct meta_row group;
    uint32_t write_queue_count;
    uint64_t since_us; /* every node has had the settings from then on, by the history's clock */
    char group_name[16], text[META_TEXT_BYTES_MAX + 64];
};

/* These functions return NULL, or what is wrong. They do nothing without the option.
 * `group` is the name of a classic group, or NULL for the first gRPC group. */
const char *sim_settings_begin(struct sim_settings *settings, struct sim_operator *op,
    const struct sim_clients *clients, const char *group);
/* Checks what the paused gRPC group has received, and resumes the group. */
const char *sim_settings_resume(struct sim_settings *settings, struct sim_clients *clients);
/* Precondition: the history has the replicas' messages. */
const char *sim_settings_judge(struct sim_settings *settings, struct sim_clients *clients);
