/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/client/ssh_errors.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdbool.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "fleetctl/client/relay.h"

#define BUFFER_SIZE (64 * 1024)

struct ssh_errors {
    int ends[2]; /* -1: ssh shares our stderr. */
    int stop;    /* An eventfd. */
    bool has_thread;
    pthread_t thread;
    char buffer[BUFFER_SIZE];
};

/* After the request to stop, one read gets the rest, because the pipe holds no more than the buffer. */
static void *pass_on(void *data)
{
    struct ssh_errors *errors = data;
    struct pollfd fds[] = {{.fd = errors->stop, .events = POLLIN}, {.fd = errors->ends[0], .events = POLLIN}};

    while (fds[0].revents == 0 && poll(fds, ARRAY_SIZE(fds), -1) > 0) {
        const ssize_t size = read(errors->ends[0], errors->buffer, BUFFER_SIZE);

        if (size > 0)
            file_write_all(STDERR_FILENO, errors->buffer, (size_t)size);
    }
    return NULL;
}

static bool has_reader(int fd)
{
    struct stat st;

    return fstat(fd, &st) == 0 && (S_ISFIFO(st.st_mode) || S_ISSOCK(st.st_mode));
}

static int start(struct ssh_errors *errors)
{
    int r;

    errors->stop = eventfd(0, EFD_CLOEXEC);
    if (errors->stop < 0 || pipe2(errors->ends, O_CLOEXEC) < 0)
        return -errno;
    fcntl(errors->ends[0], F_SETFL, O_NONBLOCK);
    fcntl(errors->ends[0], F_SETPIPE_SZ, BUFFER_SIZE); /* With large pages, the default is more. */
    r = relay_start_thread(pass_on, errors, &errors->thread);
    errors->has_thread = r == 0;
    return r;
}

int ssh_errors_new(struct ssh_errors **ret)
{
    _cleanup_(ssh_errors_freep) struct ssh_errors *errors = NEW0(struct ssh_errors);
    int r;

    errors->ends[0] = errors->ends[1] = errors->stop = -1;
    r = has_reader(STDERR_FILENO) ? start(errors) : 0;
    if (r < 0)
        return r;
    *ret = TAKE_PTR(errors);
    return 0;
}

void ssh_errors_free(struct ssh_errors *errors)
{
    if (errors == NULL)
        return;
    if (errors->has_thread) {
        eventfd_write(errors->stop, 1);
        pthread_join(errors->thread, NULL);
    }
    closep(&errors->ends[0]);
    closep(&errors->ends[1]);
    closep(&errors->stop);
    free(errors);
}

int ssh_errors_fd(const struct ssh_errors *errors)
{
    return errors->has_thread ? errors->ends[1] : STDERR_FILENO;
}
