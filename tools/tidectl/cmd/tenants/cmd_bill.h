/* What `tidectl bill` shares with `tidectl whatif`. */
#pragma once

#include "tools/admin/billing/admin_bill.h"
#include "tools/tidectl/tool_print.h"

/* Returns an enum admin_code. */
int cmd_bill_prices_read(struct admin *admin, const char *path, struct rate_prices *out);
void cmd_bill_money_cell(struct tool_table *table, const struct json_value *row, const char *key);
