/* SPDX-License-Identifier: Apache-2.0 */
/* libraft writes its log with the kernel's asynchronous I/O, which qemu-user does not implement. Under
 * qemu-user, this library is preloaded and replaces those system calls. Each write is complete when
 * io_submit() returns. */
#include <dlfcn.h>
#include <errno.h>
#include <linux/aio_abi.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#define EVENTS_MAX    256
#define ARGUMENTS_MAX 6

struct context {
    struct io_event events[EVENTS_MAX];
    long count;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

/* The programs that a test starts belong to the machine's own architecture, and cannot load this library. */
__attribute__((constructor)) static void leave_the_environment(void)
{
    unsetenv("LD_PRELOAD");
}

/* The kernel's interface passes pointers as numbers. */
static void *pointer(uint64_t number)
{
    return (void *)(uintptr_t)number; /* NOLINT(performance-no-int-to-ptr) */
}

static int64_t write_now(const struct iocb *request)
{
    const int fd = (int)request->aio_fildes;
    const ssize_t size =
        request->aio_lio_opcode == IOCB_CMD_PWRITEV
            ? pwritev(fd, pointer(request->aio_buf), (int)request->aio_nbytes, request->aio_offset)
            : pwrite(fd, pointer(request->aio_buf), request->aio_nbytes, request->aio_offset);

    return size < 0 || fdatasync(fd) < 0 ? -errno : size;
}

static long submit(struct context *context, long count, struct iocb **requests)
{
    for (long i = 0; i < count; i++) {
        const struct iocb *request = requests[i];
        const int signal_fd = (request->aio_flags & IOCB_FLAG_RESFD) != 0 ? (int)request->aio_resfd : -1;
        const struct io_event event = {
            .data = request->aio_data, .obj = (uintptr_t)request, .res = write_now(request)};

        pthread_mutex_lock(&lock);
        if (context->count == EVENTS_MAX)
            abort();
        context->events[context->count++] = event;
        pthread_mutex_unlock(&lock);
        if (signal_fd >= 0)
            eventfd_write(signal_fd, 1);
    }
    return count;
}

static long take_events(struct context *context, long max, struct io_event *ret)
{
    long count;

    pthread_mutex_lock(&lock);
    count = context->count < max ? context->count : max;
    memcpy(ret, context->events, (size_t)count * sizeof *ret);
    context->count -= count;
    memmove(context->events, context->events + count, (size_t)context->count * sizeof *ret);
    pthread_mutex_unlock(&lock);
    return count;
}

static long set_up(aio_context_t *ret)
{
    *ret = (uintptr_t)calloc(1, sizeof(struct context));
    return *ret != 0 ? 0 : -1;
}

long syscall(long number, ...)
{
    long (*real)(long, ...);
    long a[ARGUMENTS_MAX];
    va_list ap;

    va_start(ap, number);
    for (size_t i = 0; i < ARGUMENTS_MAX; i++)
        a[i] = va_arg(ap, long);
    va_end(ap);
    switch (number) {
    case SYS_io_setup: return set_up(pointer(a[1]));
    case SYS_io_submit: return submit(pointer(a[0]), a[1], pointer(a[2]));
    case SYS_io_getevents: return take_events(pointer(a[0]), a[2], pointer(a[3]));
    case SYS_io_destroy: free(pointer(a[0])); return 0;
    default: real = dlsym(RTLD_NEXT, "syscall"); return real(number, a[0], a[1], a[2], a[3], a[4], a[5]);
    }
}
