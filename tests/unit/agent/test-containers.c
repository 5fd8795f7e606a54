/* SPDX-License-Identifier: Apache-2.0 */
/* The agent's decisions about containers: what the generator gets, what is made of its output, and which
 * images are fleet's. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "fleetd/agent/containers/amend.h"
#include "fleetd/agent/containers/checks.h"
#include "fleetd/agent/containers/commands.h"
#include "fleetd/agent/containers/image_index.h"
#include "fleetd/agent/containers/last_words.h"
#include "fleetd/agent/containers/notes.h"
#include "fleetd/agent/containers/owned.h"
#include "fleetd/agent/containers/pull.h"
#include "fleetd/agent/containers/service.h"
#include "units/quadlet/flags.h"
#include "units/quadlet/start_limit.h"
#include "units/restart.h"

#define HEX(c) c c c c c c c c c c c c c c c c c c c c c c c c c c c c c c c c
#define ID_A   HEX("aa")
#define ID_B   HEX("bb")
#define DIGEST "sha256:" HEX("d1")

#define assert_has(text, part)                     \
    do {                                           \
        if (strstr(text, part) == NULL)            \
            fail_msg("no %s in:\n%s", part, text); \
    } while (0)

static struct unit_file *parse(const char *text)
{
    struct unit_file *file = NULL;

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    return file;
}

struct example {
    const char *unit, *file, *text;
    const char *companions[3];
    const char *version, *variables, *host, *secret;
    bool prefers_runc;
};

static struct unit_file *stored(const struct example *example)
{
    _cleanup_(freep) char *text =
        xasprintf("%s\n[" QUADLET_SECTION "]\nFile=%s\n", example->text, example->file ?: "web.container");

    return parse(text);
}

static int try_input(struct example example, struct generator_input *ret)
{
    const char *unit = example.unit ?: "web.service";
    _cleanup_(unit_file_freep) struct unit_file *file = stored(&example);
    _cleanup_(requirements_freep) struct requirements *requirements = requirements_new(file, unit);
    _cleanup_(strlist_done) struct strlist hosts = {0}, secrets = {0};
    struct unit_file *companions[ARRAY_SIZE(example.companions)];
    int r;

    for (size_t i = 0; i < ARRAY_SIZE(companions); i++)
        companions[i] = parse(example.companions[i] ?: "");
    if (example.host != NULL)
        strlist_add(&hosts, example.host);
    if (example.secret != NULL)
        strlist_add(&secrets, example.secret);
    r = generator_input_make(&(struct input_request){.unit = unit,
                                                     .file = file,
                                                     .requirements = requirements,
                                                     .companions = companions,
                                                     .podman_version = example.version ?: "5.4.2",
                                                     .libexec = "/usr/libexec",
                                                     .image = "r/web@" DIGEST,
                                                     .variables = example.variables,
                                                     .hosts = &hosts,
                                                     .secrets = &secrets,
                                                     .translation = TRANSLATION_NEWEST,
                                                     .prefers_runc = example.prefers_runc},
                             ret, NULL);
    for (size_t i = 0; i < ARRAY_SIZE(companions); i++)
        unit_file_free(companions[i]);
    return r;
}

#define INPUT(name, ...)                                               \
    _cleanup_(generator_input_done) struct generator_input name = {0}; \
    assert_int_equal(try_input((struct example){__VA_ARGS__}, &name), 0)

#define WEB "[Container]\nImage=r/web:1\n"

static void the_image_is_pinned_and_never_updated_by_podman(void **state)
{
    INPUT(input,
          .text = WEB "Pull=always\nAutoUpdate=registry\nServiceName=web\nVolume=./conf:/etc/web:ro\n");
    INPUT(job, .text = WEB "[Service]\nType=oneshot\n");

    assert_string_equal(input.files[0].name, "web.container");
    assert_string_equal(input.files[0].text,
                        "[Container]\nEnvironmentFile=fleet.env\nVolume=%Y/conf:/etc/web:ro\n"
                        "Image=r/web@" DIGEST "\nPull=never\n");
    assert_has(job.files[0].text, "Pull=missing\n");
}

static void a_console_waits_in_a_program_of_the_host(void **state)
{
    INPUT(input, .text = WEB "[" QUADLET_SECTION "]\nConsole=yes\n");

    assert_has(input.files[0].text, "PodmanArgs=--init \"--init-path=/usr/libexec/fleet-health\"\n");
}

static void no_mount_changes_a_shipped_file(void **state)
{
    static const char *const cases[][2] = {
        {"Volume=./a:/a:ro,U", "Volume=%Y/a:/a:ro\n"},
        {"Volume=\"%Y/a b:/a:U,z,O\"", "Volume=%Y/a b:/a:z,O\n"},
        {"Volume=v:/a:O,upperdir=%Y/u,workdir=/w", "Volume=v:/a:O\n"},
        {"Volume=v:/a:U\nVolume=/srv:/b:U\nVolume=/c", "Volume=v:/a:U\nVolume=/srv:/b:U\nVolume=/c\n"},
        {"Mount=type=bind,src=./a,dst=/a,U,ro=true", "Mount=\"type=bind,src=%Y/a,dst=/a,ro=true\"\n"},
        {"Mount=type=glob,chown=true,source=%Y/*,rw=false", "Mount=\"type=glob,source=%Y/*,rw=false\"\n"},
        {"Mount='type=bind,\"src=%Y/a\",\"U\"'", "Mount=\"type=bind,\\x22src=%Y/a\\x22,ro\"\n"},
        {"PodmanArgs=-tv%Y/a:/a:rw --volume=%Y/b:/b",
         "PodmanArgs=\"-tv%Y/a:/a:ro\" \"--volume=%Y/b:/b:ro\"\n"},
        {"PodmanArgs=--mount\nPodmanArgs=type=bind,src=%Y/a,ro=false", "\"type=bind,src=%Y/a,ro\"\n"},
        {"PodmanArgs=-v ./a:/a\n[Service]\nWorkingDirectory=%Y", "PodmanArgs=\"-v\" \"./a:/a:ro\"\n"},
        {"PodmanArgs=-v ./a:/a --env %Y/a:/a -- -", "PodmanArgs=-v ./a:/a --env %Y/a:/a -- -\n"},
        {"Rootfs=%Y/root", "Rootfs=%Y/root:O\n"},
    };
    INPUT(bound, .text = WEB "Volume=a.volume:/a\nVolume=systemd-a:/b:U\n",
          .companions = {"[Volume]\nDevice=%Y/a\nOptions=bind,rw\n"});

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *text = xasprintf("%s%s\n", WEB, cases[i][0]);
        INPUT(input, .text = text);

        assert_has(input.files[0].text, cases[i][1]);
    }
    assert_has(bound.files[0].text, "Volume=a.volume:/a:ro\nVolume=systemd-a:/b:ro\n");
}

static void only_what_is_translated_changes_the_key(void **state)
{
    INPUT(plain, .text = WEB);
    INPUT(outside, .text = WEB "[Unit]\nDescription=x\n[X-Fleet]\nLabels=a=b\n", .version = "6.0.0");
    INPUT(inside, .text = WEB "[Service]\nRestart=always\n");
    INPUT(needs, .text = WEB, .variables = "DB_HOST=db.fleet.internal\n");

    assert_string_equal(plain.key, outside.key);
    assert_string_not_equal(plain.key, inside.key);
    assert_string_not_equal(plain.key, needs.key);
    assert_string_equal(needs.files[1].text, "FLEET_TOKEN\nFLEET_MACHINE_ID\nDB_HOST\n");
}

static void a_reset_of_the_environment_files_keeps_fleets_variables(void **state)
{
    INPUT(input, .text = WEB "EnvironmentFile=/a\nEnvironmentFile=\nEnvironmentFile=/b\n");

    assert_has(input.files[0].text, "EnvironmentFile=\nEnvironmentFile=fleet.env\nEnvironmentFile=/b\n");
}

static void older_generators_get_flags(void **state)
{
    static const char text[] = WEB "Notify=healthy\nPublishPort=1:1\nPublishPort=\nPublishPort=81:80\n"
                                   "[X-Fleet]\nAnnounce=http:80\nDynamicPort=yes\n";
    INPUT(oldest, .unit = "web@1.service", .text = text, .version = "4.9.3");
    INPUT(older, .unit = "web@1.service", .text = text, .version = "5.2.2");
    INPUT(newer, .unit = "web@1.service", .text = text, .version = "5.10.0");
    INPUT(unknown, .text = text, .version = "unknown");
    INPUT(named, .unit = "web@1.service", .text = WEB "ContainerName=w%i\nPublishPort=1:1\n",
          .version = "4.9.3");

    assert_has(oldest.files[0].text, "ContainerName=systemd-%p_%i\nPodmanArgs=--sdnotify=healthy\n");
    assert_null(strstr(older.files[0].text, "PublishPort"));
    assert_true(str_has_suffix(older.files[0].text,
                               "never\nPodmanArgs=--publish 81:80\nPodmanArgs=--publish ${PORT_HTTP}:80\n"));
    assert_null(strstr(newer.files[0].text, "PodmanArgs"));
    assert_has(unknown.files[0].text, "--sdnotify=healthy");
    assert_true(str_has_suffix(named.files[0].text, "Pull=never\n"));
}

#define NEWER_OPTIONS                                                                                      \
    "Entrypoint=[\"a b\", \"\\n$$A\"]\nStopTimeout=3\nGroupAdd=1\nGroupAdd=\nGroupAdd=2\nNetworkAlias=a\n" \
    "StopSignal=INT\nAddHost=a:::1\nAddHost=b:::2\n"

static void newer_options_become_flags(void **state)
{
    INPUT(oldest, .text = WEB NEWER_OPTIONS, .version = "4.9.3");
    INPUT(older, .text = WEB NEWER_OPTIONS, .version = "5.2.2");
    INPUT(newer, .text = WEB NEWER_OPTIONS, .version = "5.3.0");

    assert_has(oldest.files[0].text, "PodmanArgs=\"--entrypoint=[\\\"a b\\\", \\\"\\\\n$$A\\\"]\"\n"
                                     "PodmanArgs=\"--stop-timeout=3\"\nPodmanArgs=\"--group-add=2\"\n"
                                     "PodmanArgs=\"--network-alias=a\"\nPodmanArgs=\"--stop-signal=INT\"\n"
                                     "PodmanArgs=\"--add-host=a:::1\"\nPodmanArgs=\"--add-host=b:::2\"\n");
    assert_null(strstr(older.files[0].text, "AddHost"));
    assert_has(older.files[0].text, "StopSignal=INT\n");
    assert_has(newer.files[0].text, NEWER_OPTIONS);
}

static void the_newest_option_decides_the_version(void **state)
{
    static const char *const cases[][3] = {
        {WEB "Stop=1\nServiceName=web\nLabel=a=b\n", "4.6", "Image="},
        {WEB "Notify=healthy\n", "4.7", "Notify=healthy"},
        {WEB "LogOpt=tag=a\nDNS=::1\n", "5.2", "LogOpt="},
        {WEB NEWER_OPTIONS, "4.6", "Image="},
        {WEB "Pod=shop.pod\nLogOpt=tag=a\n", "5.3", "a pod"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(unit_file_freep) struct unit_file *file = stored(&(struct example){.text = cases[i][0]});
        _cleanup_(quadlet_freep) struct quadlet *quadlet = quadlet_new(file, NULL);

        assert_string_equal(quadlet->podman.version, cases[i][1]);
        assert_string_equal(quadlet->podman.cause, cases[i][2]);
    }
    assert_true(podman_is_older("4.9.4-rhel", "5.0"));
    assert_false(podman_is_older("5.0.0-dev", "5.0") || podman_is_older("10.0.0", "5.3"));
    assert_false(podman_is_older("unknown", "5.3") || podman_is_older("4.4.0", ""));
}

static void announced_ports_are_published_once(void **state)
{
    INPUT(fixed, .text = WEB "PublishPort=80:8080\n[X-Fleet]\nAnnounce=http:80 dns:53/udp\n");
    INPUT(dynamic, .text = WEB "[X-Fleet]\nAnnounce=http:8080\nDynamicPort=yes\n");
    INPUT(host, .text = WEB "Network=host\n[X-Fleet]\nAnnounce=http:8080\nDynamicPort=yes\n");

    assert_has(fixed.files[0].text, "Pull=never\nPublishPort=53:53/udp\n");
    assert_has(dynamic.files[0].text, "PublishPort=${PORT_HTTP}:8080\n");
    assert_has(dynamic.files[1].text, "\nPORT=8080\nPORT_HTTP=8080\n");
    assert_null(strstr(host.files[0].text, "PublishPort"));
    assert_has(host.files[1].text, "\nPORT\nPORT_HTTP\n");
}

static void a_secret_keeps_its_name_in_the_container(void **state)
{
    INPUT(input, .text = WEB "Secret=db db2 db,type=env,target=PASSWORD\nSecret=db,mode=0400\n",
          .secret = "db=fleet-1");

    assert_has(input.files[0].text, "Secret=\"fleet-1,target=db\"\nSecret=\"db2\"\n"
                                    "Secret=\"fleet-1,type=env,target=PASSWORD\"\n"
                                    "Secret=\"fleet-1,target=db,mode=0400\"\n");
}

static void the_output_of_checks_is_logged_if_podman_can(void **state)
{
    INPUT(new, .text = WEB "HealthCmd=true\n", .version = "5.10.0");
    INPUT(old, .text = WEB "HealthCmd=true\n", .version = "4.9.3");

    assert_has(new.files[0].text, "HealthLogDestination=events_logger");
    assert_null(strstr(old.files[0].text, "HealthLogDestination"));
}

static void only_no_new_privileges_avoids_crun(void **state)
{
    static const struct {
        const char *text;
        bool prefers_runc, gets_runc;
    } cases[] = {
        {WEB "NoNewPrivileges=true\n", true, true},
        {WEB "NoNewPrivileges=true\n", false, false},
        {WEB, true, false},
        {WEB "NoNewPrivileges=true\nNoNewPrivileges=false\n", true, false},
        {WEB "NoNewPrivileges=true\nGlobalArgs=--runtime=kata\n", true, false},
        {WEB "NoNewPrivileges=true\nPodmanArgs=--runtime crun\n", true, false},
        {WEB "NoNewPrivileges=true\nContainersConfModule=kata.conf\n", true, false},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        INPUT(input, .text = cases[i].text, .prefers_runc = cases[i].prefers_runc);

        assert_int_equal(strstr(input.files[0].text, "--runtime=runc") != NULL, cases[i].gets_runc);
    }
}

static void instances_of_pods_and_volumes_get_plain_names(void **state)
{
    INPUT(member, .unit = "app@1.service", .file = "app@.container", .host = "db.fleet.internal:10.96.0.2",
          .text = WEB "Pod=shop@%i.pod\nVolume=data@.volume:/a\nVolume=data@%i.volume:/b\n",
          .companions = {"[Pod]\n", "[Volume]\nUser=5\n", "[Volume]\nUser=5\n"});
    INPUT(pod, .unit = "shop-pod@1.service", .file = "shop@.pod", .text = "[Pod]\nShmSize=1m\n",
          .host = "db.fleet.internal:10.96.0.2");

    assert_int_equal(member.count, 4);
    assert_has(member.files[0].text, "Pod=shop-1.pod\nVolume=data-1.volume:/a\nVolume=data-1.volume:/b\n");
    assert_null(strstr(member.files[0].text, "add-host"));
    assert_string_equal(member.files[1].text, "[Pod]\nPodName=shop-1\nServiceName=shop-pod@1\n");
    assert_string_equal(member.pod_service, "shop-pod@1.service");
    assert_string_equal(member.files[2].resource, "systemd-data-1");
    assert_string_equal(
        pod.files[0].text,
        "[Pod]\nShmSize=1m\nPodName=shop-1\nServiceName=shop-pod@1\n"
        "PodmanArgs=--exit-policy=continue\nPodmanArgs=--add-host=db.fleet.internal:10.96.0.2\n");
}

static void no_value_becomes_a_second_option(void **state)
{
    struct generator_input input = {0};

    assert_true(try_input((struct example){.text = WEB, .host = "a:1\nPodmanArgs=--privileged"}, &input) < 0);
    assert_true(try_input((struct example){.text = WEB "Secret=\"a\\nRootfs=/\"\n"}, &input) < 0);
}

static void flags_have_one_form_and_end_at_the_image(void **state)
{
    static const char *const cases[][2] = {
        {"ExecStart=podman --root /x run --name %N --rm -itv a:/a -vb:/b -p=1:2 -d --net=host r/web -v c:/c",
         "name=web rm=true volume=a:/a volume=b:/b publish=1:2 network=host"},
        {"ExecStart=podman run --new --env \"A=b c\" $MORE --init ${IMAGE} --name x",
         "new=true env=A=b c init=true"},
        {"ExecStart=podman pod start\nExecStartPre=podman pod create --replace -n shop",
         "replace=true name=shop"},
        {"ExecStart=podman run - -v", "volume="},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *text = xasprintf("[Service]\n%s\n", cases[i][0]), *found = NULL;
        _cleanup_(unit_file_freep) struct unit_file *service = parse(text);
        _cleanup_(strlist_done) struct strlist flags = {0};

        quadlet_generated_flags(service, "web.service", &flags);
        found = strlist_join(&flags, " ");
        assert_string_equal(found, cases[i][1]);
    }
}

#define DYNAMIC "[X-Fleet]\nAnnounce=http:80 admin:81\nDynamicPort=yes\n"

static void the_command_gets_inner_ports_and_the_stop_time(void **state)
{
    /* The stored lines, the rest of the generated service, and a part of the result. */
    static const char *const cases[][3] = {
        {DYNAMIC, "-p ${PORT}:80 --env A=:${PORT_ADMIN} i -p $PORT ${PORT_HTTP}",
         "-p ${PORT}:80 --env A=:81 i -p 80 80\n"},
        {DYNAMIC, "i $${PORT} ${PORTS} \"a\\\" $PORT b\" ${PORT",
         "i $${PORT} ${PORTS} \"a\\\" $PORT b\" ${PORT\n"},
        {"PodmanArgs=--net host\n" DYNAMIC, "i ${PORT}", "i ${PORT}\n"},
        {"", "i\nTimeoutStopSec=1min", "run --stop-timeout=57 --name"},
        {"", "i\nTimeoutSec=infinity", "run --stop-timeout=3597 --name"},
        {"", "i\nTimeoutStopSec=5", "run --name"},
        {"", "--stop-timeout 1 i\nTimeoutStopSec=60", "run --name"},
        {"", "--stop-timeout 120 i", "TimeoutStopSec=123\n"},
        {"", "--replace i\nExecStop=podman rm -f n", "--replace i\nExecStop=podman rm -f n\n"},
        {"", "--replace --name ${N} i\nExecStop=podman rm -f n", "sh podman rm -v -i -- ${N}\n"},
        {"[Service]\nType=oneshot\n", "--replace i\nExecStop=podman rm -f n\nExecStopPost=-podman rm -f n",
         "--name n --cidfile=%t/%N.cid i\nExecStop=podman rm -v -i -f --cidfile=%t/%N.cid\n"
         "ExecStopPost=-podman rm -v -i -f --cidfile=%t/%N.cid\n"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *own = xasprintf(WEB "%s", cases[i][0]), *result = NULL,
                              *text = xasprintf("[Service]\nExecStart=podman run --name n %s\n", cases[i][1]);
        _cleanup_(unit_file_freep) struct unit_file *file = stored(&(struct example){.text = own}),
                                                    *generated = parse(text), *service = unit_file_new();
        _cleanup_(requirements_freep) struct requirements *r = requirements_new(file, "web.service");

        container_amend(service, generated, "web.service", file, r);
        result = unit_file_serialize(service, NULL);
        assert_has(result, cases[i][2]);
    }
}

#define GATES      "--sdnotify=healthy --health-cmd c "
#define CHECKER    "/fleet-health starting check-" STATE_GUARD "${INVOCATION_ID}.service "
#define NO_TIMER   "Environment=DISABLE_HC_SYSTEMD=true\n"
#define NO_TIMEOUT "TimeoutStartSec=infinity\n"

static void nothing_kills_a_container_before_it_is_healthy(void **state)
{
    static const struct {
        const char *own, *flags;
        const char *has, *lacks; /* In the result. With 'has' NULL, nothing changes. */
        bool image_has_check, is_user;
    } cases[] = {
        {.own = "", "--sdnotify=conmon", NULL},
        {.own = "", "--health-cmd none", NULL, .image_has_check = true},
        {.own = "", "--no-healthcheck", NULL, .image_has_check = true},
        {.own = "", "--sdnotify=conmon", CHECKER "0 none\n", NO_TIMEOUT, .image_has_check = true},
        {.own = "", GATES, CHECKER "90000 none\n" NO_TIMEOUT START_LIMIT_OPTION "=90000ms\n"},
        {.own = "",
         GATES,
         "ExecStopPost=-/usr/bin/env -u DISABLE_HC_SYSTEMD /usr/bin/podman rm -f n\n" NO_TIMER},
        {.own = "", GATES "--health-on-failure kill", CHECKER "90000 kill\n", "health-on-failure"},
        {.own = "", GATES "--health-on-failure=restart", CHECKER "90000 stop\n", "health-on-failure"},
        {.own = "",
         GATES "--health-on-failure kill --health-on-failure=none",
         " none\n",
         "health-on-failure kill"},
        {.own = "",
         GATES "--health-on-failure kill --health-on-failure=stop",
         " stop\n",
         "health-on-failure"},
        {.own = "[Service]\nTimeoutStartSec=5\n", GATES, START_LIMIT_OPTION "=5000ms\n"},
        {.own = "[Service]\nTimeoutStartSec=infinity\n", GATES, CHECKER, START_LIMIT_OPTION},
        {.own = "[Service]\nTimeoutStartFailureMode=kill\n", GATES, CHECKER, NO_TIMEOUT},
        {.own = "[X-Fleet]\nHealthCheck=tcp://localhost:1\n", "--sdnotify=conmon", NO_TIMEOUT, NO_TIMER},
        {.own = "", GATES "--health-startup-cmd c", NO_TIMEOUT, NO_TIMER},
        {.own = "[Service]\nUser=ann\n", GATES, NO_TIMEOUT, NO_TIMER},
        {.own = "", GATES, NO_TIMEOUT, NO_TIMER, .is_user = true},
        {.own = "[Service]\nType=oneshot\n", "--rm", NO_TIMER, CHECKER, .image_has_check = true},
        {.own = "[Service]\nType=oneshot\n", "--health-on-failure kill", NULL, .image_has_check = true},
        {.own = "[Service]\nRemainAfterExit=yes\n", "--sdnotify=conmon", "/fleet-health confirm\n"},
        {.own = "[Service]\nRemainAfterExit=yes\nType=oneshot\n", "--rm", NULL},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *own = xasprintf(WEB "%s", cases[i].own), *result = NULL,
                              *text = xasprintf("[Service]\nExecStart=/usr/bin/podman run %s i\n"
                                                "ExecStopPost=-/usr/bin/podman rm -f n\n",
                                                cases[i].flags);
        _cleanup_(unit_file_freep) struct unit_file *file = stored(&(struct example){.text = own}),
                                                    *service = parse(text);
        _cleanup_(requirements_freep) struct requirements *r = requirements_new(file, "web.service"),
                                                          *written = NULL;
        const struct check_facts facts = {"web.service", file, r, cases[i].image_has_check,
                                          !cases[i].is_user};

        assert_int_equal(container_take_checks(service, &facts), cases[i].has != NULL);
        result = unit_file_serialize(service, NULL);
        assert_has(result, cases[i].has ?: text);
        assert_true(cases[i].lacks == NULL || strstr(result, cases[i].lacks) == NULL);
        written = requirements_new(service, "web.service");
        assert_true(strstr(result, NO_TIMEOUT) == NULL || written->time_to_serve.ms == r->time_to_serve.ms);
    }
}

static void only_a_bridge_without_the_option_loses_its_isolation(void **state)
{
    INPUT(input, .text = WEB "Network=a.network\nNetwork=b.network\nNetwork=c.network\n",
          .companions = {"[Network]\n", "[Network]\nOptions=isolate=true\n", "[Network]\nDriver=macvlan\n"});

    assert_has(input.files[1].text, "Options=isolate=false\n");
    assert_null(strstr(input.files[2].text, "isolate=false"));
    assert_null(strstr(input.files[3].text, "isolate"));
}

static void other_spellings_mean_the_same(void **state)
{
    INPUT(input, .text = WEB "Secret=source=db,type=env\nPodmanArgs=-p 80:8080\n[X-Fleet]\nAnnounce=80\n",
          .secret = "db=fleet-1");

    assert_has(input.files[0].text, "Secret=\"fleet-1,target=db,type=env\"\n");
    assert_null(strstr(input.files[0].text, "PublishPort"));
}

static void the_service_stands_alone(void **state)
{
    const struct example example = {
        .text = WEB "Network=back.network\n[Unit]\nAfter=db.container back.network a\\x2db.mount\n"
                    "[Install]\nWantedBy=default.target\nWantedBy=multi-user.target shop.target\n",
        .companions = {"[Network]\n"}};
    _cleanup_(unit_file_freep) struct unit_file *file = stored(&example),
                                                *generated = parse(
                                                    "[Unit]\nSourcePath=/x\nRequires=back-network.service\n"
                                                    "[Service]\nExecStart=podman run\n");
    _cleanup_(generator_input_done) struct generator_input input = {0};
    _cleanup_(freep) char *text = NULL;

    assert_int_equal(try_input(example, &input), 0);
    text = container_service(generated, file, &input);
    assert_string_equal(text, "[Service]\nExecStart=podman run\n\n[Unit]\nAfter=db.service a\\x2db.mount\n\n"
                              "[Install]\nWantedBy=shop.target\n");
}

static void a_surge_copy_replaces_and_removes_only_itself(void **state)
{
    _cleanup_(unit_file_freep) struct unit_file *file =
        parse("[Service]\nExecStop=podman rm --cidfile=%t/%N.cid\nExecStopPost=-podman rm -i web\n"
              "ExecStart=podman run --name web --cidfile=%t/%N.cid r/web web --name x\n");
    _cleanup_(freep) char *text = NULL;

    container_rename_surge(file);
    text = unit_file_serialize(file, NULL);
    assert_string_equal(
        text, "[Service]\nExecStop=podman rm --cidfile=%t/%N.cid-surge\n"
              "ExecStopPost=-podman rm -i web-surge\n"
              "ExecStart=podman run --name web-surge --cidfile=%t/%N.cid-surge r/web web --name x\n");
}

static void a_surge_copy_gets_its_name_from_an_older_generator_too(void **state)
{
    _cleanup_(unit_file_freep) struct unit_file *file =
        parse("[Service]\nExecStart=podman run --name=systemd-%N --replace r/web --name x\n");

    container_rename_surge(file);
    assert_string_equal(file->options[0].value,
                        "podman run --name=systemd-%N-surge --replace r/web --name x");
}

static void a_pull_has_the_units_ways_to_its_registry(void **state)
{
    _cleanup_(unit_file_freep) struct unit_file *
        service = NULL,
       *file = stored(&(struct example){
           .text = WEB
           "PodmanArgs=--privileged --tls-verify=false --authfile %Y/auth.json\nGlobalArgs=--log-level=info\n"
           "[Service]\nEnvironment=HTTPS_PROXY=%p\nEnvironmentFile=/etc/proxy\nUser=web\n"});
    _cleanup_(podman_options_done) struct podman_options options = {0};
    _cleanup_(freep) char *text = NULL;

    podman_options_read(&options, file, "web.service", "/files");
    service = podman_service_new(&options);
    podman_add_command(service, &options, "-pull", "$a 5%", PODMAN_ARGUMENTS("r/${NAME}:%a"));
    text = unit_file_serialize(service, NULL);
    assert_string_equal(
        text, "[Service]\nEnvironment=HTTPS_PROXY=web\nEnvironmentFile=-/etc/proxy\n"
              "ExecStart=-podman --log-level=info pull --tls-verify=false --authfile=/files/auth.json "
              "--format \"$$a 5%%\" \"r/${NAME}:%a\"\n");
}

static void one_name_is_not_always_one_image(void **state)
{
    const struct podman_options host = {0};
    _cleanup_(podman_options_done) struct podman_options elsewhere = {0};
    _cleanup_(freep) char *plain = podman_image_key(&host, "r/web:1"), *other = NULL;

    strlist_add(&elsewhere.global_arguments, "--root=/srv/images");
    other = podman_image_key(&elsewhere, "r/web:1");
    assert_string_not_equal(plain, other);
    assert_null(podman_image_key(&host, "r/web:${TAG}"));
}

static void volumes_of_the_image_need_a_mount(void **state)
{
    _cleanup_(unit_file_freep) struct unit_file *file =
        stored(&(struct example){.text = WEB "Volume=a:/data/\nTmpfs=/cache:size=1m\nVolume=b:/var\n"});
    _cleanup_(quadlet_freep) struct quadlet *quadlet = quadlet_new(file, "web.service");
    _cleanup_(strlist_done) struct strlist uncovered = {0};
    _cleanup_(image_done) struct image image = {0};

    assert_false(image_read("[]\n", &image));
    assert_true(image_read("image " ID_A "\nlayer \ndigest " DIGEST "\ndigest r/web@" DIGEST "\ndigest x\n"
                           "volume /data\nvolume \"/cache\"\nvolume \"/var/db\"\n",
                           &image));
    assert_null(image.layer);
    assert_int_equal(image.digests.count, 1);
    image_uncovered_volumes(&image, quadlet, file, &uncovered);
    assert_int_equal(uncovered.count, 1);
    assert_string_equal(uncovered.items[0], "/var/db");
}

static void only_unannounced_udp_ports_of_the_image_are_published(void **state)
{
    struct announced_port announced[] = {{.port = 53, .udp = true}, {.port = 54}};
    struct service_rules rules = {.ports = announced, .port_count = ARRAY_SIZE(announced)};
    _cleanup_(strlist_done) struct strlist ports = {0};
    _cleanup_(image_done) struct image image = {0};
    _cleanup_(freep) char *text = NULL;

    assert_true(
        image_read("image " ID_A "\nport \"53/udp\"\nport \"54/udp\"\nport \"054/udp\"\nport \"80/tcp\"\n"
                   "port \"0/udp\"\nport \"65536/udp\"\nport \"1-9/udp\"\nport \"81\"\nport \"65535/udp\"\n",
                   &image));
    image_unannounced_udp_ports(&image, &rules, &ports);
    assert_int_equal(ports.count, 0);
    rules.all_ports = true;
    image_unannounced_udp_ports(&image, &rules, &ports);
    text = strlist_join(&ports, " ");
    assert_string_equal(text, "54 65535");
}

static void an_image_takes_a_limited_number_of_ports(void **state)
{
    _cleanup_(strlist_done) struct strlist tokens = {0};
    unsigned keys[1 + EXPOSED_PORTS_MAX];

    for (unsigned port = 1; port <= 100; port++)
        strlist_take(&tokens, xasprintf(CONTAINER_STEP ":" NOTE_EXPOSED "%u", port));
    assert_int_equal(container_list_port_keys(&tokens, keys), ARRAY_SIZE(keys));
    assert_int_equal(keys[0], PORT_KEY_GATE);
    assert_int_equal(service_exposed_port(keys[EXPOSED_PORTS_MAX]), EXPOSED_PORTS_MAX);
}

static void a_path_of_an_image_stays_one_word_of_the_header(void **state)
{
    _cleanup_(freep) char *note = container_note(CONTAINER_STEP ":" NOTE_UNCOVERED, "/a b\n[Service]\\"),
                          *text = NULL, *warning = NULL;
    struct revisions all = {0};
    _cleanup_(revision_releasep) struct revision *written = NULL;
    _cleanup_(strlist_done) struct strlist tokens = {0};

    strlist_add(&tokens, note);
    assert_int_equal(written_unit_render(&(struct written_unit){0}, WEB, strlen(WEB), &tokens, &text, NULL),
                     0);
    written = revision_get(&all, NULL, text, strlen(text));
    warning = container_warning(written);
    assert_has(warning, "keeps data in /a?b?[Service]?, which");
}

#define RECORD(id, names) "{\"id\":\"" id "\",\"names\":[" names "],\"layer\":\"1\"}"
#define NAMES             "\"r/web:1\",\"r/web@" DIGEST "\""

static void the_index_gives_a_listing_or_nothing(void **state)
{
    static const char *const rows[][2] = {
        {"[]\n" ID_A "\n", ""},
        {"[{\"id\":\"" ID_A "\"}]", "listed sha256:" ID_A " <none>:<none>\n"},
        {"[" RECORD(ID_A, NAMES) "]\n" ID_B "\n",
         "listed sha256:" ID_A " <none>:<none>\nlisted sha256:" ID_A " r/web:1\nname r/web:1 sha256:" ID_A
         "\nname r/web@" DIGEST " sha256:" ID_A "\n"},
        {NULL},
        {ID_A "\n"},
        {"{\"images\":[]}"},
        {"[" RECORD(ID_A, NAMES)},
        {"[" RECORD(ID_A, NAMES) "," RECORD("short", "") "]"},
        {"[" RECORD(ID_A, "1") "]"},
        {"[" RECORD(ID_A, "\"a\\nb\"") "]"},
        {"[{\"id\":\"" ID_A "\",\"names\":\"r/web:1\"}]"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(freep) char *listing = image_index_listing(rows[i][0]);

        assert_string_equal(listing ?: "nothing", rows[i][1] ?: "nothing");
    }
}

static void the_index_counts_only_if_podman_agrees(void **state)
{
    static const char first[] = "[" RECORD(ID_A, NAMES) "]";
    static const struct {
        const char *index, *root;
        bool agrees, has_same_record;
    } rows[] = {
        {first, "/store", true, true},
        {"[" RECORD(ID_B, "") "," RECORD(ID_A, NAMES) "]", "/store", true, true},
        {"[" RECORD(ID_A, "\"r/web:1\"") "]", "/store", true, false},
        {"[{\"id\":\"" ID_A "\",\"names\":[" NAMES "],\"layer\":\"1\",\"digest\":\"new\"}]", "/store", true,
         false},
        {"[" RECORD(ID_A, NAMES ",\"r/mine:1\"") "]", "/store", false, false},
        {"[" RECORD(ID_A, "") "]", "/store", false, false},
        {"[" RECORD(ID_B, NAMES) "]", "/store", false, false},
        {first, "/sto", false, true},
        {NULL, "/store", false, false},
    };
    _cleanup_(freep) char *before = image_index_record(first, ID_A);
    _cleanup_(image_done) struct image image = {0};

    assert_true(image_read("image " ID_A "\nlayer /store/overlay/1/diff\ntag r/web:1\n", &image));
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(freep) char *record = image_index_record(rows[i].index, ID_A);

        assert_int_equal(image_index_agrees(rows[i].index, rows[i].root, &image), rows[i].agrees);
        assert_int_equal(record != NULL && streq(record, before), rows[i].has_same_record);
    }
}

static void note_pull(struct agent *agent, const char *id, const char *tag, const char *listing)
{
    _cleanup_(freep) char *output = xasprintf("image %s\ndigest " DIGEST "\ntag %s\n", id, tag);
    _cleanup_(image_done) struct image image = {0};

    assert_true(image_read(output, &image));
    owned_note_pull(agent, &image, listing);
}

static void only_what_fleet_has_pulled_is_its_own(void **state)
{
    char directory[] = "/tmp/fleet-owned.XXXXXX";
    struct agent agent = {.podman.owned_directory = mkdtemp(directory)};
    _cleanup_(strlist_done) struct strlist used = {0};
    struct owned_thing *thing;

    note_pull(&agent, ID_A, "r/web:1", "listed sha256:" ID_A " <none>:<none>\n");
    assert_null(agent.podman.owned);
    note_pull(&agent, ID_B, "r/web:1", "listed sha256:" ID_A " r/web:1\n"); /* The tag was somebody else's. */
    note_pull(&agent, ID_B, "r/web:2", "listed sha256:" ID_B " r/web:1\n");
    owned_done(&agent);
    owned_load(&agent);
    thing = agent.podman.owned;
    assert_true(thing != NULL && thing->next == NULL);
    assert_true(!strlist_has(&thing->names, "r/web:1") && strlist_has(&thing->names, "r/web:2"));

    strlist_add(&used, OWNED_IMAGE ID_A);
    assert_int_equal(owned_use_of(thing, &used), OWNED_UNUSED);
    strlist_add(&used, OLD_DIGEST DIGEST);
    assert_int_equal(owned_use_of(thing, &used), OWNED_HISTORY);
    strlist_add(&used, KEPT_DIGEST DIGEST);
    assert_int_equal(owned_use_of(thing, &used), OWNED_NEEDED);

    strlist_done(&used);
    strlist_add(&used, KEPT_DIGEST "c0ffee");
    assert_int_equal(owned_use_of(thing, &used), OWNED_UNUSED);
    assert_null(owned_image_of_revision(&agent, "c0ffee", "oci-archive:/a.tar"));
    owned_note_revision(&agent, ID_B, "c0ffee", "oci-archive:/a.tar");
    owned_done(&agent);
    owned_load(&agent);
    thing = agent.podman.owned;
    assert_int_equal(owned_use_of(thing, &used), OWNED_NEEDED);
    assert_string_equal(owned_image_of_revision(&agent, "c0ffee", "oci-archive:/a.tar"), ID_B);
    assert_null(owned_image_of_revision(&agent, "c0ffee", "oci-archive:/b.tar"));
    owned_forget(&agent, thing);
    assert_int_equal(rmdir(directory), 0);
}

static void unused_images_yield_first_and_then_the_oldest(void **state)
{
    const uint64_t now_ms = 10 * OWNED_IMAGE_DELAY_MS;
    struct owned_thing things[] = {
        {.token = OWNED_IMAGE "needed"},
        {OWNED_SECRET "unused", .due_ms = now_ms + 1},
        {OWNED_IMAGE "just-pulled", .due_ms = now_ms + 1, .pulled_wall_ms = now_ms - 1},
        {OWNED_IMAGE "stuck", .is_history = true, .spared_ms = now_ms + 1},
        {OWNED_IMAGE "third", .is_history = true, .pulled_wall_ms = 2},
        {OWNED_IMAGE "second", .is_history = true, .pulled_wall_ms = 1},
        {OWNED_IMAGE "first", .due_ms = now_ms + 1, .pulled_wall_ms = 3},
    };
    struct agent agent = {0};

    for (size_t i = 0; i < ARRAY_SIZE(things); i++)
        DL_APPEND(agent.podman.owned, &things[i]);
    for (size_t i = ARRAY_SIZE(things) - 1; i >= 4; i--) {
        assert_ptr_equal(owned_first_to_yield(&agent, now_ms, now_ms), &things[i]);
        DL_DELETE(agent.podman.owned, &things[i]);
    }
    assert_null(owned_first_to_yield(&agent, now_ms, now_ms));
}

static void a_failed_check_is_one_plain_line(void **state)
{
    _cleanup_(freep) char *text = container_describe_check("{\"ExitCode\":1,\"Output\":\"no\\ndisk\\n\"}");

    assert_string_equal(text, "its last health check ended with status 1: no disk");
    assert_null(container_describe_check("{\"ExitCode\":0,\"Output\":\"fine\"}"));
    assert_null(container_describe_check(""));
}

static void a_failure_has_only_the_last_error(void **state)
{
    _cleanup_(freep) char *podman = podman_shorten_failure(
                              "exit status 125: Error: in use | Error: no secret | event"),
                          *other = podman_shorten_failure("exit status 1: unsupported key | failed");

    assert_string_equal(podman, "no secret");
    assert_string_equal(other, "exit status 1: unsupported key | failed");
}

static void test_a_failed_pull_claims_history_and_then_spare_copies(void **state)
{
    static const struct {
        enum pull_claim latest;
        uint64_t free_mib;
        bool may_take_spares;
        enum pull_claim next;
    } rows[] = {
        {PULL_CLAIM_NONE, 600, true, PULL_CLAIM_NONE},     {PULL_CLAIM_NONE, 500, false, PULL_CLAIM_HISTORY},
        {PULL_CLAIM_NONE, 0, true, PULL_CLAIM_HISTORY},    {PULL_CLAIM_HISTORY, 500, true, PULL_CLAIM_NONE},
        {PULL_CLAIM_HISTORY, 90, true, PULL_CLAIM_SPARES}, {PULL_CLAIM_HISTORY, 0, false, PULL_CLAIM_NONE},
        {PULL_CLAIM_SPARES, 0, true, PULL_CLAIM_NONE},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        assert_int_equal(
            image_pull_next_claim(rows[i].latest, rows[i].free_mib << 20, rows[i].may_take_spares),
            rows[i].next);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_failed_pull_claims_history_and_then_spare_copies),
        cmocka_unit_test(the_image_is_pinned_and_never_updated_by_podman),
        cmocka_unit_test(a_console_waits_in_a_program_of_the_host),
        cmocka_unit_test(no_mount_changes_a_shipped_file),
        cmocka_unit_test(only_what_is_translated_changes_the_key),
        cmocka_unit_test(a_reset_of_the_environment_files_keeps_fleets_variables),
        cmocka_unit_test(older_generators_get_flags),
        cmocka_unit_test(newer_options_become_flags),
        cmocka_unit_test(the_newest_option_decides_the_version),
        cmocka_unit_test(announced_ports_are_published_once),
        cmocka_unit_test(a_secret_keeps_its_name_in_the_container),
        cmocka_unit_test(the_output_of_checks_is_logged_if_podman_can),
        cmocka_unit_test(instances_of_pods_and_volumes_get_plain_names),
        cmocka_unit_test(no_value_becomes_a_second_option),
        cmocka_unit_test(flags_have_one_form_and_end_at_the_image),
        cmocka_unit_test(the_command_gets_inner_ports_and_the_stop_time),
        cmocka_unit_test(nothing_kills_a_container_before_it_is_healthy),
        cmocka_unit_test(only_no_new_privileges_avoids_crun),
        cmocka_unit_test(only_a_bridge_without_the_option_loses_its_isolation),
        cmocka_unit_test(other_spellings_mean_the_same),
        cmocka_unit_test(the_service_stands_alone),
        cmocka_unit_test(a_surge_copy_replaces_and_removes_only_itself),
        cmocka_unit_test(a_surge_copy_gets_its_name_from_an_older_generator_too),
        cmocka_unit_test(a_pull_has_the_units_ways_to_its_registry),
        cmocka_unit_test(one_name_is_not_always_one_image),
        cmocka_unit_test(volumes_of_the_image_need_a_mount),
        cmocka_unit_test(only_unannounced_udp_ports_of_the_image_are_published),
        cmocka_unit_test(an_image_takes_a_limited_number_of_ports),
        cmocka_unit_test(a_path_of_an_image_stays_one_word_of_the_header),
        cmocka_unit_test(the_index_gives_a_listing_or_nothing),
        cmocka_unit_test(the_index_counts_only_if_podman_agrees),
        cmocka_unit_test(only_what_fleet_has_pulled_is_its_own),
        cmocka_unit_test(unused_images_yield_first_and_then_the_oldest),
        cmocka_unit_test(a_failed_check_is_one_plain_line),
        cmocka_unit_test(a_failure_has_only_the_last_error),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
