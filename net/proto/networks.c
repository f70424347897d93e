/* See networks.h. */
#include "net/proto/networks.h"

#include "base/text.h"

/* What is before the first `mark`, which is taken off `rest` with it. */
static struct bytes split(struct bytes *rest, char mark, bool *has_mark)
{
    const uint8_t *at =
        rest->size_bytes == 0 ? NULL : (const uint8_t *)memchr(rest->base, mark, rest->size_bytes);
    struct bytes part =
        bytes_make(rest->base, at == NULL ? rest->size_bytes : (size_t)(at - rest->base));
    size_t used = part.size_bytes + (at != NULL);

    *has_mark = at != NULL;
    *rest = bytes_make(rest->base + used, rest->size_bytes - used);
    return part;
}

static enum status parse_v4(struct bytes text, uint8_t out[4])
{
    for (unsigned i = 0; i < 4; i++) {
        uint64_t value;
        bool has_more;

        TRY(text_parse_u64(split(&text, '.', &has_more), &value));
        if (value > 255 || has_more != (i < 3))
            return STATUS_INVALID;
        out[i] = (uint8_t)value;
    }
    return STATUS_OK;
}

/* Groups with single colons between them; the last may be an IPv4 address. */
static enum status parse_groups(struct bytes text, uint8_t out[16], size_t *out_bytes)
{
    *out_bytes = 0;
    for (bool has_more = text.size_bytes > 0; has_more; *out_bytes += 2) {
        struct bytes group = split(&text, ':', &has_more);
        char digits[4] = { '0', '0', '0', '0' };

        if (!has_more && *out_bytes <= 12 && parse_v4(group, out + *out_bytes) == STATUS_OK) {
            *out_bytes += 4;
            break;
        }
        if (group.size_bytes == 0 || group.size_bytes > 4 || *out_bytes == 16)
            return STATUS_INVALID;
        memcpy(digits + 4 - group.size_bytes, group.base, group.size_bytes);
        TRY(text_parse_hex(bytes_make(digits, 4), out + *out_bytes, 2));
    }
    return STATUS_OK;
}

static enum status parse_address(struct bytes text, uint8_t out[16], bool *is_v4)
{
    uint8_t tail[16];
    size_t gap = 0, head_bytes, tail_bytes;

    memset(out, 0, 16);
    *is_v4 = text.size_bytes == 0 || memchr(text.base, ':', text.size_bytes) == NULL;
    if (*is_v4) {
        out[10] = out[11] = 0xFF;
        return parse_v4(text, out + 12);
    }
    while (gap + 1 < text.size_bytes && (text.base[gap] != ':' || text.base[gap + 1] != ':'))
        gap++;
    if (gap + 1 >= text.size_bytes) {
        TRY(parse_groups(text, out, &head_bytes));
        return head_bytes == 16 ? STATUS_OK : STATUS_INVALID;
    }
    TRY(parse_groups(bytes_make(text.base, gap), out, &head_bytes));
    TRY(parse_groups(
        bytes_make(text.base + gap + 2, text.size_bytes - gap - 2), tail, &tail_bytes));
    if (head_bytes + tail_bytes >= 16)
        return STATUS_INVALID;
    memcpy(out + 16 - tail_bytes, tail, tail_bytes);
    return STATUS_OK;
}

enum status networks_parse(const char *text, struct networks *out)
{
    struct bytes rest = text_trim(bytes_from_text(text));
    struct networks networks = { 0 };

    for (bool has_more = rest.size_bytes > 0 && !bytes_equal_text(rest, "none"); has_more;) {
        struct bytes item = text_trim(split(&rest, ',', &has_more));
        bool has_bits, is_v4;
        uint8_t address[16];

        if (networks.count == NETWORKS_MAX)
            return STATUS_TOO_LARGE;
        TRY(parse_address(split(&item, '/', &has_bits), address, &is_v4));
        uint64_t bits_max = is_v4 ? 32 : 128, bits = bits_max;
        if (has_bits)
            TRY(text_parse_u64(item, &bits));
        if (bits > bits_max)
            return STATUS_INVALID;
        networks.items[networks.count++] =
            networks_around(address, (uint8_t)(128 - bits_max + bits));
    }
    *out = networks;
    return STATUS_OK;
}

bool networks_has(const struct networks *networks, const char *peer)
{
    bool is_v4, is_v6 = peer[0] == '[';
    struct bytes host = bytes_make(peer + is_v6, strcspn(peer + is_v6, is_v6 ? "]%" : ":"));
    uint8_t address[16];

    if (parse_address(host, address, &is_v4) != STATUS_OK)
        return false;
    for (uint32_t i = 0; i < networks->count; i++) {
        if (networks_contains(&networks->items[i], address))
            return true;
    }
    return false;
}

enum status networks_parse_address(struct bytes text, uint8_t out[16])
{
    bool is_v4;

    return parse_address(text, out, &is_v4);
}

struct network networks_around(const uint8_t address[16], uint8_t bit_count)
{
    struct network network = { .bit_count = bit_count };
    unsigned whole = bit_count < 128 ? bit_count / 8u : 16;

    memcpy(network.address, address, whole);
    if (whole < 16)
        network.address[whole] = (uint8_t)(address[whole] & (0xFF00u >> (bit_count % 8u)));
    return network;
}

bool networks_contains(const struct network *network, const uint8_t address[16])
{
    struct network around = networks_around(address, network->bit_count);

    return memcmp(around.address, network->address, sizeof(around.address)) == 0;
}

/* The longest run of at least two zero groups becomes "::" (RFC 5952). */
static void format_v6(const uint8_t address[16], char out[NETWORK_TEXT_BYTES])
{
    size_t gap_at = 8, gap_count = 1, run_count = 0;

    for (size_t i = 0; i < 8; i++) {
        run_count = address[2 * i] == 0 && address[2 * i + 1] == 0 ? run_count + 1 : 0;
        if (run_count > gap_count) {
            gap_count = run_count;
            gap_at = i + 1 - run_count;
        }
    }
    out[0] = 0;
    for (size_t i = 0; i < 8; i += i == gap_at ? gap_count : 1) {
        size_t used = strlen(out);

        if (i == gap_at)
            (void)text_format(out + used, NETWORK_TEXT_BYTES - used, "::");
        else
            (void)text_format(out + used, NETWORK_TEXT_BYTES - used, "%s%x",
                used == 0 || out[used - 1] == ':' ? "" : ":",
                address[2 * i] * 256u + address[2 * i + 1]);
    }
}

void networks_format(const struct network *network, char out[NETWORK_TEXT_BYTES])
{
    static const uint8_t v4_prefix[12] = { [10] = 0xFF, [11] = 0xFF };
    bool is_v4 = network->bit_count >= 96 && memcmp(network->address, v4_prefix, 12) == 0;
    const uint8_t *v4 = network->address + 12;

    if (is_v4)
        (void)text_format(out, NETWORK_TEXT_BYTES, "%u.%u.%u.%u", v4[0], v4[1], v4[2], v4[3]);
    else
        format_v6(network->address, out);
    size_t used = strlen(out);
    if (network->bit_count < 128)
        (void)text_format(
            out + used, NETWORK_TEXT_BYTES - used, "/%u", network->bit_count - (is_v4 ? 96u : 0u));
}
