/* SPDX-License-Identifier: Apache-2.0 */
/* The names that somebody has looked up, with what fleetd said about each. Pure. fleetd reports changes of
 * these names only, so names that nobody looks up any more are forgotten. A client that asks for made-up
 * names can neither fill the memory nor keep fleetd busy. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/str.h"
#include "dns/record.h"

#define KNOWN_NAMES_MAX          10000u
#define KNOWN_NAMES_NEW_BURST    1000u /* New names at once, and in a second when it goes on. */
#define KNOWN_NAMES_NEW_PER_S    200u
#define KNOWN_NAMES_KEEP_MS      (10 * 60 * 1000u) /* After the last look-up. */
#define KNOWN_NAMES_KEEP_MISSING 10000u            /* The same, in ms, for a name that does not exist. */

struct known_names;

struct known_names *known_names_new(const char *machine_id);
void known_names_free(struct known_names *names);

/* The record of a name in lower case. NULL: fleetd has not said anything about it yet. Then 'added' gets the
 * name if it is new. -ENOSPC: there are too many new names. */
int known_names_look_up(struct known_names *names, const char *name, uint64_t now, const struct record **ret,
                        struct strlist *added);

/* The time since the first look-up of a name; 0 for an unknown name. */
uint64_t known_names_age_ms(const struct known_names *names, const char *name, uint64_t now);

/* Keeps what fleetd said. Records of names that nobody has looked up are ignored. */
void known_names_told(struct known_names *names, const Fleet__ServiceRecord *told);

/* 'ret' gets all names. */
void known_names_list(const struct known_names *names, struct strlist *ret);

/* Forgets names that nobody has looked up for a while. 'removed' gets them. */
void known_names_forget(struct known_names *names, uint64_t now, struct strlist *removed);
