/* Goal: settings that cannot be are refused at the start. What the autoscaler does needs nodes
 * around it: cluster-tests/sim/scenarios/tenants/sim_elastic.c. */
#include "meta/elastic/autoscaler.h"

#include <criterion/criterion.h>

#include "base/text.h"
#include "meta/node/metadata_node.h"

Test(autoscaler, impossible_settings)
{
    static struct meta_config config;

    config_defaults(&meta_config_table, &config);
    cr_assert_null(autoscaler_check(&config));
    config.min_compute = 3;
    config.max_compute = 2;
    cr_assert_not_null(strstr(autoscaler_check(&config), "--min-compute"));
    config.max_compute = 3;
    (void)text_copy(config.provisioner, sizeof(config.provisioner), BYTES_LITERAL("process"));
    cr_assert_null(autoscaler_check(&config));
    (void)text_copy(config.provisioner, sizeof(config.provisioner), BYTES_LITERAL("docker"));
    cr_assert_not_null(strstr(autoscaler_check(&config), "--provisioner"));
}
