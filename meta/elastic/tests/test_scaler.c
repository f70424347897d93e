/* Goal: the leader's settings are the published rules unless somebody says otherwise. What the
 * scaler does needs nodes around it: cluster-tests/sim/test_quota.c. */
#include "meta/elastic/scaler.h"

#include <criterion/criterion.h>

#include "meta/elastic/core/elastic.h"
#include "meta/node/metadata_node.h"

Test(scaler, defaults_are_the_published_values)
{
    static const struct capacity_rules published = CAPACITY_RULES_PUBLISHED;
    static struct meta_config config;

    config_defaults(&meta_config_table, &config);
    const struct capacity_rules rules = scaler_rules(&config);
    const struct elastic_times times = { config.scale_out_ms, config.scale_out_per_1000_ms,
        config.window_ms, config.instant_window_ms, config.elastic_speed };
    cr_assert_arr_eq(&rules, &published, sizeof(rules));
    cr_assert_arr_eq(&times, &ELASTIC_TIMES_PUBLISHED, sizeof(times));
}
