/* Goal: a table is the same however a spreadsheet saves it; what is wrong or could mean two things
 * is refused with its line. Method: two lines of messages in many forms, before the other items. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "meta/billing/price_file.h"

static struct rate_prices prices;
static char why[PRICE_FILE_WHY_BYTES];

static bool read_with(const char *head, char mark, bool is_utf16)
{
    char text[1024], wide[2050] = "\xFF\xFE";
    struct mem mem;

    (void)text_format(text, sizeof(text), "%s", head);
    for (uint64_t item = 1; item < RATE_ITEM_COUNT; item++)
        (void)text_format(text + strlen(text), 64, "%s%c0\r\n", rate_kind(item)->name, mark);
    for (size_t i = 0; text[i] != 0; i++)
        wide[2 + 2 * i] = text[i];
    mem_init(&mem, 0);
    bool is_read = price_file_read(&mem,
        is_utf16 ? bytes_make(wide, 2 + 2 * strlen(text)) : bytes_from_text(text), &prices, why);
    mem_deinit(&mem);
    return is_read;
}

Test(price_file, forms)
{
    static const struct {
        const char *head;
        char mark;
    } forms[] = {
        { "item,price,from,to,currency\nmessages,0.25,0,1000,EUR\nmessages,0.000093,1000,,EUR\n",
            ',' },
        { "sep=;\r\nItem;Price;From;To;Currency;;\r\n;;;\r\nmessages;9,3E-05;1E+03\r\nMessages; "
          "0,250 ;;1000;eur\r\n",
            ';' },
        { "# ours, new\n\"item\",\"price\",\"from\",currency,note\nmessages,\"0,25\",0,EUR,\"a "
          "\"\"b\"\",\nc\"\nmessages,.000093,1000.0\n",
            ',' },
        { "item\tprice\tfrom\tcurrency\nmessages\t0.25\t0\tEUR\nmessages\t0,000093\t1000\n", '\t' },
    };

    for (size_t i = 0; i < 2 * ARRAY_COUNT(forms); i++) {
        cr_assert(read_with(forms[i / 2].head, forms[i / 2].mark, i % 2 == 1), "%zu: %s", i, why);
        cr_assert(prices.tier_count == 9 && prices.head.currency == ('E' | 'U' << 8 | 'R' << 16));
        cr_assert(prices.tiers[0].price == 250000000 && prices.tiers[1].price == 93000 &&
                      prices.tiers[1].from == 1000,
            "%zu", i);
    }
}

Test(price_file, refusals)
{
    static const char *const cases[][2] = {
        { "messages,1,0,10,USD\nmessages,1,11\n", "line 3: messages has no price from 10 to 11" },
        { "messages,1,0,10,USD\nmessages,1,9\n", "line 3: messages has two prices at 9" },
        { "messages,1,5,,USD\n", "line 2: messages has no price from 0 to 5" },
        { "messages,1,0,10,USD\n", "line 2: messages has no price above 10" },
        { "", "messages has no price: " },
        { "messages,1\n", "no line names the currency" },
        { "messages,0,25,0,,USD\n", "line 2: there are more cells than columns" },
        { "messages,\"1,250\"\n", "line 2: the price 1,250 may have decimals or thousands" },
        { "messages,-1\n", "line 2: the price \"-1\" is not a number" },
        { "messages,0.0000000001\n", "line 2: the price 0.0000000001 has more than nine" },
        { "messages,1,0,1.000\n", "line 2: to is \"1.000\"" },
        { "messages,1,0,1.23457E+11\n", "line 2: to is" },
        { "mesages,1\n", "line 2: there is no item \"mesages\"" },
        { "messages,\"1\n", "line 2: a quote is not closed" },
        { "messages,1,0,5,USD\nmessages,1,5,,EUR\n", "line 3: a table has one currency" },
    };
    char head[256];

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        (void)text_format(head, sizeof(head), "item,price,from,to,currency\n%s", cases[i][0]);
        cr_expect_not(read_with(head, ',', false), "%s", cases[i][0]);
        cr_expect_eq(strstr(why, cases[i][1]), why, "%s", why);
    }
    cr_assert_not(read_with("item,price,per\nmessages,1,1000 request\n", ',', false));
    cr_assert_str_eq(why, "line 2: a price of messages is always per 1000000 request");
    cr_assert_not(read_with("", ',', false));
    cr_assert_not_null(strstr(why, "line 1: the first line has to name the columns"));
}
