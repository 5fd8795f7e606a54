/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "programs/stream/user.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <linux/openat2.h>
#include <pwd.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/parse.h"
#include "base/str.h"

#define DATABASE_MAX ((size_t)4 << 20)
#define ID_MAX       ((unsigned)INT32_MAX)

/* The container chooses what the path is, so nothing but a regular file is opened. NULL: there is none. The
 * caller frees '*ret_text' after it has closed the stream. */
static FILE *open_database(int root, const char *path, char **ret_text)
{
    const struct open_how how = {.flags = O_PATH | O_CLOEXEC,
                                 .resolve = RESOLVE_IN_ROOT | RESOLVE_NO_MAGICLINKS};
    _cleanup_(closep) int fd = (int)syscall(SYS_openat2, root, path, &how, sizeof how);
    _cleanup_(freep) char *link = xasprintf("/proc/self/fd/%d", fd);
    struct stat st;
    size_t size;

    if (fd < 0 || fstat(fd, &st) < 0 || !S_ISREG(st.st_mode) || st.st_size == 0 ||
        file_read(link, DATABASE_MAX, ret_text, &size) < 0)
        return NULL;
    return fmemopen(*ret_text, size, "r");
}

static bool find_user(int root, const char *word, struct exec_user *user)
{
    _cleanup_(freep) char *text = NULL;
    FILE *file = open_database(root, "etc/passwd", &text);
    const bool is_number = parse_unsigned(word, 0, ID_MAX, &user->uid) == 0;
    const struct passwd *entry = NULL;

    while (file != NULL && (entry = fgetpwent(file)) != NULL &&
           (entry->pw_dir == NULL || (is_number ? entry->pw_uid != user->uid : !streq(entry->pw_name, word))))
        continue;
    if (entry != NULL) {
        user->uid = entry->pw_uid;
        user->gid = entry->pw_gid;
        snprintf(user->name, sizeof user->name, "%s", entry->pw_name);
        snprintf(user->home, sizeof user->home, "%s", entry->pw_dir);
    }
    if (file != NULL)
        fclose(file);
    /* The number -1 would leave the process with root's id. Small images have no file. */
    return entry != NULL ? user->uid != (uid_t)-1 && user->gid != (gid_t)-1
                         : is_number || streq(word, "root");
}

/* Without a 'word', the user gets its supplementary groups. */
static bool find_groups(int root, const char *word, struct exec_user *user)
{
    _cleanup_(freep) char *text = NULL;
    FILE *file = open_database(root, "etc/group", &text);
    bool is_found = word == NULL || parse_unsigned(word, 0, ID_MAX, &user->gid) == 0;

    for (const struct group *entry; file != NULL && (entry = fgetgrent(file)) != NULL;) {
        if (!is_found && streq(entry->gr_name, word) && entry->gr_gid != (gid_t)-1) {
            user->gid = entry->gr_gid;
            is_found = true;
        }
        for (char **member = entry->gr_mem; word == NULL && member != NULL && *member != NULL; member++)
            if (streq(*member, user->name) && user->group_count < EXEC_GROUPS_MAX)
                user->groups[user->group_count++] = entry->gr_gid;
    }
    if (file != NULL)
        fclose(file);
    return is_found;
}

int exec_user_find(int root, const char *text, struct exec_user *ret, struct err *err)
{
    _cleanup_(freep) char *copy = xstrdup(text);
    char *group = copy;
    const char *name = strsep(&group, ":");

    *ret = (struct exec_user){.home = "/"};
    if (!find_user(root, name, ret))
        return err_set(err, -ENOENT,
                       "its /etc/passwd has no user \"%.100s\"; give a name from there, or a number", name);
    if (!find_groups(root, group, ret))
        return err_set(err, -ENOENT,
                       "its /etc/group has no group \"%.100s\"; give a name from there, or a number", group);
    return 0;
}
