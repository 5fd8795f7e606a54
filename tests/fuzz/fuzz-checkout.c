/* SPDX-License-Identifier: Apache-2.0 */
/* Any bytes as the configuration, HEAD and FETCH_HEAD of a shallow git clone. Its marks are bounded, have no
 * text of a URL, and match themselves. */
#include <config.h>

#include <assert.h>
#include <ctype.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "fleetctl/changes/checkout.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/support/remove-directory.h"
#include "units/directory/repository.h"

/* Such a remote would lead out of the test's directory. */
static bool may_have_local_remote(const uint8_t *data, size_t size)
{
    for (size_t i = 1; i < size; i++)
        if (data[i] == '/' && (data[i - 1] == '=' || isspace(data[i - 1])))
            return true;
    return memmem(data, size, "file:", strlen("file:")) != NULL;
}

static void put(const char *directory, const char *name, const void *data, size_t size)
{
    _cleanup_(freep) char *path = xasprintf("%s/%s", directory, name);
    _cleanup_(closep) int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

    if (fd < 0 || file_write_all(fd, data, size) < 0)
        abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    _cleanup_(freep) char *top = xasprintf("%s/fuzz-checkout.XXXXXX", getenv("TMPDIR") ?: "/tmp");
    _cleanup_(freep) char *git = NULL, *marks = NULL, *merged = NULL;

    if (size == 0 || may_have_local_remote(data, size))
        return 0;
    if (mkdtemp(top) == NULL)
        abort();
    git = xasprintf("%s/.git", top);
    if (mkdir(git, 0700) < 0)
        abort();
    put(git, "shallow", "", 0);
    put(git, "config", data, size);
    put(git, "HEAD", data, size);
    put(git, "FETCH_HEAD", data, size);
    marks = checkout_marks(top);
    remove_directory(top);

    assert(strlen(marks) <= REPOSITORY_MARKS_SIZE_MAX);
    assert(strspn(marks, "NR0123456789abcdef ") == strlen(marks));
    assert(repository_compare(marks, marks) == (marks[0] != '\0' ? REPOSITORY_SAME : REPOSITORY_UNKNOWN));
    merged = repository_merge(marks, marks);
    assert(streq(merged, marks));
    return 0;
}
