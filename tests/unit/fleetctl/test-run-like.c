/* SPDX-License-Identifier: Apache-2.0 */
/* The job that "run --like" derives from a container. The numbers are public reports about Compose and
 * Podman. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "fleetctl/run/container.h"
#include "fleetctl/run/unit.h"

#define HEX(c)  c c c c c c c c c c c c c c c c
#define DIGEST  "sha256:" HEX("d1d1")
#define HOME    HEX("aa")
#define OTHER   HEX("bb")
#define VOLUME  "Volume=rows:/rows\n"
#define FLEET   "[X-Fleet]\n"
#define SERVICE "[Service]\n"

struct row {
    const char *text;  /* The model, behind Image= in [Container]. */
    const char *words; /* Of "run", with "|" between them; NULL: the command "task". */
    /* Parts of the job's text or of the error, with "|" between them. A part behind "!" must be absent. */
    const char *wanted;
    const char *name, *pod, *machine_id;
    enum model_activity activity;
    bool has_home, is_placed, is_console, is_piped, fails;
};

static struct unit_file *parse(const char *text)
{
    struct unit_file *file = NULL;

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    return file;
}

static struct run_model model_of(const struct row *row)
{
    const bool has_machine = row->has_home || row->is_placed;
    _cleanup_(freep) char *text =
        xasprintf("[Container]\nImage=r/web:1\n%s\n[" QUADLET_SECTION "]\nFile=web%s.container\n", row->text,
                  row->name != NULL ? "@" : "");
    struct run_model model = {
        .name = xstrdup(row->name ?: "web.service"),
        .file = parse(text),
        .pod_name = xstrdup("shop-pod.service"),
        .pod = row->pod != NULL ? parse(row->pod) : NULL,
        .digest = xstrdup(DIGEST),
        .machine_id = xstrdup(has_machine ? HOME : ""),
        .hostname = xstrdup(has_machine ? "node1" : ""),
        .has_home = row->has_home,
        .is_placed = row->is_placed,
        .activity = row->activity,
    };

    strlist_add(&model.resolvers, HOME);
    return model;
}

static void split(const char *text, struct strlist *ret)
{
    _cleanup_(freep) char *copy = xstrdup(text);

    for (char *rest = copy; rest != NULL;)
        strlist_add(ret, strsep(&rest, "|"));
}

/* Returns the job's text, or the error. */
static char *derive(const struct row *row)
{
    _cleanup_(run_model_done) struct run_model model = model_of(row);
    _cleanup_(ctl_options_done) struct ctl_options options = {0};
    _cleanup_(unit_file_freep) struct unit_file *job = NULL;
    _cleanup_(strlist_done) struct strlist argv = {0};
    struct strlist command;
    struct err err = {0};

    split("fleetctl|run", &argv);
    split(row->words ?: "task", &argv);
    assert_int_equal(ctl_options_parse(&options, (int)argv.count, argv.items, &err), 0);
    assert_int_equal(ctl_options_settle(&options, "property:run setenv", &err), 0);
    command = (struct strlist){.items = options.args.items + 1, .count = options.args.count - 1};
    if (run_unit_new(
            &(struct run_unit){.options = &options,
                               .command = &command,
                               .unit = run_unit_is_array(&options) ? "run-1@.service" : "run-1.service",
                               .model = &model,
                               .label = "run-1",
                               .machine_id = row->machine_id,
                               .pipe_id = row->is_piped ? "01" : NULL,
                               .is_console = row->is_console},
            &job, &err) < 0) {
        if (!row->fails)
            fail_msg("%s: %s", row->text, err.text);
        return xstrdup(err.text);
    }
    assert_false(row->fails);
    assert_int_equal(run_like_may_meet(job, &model),
                     row->activity == MODEL_CRASHING || row->activity == MODEL_WAITING);
    return unit_file_serialize(job, NULL);
}

static void check(const struct row *rows, size_t count)
{
    for (const struct row *row = rows; row < rows + count; row++) {
        _cleanup_(strlist_done) struct strlist parts = {0};
        _cleanup_(freep) char *result = derive(row);

        split(row->wanted, &parts);
        for (size_t i = 0; i < parts.count; i++) {
            const bool is_absent = parts.items[i][0] == '!';

            if ((strstr(result, parts.items[i] + is_absent) == NULL) != is_absent)
                fail_msg("%s\nfrom:\n%s\nis wrong for:\n%s", parts.items[i], row->text, result);
        }
    }
}

static void it_keeps_what_the_program_needs(void **state)
{
    static const struct row rows[] = {
        {"", .wanted = "Image=r/web:1\n|File=run-1.container\n|!File=web|Digest=" DIGEST "|ResolvedBy=" HOME},
        {"[X-Fleet-Quadlet]\nDigest=" DIGEST "\nRelease=v2\nReleaser=ci", .wanted = "Release=v2|!Releaser"},
        {"Environment=A=1\nEnvironmentFile=./a.env\nSecret=key\nUser=app\nWorkingDir=/app\nHostName=web",
         .wanted =
             "Environment=A=1|EnvironmentFile=./a.env|Secret=key|User=app|WorkingDir=/app|HostName=web"},
        {"[X-Fleet-Files]\nManifest=" HEX("abab"), .wanted = "[X-Fleet-Files]\nManifest=abab"},
        {SERVICE "LoadCredential=key\nMemoryMax=1G", .wanted = "LoadCredential=key|MemoryMax=1G"},
        {FLEET "Needs=db:sql -cache migrate.service\nWaitsFor=queue\nRestrictServices=yes\nFleetVariables=no",
         .wanted =
             "Needs=db:sql\nNeeds=-cache\n|!migrate|WaitsFor=queue|RestrictServices=yes|FleetVariables=no"},
        {FLEET "OnDisconnect=stop\nMachineMetadata=arch=arm64",
         .wanted = "OnDisconnect=stop|MachineMetadata=arch=arm64"},
        {"Environment=LISTEN=${PORT}\n" FLEET "Announce=http:8080\nDynamicPort=yes",
         .wanted = "[Container]\nEnvironment=PORT=8080 PORT_HTTP=8080\n|[Service]\nEnvironment=PORT=8080 "
                   "PORT_HTTP=8080\n"},
        {"StopTimeout=40", .wanted = "TimeoutStopSec=45"},
        {SERVICE "TimeoutStopSec=3", .wanted = "TimeoutStopSec=3|!TimeoutStopSec=15"},
        {"Environment=N=%i U=%N S=100%%new\nSecret=key-%i", .wanted = "N=2 U=web@2 S=100%%new|Secret=key-2",
         .name = "web@2.service"},
        {"Volume=data@.volume:/a\nVolume=logs@%i.volume:/b\n[X-Fleet-Quadlet]\nVolumeName=data@.volume "
         "data-%i",
         .wanted = "Volume=data@2.volume:/a|Volume=logs@2.volume:/b|VolumeName=data@.volume data-%i",
         .name = "web@2.service"},
        {"Pod=shop.pod\n" FLEET "MachineOf=shop-pod.service",
         .wanted = "!Pod=|!PublishPort|Volume=rows:/rows|RestrictServices=yes|Needs=db",
         .pod = "[Pod]\nPublishPort=80:80\n" VOLUME FLEET "RestrictServices=yes\nNeeds=db\n"},
    };

    check(rows, ARRAY_SIZE(rows));
}

static void it_gets_no_name_visitor_or_right(void **state)
{
    static const struct row rows[] = {
        /* docker/compose#1755 and #2723 */
        {"ContainerName=web\nServiceName=web\nNetworkAlias=web\nIP=10.0.0.2", .wanted = "!Name=|!Alias|!IP="},
        {"Network=lan:alias=web,mac=02:00:00:00:00:01,interface_name=eth1",
         .wanted = "Network=lan:interface_name=eth1\n"},
        {"Network=container:other", .wanted = "Network=container:other\n"},
        {"PublishPort=80:80\nExposeHostPort=81\nHealthCmd=true\nHealthOnFailure=kill\nNotify=healthy",
         .wanted = "!Port=|!Health|!Notify"},
        {"PodmanArgs=--name web -p\nPodmanArgs=80:80 --cpus 2 --health-cmd=true -P --privileged",
         .wanted = "PodmanArgs=\"--cpus\" \"2\" \"--privileged\"\n"},
        /* containers/podman#23931: with a terminal, the input has no end. */
        {"PodmanArgs=--tty -itv /etc/a:/a:ro -d", .wanted = "PodmanArgs=\"-v\" \"/etc/a:/a:ro\"\n"},
        /* docker/compose-cli#1694 */
        {SERVICE "Restart=always\nRemainAfterExit=yes\nExecStartPre=/bin/migrate\nTimeoutStartSec=5",
         .wanted = "!Restart|!Remain|!migrate|!TimeoutStartSec"},
        {FLEET "Announce=8080\nPublish=http://a.test\nServiceAlias=www\nViewerPort=8080\nAllPorts=yes",
         .wanted = "!Announce|!Publish|!Alias|!Port"},
        {FLEET
         "ReleasedBy=ci\nMaySetCredential=a\nMayNotify=a\nMayRead=units\nLabels=a=b\nExecPrepare=/bin/a",
         .wanted = "!ReleasedBy|!May|!Labels|!ExecPrepare"},
        {VOLUME FLEET "MirrorIntervalSec=1min\nSticky=yes\nUpdateOrder=start-first\nX-ComposeChecksum=1",
         .wanted = "!Mirror|!Sticky|!Update|!Compose"},
        {"[Unit]\nOnFailure=alarm.service\n[Install]\nWantedBy=a.target", .wanted = "!OnFailure|!WantedBy"},
    };

    check(rows, ARRAY_SIZE(rows));
}

static void the_command_line_wins(void **state)
{
    static const struct row rows[] = {
        {"Exec=serve\nEntrypoint=/init", "manage|a b|$HOME|100%",
         .wanted = "Exec=manage \"a b\" \"$$HOME\" 100%%\n|!serve|Entrypoint=/init"},
        {"", "find||;", .wanted = "Exec=find ${FLEET_EMPTY} ;${FLEET_EMPTY}\n|Environment=FLEET_EMPTY=\n"},
        {"Exec=report", "--quiet", .wanted = "Exec=report\n|Description=The command of web.service"},
        /* docker/compose#8751 and #3718 */
        {"Entrypoint=/init", "--entrypoint=|sh", .wanted = "!/init|PodmanArgs=--entrypoint=\n|Exec=sh"},
        {"Exec=serve", "--entrypoint=sh -c 'a b'",
         .wanted = "!Exec=|\"--entrypoint=[\\\"sh\\\",\\\"-c\\\",\\\"a b\\\"]\""},
        {"Entrypoint=/bin/sh\nExec=-c \"exec serve $$KEY\"\n" FLEET "X-ComposeChecksum=1",
         .wanted = "!Entrypoint"},
        {"Entrypoint=/bin/sh\nExec=-c \"exec serve\"", .wanted = "Entrypoint=/bin/sh"},
        {"Secret=a,type=env,target=KEY KEY2,type=env\nSecret=KEY", "-E|KEY=$1|task",
         .wanted = "\"--env=KEY=$$1\"|Secret=\"KEY2,type=env\" \"KEY\"\n|!target=KEY"},
        {"User=app", "--uid=0|--gid=8|--working-directory=/|task",
         .wanted = "--user=0:8|--workdir=/\n|!User=0|!WorkingDirectory"},
        {"Volume=a:/a:U\nVolume=b:/U:z,U,noexec\nVolume=c:/c", "--uid=0|task",
         .wanted = "Volume=a:/a\n|Volume=b:/U:z,noexec\n|Volume=c:/c\n"},
        {"Mount=type=volume,src=a,dst=/a,chown=true\nMount=type=bind,U,src=/b,dst=/b", "--uid=0|task",
         .wanted = "type=volume,src=a,dst=/a|type=bind,src=/b,dst=/b|!chown"},
        {"PodmanArgs=-v a:/a:U --mount=type=volume,src=b,dst=/b,U=true", "--uid=0|task",
         .wanted = "a:/a|src=b,dst=/b|!:U|!U=true"},
        {"Mount=type=tmpfs,dst=/a,chown=true", "--uid=8|task", .wanted = "dst=/a,chown=true"},
        {"Volume=a:/a:U", "task", .wanted = "Volume=a:/a:U\n"},
        {"", "--gid=8|task", .wanted = "--gid needs --uid", .fails = true},
        {"", "-p|Container.Tmpfs=/a|task", .wanted = "Tmpfs=/a"},
        {"", "--times=2|task|%i", .wanted = "Exec=task %i\n|File=run-1@.container"},
        {"LogDriver=journald", .wanted = "LogDriver=none|!journald|--interactive|!Console"},
        /* containers/podman#9096 */
        {"", .wanted = "LogDriver=passthrough|StandardOutput=file:", .is_piped = true},
        {"", .wanted = "LogDriver=none|Console=yes|Exec=task|ReserveCPU=1%", .is_console = true},
    };

    check(rows, ARRAY_SIZE(rows));
}

static void it_goes_to_the_data(void **state)
{
    static const struct row rows[] = {
        {VOLUME, .wanted = "MachineOf=web.service|!MachineID", .has_home = true, .is_placed = true},
        {VOLUME FLEET "MachineID=node1", .wanted = "MachineOf=web@2.service|!MachineID",
         .name = "web@2.service", .has_home = true, .is_placed = true},
        {VOLUME, .wanted = "MachineID=" HOME "|!MachineOf", .has_home = true},
        {VOLUME FLEET "Sticky=no", .wanted = "MachineID=" HOME, .is_placed = true},
        {FLEET "MachineOf=db.service", .wanted = "MachineID=" HOME "|!MachineOf", .is_placed = true},
        {"Pull=never", .wanted = "MachineID=" HOME, .is_placed = true},
        {"", .wanted = "Prefer=hostname=node1|!Machine", .is_placed = true},
        {FLEET "MachineOf=db.service", .wanted = "MachineOf=db.service|!Prefer"},
        {"", .wanted = "MachineID=" OTHER "|!Prefer", .machine_id = OTHER, .is_placed = true},
        {VOLUME, .wanted = "MachineID=" HOME "|!MachineOf", .machine_id = HOME, .has_home = true,
         .is_placed = true},
        {VOLUME, .wanted = "has its data on node1", .machine_id = OTHER, .has_home = true, .fails = true},
        {VOLUME, "--all|task", .wanted = "has its data on node1", .has_home = true, .fails = true},
        {VOLUME, "--force|task", .wanted = "MachineID=" OTHER, .machine_id = OTHER, .has_home = true},
    };

    check(rows, ARRAY_SIZE(rows));
}

static void two_containers_do_not_open_one_database(void **state)
{
    static const struct row rows[] = {
        {VOLUME, .wanted = "\"fleetctl exec web.service\"|\"fleetctl stop web.service\"|--force",
         .activity = MODEL_RUNNING, .fails = true},
        {"Volume=/srv/db:/db", .wanted = "is running", .activity = MODEL_RUNNING, .fails = true},
        {"PodmanArgs=-v rows:/rows", .wanted = "is running", .activity = MODEL_RUNNING, .fails = true},
        {"Volume=data@.volume:/a", .wanted = "is running", .name = "web@2.service", .activity = MODEL_RUNNING,
         .fails = true},
        {VOLUME, "--force|task", .wanted = VOLUME, .activity = MODEL_RUNNING},
        {VOLUME FLEET "SharedState=yes", .wanted = VOLUME, .activity = MODEL_RUNNING},
        {"Volume=rows:/rows:ro\nVolume=/run/a.sock:/a\nVolume=/cache", .wanted = "rows:ro",
         .activity = MODEL_RUNNING},
        {"", "-p|Container.Volume=own:/own|task", .wanted = "own:/own", .activity = MODEL_RUNNING},
        {VOLUME, .wanted = VOLUME, .activity = MODEL_CRASHING},
        {VOLUME, .wanted = VOLUME, .activity = MODEL_WAITING},
        {VOLUME, .wanted = VOLUME, .activity = MODEL_STOPPED},
    };

    check(rows, ARRAY_SIZE(rows));
}

static void a_terminal_needs_the_first_process(void **state)
{
    _cleanup_(unit_file_freep) struct unit_file *own = parse("[Container]\nRunInit=true\n"),
                                                *shared = parse("[Container]\nPodmanArgs=--pid host\n");

    assert_true(run_container_can_wait(own));
    assert_false(run_container_can_wait(shared));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_keeps_what_the_program_needs),
        cmocka_unit_test(it_gets_no_name_visitor_or_right),
        cmocka_unit_test(the_command_line_wins),
        cmocka_unit_test(it_goes_to_the_data),
        cmocka_unit_test(two_containers_do_not_open_one_database),
        cmocka_unit_test(a_terminal_needs_the_first_process),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
