/* SPDX-License-Identifier: Apache-2.0 */
/* For a file that adds to a large table with many lookups. uthash doubles a table when one bucket has ten
 * items, so a lookup visits two or three items, and each is a cache miss. With this limit it mostly visits
 * one. */
#pragma once

#include <uthash.h>

#undef HASH_BKT_CAPACITY_THRESH
#define HASH_BKT_CAPACITY_THRESH 6U
