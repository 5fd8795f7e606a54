/* SPDX-License-Identifier: Apache-2.0 */
/* A machine's word binds only that machine. So each field that a machine without a vote can send has a row in
 * the list of promises, which says what the field can do and who reads it at what cost, and names its test.
 */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "tests/unit/support/machine-fields.h"

#define PAGE    "tests/promises.md"
#define HEADING "### The fields of a machine's messages"

static void check_cells(const char *line)
{
    unsigned bars = 0;

    for (const char *c = line; *c != '\0'; c++)
        bars += *c == '|';
    if (bars != 5 || strstr(line, "| |") != NULL)
        fail_msg("This row in " PAGE
                 " needs four cells: fields, effect, readers with their cost, and test: %.60s",
                 line);
}

/* Reads the first cell of a row: "| `Hello`: version, level; `Welcome`: version |". */
static void read_row(const char *line, struct strlist *ret)
{
    _cleanup_(freep) char *cell = xstrndup(line + 1, strcspn(line + 1, "|"));
    const char *message = NULL;
    char *rest = cell, *word;

    check_cells(line);
    while ((word = strsep(&rest, " ,;:")) != NULL)
        if (word[0] == '`')
            message = strsep(&(char *){word + 1}, "`");
        else if (word[0] != '\0' && message != NULL)
            strlist_take(ret, xasprintf("%s.%s", message, word));
}

static void read_page(struct strlist *ret)
{
    FILE *file = fopen(SOURCE_DIR "/" PAGE, "re");
    _cleanup_(freep) char *line = NULL;
    bool is_inside = false;
    size_t size = 0;

    assert_non_null(file);
    while (getline(&line, &size, file) > 0)
        if (line[0] == '#')
            is_inside = streq(line, HEADING "\n");
        else if (is_inside && line[0] == '|')
            read_row(line, ret);
    fclose(file);
}

static void list_fields(struct strlist *ret)
{
    for (unsigned i = 0; i < fleet__purpose__descriptor.n_values; i++) {
        const ProtobufCEnumValue *purpose = &fleet__purpose__descriptor.values[i];

        if (!machine_fields_add_purpose((Fleet__Purpose)purpose->value, ret))
            fail_msg(
                "%s is new: list the messages that a machine without a vote can send on such a connection "
                "in tests/unit/support/machine-fields.c",
                purpose->name);
    }
}

/* The items of 'all' that are not in 'known'. The caller owns the text. */
static char *list_missing(const struct strlist *all, const struct strlist *known)
{
    _cleanup_(strlist_done) struct strlist missing = {0};

    for (size_t i = 0; i < all->count; i++)
        if (!strlist_has(known, all->items[i]))
            strlist_add(&missing, all->items[i]);
    return strlist_join(&missing, ", ");
}

static void test_each_field_has_a_row(void **state)
{
    _cleanup_(strlist_done) struct strlist fields = {0}, described = {0};
    _cleanup_(freep) char *missing = NULL, *outdated = NULL;

    list_fields(&fields);
    read_page(&described);
    missing = list_missing(&fields, &described);
    outdated = list_missing(&described, &fields);
    if (missing[0] != '\0')
        fail_msg(
            "Add these fields to the table under \"" HEADING "\" in " PAGE ": %s\n"
            "Find out what a false value does to other machines. Then name each field in a row that is true "
            "of it, or add one:\n"
            "| `Message`: field, field | what a false value can and cannot do | who reads it, and at what "
            "cost | `tests/FILE:FUNCTION` |",
            missing);
    if (outdated[0] != '\0')
        fail_msg("Remove these fields from the table under \"" HEADING "\" in " PAGE
                 ", because no machine sends them: %s",
                 outdated);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_field_has_a_row),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
