/* Estimates the remaining time from the average rate so far; see admin_progress.h. */
#include "tools/admin/admin_progress.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"

#define NS_PER_S          UINT64_C(1000000000)
#define TERMINAL_FIRST_NS NS_PER_S
#define TERMINAL_EVERY_NS (NS_PER_S / 5)
#define PLAIN_EVERY_NS    (10 * NS_PER_S)
#define LEFT_S_MAX        (999.0 * 3600) /* a longer estimate says nothing */
#define PART_BYTES        48

static void size_format(double bytes, char *out)
{
    static const char *const units[] = { "B", "KiB", "MiB", "GiB", "TiB", "PiB" };
    unsigned index = 0;

    for (; bytes >= 1024 && index + 1 < ARRAY_COUNT(units); index++)
        bytes /= 1024;
    (void)text_format(out, PART_BYTES, "%.*f %s", index == 0 ? 0 : 1, bytes, units[index]);
}

static void amount_format(const struct admin_progress *progress, uint64_t amount, char *out)
{
    if (progress->unit == ADMIN_PROGRESS_BYTES)
        size_format((double)amount, out);
    else
        (void)text_format(out, PART_BYTES, "%" PRIu64, amount);
}

static void rate_format(const struct admin_progress *progress, double per_s, char *out)
{
    char size[PART_BYTES];

    size_format(per_s, size);
    if (progress->unit == ADMIN_PROGRESS_BYTES)
        (void)text_format(out, PART_BYTES, ", %s/s", size);
    else
        (void)text_format(out, PART_BYTES, ", %.*f/s", per_s < 10 ? 1 : 0, per_s);
}

static void left_format(double left_s, char *out)
{
    if (left_s > LEFT_S_MAX)
        return;
    unsigned seconds = (unsigned)(left_s + 0.999);
    if (seconds < 60)
        (void)text_format(out, PART_BYTES, ", %us left", seconds);
    else if (seconds < 3600)
        (void)text_format(out, PART_BYTES, ", %um%02us left", seconds / 60, seconds % 60);
    else
        (void)text_format(out, PART_BYTES, ", %uh%02um left", seconds / 3600, seconds / 60 % 60);
}

void admin_progress_format(const struct admin_progress *progress, uint64_t now_ns, uint64_t done,
    uint64_t total, char *out)
{
    char amount[PART_BYTES], all[PART_BYTES] = "", share[PART_BYTES] = "";
    char rate[PART_BYTES] = "", left[PART_BYTES] = "";

    amount_format(progress, done, amount);
    if (total > 0) {
        total = u64_max(total, done);
        amount_format(progress, total, all);
        (void)text_format(
            share, sizeof(share), " (%u%%)", (unsigned)(100.0 * (double)done / (double)total));
    }
    if (done > progress->first_done && now_ns > progress->first_ns) {
        double per_s = (double)(done - progress->first_done) * (double)NS_PER_S /
                       (double)(now_ns - progress->first_ns);

        rate_format(progress, per_s, rate);
        if (total > done)
            left_format((double)(total - done) / per_s, left);
    }
    bool has_unit = progress->unit != ADMIN_PROGRESS_BYTES;
    (void)text_format(out, ADMIN_PROGRESS_LINE_BYTES, "%s: %s%s%s%s%s%s%s%s", progress->what,
        amount, total > 0 ? " of " : "", all, has_unit ? " " : "", has_unit ? progress->unit : "",
        share, rate, left);
}

void admin_progress_start(
    struct admin_progress *progress, struct admin *admin, const char *what, const char *unit)
{
    bool is_terminal = admin->host.on_progress != NULL;

    *progress = (struct admin_progress){
        .admin = admin,
        .what = what,
        .unit = unit,
        .is_terminal = is_terminal,
        .next_ns = env_now_ns(admin->env) + (is_terminal ? TERMINAL_FIRST_NS : PLAIN_EVERY_NS),
    };
}

void admin_progress_update(struct admin_progress *progress, uint64_t done, uint64_t total)
{
    uint64_t now_ns = env_now_ns(progress->admin->env);
    char line[ADMIN_PROGRESS_LINE_BYTES];

    if (!progress->has_first || done < progress->first_done) {
        progress->has_first = true;
        progress->first_ns = now_ns;
        progress->first_done = done;
    }
    if (now_ns < progress->next_ns)
        return;
    progress->next_ns = now_ns + (progress->is_terminal ? TERMINAL_EVERY_NS : PLAIN_EVERY_NS);
    admin_progress_format(progress, now_ns, done, total, line);
    if (progress->is_terminal)
        progress->admin->host.on_progress(line);
    else
        admin_note(progress->admin, "%s", line);
}

void admin_progress_end(struct admin_progress *progress)
{
    if (progress->is_terminal)
        progress->admin->host.on_progress(NULL);
}
