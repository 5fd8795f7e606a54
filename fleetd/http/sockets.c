/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/http/sockets.h"

#include <errno.h>
#include <grp.h>
#include <sys/stat.h>

#include "base/cleanup.h"

int http_unix_set_access(const char *path, gid_t group, bool others, struct err *err)
{
    if (chown(path, (uid_t)-1, group) < 0)
        return err_set(err, -errno, "cannot change the group of %s to %u: %m", path, (unsigned)group);
    if (chmod(path, others ? 0666 : 0660) < 0)
        return err_set(err, -errno, "cannot change the mode of %s: %m", path);
    return 0;
}

gid_t http_find_group(const char *name)
{
    struct group *found = *name != '\0' ? getgrnam(name) : NULL;

    return found != NULL ? found->gr_gid : HTTP_NO_GROUP;
}

int http_listen_unix(const char *path, gid_t group, bool others, struct err *err)
{
    _cleanup_(closep) int fd = listen_unix(path, others, err);
    const int r = fd >= 0 && group != HTTP_NO_GROUP ? http_unix_set_access(path, group, others, err) : 0;

    return r < 0 ? r : TAKE_FD(fd);
}
