/* SPDX-License-Identifier: Apache-2.0 */
/* An inventory is a home's record of one directory or volume, for one mirror (docs/design/mirrors.md): a
 * listing of what is surely on the disk, and the generation of the last round. The directory
 * STATE_INVENTORIES/KEY has a file for each mirror's id, and the heartbeat of the watcher (watcher.h). Its
 * lock guards all of them. */
#pragma once

#include "transfer/site.h"
#include "transfer/trees/listing.h"

#define INVENTORY_HEARTBEAT "heartbeat" /* The watcher locks it, and sets its mtime. */
#define INVENTORY_BACKLOG   "inventory" /* A reader, as in path_list.h. */

enum watch_state {
    WATCH_NONE,
    WATCH_RUNNING,
    WATCH_ENDING,  /* The last unit has just stopped. */
    WATCH_CRASHED, /* An earlier boot has ended while units ran. */
};

struct inventories {
    int directory; /* It is locked. Negative: there is none. */
    enum watch_state watch;
    int64_t heartbeat_ns;
    struct strlist ids;
};

/* The file has this, and then the listing. */
struct inventory_header {
    uint32_t format;
    uint8_t is_sealed;   /* No unit has run since the listing. */
    uint8_t is_older;    /* The data has shown a loss. Later runs do not extend 'uptime'. */
    uint8_t is_behind;   /* The inventory itself has gone back. */
    uint8_t is_doubtful; /* The data was empty before the first listing, and no unit is known to have run. */
    uint64_t generation;
    int64_t identity; /* Of the top directory. */
    struct uptime uptime;
    char place[1024]; /* The name of a state directory, or the path of a volume's data. */
};

struct inventory {
    const struct inventories *all;
    char id[24];
    int file;                       /* Negative: there is no inventory yet. */
    int data;                       /* Or a negative errno. */
    struct inventory_header header; /* Callers may change it before they save it. */
    struct listing now;
    int64_t now_ns; /* When 'now' was begun. */
};

struct inventory_shadow {
    int copy;
    const char *roster_path;
    int64_t begin_ns; /* A file time from before its update. */
};

/* Waits for the lock. The second one takes over a directory that is locked. */
struct inventories inventories_lock(const char *key, bool creates);
struct inventories inventories_of(int directory);
void inventories_done(struct inventories *all);

/* Also opens the data: at 'site', or at the recorded place if that is NULL. */
struct inventory inventory_open(const struct inventories *all, uint64_t id, const struct site *site);
void inventory_done(struct inventory *inventory);

/* Returns 1 if the data has gone back or vanished while no unit ran, and records that. */
int inventory_judge(struct inventory *inventory, struct err *err);
/* Makes the present data the inventory's. It syncs the data's file system. */
int inventory_take(struct inventory *inventory, struct err *err);
/* The same without a walk of the data, if a watcher runs: it lists the shadow, by its backlog if possible. */
int inventory_take_shadow(struct inventory *inventory, const struct inventory_shadow *shadow,
                          struct err *err);
/* Writes only the header. That needs no space if the inventory exists. */
int inventory_save(struct inventory *inventory, struct err *err);

/* Sets the file's times to the present, and returns that. */
int64_t inventory_touch(int fd);
