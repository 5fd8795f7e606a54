/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/quadlet/keys.h"

#include <limits.h>

#include "base/alloc.h"
#include "base/str.h"

#define BOTH                                                                                              \
    "AddHost ContainersConfModule DNS DNSOption DNSSearch GIDMap GlobalArgs IP IP6 Network NetworkAlias " \
    "PodmanArgs PublishPort RemapGid RemapUid RemapUidSize RemapUsers ServiceName ShmSize SubGIDMap "     \
    "SubUIDMap UIDMap UserNS Volume "

static const struct {
    const char *known, *newer;
} keys[] = {
    [QUADLET_CONTAINER] =
        {BOTH "AddCapability AddDevice Annotation AutoUpdate CgroupsMode ContainerName DropCapability "
              "Entrypoint Environment EnvironmentFile EnvironmentHost Exec ExposeHostPort Group GroupAdd "
              "HealthCmd HealthInterval HealthLogDestination HealthMaxLogCount HealthMaxLogSize "
              "HealthOnFailure HealthRetries HealthStartPeriod HealthStartupCmd HealthStartupInterval "
              "HealthStartupRetries HealthStartupSuccess HealthStartupTimeout HealthTimeout HostName Image "
              "Label LogDriver LogOpt Mask Mount NoNewPrivileges Notify PidsLimit Pod Pull ReadOnly "
              "ReadOnlyTmpfs Rootfs RunInit SeccompProfile Secret SecurityLabelDisable SecurityLabelFileType "
              "SecurityLabelLevel SecurityLabelNested SecurityLabelType StartWithPod StopSignal StopTimeout "
              "Sysctl Timezone Tmpfs Ulimit Unmask User VolatileTmp WorkingDir",
         "AppArmor HttpProxy ImageVolume Memory ReloadCmd ReloadSignal Retry RetryDelay"},
    [QUADLET_POD] = {BOTH "PodName", "ExitPolicy HostName Label StopTimeout"},
};

static bool has_word(const char *words, const char *word)
{
    const size_t size = strlen(word);

    for (const char *p = words; *p != '\0'; p += strcspn(p, " "), p += strspn(p, " "))
        if (strcspn(p, " ") == size && strncmp(p, word, size) == 0)
            return true;
    return false;
}

enum quadlet_key_age quadlet_key_age(enum quadlet_kind kind, const char *name)
{
    if (has_word(keys[kind].known, name))
        return QUADLET_KEY_KNOWN;
    return has_word(keys[kind].newer, name) ? QUADLET_KEY_NEWER : QUADLET_KEY_UNKNOWN;
}

char *quadlet_key_resembles(enum quadlet_kind kind, const char *name)
{
    _cleanup_(strlist_done) struct strlist words = {0};
    const char *best = NULL;
    unsigned least = UINT_MAX;

    strlist_add_split(&words, keys[kind].known, ' ');
    for (size_t i = 0; i < words.count; i++)
        if (str_is_nearer(name, words.items[i], &least))
            best = words.items[i];
    return best != NULL ? xstrdup(best) : NULL;
}
