/* SPDX-License-Identifier: Apache-2.0 */
/* The facts about a running service that "fleetctl exec" needs, from systemd and from /proc. */
#pragma once

#include <linux/filter.h>
#include <sys/types.h>

#include "base/err.h"
#include "base/str.h"
#include "programs/stream/user.h"

#define EXEC_NO_ID ((uid_t)-1)

struct exec_unit {
    pid_t pid; /* The main process. */
    int proc;  /* Its directory in /proc, which never names a later process. Stays open. */
    uid_t uid; /* User= and Group=, or EXEC_NO_ID. */
    gid_t gid;
    struct exec_user *user; /* Of a service: another user that the client has asked for; NULL: none. */
    int secure_bits;
    char *label; /* Its AppArmor profile or SELinux context; NULL: it has the same as this process. */
    struct strlist podman;      /* The program and its global options. */
    char *container;            /* NULL: the service is not root's "podman run". */
    struct strlist environment; /* For putenv(), in this order. */
    /* Set by enter_prepare(). */
    char *status;               /* The main process's file of that name. */
    struct sock_fprog *filters; /* Its seccomp filters, the oldest first. */
    size_t filter_count, filter_capacity;
    bool has_hidden_filters;
    int label_fd; /* Set by enter_unit(): the child's own label, in the host's /proc. */
};

/* 'user' is USER[:GROUP], or "". 'unit' is all zero before. Call exec_unit_done() in any case. */
int exec_unit_read(const char *name, const char *user, struct exec_unit *unit, struct err *err);
void exec_unit_done(struct exec_unit *unit);

/* Reads a file whose words end with NULs, from a process's directory in /proc. */
void exec_read_words(int proc, const char *name, struct strlist *words);
