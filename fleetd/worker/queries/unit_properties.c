/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/queries/unit_properties.h"

#include <inttypes.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/http/json.h"
#include "fleetd/worker/queries/unit_status.h"
#include "units/file.h"

#define VALUE_MAX 16384u /* Bytes of one value; what is behind them is cut off. */

#define FRAGMENT_TEXT "FragmentText"

/* All ones mean "no limit", or, of what is measured, that it is not. */
static const char *endless_text(const char *name)
{
    static const char *const measured[] = {"Current",    "NSec", "Bytes",    "Packets",
                                           "Operations", "Peak", "Available"};

    for (size_t i = 0; i < ARRAY_SIZE(measured); i++)
        if (str_has_suffix(name, measured[i]))
            return "[not set]";
    return "infinity";
}

/* A basic value as text. */
static int add_basic(sd_bus_message *m, char type, const char *name, struct strbuf *text)
{
    union {
        uint8_t y;
        int b;
        int16_t n;
        uint16_t q;
        int32_t i;
        uint32_t u;
        int64_t x;
        uint64_t t;
        double d;
        const char *s;
    } v = {0};
    int r = sd_bus_message_read_basic(m, type, &v);

    if (r < 0)
        return r;
    switch (type) {
    case 'y': strbuf_addf(text, "%u", v.y); break;
    case 'b': strbuf_add(text, v.b ? "yes" : "no"); break;
    case 'n': strbuf_addf(text, "%d", v.n); break;
    case 'q': strbuf_addf(text, "%u", v.q); break;
    case 'i': strbuf_addf(text, "%" PRIi32, v.i); break;
    case 'u': strbuf_addf(text, "%" PRIu32, v.u); break;
    case 'x': strbuf_addf(text, "%" PRIi64, v.x); break;
    case 't':
        if (v.t == UINT64_MAX)
            strbuf_add(text, endless_text(name));
        else
            strbuf_addf(text, "%" PRIu64, v.t);
        break;
    case 'd': strbuf_addf(text, "%g", v.d); break;
    case 's':
    case 'o':
    case 'g': strbuf_add(text, v.s); break;
    default: break;
    }
    return 0;
}

static int add_bytes(sd_bus_message *m, struct strbuf *text)
{
    const void *bytes;
    size_t size;
    int r = sd_bus_message_read_array(m, 'y', &bytes, &size);

    for (size_t i = 0; r >= 0 && i < size; i++)
        strbuf_addf(text, "%02x", ((const uint8_t *)bytes)[i]);
    return r;
}

/* The value where the message stands: parts of an array with blanks between them, those of a structure in
 * braces. */
static int add_value(sd_bus_message *m, const char *name, struct strbuf *text)
{
    const char *contents;
    char type;
    int r = sd_bus_message_peek_type(m, &type, &contents);
    bool first = true;

    if (r <= 0)
        return r;
    if (contents == NULL)
        return add_basic(m, type, name, text);
    if (type == 'a' && streq(contents, "y"))
        return add_bytes(m, text);
    r = sd_bus_message_enter_container(m, type, contents);
    if (type == 'r' || type == 'e')
        strbuf_add(text, "{ ");
    while (r >= 0 && sd_bus_message_at_end(m, false) == 0) {
        if (!first)
            strbuf_add(text, type == 'r' || type == 'e' ? " ; " : " ");
        first = false;
        r = add_value(m, name, text);
    }
    if (type == 'r' || type == 'e')
        strbuf_add(text, " }");
    return r < 0 ? r : sd_bus_message_exit_container(m);
}

static bool is_wanted(const char *name, char *const *names, size_t name_count)
{
    for (size_t i = 0; i < name_count; i++)
        if (streq(names[i], name))
            return true;
    return name_count == 0;
}

struct wanted {
    char *const *names;
    size_t name_count;
    json_t *properties;
};

/* "" if the unit has no file. A file that not every user of the host may read counts as none. */
static json_t *read_fragment(const char *path)
{
    _cleanup_(fclosep) FILE *file = fopen(path, "re");
    _cleanup_(freep) char *text = xcalloc(UNIT_FILE_SIZE_MAX + 1, 1);
    struct stat st;

    if (file == NULL || fstat(fileno(file), &st) < 0 || (st.st_mode & S_IROTH) == 0 ||
        fread(text, 1, UNIT_FILE_SIZE_MAX, file) == 0)
        return json_string("");
    return http_json_text(text);
}

static int read_one(sd_bus_message *m, const char *name, void *data)
{
    const struct wanted *wanted = data;
    _cleanup_(strbuf_done) struct strbuf text = {0};
    const bool reads_file = streq(name, "FragmentPath") && wanted->name_count > 0 &&
                            is_wanted(FRAGMENT_TEXT, wanted->names, wanted->name_count),
               is_shown = is_wanted(name, wanted->names, wanted->name_count);
    int r;

    if (!is_shown && !reads_file)
        return sd_bus_message_skip(m, "v");
    strbuf_add(&text, "");
    r = add_value(m, name, &text);
    if (r < 0)
        return r;
    if (reads_file)
        json_object_set_new(wanted->properties, FRAGMENT_TEXT, read_fragment(text.text));
    if (!is_shown)
        return 0;
    if (text.size > VALUE_MAX)
        text.text[VALUE_MAX] = '\0';
    json_object_set_new(wanted->properties, name, http_json_text(text.text));
    return 0;
}

int unit_properties_read(sd_bus *bus, const char *unit, char *const *names, size_t name_count, json_t **ret,
                         struct err *err)
{
    struct wanted wanted = {names, name_count, json_object()};
    int r = unit_status_each(bus, unit, read_one, &wanted, err);

    if (r < 0)
        json_decref(wanted.properties);
    else
        *ret = wanted.properties;
    return r;
}
