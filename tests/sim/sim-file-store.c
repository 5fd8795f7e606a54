/* SPDX-License-Identifier: Apache-2.0 */
/* The linker puts these functions in front of fleetd/filestore/file_store.h (--wrap). This file also
 * simulates the large files of fleetd/agent/trees/tree_disk.h. */
#include <config.h>

#include "tests/sim/sim-file-store.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/trees/tree_disk.h"
#include "fleetd/filestore/directory.h"
#include "fleetd/filestore/disk.h"
#include "fleetd/filestore/file_store.h"
#include "fleetd/filestore/local_store.h"
#include "tests/unit/support/remove-directory.h"

#define WRAPS(function) __typeof__(function) __real_##function, __wrap_##function

WRAPS(file_store_new);
WRAPS(file_store_connect);
WRAPS(file_store_stop);
WRAPS(file_store_free);
WRAPS(file_store_turn);
WRAPS(file_store_tick);
WRAPS(file_store_lead);
WRAPS(file_store_yield);
WRAPS(file_store_client_gone);
WRAPS(directory_list);
WRAPS(fsync);

static char *root; /* It has a data directory for each host. NULL: this run has no file stores. */

static struct {
    uv_loop_t *loop;        /* Of the store's disk jobs; see sim_uv_finish_work(). */
    struct strlist fetched; /* The names of the agent's large files. */
} hosts[SIM_HOSTS_MAX];

/* ---- beginning and end ---- */

void sim_files_begin(void)
{
    root = xstrdup("/tmp/fleet-test-sim.XXXXXX");
    if (mkdtemp(root) == NULL)
        sim_fail("cannot create %s: %s", root, strerror(errno));
}

void sim_files_end(void)
{
    (void)remove_directory(root);
    free(TAKE_PTR(root));
    for (unsigned i = 0; i < SIM_HOSTS_MAX; i++)
        strlist_done(&hosts[i].fetched);
}

/* ---- the disk ---- */

static bool has_hash(int fd, const char *hash)
{
    _cleanup_(freep) char *bytes = NULL;
    char found[FILE_HASH_SIZE];
    struct stat st;

    if (fstat(fd, &st) < 0)
        return false;
    bytes = xmalloc((size_t)st.st_size + 1);
    if (disk_read(fd, 0, bytes, (size_t)st.st_size, NULL) < 0)
        return false;
    file_hash(bytes, (size_t)st.st_size, found);
    return str_has_prefix(hash, found);
}

bool sim_stores_file(const struct sim_host *host, const struct file_id *id)
{
    _cleanup_(freep) char *path = xasprintf("%s/%s/" LOCAL_STORE_DIRECTORY "/%s", root, host->name, id->name);
    _cleanup_(closep) int fd = open(path, O_RDONLY | O_CLOEXEC);

    return fd >= 0 && has_hash(fd, id->name);
}

static int compare_names(const void *left, const void *right)
{
    const struct listed_file *a = left, *b = right;

    return strcmp(a->id.name, b->id.name);
}

/* Neither the order of a real directory nor the space of a real disk may change a run. */
int __wrap_directory_list(const char *directory, bool is_first, struct listing *ret, struct err *err)
{
    const int r = __real_directory_list(directory, is_first, ret, err);

    ret->disk = (struct disk_space){0};
    if (ret->count > 0)
        qsort(ret->files, ret->count, sizeof *ret->files, compare_names);
    return r;
}

/* A simulated power cut leaves the real page cache alone. */
int __wrap_fsync(int fd)
{
    return 0;
}

/* ---- the file store ---- */

struct file_store *__wrap_file_store_new(uv_loop_t *loop, const char *data_dir, const char *seed_dir,
                                         const struct local_machine *machine)
{
    const struct sim_host *host = loop->data;
    _cleanup_(freep) char *directory = NULL;

    if (root == NULL)
        return NULL;
    directory = xasprintf("%s/%s", root, host->name);
    if (mkdir(directory, 0700) < 0 && errno != EEXIST)
        sim_fail("cannot create %s: %s", directory, strerror(errno));
    hosts[host->index].loop = xmemdup(loop, sizeof *loop);
    return __real_file_store_new(hosts[host->index].loop, directory, directory, machine);
}

void __wrap_file_store_free(struct file_store *files)
{
    if (files == NULL)
        return;
    sim_uv_finish_work(hosts[sim.current->index].loop);
    __real_file_store_free(files);
    free(TAKE_PTR(hosts[sim.current->index].loop));
}

void __wrap_file_store_connect(struct file_store *files, struct port *port)
{
    if (files != NULL)
        __real_file_store_connect(files, port);
}

void __wrap_file_store_stop(struct file_store *files)
{
    if (files != NULL)
        __real_file_store_stop(files);
}

void __wrap_file_store_turn(struct file_store *files, const char *leader, const struct store *store)
{
    if (files != NULL)
        __real_file_store_turn(files, leader, store);
}

void __wrap_file_store_tick(struct file_store *files)
{
    if (files != NULL)
        __real_file_store_tick(files);
}

void __wrap_file_store_lead(struct file_store *files, struct store *store, struct catalog *catalog)
{
    if (files != NULL)
        __real_file_store_lead(files, store, catalog);
}

void __wrap_file_store_yield(struct file_store *files)
{
    if (files != NULL)
        __real_file_store_yield(files);
}

void __wrap_file_store_client_gone(struct file_store *files, const struct http_request *request)
{
    if (files != NULL)
        __real_file_store_client_gone(files, request);
}

/* ---- the agent's large files ---- */

bool sim_has_fetched(const struct sim_host *host, const char *hash)
{
    return strlist_has(&hosts[host->index].fetched, hash);
}

bool tree_disk_has_large(const char *directory, const char *name)
{
    return sim_has_fetched(sim.current, name);
}

bool tree_disk_verify_large(const char *directory, const char *name, const struct manifest_entry *entry)
{
    return sim_has_fetched(sim.current, name);
}

int tree_disk_begin_large(const char *directory, const char *name, struct err *err)
{
    const int fd = memfd_create("large", MFD_CLOEXEC);

    assert(root != NULL);
    return fd < 0 ? err_set(err, -errno, "cannot create a file: %m") : fd;
}

int tree_disk_end_large(const char *directory, const char *name, int fd, bool is_complete, struct err *err)
{
    const bool is_wrong = is_complete && !has_hash(fd, name);

    close(fd);
    if (is_wrong)
        sim_fail("law 33: %s has fetched wrong bytes for a unit", sim.current->name);
    if (is_complete)
        strlist_add(&hosts[sim.current->index].fetched, name);
    return 0;
}
