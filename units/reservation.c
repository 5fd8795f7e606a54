/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/reservation.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "units/requirements.h"
#include "units/text.h"

/* ---- amounts, as systemd reads them ---- */

/* Reads "1.5" as 1500, and moves *p past it. */
static bool read_thousandths(const char **p, uint64_t *ret)
{
    const char *start = *p;
    uint64_t n = 0, scale = 100;

    for (; **p >= '0' && **p <= '9'; ++*p) {
        n = 10 * n + (uint64_t)(**p - '0');
        if (n > UINT64_MAX / 10000)
            return false;
    }
    if (*p == start)
        return false;
    n *= 1000;
    if (**p == '.')
        for (++*p; **p >= '0' && **p <= '9'; ++*p, scale /= 10)
            n += scale * (uint64_t)(**p - '0');
    *ret = n;
    return true;
}

/* The number of bytes for which a suffix stands; 0: there is no such suffix. */
static uint64_t suffix_size(const char *suffix)
{
    static const char letters[] = "KMGTPE";
    const char *letter = suffix[0] != '\0' ? strchr(letters, suffix[0]) : NULL;

    if (suffix[0] == '\0' || streq(suffix, "B"))
        return 1;
    return letter != NULL && suffix[1] == '\0' ? (uint64_t)1024 << 10 * (letter - letters) : 0;
}

/* Reads "512M", "1.5G" or "10%". "infinity" is an amount of 0. */
static bool read_amount(const char *text, struct memory_amount *ret)
{
    uint64_t n, size, whole;

    *ret = (struct memory_amount){0};
    if (streq(text, "infinity"))
        return true;
    if (!read_thousandths(&text, &n))
        return false;
    text += strspn(text, " \t");
    if (streq(text, "%")) {
        ret->permyriad = (unsigned)(n / 10);
        return n <= 100 * 1000;
    }
    size = suffix_size(text);
    if (size == 0 || __builtin_mul_overflow(n / 1000, size, &whole))
        return false;
    n %= 1000;
    return !__builtin_add_overflow(whole, size / 1000 * n + size % 1000 * n / 1000, &ret->bytes);
}

static bool is_none(const struct memory_amount *amount)
{
    return amount->bytes == 0 && amount->permyriad == 0;
}

/* ---- the options ---- */

bool reservation_parse_size(const char *text, uint64_t *ret)
{
    struct memory_amount amount;

    if (text[0] < '0' || text[0] > '9' || !read_amount(text, &amount) || amount.permyriad > 0)
        return false;
    *ret = amount.bytes;
    return true;
}

const char *reservation_parse_memory(struct requirements *r, const char *value)
{
    r->reservation.memory_option = "ReserveMemory";
    if (!read_amount(value, &r->reservation.memory[0]))
        return "expected a size such as 512M, or a percentage of the machine's memory such as 10%";
    return NULL;
}

const char *reservation_parse_cpu(struct requirements *r, const char *value)
{
    uint64_t n;

    if (!read_thousandths(&value, &n) || !streq(value, "%") || n / 1000 > RESERVE_CPU_MAX)
        return "expected a percentage of one CPU, such as 50% or 200%";
    r->reservation.cpu = (unsigned)((n + 999) / 1000);
    return NULL;
}

static const char *const limits[] = {"MemoryMin", "MemoryLow", "MemoryHigh", "MemoryMax", "MemoryLimit"};

bool reservation_is_limit(const char *name)
{
    return STR_INDEX(limits, name) >= 0;
}

bool reservation_limit_is_valid(const char *value)
{
    struct memory_amount amount;

    return value[0] == '\0' || read_amount(value, &amount);
}

/* Reads the last value of one of systemd's options. An empty or invalid one means that there is none: systemd
 * reports what is invalid. */
static struct memory_amount read_limit(const struct unit_file *file, const char *name)
{
    static const char *const sections[] = {"Service", "Socket", "Mount", "Swap", "Slice"};
    struct memory_amount amount = {0};

    UNIT_OPTION_FOREACH (option, file, NULL, name)
        if (STR_INDEX(sections, option->section) >= 0 && !read_amount(option->value, &amount))
            amount = (struct memory_amount){0};
    return amount;
}

void reservation_read_limits(struct reservation *r, const struct unit_file *file)
{
    for (size_t i = 0; i < ARRAY_SIZE(limits) && r->memory_option == NULL; i++) {
        r->memory[0] = read_limit(file, limits[i]);
        if (is_none(&r->memory[0]))
            continue;
        r->memory_option = limits[i];
        if (i == 0)
            r->memory[1] = read_limit(file, limits[1]);
    }
}

static uint64_t amount_bytes(const struct memory_amount *amount, uint64_t installed)
{
    return amount->permyriad > 0
               ? installed / 10000 * amount->permyriad + installed % 10000 * amount->permyriad / 10000
               : amount->bytes;
}

uint64_t reservation_memory(const struct reservation *r, uint64_t installed)
{
    const uint64_t a = amount_bytes(&r->memory[0], installed), b = amount_bytes(&r->memory[1], installed);

    return a > b ? a : b;
}
