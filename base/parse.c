/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/parse.h"

#include <errno.h>
#include <string.h>

#define DIGITS "0123456789"

int parse_uint64_prefix(const char **text, uint64_t min, uint64_t max, uint64_t *ret)
{
    const size_t size = *text != NULL ? strspn(*text, DIGITS) : 0;
    uint64_t number = 0;

    if (size == 0)
        return -EINVAL;
    for (size_t i = 0; i < size; i++)
        if (__builtin_mul_overflow(number, 10, &number) ||
            __builtin_add_overflow(number, (*text)[i] - '0', &number))
            return -ERANGE;
    if (number < min || number > max)
        return -ERANGE;
    *text += size;
    *ret = number;
    return 0;
}

int parse_uint64(const char *text, uint64_t min, uint64_t max, uint64_t *ret)
{
    if (text == NULL || text[strspn(text, DIGITS)] != '\0')
        return -EINVAL;
    return parse_uint64_prefix(&text, min, max, ret);
}

int parse_unsigned(const char *text, unsigned min, unsigned max, unsigned *ret)
{
    uint64_t number;
    const int r = parse_uint64(text, min, max, &number);

    if (r >= 0)
        *ret = (unsigned)number;
    return r;
}
