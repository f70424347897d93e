/* Goal: small disks keep their usual settings, and large ones get larger values within limits. */
#include <criterion/criterion.h>

#include "base/base.h"
#include "storage/core/disk_sizing.h"

#define TIB(count) ((uint64_t)(count) << 40)
#define WEEK_MS    UINT64_C(604800000)

Test(disk_sizing, volumes_double_with_their_number)
{
    cr_expect_eq(disk_sizing_volume_bytes(MIB(64), 1023, TIB(1)), MIB(64));
    cr_expect_eq(disk_sizing_volume_bytes(MIB(64), 2048, TIB(1)), MIB(256));
    cr_expect_eq(disk_sizing_volume_bytes(MIB(64), UINT32_MAX, TIB(1)), MIB(1024));
    cr_expect_eq(disk_sizing_volume_bytes(MIB(64), 9000, MIB(200)), MIB(128));
    cr_expect_eq(disk_sizing_volume_bytes(MIB(64), 9000, 0), MIB(64));
}

Test(disk_sizing, repair_fills_a_disk_in_half_a_day)
{
    cr_expect_eq(disk_sizing_repair_rate(TIB(1)), MIB(64));
    cr_expect_eq(TIB(8) / disk_sizing_repair_rate(TIB(8)), 12 * 3600);
    cr_expect_eq(disk_sizing_repair_rate(UINT64_MAX), MIB(512));
}

Test(disk_sizing, a_scrub_takes_half_of_its_period)
{
    cr_expect_eq(disk_sizing_scrub_rate(TIB(1), WEEK_MS, MIB(64)), MIB(8));
    cr_expect_eq(TIB(8) / disk_sizing_scrub_rate(TIB(8), WEEK_MS, MIB(64)), WEEK_MS / 2000);
    cr_expect_eq(disk_sizing_scrub_rate(TIB(8), 1, MIB(64)), MIB(64));
    cr_expect_eq(disk_sizing_scrub_rate(TIB(8), 0, MIB(64)), MIB(8));
}
