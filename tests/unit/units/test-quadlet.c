/* SPDX-License-Identifier: Apache-2.0 */
/* What fleet reads from Quadlet files, what it refuses, and what it warns about. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "units/check.h"
#include "units/files/named_paths.h"
#include "units/privacy.h"
#include "units/quadlet/databases.h"
#include "units/quadlet/release.h"
#include "units/quadlet/restriction.h"
#include "units/requirements.h"
#include "units/restart.h"
#include "units/warnings.h"

#define IMAGE  "[Container]\nImage=example.org/web:1\n"
#define DIGEST "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

/* 'file_name' NULL: an ordinary service. */
static struct unit_file *stored(const char *file_name, const char *text)
{
    struct unit_file *file;

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    if (file_name != NULL)
        unit_file_add(file, QUADLET_SECTION, QUADLET_FILE_OPTION, file_name);
    return file;
}

static struct requirements *of_instance(const char *text)
{
    _cleanup_(unit_file_freep) struct unit_file *file = stored("web@.container", text);

    return requirements_new(file, "web@3.service");
}

/* Frees 'text'. */
static void assert_text(char *text, const char *expected)
{
    assert_string_equal(text ?: "(none)", expected);
    free(text);
}

/* 'part' "": the text is empty. */
static void assert_says(const char *input, const char *text, const char *part)
{
    if (part[0] == '\0' ? text[0] != '\0' : strstr(text, part) == NULL)
        fail_msg("for '%s', expected '%s', got '%s'", input, part, text);
}

static void test_service_names(void **state)
{
    static const char *const cases[][3] = {
        {"web.container", "", "web.service"},
        {"a.b@.container", "", "a.b@.service"},
        {"web@1.container", "", "web@1.service"},
        {"shop.pod", "", "shop-pod.service"},
        {"shop@2.pod", "", "shop-pod@2.service"},
        {"shop.pod", "[Pod]\nServiceName=store\n", "store.service"},
        {"web@2.container", "[Container]\nServiceName=front\n", "front@2.service"},
        {"web@.container", "[Container]\nServiceName=front@\n", "front@.service"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(unit_file_freep) struct unit_file *file = stored(NULL, cases[i][1]);

        assert_text(quadlet_service_name(cases[i][0], file), cases[i][2]);
    }
}

static void test_a_service_with_a_container_section_stays_a_service(void **state)
{
    _cleanup_(unit_file_freep) struct unit_file *file = stored(NULL, IMAGE "PublishPort=80:80\n");
    _cleanup_(requirements_freep) struct requirements *r = requirements_new(file, "web.service");

    assert_null(r->quadlet);
    assert_int_equal(r->era, REQUIREMENTS_FIRST);
    assert_int_equal(service_taken_count(&r->service), 0);
}

static void test_kinds_of_images(void **state)
{
    static const struct {
        const char *lines;
        enum quadlet_image_kind kind;
    } cases[] = {
        {"Image=host:5000/web", QUADLET_IMAGE_TAG},
        {"Image=a/web:1\nImage=\"a/web:2\"", QUADLET_IMAGE_TAG},
        {"Image=a/web:1@" DIGEST, QUADLET_IMAGE_DIGEST},
        {"Image=a/web:%i", QUADLET_IMAGE_VARYING},
        {"Image=a/web:${VERSION}", QUADLET_IMAGE_VARYING},
        {"Image=localhost/web", QUADLET_IMAGE_LOCAL},
        {"Image=localhost:5000/web", QUADLET_IMAGE_TAG},
        {"Image=a/web\nPull=never", QUADLET_IMAGE_LOCAL},
        {"Image=" DIGEST, QUADLET_IMAGE_LOCAL},
        {"Image=dir:./web", QUADLET_IMAGE_ARCHIVE},
        {"Image=oci-archive:./web.tar", QUADLET_IMAGE_ARCHIVE},
        {"Rootfs=/srv/root", QUADLET_IMAGE_NONE},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *text = xasprintf("[Container]\n%s\n", cases[i].lines);
        _cleanup_(requirements_freep) struct requirements *r = of_instance(text);

        if (r->quadlet->image_kind != cases[i].kind)
            fail_msg("%s is of kind %d", cases[i].lines, r->quadlet->image_kind);
    }
}

static void test_published_ports_are_taken(void **state)
{
    _cleanup_(requirements_freep) struct requirements *r = of_instance(
        IMAGE "PublishPort=1:1\nPublishPort=\nPublishPort=808%i:80\nPublishPort=[::1]:53:53/udp\n"
              "PublishPort=10.0.0.1:7000-7002:7000-7002\nPublishPort=90\nPublishPort=10.0.0.1::91\n"
              "PublishPort=${PORT}:92\n[X-Fleet]\nAnnounce=8083\n");
    struct strbuf text = {0};

    for (size_t i = 0; i < service_taken_count(&r->service); i++)
        strbuf_addf(&text, "%u%s ", service_taken(&r->service, i)->port,
                    service_taken(&r->service, i)->udp ? "u" : "");
    assert_text(strbuf_take(&text), "53u 7000 7001 7002 8083 ");
}

static void test_a_writable_volume_is_state(void **state)
{
    static const struct {
        const char *lines, *directories;
        bool is_sticky;
    } cases[] = {
        {"Volume=db-%i:/data:Z", "volume:db-3", true},
        {"Volume=data.volume:/data", "volume:systemd-data", true},
        {"Volume=data@%i.volume:/data", "volume:systemd-data-3", true},
        {"Volume=data@.volume:/data\n[X-Fleet-Quadlet]\nVolumeName=data@.volume pg%i", "volume:pg3", true},
        {"Mount=type=volume,src=db,dst=/data", "volume:db", true},
        {"Mount=type=bind,source=/srv,target=/data", "", true},
        {"Volume=%S/web:/data\n[Service]\nStateDirectory=web", "web", true},
        {"Volume=db:/data:z,ro", "", false},
        {"Volume=/srv:/data:O", "", false},
        {"Volume=/data", "", false},
        {"Mount=type=bind,src=/srv,dst=/data,ro", "", false},
        {"Mount=type=tmpfs,dst=/data", "", false},
        {"Volume=/run/x:/x\nVolume=/dev/dri:/dev/dri\nVolume=%t/x:/y\nVolume=/srv/a.sock:/a", "", false},
        {"Volume=/running:/x", "", true},
        {"Volume=db:/data\n[X-Fleet]\nSticky=no", "volume:db", false},
        {"Volume=db:/data\n[Service]\nType=oneshot\n[X-Fleet]\nRunOnce=yes", "volume:db", false},
        {"Volume=db:/data\n[X-Fleet]\nGlobal=yes", "volume:db", false},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *text = xasprintf(IMAGE "%s\n", cases[i].lines);
        _cleanup_(requirements_freep) struct requirements *r = of_instance(text);

        if (state_is_sticky_by_volume(r) != cases[i].is_sticky)
            fail_msg("%s", cases[i].lines);
        assert_text(strlist_join(&r->state.directories, " "), cases[i].directories);
    }
}

static void test_sticky_names_data_that_is_only_read(void **state)
{
    static const struct {
        const char *value, *directories, *written;
        size_t error_count;
    } cases[] = {
        {"yes", "", "", 0},
        {"/a", "volume:a", "volume:a", 0},
        {"\"/b c\" /a", "volume:a", "volume:a /srv/b", 0},
        {"/srv/b", "", "", 1},
        {"/sent", "", "", 1},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *text = xasprintf(
            IMAGE "Volume=a:/a:ro\nVolume=/srv/b:/b c:ro\nVolume=./d:/sent:ro\n[X-Fleet]\nSticky=%s\n",
            cases[i].value);
        _cleanup_(requirements_freep) struct requirements *r = of_instance(text);
        const bool has_data = cases[i].written[0] != '\0';

        assert_int_equal(r->error_count, cases[i].error_count);
        assert_int_equal(r->era == REQUIREMENTS_RELEASES, has_data);
        assert_int_equal(r->state.is_shared, has_data);
        assert_text(strlist_join(&r->state.directories, " "), cases[i].directories);
        assert_text(strlist_join(&r->state.written, " "), cases[i].written);
    }
}

static void test_secrets_memory_and_stop_time(void **state)
{
    _cleanup_(requirements_freep) struct requirements *r = of_instance(
        IMAGE
        "Secret=db,type=env,target=DB key-%i\nPodmanArgs=--memory 256m\n[X-Fleet]\nOnDisconnect=stop\n");
    _cleanup_(requirements_freep) struct requirements *own = of_instance(
        IMAGE "Memory=1g\nStopTimeout=30\n[Service]\nMemoryMax=1M\n[X-Fleet]\nOnDisconnect=stop\n");

    assert_true(credential_uses_have(&r->credentials, "db") &&
                credential_uses_have(&r->credentials, "key-3"));
    assert_true(r->credentials.vary && r->prepare.needed);
    assert_int_equal(reservation_memory(&r->reservation, 0), 256 << 20);
    assert_int_equal(reservation_memory(&own->reservation, 0), 1 << 20);
    assert_true(r->stop_ms > 10000 && own->stop_ms > 30000); /* Podman kills the container only then. */
}

static bool restarts(const char *before, const char *after)
{
    _cleanup_(unit_file_freep) struct unit_file *a = stored("web.container", before),
                                                *b = stored("web.container", after);

    return unit_needs_restart("web.service", a, b);
}

static void test_only_a_newly_published_port_restarts(void **state)
{
    assert_true(restarts(IMAGE, IMAGE "[X-Fleet]\nAnnounce=80\n"));
    assert_true(restarts(IMAGE "[X-Fleet]\nAnnounce=81\n", IMAGE "[X-Fleet]\nAnnounce=80\n"));
    assert_false(restarts(IMAGE "PublishPort=80:80\n", IMAGE "PublishPort=80:80\n[X-Fleet]\nAnnounce=80\n"));
}

#define RESTRICT  "[X-Fleet]\nRestrictServices=yes\n"
#define ALL_PORTS "[X-Fleet]\nAllPorts=yes\n"

static void test_another_reach_restarts(void **state)
{
    assert_true(restarts(IMAGE, IMAGE RESTRICT));
    assert_true(restarts(IMAGE RESTRICT "Needs=-db\n", IMAGE RESTRICT));
    assert_false(restarts(IMAGE RESTRICT "Needs=-db\n", IMAGE RESTRICT "Needs=db\n"));
    assert_false(restarts(IMAGE, IMAGE "[X-Fleet]\nRestrictServices=no\nPrivatePorts=no\n"));
    assert_true(restarts(IMAGE, IMAGE "[X-Fleet]\nAllPorts=yes\n"));
    assert_true(restarts(IMAGE RESTRICT "Needs=db\n", IMAGE RESTRICT "WaitsFor=db\n"));
    assert_false(restarts(IMAGE RESTRICT "Needs=db\n", IMAGE RESTRICT "WaitsFor=db\nNeeds=-db\n"));
    assert_false(restarts(IMAGE RESTRICT "Needs=db\n", IMAGE RESTRICT "Needs=-db\nWaitsFor=db\n"));
    /* Another name would restart all restricted containers after an upgrade. */
    assert_text(restriction_name("podmanR", "web.service"), "podmanR05tfw8iw");
}

static void test_a_restriction_is_refused_where_it_cannot_work(void **state)
{
    static const char *const cases[][3] = {
        {"a.container", IMAGE RESTRICT, ""},
        {"a.container", IMAGE "Network=host\nNetwork=\n" RESTRICT, ""},
        {"a.container", IMAGE "PodmanArgs=--memory $MAX -it --env=A=$B --dns 10.0.0.1\n" RESTRICT, ""},
        {"a.container", IMAGE "Network=host\n" RESTRICT "RestrictServices=no\n", ""},
        {"a.container", IMAGE RESTRICT "RestrictServices=db\n", "yes or no"},
        {"a.container", IMAGE "Network=host\n" RESTRICT, "with Network=host"},
        {"a.container", IMAGE "Network=own.network\n" RESTRICT, "with Network=own.network"},
        {"a.container", IMAGE "IP=10.88.0.9\n" RESTRICT, "with IP="},
        {"a.container", IMAGE "PodmanArgs=--init --net podman\n" RESTRICT, "--network=podman"},
        {"a.container", IMAGE "PodmanArgs=--pod=new:x\n" RESTRICT, "--pod="},
        {"a.container", IMAGE "PodmanArgs=--init $FLAGS\n" RESTRICT, "$FLAGS"},
        {"a.container", IMAGE "Pod=b.pod\n" RESTRICT "MachineOf=b-pod.service\n",
         "move RestrictServices= to b.pod"},
        {"a.pod", "[Pod]\nPodmanArgs=--share=+pid\n" RESTRICT, ""},
        {"a.pod", "[Pod]\nPodmanArgs=--share=ipc\n" RESTRICT, "--share=ipc"},
        {"a.pod", "[Pod]\nPodmanArgs=--infra=false\n" RESTRICT, "--infra=false"},
        {NULL, "[Service]\nExecStart=/bin/true\n" RESTRICT, "only for a container"},
        {"a.container", IMAGE ALL_PORTS, ""},
        {"a.container", IMAGE "Network=own.network\n" ALL_PORTS, ""},
        {"a.container", IMAGE ALL_PORTS "DynamicPort=yes\n", "needs the port that clients use"},
        {"a.container", IMAGE ALL_PORTS "Needs=a\n", "announces this service itself"},
        {"a.container", IMAGE "[X-Fleet]\nAllPorts=80\n", "yes or no"},
        {"a.container", IMAGE "[X-Fleet]\nWaitsFor=-db\n", "expected a service"},
        {"a.container", IMAGE "Network=host\n" ALL_PORTS, "a network of its own"},
        {"a.pod", "[Pod]\n" ALL_PORTS, "a network of its own"},
        {NULL, "[Service]\nExecStart=/bin/true\n" ALL_PORTS, "a network of its own"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(unit_file_freep) struct unit_file *file = stored(cases[i][0], cases[i][1]);
        _cleanup_(freep) char *name = quadlet_service_name(cases[i][0] ?: "a.container", file);
        struct err err = {0};

        assert_int_equal(unit_check(name, file, &err) < 0, cases[i][2][0] != '\0');
        assert_says(cases[i][1], err.text, cases[i][2]);
    }
}

static void test_which_ports_are_closed(void **state)
{
    static const struct {
        const char *file_name, *text;
        enum port_closing closing;
    } cases[] = {
        {NULL, "[X-Fleet]\nAnnounce=5432\n", PORT_CLOSES_PLAIN},
        {NULL, "[X-Fleet]\nAnnounce=5432\nPrivatePorts=no\n", PORT_STAYS_OPEN},
        {NULL, "[X-Fleet]\nAnnounce=22\n", PORT_STAYS_OPEN},
        {NULL, "[X-Fleet]\nAnnounce=443/udp\n", PORT_STAYS_OPEN},
        {NULL, "[X-Fleet]\nAnnounce=80\nPrivatePorts=yes\n", PORT_CLOSES_ALWAYS},
        {NULL, "[X-Fleet]\nAnnounce=80\nDynamicPort=yes\n", PORT_CLOSES_PLAIN},
        {"a.container", IMAGE "[X-Fleet]\nAnnounce=80\n", PORT_CLOSES_PUBLISHED},
        {"a.container", IMAGE "[X-Fleet]\nAnnounce=80\nPrivatePorts=no\n", PORT_STAYS_OPEN},
        {"a.container", IMAGE "PublishPort=81:81\n[X-Fleet]\nAnnounce=81\n", PORT_STAYS_OPEN},
        {"a.container", IMAGE "Network=host\n[X-Fleet]\nAnnounce=81\n", PORT_CLOSES_PLAIN},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(unit_file_freep) struct unit_file *file = stored(cases[i].file_name, cases[i].text);
        _cleanup_(requirements_freep) struct requirements *r = requirements_new(file, "a.service");

        assert_int_equal(privacy_of_port(r, r->service.ports), cases[i].closing);
    }
}

static void test_hiding_the_variables_restarts(void **state)
{
    assert_true(restarts(IMAGE, IMAGE "[X-Fleet]\nFleetVariables=no\n"));
    assert_false(restarts(IMAGE, IMAGE "[X-Fleet]\nFleetVariables=yes\n"));
}

static bool is_there(const char *path, bool is_pattern, void *data)
{
    return !streq(path, "missing") && strchr(path, ':') == NULL;
}

static void test_relative_paths_are_files_of_the_unit(void **state)
{
    static const char *const cases[][3] = {
        {"Volume=./my conf/:/etc/web:ro", "my conf", "%Y/my conf/:/etc/web:ro"},
        {"Mount=type=bind,src=./a,dst=/a,ro", "a", "\"type=bind,src=%Y/a,dst=/a,ro\""},
        {"EnvironmentFile=a.env /b.env \"c d\"", "a.env|c d", "\"%Y/a.env\" \"/b.env\" \"%Y/c d\""},
        {"Image=dir:./web", "web", "dir:%Y/web"},
        {"Image=oci-archive:./web.tar:v1", "web.tar", "oci-archive:%Y/web.tar:v1"},
        {"Volume=%Y/conf:/etc/web:ro", "conf", "(none)"},
        {"Volume=data:/data", "", "(none)"},
        {"EnvironmentFile=%h/a.env", "", "(none)"},
        {"Volume=../up:/a:ro", "error", "%Y/../up:/a:ro"},
        {"Volume=.:/a:ro", "error", "%Y/.:/a:ro"},
        {"EnvironmentFile=missing", "error", "\"%Y/missing\""},
        {"EnvironmentFile=%i.env", "error", "\"%Y/%i.env\""},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *text = xasprintf("[Container]\n%s\n", cases[i][0]);
        _cleanup_(unit_file_freep) struct unit_file *file = stored("web.container", text);
        _cleanup_(strlist_done) struct strlist found = {0};

        assert_text(named_paths_find(file, is_there, NULL, &found, NULL) < 0 ? xstrdup("error")
                                                                             : strlist_join(&found, "|"),
                    cases[i][1]);
        assert_text(quadlet_anchor_paths(&file->options[0]), cases[i][2]);
    }
}

static void test_refusals(void **state)
{
    static const char *const cases[][3] = {
        {"web@.container", IMAGE "ContainerName=web\n", "write ContainerName=web-%i"},
        {"web@.container", IMAGE "ContainerName=web-%i\n", ""},
        {"web.container", IMAGE "ContainerName=web\n", ""},
        {"web@.container", IMAGE "PodmanArgs=--init --name web\n", "write ContainerName=web-%i instead"},
        {"web@.container", IMAGE "PodmanArgs=--name=web-%i\n", ""},
        {"web.container", IMAGE "PodmanArgs=--name=web\n", ""},
        {"web.container", IMAGE "PodmanArgs=--name=web\n[X-Fleet]\nUpdateOrder=start-first\n",
         "write ContainerName=web instead"},
        {"shop@.pod", "[Pod]\nPodName=shop\n", "write PodName=shop-%i"},
        {"web.container", "[Container]\nExec=x\n", "needs Image="},
        {"web.container", "[Container]\nImage=web.build\n", "does not run .build files"},
        {"web.container", "[Container]\nImage=web.image\n", "does not run .image files"},
        {"web.container", "[Container]\nImage=--privileged x\n", "is not the name of an image"},
        {"web.container", IMAGE "Volume=./data:/data\n", "option ro"},
        {"web.container", IMAGE "Mount=type=bind,src=%Y/data,dst=/data\n", "option ro"},
        {"web.container", IMAGE "Volume=../x.volume:/data:ro\nNetwork=a/b.network\n", "plain name"},
        {"web.container", IMAGE "Volume=data@.volume:/data\n", "must be one, too"},
        {"web.container", IMAGE "Network=db.container\n", "into a pod"},
        {"web.container", IMAGE "Pod=shop\n", "must name a .pod file"},
        {"web.container", IMAGE "Pod=shop.pod\n", "needs MachineOf="},
        {"web@.container", IMAGE "Pod=shop.pod\n", "either all templates or none"},
        {"web@.container", IMAGE "Pod=shop@1.pod\n", "either all templates or none"},
        {"web@.container", IMAGE "Pod=shop@%i.pod\n[X-Fleet]\nMachineOf=shop-pod@%i.service\n", ""},
        {"web.container", IMAGE "Pod=shop.pod\nPublishPort=80:80\n", "move PublishPort= to shop.pod"},
        {"shop.pod", "[X-Fleet]\nUpdateOrder=start-first\n", "updated as a whole"},
        {"web.container", IMAGE "Volume=db:/d\n[X-Fleet]\nUpdateOrder=start-first\n", "writable volume"},
        {"web.container", IMAGE "Exec=a\\\\\n", "ends in a backslash"},
        {"web.container", IMAGE "[Service]\nType=oneshot\n[X-Fleet]\nRunOnce=yes\n", ""},
        {"web.container", IMAGE "[X-Fleet]\nRunOnce=yes\n", "set Type=oneshot"},
        {"web.container", IMAGE "[X-Fleet]\nHealthCheck=tcp://localhost:80\n", ""},
        {"web.container",
         IMAGE "[Service]\nType=oneshot\n[X-Fleet]\nRunOnce=yes\nHealthCheck=tcp://localhost:80\n",
         "keep running"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(unit_file_freep) struct unit_file *file = stored(cases[i][0], cases[i][1]);
        _cleanup_(freep) char *name = quadlet_service_name(cases[i][0], file);
        struct err err = {0};

        assert_int_equal(unit_check(name, file, &err) < 0, cases[i][2][0] != '\0');
        assert_says(cases[i][1], err.text, cases[i][2]);
    }
}

static void test_the_stored_form_must_fit_the_name(void **state)
{
    _cleanup_(unit_file_freep) struct unit_file *file = stored("web.container", IMAGE),
                                                *kube = stored("web.kube", IMAGE);

    assert_int_equal(unit_check("db.service", file, NULL), -EINVAL);
    assert_int_equal(unit_check("web.timer", file, NULL), -EINVAL);
    assert_int_equal(unit_check("web.service", kube, NULL), -EINVAL);
    for (unsigned i = 0; i <= QUADLET_VALUES_MAX; i++)
        unit_file_add(file, "Container", "Volume", "a:/a");
    assert_int_equal(unit_check("web.service", file, NULL), -E2BIG);
}

static void assert_warns(const char *file_name, const char *text, const char *part)
{
    _cleanup_(unit_file_freep) struct unit_file *file = stored(file_name, text);
    _cleanup_(strbuf_done) struct strbuf all = {0};
    struct unit_warnings warnings = {0};

    strbuf_add(&all, "");
    unit_warnings_find(file, "web@.service", &warnings);
    for (size_t i = 0; i < warnings.count; i++)
        strbuf_addf(&all, "%s: %s\n", warnings.items[i].what, warnings.items[i].suggestion);
    assert_true(warnings.count <= 1);
    unit_warnings_done(&warnings);
    assert_says(text, all.text, part);
}

static void test_the_mark_of_automatic_updates(void **state)
{
    static const struct {
        const char *lines;
        bool is_marked;
    } cases[] = {
        {"", false},
        {"AutoUpdate=registry", true},
        {"AutoUpdate=local", false},
        {"AutoUpdate=registry\nAutoUpdate=", false},
        {"Label=a=b \"io.containers.autoupdate=registry\"", true},
        {"Label=io.containers.autoupdate=registry\nLabel=", false},
        {"Label=io.containers.autoupdate.authfile=registry", false},
        {"Label=io.containers.autoupdate=disabled\nAutoUpdate=registry", false},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *text = xasprintf("[Container]\n%s\n", cases[i].lines);
        _cleanup_(unit_file_freep) struct unit_file *file = NULL;

        assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
        if (release_is_marked(file) != cases[i].is_marked)
            fail_msg("%s", text);
    }
}

static struct unit_file *stored_container(const char *lines)
{
    _cleanup_(freep) char *text =
        xasprintf("[" QUADLET_SECTION "]\nFile=a.container\n[Container]\n%s\n", lines);
    struct unit_file *file = NULL;

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    return file;
}

static void test_a_change_that_only_pulls(void **state)
{
    static const struct {
        const char *before, *after;
        bool only_pulls;
    } cases[] = {
        {"Image=x.org/a:1\nExec=a", "Image=x.org/a:2\nExec=a", true},
        {"Image=x.org/a:1", "Image=x.org/a:1\n[" QUADLET_SECTION "]\nDigest=sha256:1\nRelease=2", true},
        {"Image=x.org/a:1\n[X-Fleet]\nX-ComposeChecksum=1", "Image=x.org/a:2\n[X-Fleet]\nX-ComposeChecksum=2",
         true},
        {"Image=x.org/a:1\n[X-Fleet-Files]\nManifest=1", "Image=x.org/a:1\n[X-Fleet-Files]\nManifest=2",
         false},
        {"Image=x.org/a:1\nExec=a", "Image=x.org/a:2\nExec=b", false},
        {"Image=x.org/a:1", "Image=x.org/a:1\nEnvironment=TOKEN=1", false},
        {"Image=x.org/a:1", "Image=oci-archive:/a.tar", false},
        {"Image=localhost/a:1", "Image=localhost/a:2", false},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(unit_file_freep) struct unit_file *before = stored_container(cases[i].before),
                                                    *after = stored_container(cases[i].after);

        if (unit_only_pulls(before, after) != cases[i].only_pulls)
            fail_msg("%s", cases[i].after);
    }
}

static void test_tags_that_span_major_versions(void **state)
{
    static const char *const spanning[] = {"postgres",
                                           "docker.io/library/postgres:latest",
                                           "host:5000/postgres",
                                           "postgres:alpine",
                                           "mysql:8",
                                           "mariadb:lts",
                                           "mongo:7-jammy"},
                             *const others[] = {
                                 "postgres:17", "postgres:17.2-alpine", "pgvector/pgvector:pg17",
                                 "mysql:8.4",   "host:5000/wiki",       "postgres/wiki:latest"};

    for (size_t i = 0; i < ARRAY_SIZE(spanning); i++)
        if (!quadlet_tag_spans_majors(spanning[i]))
            fail_msg("%s", spanning[i]);
    for (size_t i = 0; i < ARRAY_SIZE(others); i++)
        if (quadlet_tag_spans_majors(others[i]))
            fail_msg("%s", others[i]);
}

#define RELEASED "\n[X-Fleet]\nReleasedBy=ci"

static void test_warnings(void **state)
{
    static const char *const cases[][2] = {
        {"HealthRetries=3\nEnvironmentFile=a.env\nVolume=a-%i:/a\n[Install]\nWantedBy=default.target", ""},
        {"AutoUpdate=registry", "fleetctl add --now updates"},
        {"AutoUpdate=registry\nImage=example.org/web@" DIGEST, "can only follow a tag"},
        {"AutoUpdate=local", "AutoUpdate=local is ignored"},
        {"Pull=newer", "apply --pull"},
        {"Volume=%h/a:/a\nVolume=%h/b:/b", "%h is /root"},
        {"Volume=/srv/web:/data", "StateDirectory=NAME"},
        {"Volume=%S/web:/data\n[Service]\nStateDirectory=web", ""},
        {"Volume=./conf:/c:ro,U", "fleet runs it as Volume=./conf:/c:ro:"},
        {"Mount=type=bind,src=./conf,dst=/c,ro", ""},
        {"Volume=/run/fleet.sock:/s", "control the cluster"},
        {"Environment=A=1 PASSWORD=${PASSWORD}", "${PASSWORD} is not set"},
        {"Environment=A=${X} B=$${Y} C=${PORT} D=${DB_SERVICE_HOST}\n[Service]\nEnvironment=X=1", ""},
        {"Environment=A=${X}\n[Service]\nEnvironmentFile=/etc/a", ""},
        {"EnvironmentFile=%d/env", "podman inspect"},
        {"HealthCmd=true", "add Notify=healthy and HealthOnFailure=kill and Restart=on-failure"},
        {"HealthCmd=true\nNotify=healthy\nHealthOnFailure=stop\n[Service]\nRestart=on-failure",
         "add Restart=always"},
        {"HealthCmd=true\nNotify=healthy\nHealthOnFailure=stop\n[Service]\nRestart=always", ""},
        {"HealthCmd=true\nNotify=healthy\nHealthOnFailure=kill\n[Service]\nRestart=always", ""},
        {"[X-Fleet]\nExecHealthCheck=true", "outside of the container: use HealthCmd="},
        {"[X-Fleet]\nExecPrepare=podman build .", "outside of the container: if that is meant, put +"},
        {"[X-Fleet]\nExecPrepare=+podman build .", ""},
        {"Memory=1g", "write MemoryMax="},
        {"ReloadCmd=x", "newer Podman"},
        {"PublishPorts=80:80", "did you mean PublishPort=?"},
        {"Restart=always", "belongs in [Service]"},
        {"Replicas=3", "belongs in [X-Fleet]"},
        {"Image=nginx", "docker.io/library/"},
        {"Image=localhost/web", "each machine must have it"},
        {"Image=example.org/web:${V}", "different images"},
        {"IP=10.0.0.5", "cannot all have"},
        {"PublishPort=127.0.0.1:80:80\n[X-Fleet]\nAnnounce=80", "cannot reach"},
        {"PublishPort=1000-2000:1000-2000", "only the first"},
        {"Network=host", ""},
        {"Volume=a-%i:/a\nVolume=./conf:/c:ro\nAddCapability=NET_BIND_SERVICE" RELEASED, ""},
        {"Network=host\nNetwork=" RELEASED, ""},
        {"Network=host" RELEASED, "Network=host lets the container reach its host"},
        {"Network=vpn.container" RELEASED, "reach its host"},
        {"AddCapability=SYS_ADMIN" RELEASED, "reach its host"},
        {"AddDevice=/dev/sda" RELEASED, "reach its host"},
        {"Volume=/etc:/e:ro" RELEASED, "reach its host"},
        {"Mount=type=bind,src=/,dst=/h,ro" RELEASED, "reach its host"},
        {"PodmanArgs=--privileged" RELEASED, "reach its host"},
        {"PodmanArgs=--pid host" RELEASED, "--pid=host lets"},
        {"PodmanArgs=--net=host" RELEASED, "reach its host"},
        {"PodmanArgs=-v /etc:/e:ro" RELEASED, "reach its host"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *text = xasprintf(IMAGE "%s\n", cases[i][0]);

        assert_warns("web@.container", text, cases[i][1]);
    }
    assert_warns(NULL, IMAGE, "ends in .container");
}

static void test_plain_run(void **state)
{
    static const char *const cases[][2] = {
        {"/usr/bin/podman run --rm web", "outlives the unit"},
        {"-docker --debug container run web", "ExecStopPost=-docker rm -f"},
        {"/bin/sh -c 'exec /usr/bin/docker run web'", "outlives the unit"},
        {"podman run -d --cgroups=split --sdnotify=conmon web\n[X-Fleet]\nOnDisconnect=stop", ""},
        {"docker run --name web web\nExecStop=/usr/bin/docker stop web", ""},
        {"docker run --name web web\nExecStop=docker stop web\n[X-Fleet]\nOnDisconnect=stop",
         "a second copy"},
        {"podman system prune --filter run", ""},
        {"/bin/web run", ""},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *text = xasprintf("[Service]\nExecStart=%s\n", cases[i][0]);

        assert_warns(NULL, text, cases[i][1]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_service_names),
        cmocka_unit_test(test_a_service_with_a_container_section_stays_a_service),
        cmocka_unit_test(test_kinds_of_images),
        cmocka_unit_test(test_published_ports_are_taken),
        cmocka_unit_test(test_a_writable_volume_is_state),
        cmocka_unit_test(test_sticky_names_data_that_is_only_read),
        cmocka_unit_test(test_secrets_memory_and_stop_time),
        cmocka_unit_test(test_only_a_newly_published_port_restarts),
        cmocka_unit_test(test_hiding_the_variables_restarts),
        cmocka_unit_test(test_another_reach_restarts),
        cmocka_unit_test(test_a_restriction_is_refused_where_it_cannot_work),
        cmocka_unit_test(test_which_ports_are_closed),
        cmocka_unit_test(test_relative_paths_are_files_of_the_unit),
        cmocka_unit_test(test_refusals),
        cmocka_unit_test(test_the_stored_form_must_fit_the_name),
        cmocka_unit_test(test_the_mark_of_automatic_updates),
        cmocka_unit_test(test_a_change_that_only_pulls),
        cmocka_unit_test(test_tags_that_span_major_versions),
        cmocka_unit_test(test_warnings),
        cmocka_unit_test(test_plain_run),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
