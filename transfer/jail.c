/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "transfer/jail.h"

#include <errno.h>
#include <linux/capability.h>
#include <sched.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "base/alloc.h"
#include "base/cleanup.h"

#define ROOT "/run" /* Any directory does, because only the new namespace sees the mount. */

static void must(int result, const char *what)
{
    if (result >= 0)
        return;
    (void)fprintf(stderr, "cannot make its sandbox: %s: %s\n", what, strerror(errno));
    _exit(EXIT_FAILURE);
}

static void expose(const char *source, const char *path, unsigned long flags)
{
    _cleanup_(freep) char *target = xasprintf(ROOT "%s", path);
    struct stat st;

    must(stat(source, &st), path);
    must(S_ISDIR(st.st_mode) ? mkdir(target, 0755) : mknod(target, S_IFREG | 0644, 0), path);
    must(mount(source, target, NULL, MS_BIND, NULL), path);
    must(mount(NULL, target, NULL, MS_BIND | MS_REMOUNT | MS_NOSUID | flags, NULL), path);
}

static void make_root(bool may_write)
{
    static const char *const programs[] = {"/usr", "/bin", "/lib", "/lib64", "/etc/ld.so.cache", "/dev/null"};

    must(mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL), "/");
    must(mount("tmpfs", ROOT, "tmpfs", 0, "mode=0755"), ROOT);
    must(mkdir(ROOT "/etc", 0755) | mkdir(ROOT "/dev", 0755) | mkdir(ROOT "/proc", 0755), ROOT);
    for (size_t i = 0; i < ARRAY_SIZE(programs); i++)
        if (access(programs[i], F_OK) == 0)
            expose(programs[i], programs[i], MS_RDONLY);
    expose(".", JAIL_DATA, MS_NODEV | MS_NOEXEC | (may_write ? 0 : MS_RDONLY));
    /* The C library changes modes through /proc/self/fd. */
    must(mount("proc", ROOT "/proc", "proc", MS_RDONLY | MS_NOSUID | MS_NODEV | MS_NOEXEC, NULL), "/proc");
    must(mount(NULL, ROOT, NULL, MS_BIND | MS_REMOUNT | MS_RDONLY, NULL), ROOT);
    must(chroot(ROOT), "chroot");
    must(chdir("/"), "chdir");
}

static bool is_needed(unsigned long capability, bool may_write)
{
    return capability == CAP_DAC_OVERRIDE ||
           (may_write && (capability == CAP_CHOWN || capability == CAP_FOWNER || capability == CAP_FSETID ||
                          capability == CAP_SETFCAP));
}

void jail_enter(int directory, bool may_write)
{
    int status;
    pid_t pid;

    must(fchdir(directory), "fchdir"); /* A descriptor would not enter the new namespace. */
    must(unshare(CLONE_NEWNS | CLONE_NEWPID | CLONE_NEWNET | CLONE_NEWIPC), "unshare");
    pid = fork();
    must(pid, "fork");
    if (pid > 0) {
        must(waitpid(pid, &status, 0), "waitpid");
        _exit(WIFEXITED(status) ? WEXITSTATUS(status) : EXIT_FAILURE);
    }
    make_root(may_write);
    for (unsigned long capability = 0; prctl(PR_CAPBSET_READ, capability) >= 0; capability++)
        if (!is_needed(capability, may_write))
            must(prctl(PR_CAPBSET_DROP, capability), "capabilities");
    must(prctl(PR_SET_NO_NEW_PRIVS, 1ul, 0ul, 0ul, 0ul), "privileges");
}
