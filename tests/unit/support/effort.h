/* SPDX-License-Identifier: Apache-2.0 */
/* How many of its cases a test takes. An ordinary build takes each one. A program that runs many times
 * slower, because it was built with sanitizers or because an emulator runs it (then tools/check sets
 * FLEET_TEST_EMULATED), takes a part of them. What the test asserts of a case is the same everywhere. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdlib.h>

#if defined __SANITIZE_ADDRESS__
#define EFFORT_SANITIZED 1
#elif defined __has_feature
#if __has_feature(address_sanitizer)
#define EFFORT_SANITIZED 1
#endif
#endif
#ifndef EFFORT_SANITIZED
#define EFFORT_SANITIZED 0
#endif

static inline bool effort_is_emulated(void)
{
    return getenv("FLEET_TEST_EMULATED") != NULL;
}

/* The test takes every n-th case. These are primes, so an enumeration by digits still meets each digit at
 * each place. */
static inline size_t effort_stride(void)
{
    if (effort_is_emulated())
        return 61;
    return EFFORT_SANITIZED ? 11 : 1;
}

/* For cases that have no numbers: whether the test takes the next one. */
static inline bool effort_takes_next(void)
{
    static size_t number;

    return number++ % effort_stride() == 0;
}

/* For what is asserted of a size and of a multiple of it: one that is large enough. */
static inline size_t effort_size(size_t size)
{
    return effort_stride() > 1 ? (size + 4) / 5 : size;
}

/* So many of 'count' seeds are that part; at least one. */
static inline size_t effort_part(size_t count)
{
    return (count + effort_stride() - 1) / effort_stride();
}
