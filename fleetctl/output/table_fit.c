/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/output/table_fit.h"

#include <stdint.h>
#include <string.h>
#include <time.h>

#include "base/alloc.h"
#include "base/cleanup.h"

#define GAP         2u
#define WRAPPED_MIN 20u /* The last column is not wrapped to less. */
#define CUT_MIN     4u  /* Another one is not cut to less. */

/* The longest cell of each column. The caller owns the array. */
static size_t *measure(const struct table *t)
{
    size_t *widths = xcalloc(t->column_count, sizeof *widths);

    for (size_t i = 0; i < t->cells.count; i++) {
        const size_t width = text_width(t->cells.items[i]);

        if (width > widths[i % t->column_count])
            widths[i % t->column_count] = width;
    }
    return widths;
}

/* Where the last column begins. */
static size_t indent_of(const struct table *t, const size_t *widths)
{
    size_t indent = 0;

    for (size_t i = 0; i + 1 < t->column_count; i++)
        indent += widths[i] + GAP;
    return indent;
}

static size_t least_width(const struct table *t, const size_t *widths)
{
    const size_t last = widths[t->column_count - 1];

    return indent_of(t, widths) + (last < WRAPPED_MIN ? last : WRAPPED_MIN);
}

size_t table_fit_width(const struct table *t)
{
    _cleanup_(freep) size_t *widths = measure(t);

    return least_width(t, widths);
}

static bool is_time(const char *cell)
{
    struct tm tm;
    const char *end = strptime(cell, "%Y-%m-%d %H:%M:%S", &tm);

    return end != NULL && *end == '\0';
}

/* Which columns have times. These are not cut, because they differ most at their ends. The caller owns the
 * array. */
static bool *find_times(const struct table *t)
{
    bool *has_times = xcalloc(t->column_count, sizeof *has_times);

    for (size_t i = 0; i < t->cells.count; i++)
        has_times[i % t->column_count] = has_times[i % t->column_count] || is_time(t->cells.items[i]);
    return has_times;
}

/* Takes a character from the widest column before the last one. Returns false if none has one to give. */
static bool narrow(const struct table *t, size_t *widths, const bool *has_times)
{
    size_t widest = SIZE_MAX;

    for (size_t i = 0; i + 1 < t->column_count; i++)
        if (!has_times[i] && (widest == SIZE_MAX || widths[i] >= widths[widest]))
            widest = i;
    if (widest == SIZE_MAX || widths[widest] <= CUT_MIN)
        return false;
    widths[widest]--;
    return true;
}

/* The size in bytes of the first 'width' characters. */
static size_t prefix_size(const char *text, size_t width)
{
    size_t size = 0;

    for (size_t count = 0; text[size] != '\0'; size++) {
        count += (text[size] & 0xc0) != 0x80;
        if (count > width)
            break;
    }
    return size;
}

static void add_cut(struct strbuf *b, const char *cell, size_t width)
{
    const size_t whole = text_width(cell);

    if (whole > width)
        strbuf_addf(b, "%.*s…%*s", (int)prefix_size(cell, width - 1), cell, (int)GAP, "");
    else
        strbuf_addf(b, "%s%*s", cell, (int)(width - whole + GAP), "");
}

/* Breaks lines at a space or after a comma where there is one. */
static void add_wrapped(struct strbuf *b, const char *cell, size_t indent, size_t width)
{
    for (size_t most; cell[most = prefix_size(cell, width)] != '\0';) {
        size_t size = most;

        while (size > 0 && cell[size] != ' ' && cell[size - 1] != ',')
            size--;
        if (size == 0)
            size = most;
        strbuf_addf(b, "%.*s\n%*s", (int)size, cell, (int)indent, "");
        cell += size + (cell[size] == ' ');
    }
    strbuf_addf(b, "%s\n", cell);
}

char *table_fit(const struct table *t, size_t width, bool *ret_cut)
{
    _cleanup_(freep) size_t *widths = measure(t);
    _cleanup_(freep) bool *has_times = find_times(t);
    struct strbuf b = {0};
    size_t indent;

    *ret_cut = false;
    while (least_width(t, widths) > width && narrow(t, widths, has_times))
        *ret_cut = true;
    indent = indent_of(t, widths);
    for (size_t i = 0; i < t->cells.count; i++)
        if ((i + 1) % t->column_count != 0)
            add_cut(&b, t->cells.items[i], widths[i % t->column_count]);
        else
            add_wrapped(&b, t->cells.items[i], indent,
                        width > indent + CUT_MIN ? width - indent : WRAPPED_MIN);
    return strbuf_take(&b);
}
