/* SPDX-License-Identifier: Apache-2.0 */
/* The orders and chunks that the receiver of a move reads. Its copy has a file, and a link to a directory
 * with a like file. That one keeps its name. rsync itself does not run. */
#include <config.h>

#include <assert.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/file.h"
#include "tests/fuzz/fuzz.h"
#include "transfer/transfer.h"
#include "transfer/trees/state_tree.h"

#define INPUT_MAX 32768u /* It fits into a socket. */

static int work;

int __wrap_site_open_target(struct site *site, bool is_private, struct err *err);
void __wrap_jail_enter(int directory, bool may_write);
int __wrap_syncfs(int fd);

int __wrap_site_open_target(struct site *site, bool is_private, struct err *err)
{
    assert(strcmp(site->name, "db") == 0);
    return dup(work);
}

void __wrap_jail_enter(int directory, bool may_write)
{
    _exit(EXIT_SUCCESS);
}

int __wrap_syncfs(int fd)
{
    return 0;
}

static void must(int result)
{
    assert(result >= 0);
}

static void make_file(const char *path)
{
    must(mknodat(work, path, S_IFREG | 0600, 0));
    must(utimensat(work, path, (struct timespec[2]){0}, 0));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char path[] = "/tmp/fuzz-move-XXXXXX";
    struct site site = {.name = "db", .parent = -1};
    struct err err = {0};
    int ends[2], r;

    (void)signal(SIGPIPE, SIG_IGN);
    work = open(mkdtemp(path) ?: "", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    must(mkdirat(work, SITE_PARTIAL, 0700));
    must(symlinkat("..", work, SITE_PARTIAL "/link"));
    make_file(SITE_PARTIAL "/inside");
    make_file("outside");
    must(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends));
    must(file_write_all(ends[1], data, MIN(size, INPUT_MAX)));
    must(shutdown(ends[1], SHUT_WR));
    must(dup2(ends[0], STDIN_FILENO));

    r = transfer_receive(&site, 1, &err);
    assert(r == 0 || err.text[0] != '\0');
    must(unlinkat(work, "outside", 0));
    must(state_tree_delete_at(work, SITE_PARTIAL, NULL));
    must(state_tree_delete_at(work, SITE_COMPLETE, NULL));
    must(rmdir(path));
    close(ends[0]);
    close(ends[1]);
    close(work);
    return 0;
}
