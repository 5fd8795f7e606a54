/* SPDX-License-Identifier: Apache-2.0 */
/* What people write into [X-Fleet] who know systemd, Nomad, Docker Swarm or fleet.conf(5), and what they are
 * told. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/str.h"
#include "units/warnings.h"

/* All warnings, each with a newline behind it. Owned by the caller. */
static char *warnings_of(const char *text, const char *name)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    struct unit_warnings warnings = {0};
    struct strbuf b = {0};

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    unit_warnings_find(file, name, &warnings);
    for (size_t i = 0; i < warnings.count; i++) {
        _cleanup_(freep) char *said = unit_warning_text(&warnings.items[i]);

        strbuf_addf(&b, "%s\n", said);
    }
    unit_warnings_done(&warnings);
    return strbuf_take(&b);
}

static const struct {
    const char *line, *said;
} values_table[] = {
    {"Replicas=3",
     "Replicas= has no effect: only templates have replicas: write it in the file of the template"},
    {"DynamicPort=yes\nAnnounce=8080 5353/udp", "port 5353/udp is unreachable, because $PORT stands only for "
                                                "port 8080: give it a name, as in Announce=NAME:5353/udp"},
    {"DynamicPort=yes\nAnnounce=http:80\nAnnounce=81", "port 81 is unreachable"},
    {"DynamicPort=yes\nAnnounce=53 53/udp admin:81", NULL},
    {"DynamicPort=no\nAnnounce=8080 5353/udp", NULL},
    {"Labels=app=web tier=front", NULL},
    {"Labels=\"note=two words\" app=%p", NULL},
    {"Labels=app=web, tier=x", "has a comma as part of a value: write Labels=app=web tier=x"},
    {"Labels=app=web,tier=x", "has a comma as part of a value: write Labels=app=web tier=x"},
    {"Labels=app=web,", "has a comma as part of a value: did you mean app=web?"},
    {"Labels=tier=a,b", "has a comma as part of a value: it takes KEY=VALUE, separated by spaces"},
    {"Labels=app==web", "has a label that no --label=KEY=VALUE selects: did you mean app=web?"},
    {"Labels='app=web'", "has a label that no --label=KEY=VALUE selects: did you mean app=web?"},
    {"Labels=app=web # the shop", "the comment is part of the value: put it on a line of its own"},
    {"Labels=host=%H", "%H is not replaced in [X-Fleet]"},
    {"Prefer=disk=ssd zone=a", NULL},
    {"Prefer=disk=ssd \\\n  # and then \\\n  zone=a", NULL},
    {"Prefer=disk=ssd,zone=a", "prefers no machine: write Prefer=disk=ssd zone=a"},
    {"Prefer=disk==ssd", "prefers no machine: did you mean disk=ssd?"},
    {"Prefer=disk=ssd,nvme", "prefers no machine: it takes KEY=VALUE, with one value for each key"},
    {"Prefer=disk=ssd*", "prefers no machine: it takes KEY=VALUE, with one value for each key"},
    {"Prefer=host=%H", "%H is not replaced in [X-Fleet]"},
    /* MachineMetadata: as in fleet.conf(5), as lists in systemd, as in Nomad and Docker Swarm. */
    {"MachineMetadata=zone=z1,host=h2", "is not KEY=VALUE and is ignored: write MachineMetadata=zone=z1 "
                                        "and MachineMetadata=host=h2 on two lines"},
    {"MachineMetadata=zone=z1 host=h2", "is not KEY=VALUE and is ignored: write MachineMetadata=zone=z1 "
                                        "and MachineMetadata=host=h2 on two lines"},
    {"MachineMetadata=a=1, b=2; c=3",
     "is not KEY=VALUE and is ignored: write MachineMetadata=a=1, "
     "MachineMetadata=b=2 and MachineMetadata=c=3, each on a line of its own"},
    {"MachineMetadata=zone==z2", "is not KEY=VALUE and is ignored: write MachineMetadata=zone=z2"},
    {"MachineMetadata=node.labels.zone == z2",
     "is not KEY=VALUE and is ignored: write MachineMetadata=zone=z2"},
    {"MachineMetadata=${meta.zone} = z2", "fits no machine: write MachineMetadata=zone=z2"},
    {"MachineMetadata=zone = z2", "fits no machine: write MachineMetadata=zone=z2"},
    {"MachineMetadata=zone:z2", "is not KEY=VALUE and is ignored: write MachineMetadata=zone=z2"},
    {"MachineMetadata=zone=\"z2\"", "fits no machine: write MachineMetadata=zone=z2"},
    {"MachineMetadata='zone=z2'", "fits no machine: write MachineMetadata=zone=z2"},
    {"MachineMetadata=zone=z1,z2",
     "fits no machine: write MachineMetadata=zone=z1 and MachineMetadata=zone=z2 on two lines"},
    {"MachineMetadata=zone=z1|z2",
     "fits no machine: write MachineMetadata=zone=z1 and MachineMetadata=zone=z2 on two lines"},
    {"MachineMetadata=zone!=z2", NULL},
    {"MachineMetadata=zone~=z[12]*", NULL},
    {"MachineMetadata=zone~=z.*", "fits no machine: it takes one KEY=VALUE, KEY!=VALUE, or KEY~=PATTERN"},
    {"MachineMetadata=zone != z2", NULL},
    {"MachineMetadata=zone!=z2*", "excludes no machine: it takes one KEY=VALUE, KEY!=VALUE"},
    {"MemoryMax=300M", "MemoryMax= in [X-Fleet] is ignored: it belongs in the section of the unit's type"},
    {"PreferLocalInstance=yes", "PreferLocalInstance= has no effect"},
    {"PreferLocalInstance=yes\nAnnounce=80", NULL},
    {"OptionalPorts=80 81\nAnnounce=80", "OptionalPorts=81 has no effect"},
    {"OptionalPorts=53/udp\nAnnounce=53", "OptionalPorts=53/udp has no effect"},
    {"OptionalPorts=53/udp 81\nAnnounce=53/udp admin:81", NULL},
    {"SpreadBy=zone", "SpreadBy= has no effect"},
    {"MachineMetadata=zone=z*", "fits no machine: it takes one KEY=VALUE"},
    {"MachineMetadata=zone", "is not KEY=VALUE and is ignored: it takes one KEY=VALUE"},
    {"MachineMetadata=zone=", "is not KEY=VALUE and is ignored: it takes one KEY=VALUE"},
    {"MachineMetadata=", "is ignored: remove the line; it does not clear the values of other lines"},
    {"MachineMetadata=\"a=1\" \\\n  \"b=2\"",
     "is not KEY=VALUE and is ignored: write MachineMetadata=a=1 and MachineMetadata=b=2 on two lines"},
    {"MachineMetadata=hostname=%H", "%H is not replaced in [X-Fleet]: only %n, %N, %p and %i are"},
    {"MachineMetadata=hostname=%i", "%i is empty in a.service: only instances of a template"},
    {"MachineMetadata=zone=z1 # the first room",
     "the comment is part of the value: put it on a line of its own"},
    {"MachineMetadata=zone=z1", NULL},
    {"MachineMetadata=\"zone=z1\" \"host=h2\"", NULL},
    {"MachineMetadata=region=us west", NULL},
    {"X-ConditionMachineMetadata=zone==z1", "write X-ConditionMachineMetadata=zone=z1"},

    /* Global: systemd takes more words for yes, fleet.conf(5) too. */
    {"Global=y", "means no: the unit runs on one machine: write Global=yes for all machines, or Global=no"},
    {"Global=enabled", "means no: the unit runs on one machine"},
    {"Global=all", "means no: the unit runs on one machine"},
    {"Global=true  # everywhere", "the comment is part of the value: put it on a line of its own"},
    {"Global=True", NULL},
    {"Global=\"yes\"", NULL},
    {"Global=n", NULL},
    {"Global=", NULL},

    /* Conflicts, Replaces: names as on the command line, lists with commas, regular expressions. */
    {"Conflicts=web", "matches no unit: did you mean web.service?"},
    {"Conflicts=web.service,db*.service", "matches no unit: write Conflicts=web.service db*.service"},
    {"Conflicts=web.service db", "matches no unit: write Conflicts=web.service db.service"},
    {"Conflicts=web@", "matches no unit: did you mean web@.service?"},
    {"Conflicts=*-db", "matches no unit: did you mean *-db.service?"},
    {"Conflicts=web@.*", "matches no unit: did you mean web@*?"},
    {"Conflicts=web@{1..3}", "matches no unit: "},
    {"Conflicts=web@[1-3", "matches no unit: it takes a unit's full name"},
    {"Conflicts=web@* db.service", NULL},
    {"Conflicts=web@*.service \\\n  db.socket", NULL},
    {"Conflicts=*", NULL},
    {"Conflicts=%p@*", NULL},
    {"Conflicts=web@[1-3].service", NULL},
    {"Conflicts=\"a.service\" \"b.service\"", NULL},
    {"Conflicts=a.service \"b.service\"", "matches no unit: write Conflicts=a.service b.service"},
    {"Conflicts=", NULL},
    {"Replaces=a.service b.service",
     "matches no unit: write Replaces=a.service and Replaces=b.service on two lines"},
    {"Replaces=old", "matches no unit: did you mean old.service?"},
    {"Replaces=", "matches no unit: remove the line"},
    {"Replaces=old@*", NULL},

    /* MachineOf. */
    {"MachineOf=web", "names no unit: did you mean web.service?"},
    {"MachineOf=a.service b.service",
     "names no unit: write MachineOf=a.service and MachineOf=b.service on two lines"},
    {"MachineOf=a,b", "names no unit: write MachineOf=a.service and MachineOf=b.service on two lines"},
    {"MachineOf=\"a.service\" b.service",
     "names no unit: write MachineOf=a.service and MachineOf=b.service on two lines"},
    {"MachineOf=web@*", "names no unit: it takes the full name of one unit, no template and no pattern"},
    {"MachineOf=web@.service", "names no unit: it takes the full name of one unit, no template"},
    {"MachineOf=", "names no unit: remove the line"},
    {"MachineOf=a.service", NULL},
    {"MachineOf=%p.socket", NULL},

    /* MachineID. */
    {"MachineID=h1,h2",
     "fits no machine: write MachineMetadata=hostname=h1 and MachineMetadata=hostname=h2 on "
     "two lines"},
    {"MachineID=h1 h2",
     "fits no machine: write MachineMetadata=hostname=h1 and MachineMetadata=hostname=h2 on "
     "two lines"},
    {"MachineID=h*", "fits no machine: it takes the id or the host name of one machine"},
    {"MachineID=!h1", "fits no machine: it takes the id or the host name of one machine"},
    {"MachineID=%m", "%m is not replaced"},
    {"MachineID=", "fits no machine: remove the line"},
    {"MachineID=h1\nMachineID=h2",
     "is ignored: only the first one counts: for any of them, write MachineMetadata=hostname=h1 and "
     "MachineMetadata=hostname=h2 on two lines"},
    {"MachineID=2444264c-eacd", NULL},
    {"MachineID=node_1.example.org", NULL},

    /* Names. */
    {"Machinemetadata=a=b", "unrecognized requirement in [X-Fleet] section: \"Machinemetadata\": did you "
                            "mean MachineMetadata=?"},
    {"Conflict=a.service", "\"Conflict\": did you mean Conflicts=?"},
    {"Constraint=a=b", "\"Constraint\": did you mean MachineMetadata=?"},
    {"X-Global=yes", "\"X-Global\": did you mean Global=?"},
    {"MachineIDs=a", "\"MachineIDs\": did you mean MachineID=?"},
};

/* One line of [X-Fleet] each. */
static void test_values(void **state)
{

    for (size_t i = 0; i < ARRAY_SIZE(values_table); i++) {
        _cleanup_(freep) char *said = NULL;
        _cleanup_(strbuf_done) struct strbuf b = {0};

        strbuf_addf(&b, "[Service]\nExecStart=/bin/true\n[X-Fleet]\n%s\n", values_table[i].line);
        said = warnings_of(b.text, "a.service");
        if (values_table[i].said == NULL ? said[0] != '\0' : strstr(said, values_table[i].said) == NULL)
            fail_msg("%s: %s", values_table[i].line, said);
        assert_true(values_table[i].said == NULL || strstr(said, "line ") == said);
        assert_ptr_equal(strchr(said, '\n'), strrchr(said, '\n')); /* One is enough. */
    }
}

static void test_files(void **state)
{
    static const struct {
        const char *text, *name, *said;
    } table[] = {
        {"", "a.service", ""},
        {"[X-Fleet]\nReplicas=3\n", "a@.service", ""},
        {"[X-Fleet]\nGlobal=yes\nBogus=1\n", "a.service",
         "unrecognized requirement in [X-Fleet] section: \"Bogus\"\n"}, /* As the first fleet said it. */
        {"[x-fleet]\nGlobal=yes\nConflicts=a\n", "a.service",
         "line 2: the section [x-fleet] is ignored: write [X-Fleet]\n"},
        {"[Fleet]\nGlobal=yes\n[X-fleet]\n\nGlobal=yes\n", "a.service",
         "line 2: the section [Fleet] is ignored: write [X-Fleet]\n"
         "line 5: the section [X-fleet] is ignored: write [X-Fleet]\n"},
        {"[X-Feelt]\nGlobal=yes\n[X-Sheet]\nRows=3\n", "a.service",
         "line 2: the section [X-Feelt] is ignored: write [X-Fleet]\n"},
        {"[X-Fleet]\nSpreadBy=zone # x\n", "t@.service",
         "line 2: \"SpreadBy=zone # x\": the comment is part of the value: put it on a line of its own\n"},
        {"[ X-Fleet ]\nGlobal=yes\n", "a.service",
         "line 2: the section [ X-Fleet ] is ignored: write [X-Fleet]\n"},
        {"[Unit]\nConflicts=a.service\n[Service]\nMachineMetadata=a=b\n[X-Other]\nGlobal=yes\n", "a.service",
         "line 4: MachineMetadata= in [Service] is ignored: it belongs in a section [X-Fleet]\n"},
        {"[Service]\nMemoryMax=300MB\nMemoryHigh=200M\n", "a.service",
         "line 2: \"MemoryMax=300MB\": systemd ignores it, so the unit has no limit: write a size such as "
         "300M or 1.5G, without \"B\" and without a comment after it\n"},
        /* A template is judged by an instance of it. */
        {"[X-Fleet]\nMachineOf=web@%i.service\nMachineMetadata=hostname=%i\n", "t@.service", ""},
        {"[X-Fleet]\nMachineOf=web@%i.service\nMachineMetadata=hostname=%i\n", "t@1.service", ""},
        {"[X-Fleet]\nMachineOf=web@%i.service\n", "t.service",
         "line 2: \"MachineOf=web@%i.service\": %i is empty in t.service: only instances of a template, such "
         "as a@b.service, have an instance name\n"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(table); i++) {
        _cleanup_(freep) char *said = warnings_of(table[i].text, table[i].name);

        assert_string_equal(said, table[i].said);
    }
}

static void test_a_name_of_fleet_itself(void **state)
{
    _cleanup_(freep) char *said = warnings_of("[Service]\nExecStart=/bin/true\n", "fleet-dns.service");

    assert_string_equal(said,
                        "fleet-dns.service is the name of one of fleet's own units: rename your unit\n");
}

static void test_a_name_of_a_temporary_service(void **state)
{
    static const char *const names[] = {"fleetd-prepare-web.service", "fleetd-surge-web@.service",
                                        "fleet-job-done-1.service"};
    _cleanup_(freep) char *other = warnings_of("[Service]\nExecStart=/bin/true\n", "fleetd-exporter.service");

    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        _cleanup_(freep) char *said = warnings_of("[Service]\nExecStart=/bin/true\n", names[i]);

        assert_non_null(strstr(said, "- are for fleet's temporary services: rename your unit\n"));
    }
    assert_string_equal(other, "");
}

static void test_a_warning_reads_an_option_as_the_scheduler_does(void **state)
{
    _cleanup_(freep) char *said =
        warnings_of("[Service]\nExecStart=podman run web\n[X-Fleet]\nOnDisconnect=\"stop\"\n", "a.service");

    assert_non_null(strstr(said, "OnDisconnect=stop cannot prevent a second copy"));
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_name_of_fleet_itself),
        cmocka_unit_test(test_a_name_of_a_temporary_service),
        cmocka_unit_test(test_a_warning_reads_an_option_as_the_scheduler_does),
        cmocka_unit_test(test_values),
        cmocka_unit_test(test_files),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
