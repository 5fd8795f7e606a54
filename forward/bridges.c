/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "forward/bridges.h"

#include <fcntl.h>

#include "base/cleanup.h"
#include "base/file.h"
#include "protocol/private_ports.h"

#define LIST_SIZE_MAX ((size_t)1 << 20)
#define POLL_MS       5000u /* The watch ends with its directory, and the host may have no watches left. */

/* Returns whether the list has changed. */
static bool read_list(struct bridges *self)
{
    _cleanup_(freep) char *text = NULL, *before = strlist_join(&self->names, "\n");

    if (file_read_at(AT_FDCWD, PORTS_DIRECTORY "/" PORTS_BRIDGE_LIST, 0, LIST_SIZE_MAX, &text, NULL) < 0 ||
        (self->is_known && streq(text, before)))
        return false;
    self->is_known = true;
    strlist_done(&self->names);
    strlist_add_split(&self->names, text, '\n');
    return true;
}

static void on_poll(uv_timer_t *timer)
{
    struct bridges *self = timer->data;

    if (read_list(self))
        self->on_change(self->data);
}

static void on_directory_changed(uv_fs_event_t *watch, const char *name, int events, int status)
{
    struct bridges *self = watch->data;

    if (name == NULL || streq(name, PORTS_BRIDGE_LIST))
        on_poll(&self->poll);
}

void bridges_start(struct bridges *self, uv_loop_t *loop, void (*on_change)(void *data), void *data)
{
    *self = (struct bridges){.on_change = on_change, .data = data};
    uv_fs_event_init(loop, &self->watch);
    uv_timer_init(loop, &self->poll);
    self->watch.data = self->poll.data = self;
    (void)uv_fs_event_start(&self->watch, on_directory_changed, PORTS_DIRECTORY, 0);
    uv_timer_start(&self->poll, on_poll, POLL_MS, POLL_MS);
    (void)read_list(self);
}
