/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/monitoring/exposition.h"

#include <inttypes.h>
#include <string.h>

#include "base/utf8.h"

void exposition_family(struct strbuf *out, const char *name, const char *type, const char *help)
{
    strbuf_addf(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

/* One byte that is no UTF-8 would make Prometheus drop the whole scrape. */
static void add_value(struct strbuf *out, const char *value)
{
    const char *end = value + strlen(value), *plain = value;

    for (const char *p = value; p < end;) {
        uint32_t rune = (unsigned char)*p;
        const size_t size = rune < 0x80 ? 1 : utf8_rune(p, end, &rune);
        const char *escape = rune == '\\'         ? "\\\\"
                             : rune == '"'        ? "\\\""
                             : rune == '\n'       ? "\\n"
                             : rune == UTF8_ERROR ? "?"
                                                  : NULL;

        if (escape != NULL) {
            strbuf_add_bytes(out, plain, (size_t)(p - plain));
            strbuf_add(out, escape);
            plain = p + size;
        }
        p += size;
    }
    strbuf_add(out, plain);
}

static void add_series(struct strbuf *out, const char *name, const char *const *labels)
{
    strbuf_add(out, name);
    for (size_t i = 0; labels != NULL && labels[i] != NULL; i += 2) {
        strbuf_add(out, i == 0 ? "{" : ",");
        strbuf_add(out, labels[i]);
        strbuf_add(out, "=\"");
        add_value(out, labels[i + 1]);
        strbuf_add(out, labels[i + 2] == NULL ? "\"}" : "\"");
    }
}

void exposition_sample(struct strbuf *out, const char *name, const char *const *labels, uint64_t value)
{
    add_series(out, name, labels);
    if (value < 10) /* Most are, and printf() would take half of the time. */
        strbuf_add_bytes(out, (char[]){' ', (char)('0' + value), '\n'}, 3);
    else
        strbuf_addf(out, " %" PRIu64 "\n", value);
}

void exposition_sample_milli(struct strbuf *out, const char *name, const char *const *labels, uint64_t value)
{
    add_series(out, name, labels);
    strbuf_addf(out, " %" PRIu64 ".%03u\n", value / 1000, (unsigned)(value % 1000));
}
