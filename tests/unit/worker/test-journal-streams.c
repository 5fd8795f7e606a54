/* SPDX-License-Identifier: Apache-2.0 */
/* Whether journald has read all that ended processes have written. The test is journald: it has the socket.
 */
#include <config.h>

#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/worker/queries/journal_streams.h"

#define MOMENT_MS  50u
#define PATIENCE_S 20u

struct world {
    char directory[32];
    struct sockaddr_un address;
    int listener;
};

static void begin(struct world *w)
{
    *w = (struct world){.directory = "/tmp/fleet-test-XXXXXX", .address = {.sun_family = AF_UNIX}};
    assert_non_null(mkdtemp(w->directory));
    snprintf(w->address.sun_path, sizeof w->address.sun_path, "%s/stdout", w->directory);
    w->listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(bind(w->listener, (struct sockaddr *)&w->address, sizeof w->address), 0);
    assert_int_equal(listen(w->listener, 16), 0);
}

static void end(struct world *w)
{
    close(w->listener);
    assert_int_equal(unlink(w->address.sun_path), 0);
    assert_int_equal(rmdir(w->directory), 0);
}

/* A process writes a line. */
static int writes(const struct world *w)
{
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

    assert_int_equal(connect(fd, (const struct sockaddr *)&w->address, sizeof w->address), 0);
    assert_int_equal(write(fd, "line\n", 5), 5);
    return fd;
}

static int accepts(const struct world *w)
{
    int fd = accept(w->listener, NULL, NULL);

    assert_true(fd >= 0);
    return fd;
}

static int waits(const struct world *w, uint64_t ms)
{
    return journal_streams_wait(w->directory, "run-1", now_ms() + ms);
}

/* Under qemu-user, for example, there are no socket diagnostics. */
static bool kernel_tells(void)
{
    struct world w;
    int r;

    begin(&w);
    r = waits(&w, MOMENT_MS);
    end(&w);
    if (r < 0 && r != -EAGAIN)
        print_message("this kernel does not tell (%s)\n", strerror(-r));
    return r >= 0 || r == -EAGAIN;
}

static void *accept_one(void *data)
{
    close(accepts(data));
    return NULL;
}

/* The question itself is a connection, too. */
static int waits_beside_journald(struct world *w, uint64_t ms)
{
    pthread_t thread;
    int r;

    assert_int_equal(pthread_create(&thread, NULL, accept_one, w), 0);
    r = waits(w, ms);
    pthread_join(thread, NULL);
    return r;
}

static void what_was_not_accepted_is_unread(void **state)
{
    struct world w;

    begin(&w);
    close(writes(&w));
    assert_int_equal(waits(&w, MOMENT_MS), -EAGAIN);
    end(&w);
}

static void what_an_ended_process_has_written_is_awaited(void **state)
{
    struct world w;
    int fd;

    begin(&w);
    close(writes(&w));
    fd = accepts(&w);
    assert_int_equal(waits_beside_journald(&w, MOMENT_MS), -EAGAIN);
    close(fd);
    assert_int_equal(waits_beside_journald(&w, PATIENCE_S * 1000), 0);
    end(&w);
}

/* A service that was stopped may have left much to read. */
static void what_another_service_has_written_is_not_awaited(void **state)
{
    _cleanup_(freep) char *streams = NULL, *note = NULL;
    struct stat st;
    struct world w;
    FILE *f;
    int fd;

    begin(&w);
    close(writes(&w));
    fd = accepts(&w);
    assert_int_equal(fstat(fd, &st), 0);
    streams = xasprintf("%s/streams", w.directory);
    note = xasprintf("%s/%lu:%lu", streams, (unsigned long)st.st_dev, (unsigned long)st.st_ino);
    assert_int_equal(mkdir(streams, 0700), 0);
    for (unsigned i = 0; i < 2; i++) {
        f = fopen(note, "we");
        assert_non_null(f);
        fprintf(f, "PRIORITY=30\nIDENTIFIER=%s\nUNIT=x.service\n", i == 0 ? "run-1" : "yes");
        fclose(f);
        assert_int_equal(waits_beside_journald(&w, i == 0 ? MOMENT_MS : PATIENCE_S * 1000),
                         i == 0 ? -EAGAIN : 0);
    }
    close(fd);
    unlink(note);
    rmdir(streams);
    end(&w);
}

static void what_goes_on_is_not_awaited(void **state)
{
    struct world w;
    int writer, fd;

    begin(&w);
    writer = writes(&w);
    fd = accepts(&w);
    assert_int_equal(waits_beside_journald(&w, PATIENCE_S * 1000), 0);
    close(writer);
    close(fd);
    end(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_was_not_accepted_is_unread),
        cmocka_unit_test(what_an_ended_process_has_written_is_awaited),
        cmocka_unit_test(what_another_service_has_written_is_not_awaited),
        cmocka_unit_test(what_goes_on_is_not_awaited),
    };

    return kernel_tells() ? cmocka_run_group_tests(tests, NULL, NULL) : 77; /* automake: skipped. */
}
