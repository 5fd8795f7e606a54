/* SPDX-License-Identifier: Apache-2.0 */
/* The unit files of a seed. Their [X-Fleet] options are drawn from the table of all options
 * (units/options.c), and each revision changes some of them. */
#include <config.h>

#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "tests/sim/sim-swarm.h"
#include "tests/sim/swarm/swarm.h"
#include "units/name.h"
#include "units/options.h"
#include "units/quadlet/names.h"

#define VALUES_MAX   6u
#define MIRROR_SEEDS UINT_MAX       /* As 'one_in': exactly the seeds with mirrors enable the option. */
#define POINT_SEEDS  (UINT_MAX - 1) /* The same for the seeds with restore points. */

#define LASTING (APP_SERVICE | APP_TEMPLATE | APP_GLOBAL)
#define PLACED  (APP_SERVICE | APP_TEMPLATE | APP_JOB | APP_TIMED)
#define ANY     (PLACED | APP_GLOBAL)

/* The values of an option. A value may end in a placeholder, which expand() replaces. */
struct samples {
    unsigned one_in;   /* One of so many seeds enables the option. */
    unsigned kinds;    /* The apps that may have it. */
    unsigned required; /* The apps that always have it. */
    const char *values[VALUES_MAX];
};

static const struct samples samples[XFLEET_OPTION_COUNT] = {
    [XFLEET_MACHINE_ID] = {10, PLACED, 0, {"$host", "$id"}},
    [XFLEET_CONDITION_MACHINE_ID] = {40, PLACED, 0, {"$id"}},
    [XFLEET_CONDITION_MACHINE_BOOT_ID] = {40, PLACED, 0, {"$id"}},
    [XFLEET_MACHINE_OF] = {6, PLACED, 0, {"$unit"}},
    [XFLEET_METADATA] = {5, ANY, 0, {"role=web", "role=db", "role!=db", "role~=*b"}},
    [XFLEET_CONFLICTS] = {4, ANY, 0, {"%p@*", "%p@*", "$pattern"}},
    [XFLEET_REPLACES] = {12, PLACED, 0, {"$pattern"}},
    [XFLEET_GLOBAL] = {10, APP_SERVICE, APP_GLOBAL, {"true"}},
    [XFLEET_FAILURE_BURST] = {5, ANY, 0, {"0", "1", "3"}},
    [XFLEET_FAILURE_INTERVAL] = {8, ANY, 0, {"20s", "1h"}},
    [XFLEET_ON_DISCONNECT] = {6, PLACED, 0, {"stop", "stop", "keep"}},
    [XFLEET_OVERRIDE_HOST_UNIT] = {12, ANY, 0, {"yes", "no"}},
    [XFLEET_REPLICAS] = {1, APP_TEMPLATE, APP_TEMPLATE, {"1", "2", "2", "3", "4", "5"}},
    [XFLEET_UPDATE_PARALLEL] = {4, ANY, 0, {"1", "2", "50%"}},
    [XFLEET_UPDATE_ORDER] = {2, PLACED, 0, {"start-first", "start-first", "start-first", "stop-first"}},
    [XFLEET_UPDATE_WATCH] = {1, ANY, 0, {"1s", "1s", "3s"}},
    [XFLEET_UPDATE_ON_FAILURE] = {3, ANY, 0, {"pause", "rollback", "rollback", "continue"}},
    [XFLEET_UPDATE_CANARY] = {4, ANY, 0, {"1", "1", "2"}},
    [XFLEET_LABELS] = {8, ANY, 0, {"app=shop", "app=%p tier=%i"}},
    [XFLEET_MAX_PER] = {6, PLACED, 0, {"machine=1", "machine=2", "role=1", "cluster=1"}},
    [XFLEET_SPREAD_BY] = {8, PLACED, 0, {"role", "hostname"}},
    [XFLEET_GATHER_BY] = {10, PLACED, 0, {"role"}},
    [XFLEET_PREFER] = {8, PLACED, 0, {"role=web", "role=db"}},
    [XFLEET_SCHEDULER] = {16, PLACED, 0, {"packer"}},
    [XFLEET_RESERVE_MEMORY] = {4, ANY, 0, {"1G", "6G", "9G", "25%"}},
    [XFLEET_RESERVE_CPU] = {8, ANY, 0, {"50%", "250%"}},
    [XFLEET_RUN_ONCE] = {1, APP_TIMED, APP_JOB, {"yes"}},
    [XFLEET_EXPIRE] = {16, ANY, 0, {"40s", "2min"}},
    [XFLEET_REMOVE_AFTER] = {8, APP_JOB, 0, {"0", "20s"}},
    [XFLEET_HEALTH_CHECK] = {6, LASTING, 0, {"http://localhost:80%i/health", "tcp://localhost:5432"}},
    [XFLEET_EXEC_HEALTH_CHECK] = {12, LASTING, 0, {"/bin/true", "test -e /run/%N"}},
    [XFLEET_HEALTH_INTERVAL] = {12, LASTING, 0, {"1s", "1min"}},
    [XFLEET_HEALTH_TIMEOUT] = {12, LASTING, 0, {"1s", "5s"}},
    [XFLEET_HEALTH_RETRIES] = {12, LASTING, 0, {"1", "3"}},
    [XFLEET_ANNOUNCE] = {3, LASTING, 0, {"http:$port", "http:$port", "web:$port", "$port", "http:80%i0"}},
    [XFLEET_NEEDS] = {5, ANY, 0, {"$service", "$service", "http", "$job", "$job"}},
    [XFLEET_EXEC_PREPARE] = {3,
                             ANY,
                             0,
                             {"/bin/true", "/bin/true", SIM_SLOW, SIM_FALSE, SIM_FALSE "-0", SIM_FALSE "-1"}},
    [XFLEET_PREPARE_TIMEOUT] = {6, ANY, 0, {"10s", "1h"}},
    [XFLEET_DYNAMIC_PORT] = {2, LASTING, 0, {"yes", "yes", "yes", "no"}},
    [XFLEET_STICKY] = {5, PLACED, 0, {"yes", "yes", "yes", "no"}},
    [XFLEET_PUBLISH] = {8,
                        LASTING,
                        0,
                        {"https://a.test", "https://a.test/api", "http://b.test http", "tcp://c.test:2222"}},
    [XFLEET_MAY_SET_CREDENTIAL] = {16, ANY, 0, {"own.*", "own.%p"}},
    [XFLEET_UPDATE_FAILS_ON] = {16, ANY, 0, {"any"}}, /* The laws of rollouts do not describe "all". */
    [XFLEET_ADD_ON] = {40, ANY, 0, {"alerts 1"}},
    [XFLEET_REQUIRES_PROGRAM] = {40, ANY, 0, {"curl"}},
    [XFLEET_MOUNT_CREDENTIALS] = {40, ANY, 0, {"no"}}, /* The simulated systemd has no mounts. */
    [XFLEET_PROXY_RULES] = {40, ANY, 0, {"allow password redirect tcp"}},
    [XFLEET_PUBLISH_ALLOW] = {40, LASTING, 0, {"192.0.2.0/24"}},
    [XFLEET_PUBLISH_PASSWORD] = {40, LASTING, 0, {"/admin staff"}},
    [XFLEET_PUBLISH_REDIRECT] = {40, LASTING, 0, {"www"}},
    [XFLEET_MAY_NOTIFY] = {16, ANY, 0, {"backup"}},
    [XFLEET_MAY_READ] = {16, ANY, 0, {"problems", "data", "machines"}},
    [XFLEET_MAY_CLAIM] = {40, ANY, 0, {"mesh_key"}},
    [XFLEET_SHARED_STATE] = {4, PLACED, 0, {"yes", "yes", "yes", "no"}},
    [XFLEET_SERVICE_ALIAS] = {16, LASTING, 0, {"$service", "alias"}},
    [XFLEET_FLEET_VARIABLES] = {16, ANY, 0, {"no", "yes"}},
    [XFLEET_OPTIONAL_PORTS] = {40, LASTING, 0, {"80", "53/udp"}},
    [XFLEET_PREFER_LOCAL_INSTANCE] = {40, LASTING, 0, {"yes", "no"}},
    /* No kind of unit gets these eight. */
    [XFLEET_REPLICATED_STATE] = {MIRROR_SEEDS, 0, 0, {"yes"}},
    [XFLEET_SERVES_SITES] = {MIRROR_SEEDS, 0, 0, {"yes"}},
    [XFLEET_REBOOT_DELAY] = {MIRROR_SEEDS, 0, 0, {"5s"}},
    [XFLEET_RESTRICT_SERVICES] = {MIRROR_SEEDS, 0, 0, {"yes"}},
    [XFLEET_PRIVATE_PORTS] = {MIRROR_SEEDS, 0, 0, {"no"}},
    [XFLEET_VIEWER_PORT] = {MIRROR_SEEDS, 0, 0, {"80"}},
    [XFLEET_ALL_PORTS] = {MIRROR_SEEDS, 0, 0, {"yes"}},
    [XFLEET_WAITS_FOR] = {MIRROR_SEEDS, 0, 0, {"$service"}},
    [XFLEET_RELEASED_BY] = {1, ANY, 0, {"ci"}},
    [XFLEET_MIRROR_INTERVAL] = {MIRROR_SEEDS, APP_SERVICE | APP_TEMPLATE, 0, {"2s", "5s", "5s", "10s"}},
    [XFLEET_FAILOVER_MAX_LOSS] = {MIRROR_SEEDS,
                                  APP_SERVICE | APP_TEMPLATE,
                                  0,
                                  {"40s", "1min", "2min", "10min"}},
    [XFLEET_FAILOVER_DELAY] = {MIRROR_SEEDS, APP_SERVICE | APP_TEMPLATE, 0, {"0", "0", "0", "30s"}},
    [XFLEET_ROLLBACK_WITH_STATE] = {POINT_SEEDS, LASTING, 0, {"yes", "yes", "yes", "yes", "no"}},
    [XFLEET_ROLLBACK_EXCLUDE] = {POINT_SEEDS, APP_TEMPLATE | APP_GLOBAL, 0, {"volume:rows0", "a1", "u"}},
};

char *sim_swarm_missing_option(void)
{
    for (unsigned i = 0; i < XFLEET_OPTION_COUNT; i++)
        if (samples[i].one_in == 0 || samples[i].values[0] == NULL)
            return xasprintf("%s= has no row in the table 'samples' of tests/sim/swarm/drafts.c",
                             xfleet_row((enum xfleet_option)i)->name);
    return NULL;
}

void swarm_choose_options(uint64_t *chance)
{
    static const unsigned bad_of_8[] = {0, 1, 2, 4, 6};

    for (unsigned i = 0; i < XFLEET_OPTION_COUNT; i++)
        swarm.options[i] = samples[i].one_in == MIRROR_SEEDS ? swarm.has_mirrors
                           : samples[i].one_in == POINT_SEEDS
                               ? swarm.has_points
                               : samples[i].one_in > 0 && swarm_draw(chance, samples[i].one_in) == 0;
    for (unsigned i = 0; i < XFLEET_OPTION_COUNT && swarm.has_mirrors; i++) /* Most units must get to run. */
        if (samples[i].one_in > 1 && samples[i].one_in < POINT_SEEDS && i != XFLEET_MACHINE_OF &&
            swarm_draw(chance, 2) == 0)
            swarm.options[i] = false;
    swarm.has_memory_max = swarm_draw(chance, 6) == 0;
    swarm.has_install = swarm_draw(chance, 8) == 0;
    swarm.bad_of_8 = bad_of_8[swarm_draw(chance, ARRAY_SIZE(bad_of_8))];
}

/* ---- the file ---- */

static void add_data(struct unit_file *file, const struct app *app, const struct draft *draft)
{
    static const struct {
        const char *option, *before, *after, *read_only;
    } spellings[] = {
        {"Volume", "", ":/data", ":ro"},
        {"Mount", "type=volume,source=", ",destination=/data", ",ro=true"},
        {"PodmanArgs", "-v ", ":/data", ":ro"},
    };
    const unsigned i = draft->round % ARRAY_SIZE(spellings);
    _cleanup_(freep) char *name = swarm_data_name(app),
                          *value = xasprintf("%s%s%s%s", spellings[i].before, name, spellings[i].after,
                                             app->data_owner != app ? spellings[i].read_only : "");

    if (app->is_container)
        unit_file_add(file, "Container", spellings[i].option, value);
    else
        unit_file_add(file, "Service", "StateDirectory", name);
}

static void add_container(struct unit_file *file, const struct app *app, const struct draft *draft)
{
    _cleanup_(freep) char *name = xasprintf("%.*s.container", (int)strcspn(app->name, "."), app->name);

    unit_file_add(file, "Container", "Image", SIM_IMAGE);
    unit_file_add(file, "Container", "Exec", draft->program);
    if (draft->has_credentials)
        unit_file_add(file, "Container", "Secret", "work.a");
    unit_file_add(file, QUADLET_SECTION, QUADLET_FILE_OPTION, name);
}

static struct unit_file *service_file(const struct app *app, const struct draft *draft)
{
    struct unit_file *file = unit_file_new();
    _cleanup_(freep) char *environment = xasprintf("ROUND=%u " SIM_WORK "%u", draft->round, draft->work_ms);

    if (app->kind & (APP_JOB | APP_TIMED))
        unit_file_add(file, "Service", "Type", "oneshot");
    if (!app->is_container)
        unit_file_add(file, "Service", "ExecStart", draft->program);
    unit_file_add(file, "Service", "Environment", environment);
    if (draft->memory_max != NULL)
        unit_file_add(file, "Service", "MemoryMax", draft->memory_max);
    if (draft->has_credentials && !app->is_container)
        unit_file_add(file, "Service", "ImportCredential", "work.*");
    if (swarm.has_routes && app == swarm.apps && !app->is_container)
        unit_file_add(file, "Service", "LoadCredential", CREDENTIAL_ROUTES);
    if (draft->installs)
        unit_file_add(file, "Install", "WantedBy", "multi-user.target");
    for (unsigned i = 0; i < XFLEET_OPTION_COUNT; i++)
        if (draft->values[i][0] != '\0')
            unit_file_add(file, XFLEET_SECTION, xfleet_row((enum xfleet_option)i)->name, draft->values[i]);
    if (app->data_owner != NULL)
        add_data(file, app, draft);
    if (app->is_container)
        add_container(file, app, draft);
    if (draft->files != 0)
        swarm_files_add(file, draft->files);
    return file;
}

static struct unit_file *timer_file(const struct draft *draft)
{
    struct unit_file *file = unit_file_new();
    _cleanup_(freep) char *calendar = xasprintf("*:*:0/%u", draft->period_s);

    unit_file_add(file, "Timer", "OnCalendar", calendar);
    if (draft->persists)
        unit_file_add(file, "Timer", "Persistent", "yes");
    return file;
}

json_t *swarm_options_of(const struct unit_file *file)
{
    json_t *options = json_array();

    for (size_t i = 0; i < file->count; i++)
        json_array_append_new(options,
                              json_pack("{s:s, s:s, s:s}", "section", file->options[i].section, "name",
                                        file->options[i].name, "value", file->options[i].value));
    return options;
}

json_t *swarm_options(const struct app *app, bool timer)
{
    _cleanup_(unit_file_freep) struct unit_file *file =
        timer ? timer_file(&app->draft) : service_file(app, &app->draft);

    return swarm_options_of(file);
}

static bool is_valid(const struct app *app, const struct draft *draft)
{
    _cleanup_(unit_file_freep) struct unit_file *file = service_file(app, draft);
    _cleanup_(requirements_freep) struct requirements *rules = requirements_new(file, NULL);

    if (app->data_owner == app && rules->update.start_first && rules->state.sticky != STICKY_NO &&
        !rules->state.is_concurrent)
        return false;
    if (rules->mirror.interval_ms > 0 && app->data_owner != app)
        return false;
    if (rules->released_by.count > 0 && !app->is_container)
        return false;
    return (!rules->service.dynamic || rules->service.announces) && requirements_check(rules, NULL) == 0;
}

/* ---- edits ---- */

/* The text for a placeholder; NULL: this seed has none. The caller owns it. */
static char *expand(const char *placeholder, const struct app *app, uint64_t *chance)
{
    const struct sim_host *host = &sim.hosts[swarm_draw(chance, swarm.host_count)];
    const struct app *other = &swarm.apps[swarm_draw(chance, swarm.app_count)];

    if (streq(placeholder, "$host") || streq(placeholder, "$id"))
        return xstrdup(streq(placeholder, "$host") ? host->name : host->machine_id);
    if (streq(placeholder, "$port"))
        return xasprintf("%u", 1000 * (unsigned)(app - swarm.apps + 1) + (unsigned)swarm_draw(chance, 2));
    for (unsigned i = 0; streq(placeholder, "$job") && i < swarm.app_count; i++)
        if (swarm.apps[i].kind == APP_JOB && other->kind != APP_JOB)
            other = &swarm.apps[i];
    if (other == app || (streq(placeholder, "$job") && other->kind != APP_JOB))
        return NULL;
    if (streq(placeholder, "$pattern"))
        return xasprintf("%.2s*", other->name);
    if (streq(placeholder, "$service"))
        return xstrndup(other->name, strcspn(other->name, "@."));
    if (other->kind != APP_TEMPLATE)
        return xstrdup(other->name);
    return xasprintf("%.2s%s.service", other->name, app->kind == APP_TEMPLATE ? "%i" : "1");
}

static void draw_value(const struct app *app, enum xfleet_option option, char *to, uint64_t *chance)
{
    const char *const *values = samples[option].values, *value, *placeholder;
    _cleanup_(freep) char *rest = NULL;
    size_t count = 0;

    while (count < VALUES_MAX && values[count] != NULL)
        count++;
    value = values[swarm_draw(chance, count)];
    placeholder = strchrnul(value, '$');
    rest = *placeholder != '\0' ? expand(placeholder, app, chance) : xstrdup("");
    if (rest != NULL)
        snprintf(to, VALUE_SIZE, "%.*s%s", (int)(placeholder - value), value, rest);
}

/* Sets the option, or removes it. Options that contradict each other are rare: the API refuses them. */
static void edit_option(struct app *app, enum xfleet_option option, uint64_t *chance)
{
    struct draft next = app->draft;

    next.values[option][0] = '\0';
    if ((samples[option].required & app->kind) ||
        swarm_draw(chance, samples[option].required != 0            ? 2
                           : samples[option].one_in == MIRROR_SEEDS ? 16
                                                                    : 4) > 0)
        draw_value(app, option, next.values[option], chance);
    if (is_valid(app, &next) || swarm_draw(chance, 32) == 0)
        app->draft = next;
}

/* The first revision is mostly good, so that later ones have something to lose. */
static void edit_service(struct app *app, uint64_t *chance)
{
    static const char *const bad[] = {SIM_FALSE, SIM_FALSE, SIM_FALSE, SIM_FALSE "-0", SIM_FALSE "-1"};
    static const char *const memory[] = {NULL, "2G", "9G"};
    static const unsigned works_ms[] = {20, 200, 200, 3000, 12000};
    struct draft *draft = &app->draft;
    const bool is_first = draft->round == 0;

    draft->round = ++swarm.last_round;
    draft->program = swarm_draw(chance, is_first ? 64 : 8) < swarm.bad_of_8
                         ? bad[swarm_draw(chance, ARRAY_SIZE(bad))]
                         : "/bin/work";
    if (!is_first && swarm_draw(chance, 3) > 0)
        return;
    draft->files = 0;
    draft->memory_max = swarm.has_memory_max ? memory[swarm_draw(chance, ARRAY_SIZE(memory))] : NULL;
    draft->installs = swarm.has_install && (app->kind & LASTING) && swarm_draw(chance, 2) == 0;
    draft->work_ms = works_ms[swarm_draw(chance, ARRAY_SIZE(works_ms))];
    draft->period_s = PERIOD_MS / 1000 / (swarm_draw(chance, 4) == 0 ? 2 : 1);
    draft->persists = swarm_draw(chance, 4) > 0;
    draft->has_credentials = swarm_draw(chance, 3) == 0 || swarm.all_have_credentials;
}

void swarm_edit(struct app *app, uint64_t *chance)
{
    bool is_first;

    if (app->draft.round != 0 && !is_valid(app, &app->draft))
        app->draft = (struct draft){0}; /* The API has refused it, so the user begins again. */
    is_first = app->draft.round == 0;
    if (is_first || swarm_draw(chance, 6) > 0) /* Otherwise only [X-Fleet] changes. */
        edit_service(app, chance);
    for (unsigned i = 0; i < XFLEET_OPTION_COUNT; i++)
        if ((samples[i].required & app->kind) && (is_first || swarm_draw(chance, 6) == 0))
            edit_option(app, (enum xfleet_option)i, chance);
    for (unsigned i = 0; i < XFLEET_OPTION_COUNT; i++)
        if (swarm.options[i] && (samples[i].kinds & ~samples[i].required & app->kind) &&
            (is_first || swarm_draw(chance, 4) == 0))
            edit_option(app, (enum xfleet_option)i, chance);
    swarm.has_bad_preparation =
        swarm.has_bad_preparation || (app->draft.values[XFLEET_EXEC_PREPARE][0] != '\0' &&
                                      !streq(app->draft.values[XFLEET_EXEC_PREPARE], "/bin/true"));
    app->expires = app->expires || app->draft.values[XFLEET_EXPIRE][0] != '\0' ||
                   app->draft.values[XFLEET_REMOVE_AFTER][0] != '\0';
}
