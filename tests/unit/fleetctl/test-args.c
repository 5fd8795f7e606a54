/* SPDX-License-Identifier: Apache-2.0 */
/* Tests fleetctl's command line, environment, endpoints and verbs. */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/client/api.h"
#include "fleetctl/client/endpoint.h"
#include "fleetctl/options.h"
#include "fleetctl/output/timestamp.h"
#include "fleetctl/verbs.h"

#define WORDS_MAX 16

/* Parses "fleetctl" and the words of 'line'. */
static int parse(struct ctl_options *o, const char *line, struct err *err)
{
    struct strlist words = {0};
    char *argv[WORDS_MAX + 1] = {0};
    int r;

    strlist_add(&words, "fleetctl");
    strlist_add_split(&words, line, ' ');
    assert_true(words.count <= WORDS_MAX);
    for (size_t i = 0; i < words.count; i++)
        argv[i] = words.items[i];
    r = ctl_options_parse(o, (int)words.count, argv, err);
    strlist_done(&words);
    return r;
}

/* The command line has all of these options, and otherwise only global ones. */
static void assert_given(const struct ctl_options *o, const char *names)
{
    _cleanup_(strlist_done) struct strlist list = {0};

    strlist_add_split(&list, names, ' ');
    for (size_t i = 0; i < list.count; i++)
        assert_non_null(ctl_options_given(o, list.items[i]));
    assert_null(ctl_options_wrong(o, names));
}

static void test_every_option_of_a_verb_exists(void **state)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    for (size_t i = 0; i < verb_count; i++)
        strlist_add_split(&names, verbs[i].options, ' ');
    for (size_t i = 0; i < names.count; i++) {
        const char *name = names.items[i];
        _cleanup_(freep) char *line = xasprintf("--%.*s=%s", (int)strcspn(name, ":"), name,
                                                str_has_prefix(name, "output") ? "json" : "1");
        struct ctl_options o;

        assert_int_equal(parse(&o, line, NULL), 0);
        assert_given(&o, name);
        ctl_options_done(&o);
    }
}

static void test_restore_tells_an_id_from_a_name(void **state)
{
    _cleanup_(ctl_options_done) struct ctl_options o = {0};

    assert_int_equal(parse(&o, "restore --cluster=staging --cluster fleet-0d6a5cf5 db", NULL), 0);
    assert_string_equal(o.cluster, "staging");
    assert_string_equal(o.restore.cluster, "fleet-0d6a5cf5");
}

static bool abbreviates(const char *prefix, const char *name)
{
    _cleanup_(freep) char *line = xasprintf("%s=%s", prefix, streq(name, "--output") ? "json" : "1");
    _cleanup_(ctl_options_done) struct ctl_options o = {0};

    if (name[0] != '-')
        return verb_find(prefix, NULL) == verb_find(name, NULL);
    return parse(&o, line, NULL) == 0 && ctl_options_given(&o, name + 2) != NULL;
}

/* A released version accepts each name from the bar on. If a new name fails here, list it in abbreviation.c.
 */
static void test_abbreviations_keep_their_meaning(void **state)
{
    static const char released[] =
        "--af|ter-cursor --all-|at-once --allow-c|hanges --allow-d|owntime --au|tomatic --b|lock-attempts "
        "--ca-|file --can|cel --cat|alog --ce|rt-file --co|llect --cop|ied --cu|rsor-file --dea|dline "
        "--deb|ug --del|ay --des|cription --dra|in --dri|ver --dry|-run --em|pty --en|dpoint "
        "--etcd-key-|prefix --exe|c --exp|erimental-api --fa|iled --fat|al-warnings --fie|lds --fil|e "
        "--fol|low --forc|e --forw|ard-agent --fu|ll --ge|nerated --gi|d --gr|ep --he|lp --if|-unchanged "
        "--it|erations --kee|p --key|-file --kill-who|m --kin|d --kn|own-hosts-file --la|bel --lin|es "
        "--lis|t --liste|n --lose-|any --mac|hine --max|-moves --me|ssage --ni|ce --no-b|lock --no-l|egend "
        "--no-p|ager --no-r|estart --on|ce --onl|y-on --or|igin --ou|tput --pag|er-end --par|allel --pi|pe "
        "--pri|ority --pro|perty --pru|ne --pu|ll --q|uiet --rea|dmit --rep|lace --req|uest-timeout "
        "--requi|red --res|ume --revi|sion --rev|oke --ro|le --ru|n --sa|me-dir --se|tenv --signa|l "
        "--sin|ce --sl|ice --ssh-p|ort --ssh-t|imeout --ssh-u|sername --statu|s "
        "--str|ict-host-key-checking --su|do --ti|mes --tok|en-file --tt|l --tu|nnel --ui|d --uni|t "
        "--unt|il --use|s --va|lue --veri|fy --vers|ion --vo|ters --w|ait --wh|at --wi|th-credentials "
        "--wo|rking-directory a|pply b|ackup c|at ch|eck-host cle|an cl|ient-cert con|firm-lost cor|don "
        "da|shboard dem|ote des|troy di|ff dr|ain ev|ents e|xplain f|d-forward h|elp hi|story in|it "
        "is-a|ctive is-f|ailed is-s|ystem-running join-|token j|ournal k|ill le|ave list-c|lient-certs "
        "list-cr|edentials list-m|achines list-me|mbers list-re|boots list-ro|llouts list-ru|ns "
        "list-ser|vices list-s|ettings list-t|imers list-unit-|files lo|ad m|ove pa|use pl|an p|romote "
        "reb|alance rel|oad remove-c|redential rem|ove-machine rese|t-failed reso|lve r|estart resu|me "
        "rev|oke-client-cert rol|lback ro|tate-authority ru|n sc|ale se|t set-|credential sh|ow ss|h "
        "star|t stat|us sto|p su|bmit to|p t|ransfer-leadership try|-restart unc|ordon und|rain u|nload "
        "veri|fy vers|ion conv|ert list-a|pplications po|rt-forward --in|teractive --with-s|tate ";
    _cleanup_(strlist_done) struct strlist words = {0};

    strlist_add_split(&words, released, ' ');
    for (size_t i = 0; i < words.count; i++) {
        char *name = words.items[i], *bar = strchr(name, '|');

        memmove(bar, bar + 1, strlen(bar));
        for (size_t size = (size_t)(bar - name); size < strlen(name); size++) {
            _cleanup_(freep) char *prefix = xstrndup(name, size);

            if (!abbreviates(prefix, name))
                fail_msg("%s no longer means %s", prefix, name);
        }
    }
    assert_null(verb_find("exe", NULL));
}

static void test_refuses(void **state)
{
    static const struct {
        const char *line, *text;
    } bad[] = {
        {"--bogus", "unknown flag: --bogus"},
        {"list-units --bogus=x=y", "unknown flag: --bogus"},
        {"list-units -z", "unknown shorthand flag: 'z'"},
        {"list-units --fields", "flag needs an argument: --fields"},
        {"--no-block=perhaps", "--no-block: \"perhaps\" is neither true nor false"},
        {"--block-attempts=2x", "--block-attempts: \"2x\" is not a number"},
        {"--block-attempts=99999999999", "--block-attempts: \"99999999999\" is not a number"},
        {"--request-timeout=0", "--request-timeout: \"0\" is out of range"},
        {"-o yaml", "--output: \"yaml\" is not an output format (use text, json or json-pretty; journal also "
                    "has short, short-iso, short-precise, short-unix and cat)"},
        {"-bogus x", "unknown shorthand flag: 'b'"},
        {"ssh --ssh-port=0", "--ssh-port: \"0\" is not a valid port"},
        {"ssh --ssh-port=65536", "--ssh-port: \"65536\" is not a valid port"},
        {"--strict-host-key-checking=ask", "--strict-host-key-checking: \"ask\" is neither true nor false"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
        struct ctl_options o;
        struct err err = {0};

        assert_true(parse(&o, bad[i].line, &err) < 0);
        assert_string_equal(err.text, bad[i].text);
        ctl_options_done(&o);
    }
}

static void test_options_and_arguments_mix(void **state)
{
    struct ctl_options o;

    assert_int_equal(parse(&o, "--endpoint unix:///a start x -l --block-attempts 3 y -- --z", NULL), 0);
    assert_string_equal(o.endpoint, "unix:///a");
    assert_true(o.full);
    assert_int_equal(o.block_attempts, 3);
    assert_int_equal(o.args.count, 4);
    assert_string_equal(o.args.items[0], "start");
    assert_string_equal(o.args.items[3], "--z");
    assert_given(&o, "endpoint full block-attempts");
    ctl_options_done(&o);
}

/* The formats of journals are another option with the same name. */
static void test_journal_options(void **state)
{
    static const struct {
        const char *line;
        enum output_mode output;
        const char *used;
        int lines;
        bool follow;
    } good[] = {
        {"", OUTPUT_TEXT, "", 10, false},
        {"-n 5 -f", OUTPUT_TEXT, "lines follow", 5, true},
        {"-n5 --f", OUTPUT_TEXT, "lines follow", 5, true},
        {"--lines=0 --follow=true", OUTPUT_TEXT, "lines follow", 0, true},
        {"-o json", OUTPUT_JSON, "output", 10, false},
        {"-o short", OUTPUT_SHORT, "output:journal", 10, false},
        {"--output=cat", OUTPUT_CAT, "output:journal", 10, false},
        {"--output short-iso", OUTPUT_SHORT_ISO, "output:journal", 10, false},
        {"--sudo --sudo=false --ssh-port 2222", OUTPUT_TEXT, "sudo ssh-port", 10, false},
    };
    struct ctl_options o;

    for (size_t i = 0; i < ARRAY_SIZE(good); i++) {
        assert_int_equal(parse(&o, good[i].line, NULL), 0);
        assert_int_equal(ctl_options_settle(&o, "lines", NULL), 0);
        assert_int_equal(o.output, good[i].output);
        assert_given(&o, good[i].used);
        assert_int_equal(o.has_journal_format, streq(good[i].used, "output:journal"));
        assert_int_equal(o.lines, good[i].lines);
        assert_int_equal(o.follow, good[i].follow);
        ctl_options_done(&o);
    }
    assert_true(parse(&o, "--ssh-port=x", NULL) < 0);
    ctl_options_done(&o);
}

/* -n belongs to the verb that there is. The last of several options counts, however it is written. */
static void test_a_shared_letter(void **state)
{
    struct ctl_options o;

    assert_int_equal(parse(&o, "top -n 5", NULL), 0);
    assert_int_equal(ctl_options_settle(&o, "once iterations delay", NULL), 0);
    assert_int_equal(o.iterations, 5);
    assert_int_equal(o.lines, 10);
    assert_null(ctl_options_wrong(&o, "once iterations delay"));
    ctl_options_done(&o);
    assert_int_equal(parse(&o, "journal -n 5 --lines=7", NULL), 0);
    assert_int_equal(ctl_options_settle(&o, "lines", NULL), 0);
    assert_int_equal(o.lines, 7);
    ctl_options_done(&o);
    assert_int_equal(parse(&o, "journal --lines=7 -n 5", NULL), 0);
    assert_int_equal(ctl_options_settle(&o, "lines", NULL), 0);
    assert_int_equal(o.lines, 5);
    ctl_options_done(&o);
}

/* Go's flag package, which the first fleet's client used until v0.12, treats one dash like two. */
static void test_long_options_with_one_dash(void **state)
{
    struct ctl_options o;

    assert_int_equal(parse(&o, "list-units -no-legend=true -fields=unit,machine -full -output json", NULL),
                     0);
    assert_true(o.no_legend && o.full);
    assert_string_equal(o.fields, "unit,machine");
    assert_int_equal(o.output, OUTPUT_JSON);
    assert_int_equal(o.args.count, 1);
    ctl_options_done(&o);

    /* Bundled letters, values, and words after "--" keep their meaning. */
    assert_int_equal(parse(&o, "-fn5 -lq --tunnel -full -n -3 x -- -no-legend", NULL), 0);
    assert_int_equal(ctl_options_settle(&o, "lines", NULL), 0);
    assert_true(o.follow && o.full && o.quiet && !o.no_legend);
    assert_int_equal(o.lines, -3);
    assert_string_equal(o.tunnel, "-full");
    assert_string_equal(o.args.items[1], "-no-legend");
    ctl_options_done(&o);
    assert_int_equal(parse(&o, "--tunn -full -lo json", NULL), 0); /* The beginning of a name. */
    assert_string_equal(o.tunnel, "-full");
    assert_int_equal(o.output, OUTPUT_JSON);
    ctl_options_done(&o);
    assert_int_equal(parse(&o, "-no-leg", NULL), 0); /* Only complete names: this is -n. */
    assert_true(ctl_options_settle(&o, "lines", NULL) < 0);
    ctl_options_done(&o);
}

static void test_no_pager(void **state)
{
    for (size_t i = 0; i < verb_count; i++) {
        _cleanup_(freep) char *line = xasprintf("%s --no-pager", verbs[i].name);
        struct ctl_options o;

        assert_int_equal(parse(&o, line, NULL), 0);
        assert_null(ctl_options_wrong(&o, verbs[i].options));
        ctl_options_done(&o);
    }
}

/* The verb decides what -p means, wherever it stands. */
static void test_a_letter_of_two_options(void **state)
{
    struct ctl_options o;
    struct err err = {0};

    assert_int_equal(parse(&o, "-p err journal x", NULL), 0);
    assert_int_equal(ctl_options_settle(&o, verb_find("journal", NULL)->options, NULL), 0);
    assert_string_equal(o.priority, "err");
    assert_null(ctl_options_wrong(&o, verb_find("journal", NULL)->options));
    ctl_options_done(&o);
    assert_int_equal(parse(&o, "show x -p MainPID -pId", NULL), 0);
    assert_int_equal(ctl_options_settle(&o, verb_find("show", NULL)->options, NULL), 0);
    assert_null(o.priority);
    assert_int_equal(o.properties.count, 2);
    assert_string_equal(o.properties.items[1], "Id");
    ctl_options_done(&o);
    assert_int_equal(parse(&o, "cat x -p y", NULL), 0); /* The verb has neither option: -p is refused. */
    assert_int_equal(ctl_options_settle(&o, verb_find("cat", NULL)->options, &err), 0);
    assert_non_null(ctl_options_wrong(&o, verb_find("cat", NULL)->options));
    ctl_options_done(&o);
}

/* The first fleet had --l but not -l; and values of switches only with '='. */
static void test_spellings(void **state)
{
    static const struct {
        const char *line;
        bool full;
    } good[] = {
        {"--l", true},           {"-l", true},
        {"--full", true},        {"--full=1", true},
        {"--full=t", true},      {"--full=T", true},
        {"--full=TRUE", true},   {"--full=true", true},
        {"--full=True", true},   {"--l=0", false},
        {"--full=f", false},     {"--full --full=F", false},
        {"--full=FALSE", false}, {"--full=false", false},
        {"--full=False", false},
    };

    for (size_t i = 0; i < ARRAY_SIZE(good); i++) {
        struct ctl_options o;

        assert_int_equal(parse(&o, good[i].line, NULL), 0);
        assert_int_equal(o.full, good[i].full);
        ctl_options_done(&o);
    }
}

/* §1.2: -A and --A, --h: the short forms of the first fleet were long options of one letter. */
static void test_short_forms(void **state)
{
    static const char *const lines[] = {"-A", "--A", "--forward-agent"}, *const helps[] = {"-h", "--h",
                                                                                           "--help"};

    for (size_t i = 0; i < ARRAY_SIZE(lines); i++) {
        struct ctl_options o;

        assert_int_equal(parse(&o, lines[i], NULL), 0);
        assert_true(o.forward_agent);
        ctl_options_done(&o);
        assert_int_equal(parse(&o, helps[i], NULL), 0);
        assert_true(o.help);
        ctl_options_done(&o);
    }
}

#define TEXT_FIELD(f) offsetof(struct ctl_options, f)

/* §1.2: every global flag, on the command line as --x=v and --x v, and in the environment. */
static void test_global_texts(void **state)
{
    static const struct {
        const char *option, *variable;
        size_t offset;
    } flags[] = {
        {"--endpoint", "FLEETCTL_ENDPOINT", TEXT_FIELD(endpoint)},
        {"--driver", "FLEETCTL_DRIVER", TEXT_FIELD(driver)},
        {"--tunnel", "FLEETCTL_TUNNEL", TEXT_FIELD(tunnel)},
        {"--ssh-username", "FLEETCTL_SSH_USERNAME", TEXT_FIELD(ssh_username)},
        {"--known-hosts-file", "FLEETCTL_KNOWN_HOSTS_FILE", TEXT_FIELD(known_hosts_file)},
        {"--key-file", "FLEETCTL_KEY_FILE", TEXT_FIELD(key_file)},
        {"--cert-file", "FLEETCTL_CERT_FILE", TEXT_FIELD(cert_file)},
        {"--ca-file", "FLEETCTL_CA_FILE", TEXT_FIELD(ca_file)},
        {"--etcd-keyfile", "FLEETCTL_ETCD_KEYFILE", TEXT_FIELD(key_file)},
        {"--etcd-certfile", "FLEETCTL_ETCD_CERTFILE", TEXT_FIELD(cert_file)},
        {"--etcd-cafile", "FLEETCTL_ETCD_CAFILE", TEXT_FIELD(ca_file)},
    };

    for (size_t i = 0; i < ARRAY_SIZE(flags); i++) {
        _cleanup_(freep) char *joined = xasprintf("%s=one", flags[i].option);
        _cleanup_(freep) char *apart = xasprintf("verb %s two arg", flags[i].option);
        struct ctl_options o;

        setenv(flags[i].variable, "zero", 1);
        assert_int_equal(parse(&o, "verb", NULL), 0);
        assert_string_equal(*(char **)((char *)&o + flags[i].offset), "zero");
        ctl_options_done(&o);
        assert_int_equal(parse(&o, joined, NULL), 0);
        assert_string_equal(*(char **)((char *)&o + flags[i].offset), "one");
        ctl_options_done(&o);
        assert_int_equal(parse(&o, apart, NULL), 0);
        assert_string_equal(*(char **)((char *)&o + flags[i].offset), "two");
        assert_int_equal(o.args.count, 2);
        ctl_options_done(&o);

        setenv(flags[i].variable, "", 1); /* An empty variable is unset. */
        assert_int_equal(parse(&o, "verb", NULL), 0);
        assert_true(*(char **)((char *)&o + flags[i].offset) == NULL ||
                    !streq(*(char **)((char *)&o + flags[i].offset), ""));
        ctl_options_done(&o);
        unsetenv(flags[i].variable);
    }
}

static void test_environment_of_other_kinds(void **state)
{
    struct ctl_options o;

    setenv("FLEETCTL_DEBUG", "true", 1);
    setenv("FLEETCTL_STRICT_HOST_KEY_CHECKING", "false", 1);
    setenv("FLEETCTL_SSH_TIMEOUT", "2.5", 1);
    setenv("FLEETCTL_ETCD_KEY_PREFIX", "/x", 1);     /* Accepted, with a warning. */
    setenv("FLEETCTL_EXPERIMENTAL_API", "false", 1); /* Accepted. */
    setenv("FLEETCTL_HELP", "true", 1);              /* These are no settings. */
    setenv("FLEETCTL_H", "true", 1);
    setenv("FLEETCTL_VERSION", "true", 1);
    assert_int_equal(parse(&o, "list-units", NULL), 0);
    assert_true(o.debug);
    assert_int_equal(o.host_key_checking, TRISTATE_NO);
    assert_int_equal(o.ssh_timeout_ms, 2500);
    assert_false(o.help);
    assert_false(o.version);
    ctl_options_done(&o);
    assert_int_equal(parse(&o, "--debug=false --strict-host-key-checking", NULL), 0);
    assert_false(o.debug);
    assert_int_equal(o.host_key_checking, TRISTATE_YES);
    ctl_options_done(&o);
    setenv("FLEETCTL_DEBUG", "perhaps", 1); /* A warning, and the default. */
    assert_int_equal(parse(&o, "", NULL), 0);
    assert_false(o.debug);
    ctl_options_done(&o);
    unsetenv("FLEETCTL_DEBUG");
    unsetenv("FLEETCTL_STRICT_HOST_KEY_CHECKING");
    unsetenv("FLEETCTL_SSH_TIMEOUT");
    unsetenv("FLEETCTL_ETCD_KEY_PREFIX");
    unsetenv("FLEETCTL_EXPERIMENTAL_API");
    unsetenv("FLEETCTL_HELP");
    unsetenv("FLEETCTL_H");
    unsetenv("FLEETCTL_VERSION");
}

static void test_environment(void **state)
{
    struct ctl_options o;

    setenv("FLEETCTL_ENDPOINT", "unix:///env", 1);
    setenv("FLEETCTL_REQUEST_TIMEOUT", "2.5", 1);
    setenv("FLEETCTL_NO_LEGEND", "true", 1); /* Not a global option: not read. */
    assert_int_equal(parse(&o, "list-units", NULL), 0);
    assert_string_equal(o.endpoint, "unix:///env");
    assert_int_equal(o.request_timeout_ms, 2500);
    assert_false(o.no_legend);
    ctl_options_done(&o);

    assert_int_equal(parse(&o, "--endpoint=unix:///arg --request-timeout 1m", NULL), 0);
    assert_string_equal(o.endpoint, "unix:///arg");
    assert_int_equal(o.request_timeout_ms, 60000);
    ctl_options_done(&o);

    setenv("FLEETCTL_ENDPOINT", "", 1);
    setenv("FLEETCTL_REQUEST_TIMEOUT", "soon", 1); /* A warning, and the default. */
    assert_int_equal(parse(&o, "", NULL), 0);
    assert_string_equal(o.endpoint, OPTIONS_ENDPOINT_DEFAULT);
    assert_int_equal(o.request_timeout_ms, OPTIONS_REQUEST_TIMEOUT_DEFAULT);
    ctl_options_done(&o);
    unsetenv("FLEETCTL_ENDPOINT");
    unsetenv("FLEETCTL_REQUEST_TIMEOUT");
    unsetenv("FLEETCTL_NO_LEGEND");
}

static void test_verbs(void **state)
{
    struct err err;

    assert_string_equal(verb_find("dest", NULL)->name, "destroy");
    assert_string_equal(verb_find("sub", NULL)->name, "submit");
    assert_string_equal(verb_find("list-units", NULL)->name, "list-units");
    assert_string_equal(verb_find("list-m", NULL)->name,
                        "list-machines"); /* As before the verbs for members. */
    assert_string_equal(verb_find("list-me", NULL)->name, "list-members");
    assert_string_equal(verb_find("res", NULL)->name, "restart");           /* Unique before reset-failed. */
    assert_string_equal(verb_find("t", NULL)->name, "transfer-leadership"); /* Unique before try-restart. */
    assert_string_equal(verb_find("rel", NULL)->name, "reload");
    assert_null(verb_find("d", NULL)); /* Not "destroy": the user may mean "drain". */
    assert_null(verb_find("list-unit", &err));
    assert_string_equal(err.text, "unknown command \"list-unit\" for \"fleetctl\" (did you mean one of "
                                  "list-unit-files, list-units?)");
    assert_null(verb_find("nonsense", &err));
    assert_string_equal(err.text, "unknown command \"nonsense\" for \"fleetctl\" (fleetctl help lists them)");
    assert_null(verb_find("logs", &err));
    assert_string_equal(err.text, "\"logs\" is \"fleetctl journal UNIT\"");
}

static void test_verbs_are_sorted_and_whole(void **state)
{
    for (size_t i = 0; i < verb_count; i++) {
        /* main.c runs the help and plain lists. */
        assert_true(verbs[i].run != NULL || streq(verbs[i].name, "help") ||
                    verbs[i].listing->resource != NULL);
        assert_true(verbs[i].args_min <= verbs[i].args_max);
        assert_true(i == 0 || strcmp(verbs[i - 1].name, verbs[i].name) < 0);
    }
}

static void check_example(const struct verb *verb, const char *line)
{
    struct ctl_options o;
    struct err err = {0};

    if (parse(&o, line, &err) < 0 || ctl_options_settle(&o, verb->options, &err) < 0)
        fail_msg("%s: %s", line, err.text);
    assert_string_equal(o.args.items[0], verb->name);
    if (ctl_options_wrong(&o, verb->options) != NULL)
        fail_msg("%s: an option belongs to another command", line);
    if (o.args.count - 1 < verb->args_min || o.args.count - 1 > verb->args_max)
        fail_msg("%s: wrong number of arguments", line);
    ctl_options_done(&o);
}

static void test_examples_parse(void **state)
{
    for (size_t i = 0; i < verb_count; i++)
        for (size_t j = 0; j < ARRAY_SIZE(verbs[i].examples) && verbs[i].examples[j] != NULL; j++)
            check_example(&verbs[i], verbs[i].examples[j]);
}

#define NOW 1795702241ull /* Thu 2026-11-26 14:10:41 UTC, 15:10:41 in the test's time zone. */

/* systemd.time(7) */
static void test_moments(void **state)
{
    static const struct {
        const char *text;
        uint64_t seconds;
    } good[] = {
        {"now", NOW},
        {"-1h", NOW - 3600},
        {"-1h 30min", NOW - 5400},
        {"+5min", NOW + 300},
        {"5min ago", NOW - 300},
        {"2 days ago", NOW - 2 * 86400},
        {"10s left", NOW + 10},
        {"-30000d", 0},
        {"@1395716396", 1395716396},
        {"today", NOW - 15 * 3600 - 641},
        {"yesterday", NOW - 15 * 3600 - 641 - 86400},
        {"yesterday 12:00", NOW - 15 * 3600 - 641 - 86400 + 12 * 3600},
        {"tomorrow", NOW - 15 * 3600 - 641 + 86400},
        {"14:10", NOW - 3641},
        {"14:10:41", NOW - 3600},
        {"2026-11-26", NOW - 15 * 3600 - 641},
        {"2026-11-26 15:10", NOW - 41},
        {"2026-11-26 15:10:41", NOW},
        {"2026-11-26 14:10:41 UTC", NOW},
        {"Thu 2026-11-26 15:10:41 CET", NOW},
        {"2026-11-26T15:10:41+0100", NOW},
        {"2026-11-26T14:10:41Z", NOW},
    };
    static const char *const bad[] = {"",
                                      "soon",
                                      "-",
                                      "-soon",
                                      "-5min ago",
                                      "5min",
                                      "@",
                                      "@x",
                                      "@-1",
                                      "@99999999999999999999",
                                      "25:00",
                                      "14:10x",
                                      "2026-13-01",
                                      "2026-11-26 14",
                                      "1960-01-01 UTC",
                                      "2026-11-26 14:10 XYZ",
                                      "ago",
                                      " ago"};
    uint64_t usec = 7;

    setenv("TZ", "CET-1", 1);
    for (size_t i = 0; i < ARRAY_SIZE(good); i++) {
        assert_int_equal(moment_parse(good[i].text, NOW * 1000000, &usec, NULL), 0);
        if (usec != good[i].seconds * 1000000)
            fail_msg("%s is %llu", good[i].text, (unsigned long long)usec);
    }
    assert_int_equal(moment_parse("@5.25", 0, &usec, NULL), 0);
    assert_int_equal(usec, 5250000);
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
        struct err err = {0};

        if (moment_parse(bad[i], NOW * 1000000, &usec, &err) != -EINVAL)
            fail_msg("\"%s\" is %llu", bad[i], (unsigned long long)usec);
        assert_non_null(strstr(err.text, "is not a valid time"));
    }
    assert_int_equal(usec, 5250000);
    unsetenv("TZ");
}

/* §1.3 */
static void test_endpoints(void **state)
{
    static const struct {
        const char *text, *socket, *base, *host_port; /* Either 'base' is set. */
        const char *error;                            /* Or this. */
    } cases[] = {
        {"unix:///run/fleet.sock", "/run/fleet.sock", "http://domain-sock/", NULL, NULL},
        {"file:///run/fleet.sock", "/run/fleet.sock", "http://domain-sock/", NULL, NULL},
        {"UNIX:/run/fleet.sock", "/run/fleet.sock", "http://domain-sock/", NULL, NULL},
        {"unix:///run/a%20b%2f", "/run/a b/", "http://domain-sock/", NULL, NULL},
        {"http://host", NULL, "http://host:80/", "host:80", NULL},
        {"http://host:49153", NULL, "http://host:49153/", "host:49153", NULL},
        {"http://host:/", NULL, "http://host:80/", "host:80", NULL},
        {"https://host/base", NULL, "https://host:443/base/", "host:443", NULL},
        {"http://[::1]:49153/base/", NULL, "http://[::1]:49153/base/", "[::1]:49153", NULL},
        {"https://[fe80::1]", NULL, "https://[fe80::1]:443/", "[fe80::1]:443", NULL},
        {"", NULL, NULL, NULL, "URL scheme undefined"},
        {"/run/fleet.sock", NULL, NULL, NULL, "URL scheme undefined"},
        {"://host", NULL, NULL, NULL, "URL scheme undefined"},
        {"127.0.0.1:49153", NULL, NULL, NULL, "first path segment in URL cannot contain colon"},
        {"host:80", NULL, NULL, NULL, "first path segment in URL cannot contain colon"},
        {"unix://var/run/x", NULL, NULL, NULL, "unable to connect to host \"var\" with scheme \"unix\""},
        {"file://var/run/x", NULL, NULL, NULL, "unable to connect to host \"var\" with scheme \"file\""},
        {"unix://", NULL, NULL, NULL, "\"unix://\" has no path"},
        {"unix:///run/%zz", NULL, NULL, NULL, "\"/run/%zz\" has an invalid '%' escape"},
        {"unix:///run/%", NULL, NULL, NULL, "\"/run/%\" has an invalid '%' escape"},
        {"unix:///run/%2", NULL, NULL, NULL, "\"/run/%2\" has an invalid '%' escape"},
        {"unix:///run/%00", NULL, NULL, NULL, "\"/run/%00\" has an invalid '%' escape"},
        {"http://", NULL, NULL, NULL, "\"http://\" has no host"},
        {"http:/path", NULL, NULL, NULL, "\"http:/path\" has no host"},
        {"http://-oProxyCommand=x", NULL, NULL, NULL,
         "\"-oProxyCommand=x\" is not a valid host or host:port"},
        {"http://a b", NULL, NULL, NULL, "\"a b\" is not a valid host or host:port"},
        {"http://user@host", NULL, NULL, NULL, "\"user@host\" is not a valid host or host:port"},
        {"http://host:65536", NULL, NULL, NULL, "\"host:65536\" is not a valid host or host:port"},
        {"http://host:8x", NULL, NULL, NULL, "\"host:8x\" is not a valid host or host:port"},
        {"http://[::1", NULL, NULL, NULL, "\"[::1\" is not a valid host or host:port"},
        {"http://[x]", NULL, NULL, NULL, "\"[x]\" is not a valid host or host:port"},
        {"http://host?x", NULL, NULL, NULL, "\"http://host?x\": a base path must not contain '?' or '#'"},
        {"ftp://host", NULL, NULL, NULL, "URL scheme \"ftp\" is not supported"},
        {"u:///run/fleet.sock", NULL, NULL, NULL, "URL scheme \"u\" is not supported"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct endpoint e;
        struct err err = {0};
        int r = endpoint_parse(cases[i].text, &e, &err);

        if (cases[i].error != NULL) {
            assert_int_equal(r, -EINVAL);
            assert_memory_equal(err.text, cases[i].error, strlen(cases[i].error));
        } else {
            assert_int_equal(r, 0);
            assert_string_equal(e.base, cases[i].base);
            assert_string_equal(e.socket != NULL ? e.socket : "-",
                                cases[i].socket != NULL ? cases[i].socket : "-");
            assert_string_equal(e.host_port != NULL ? e.host_port : "-",
                                cases[i].host_port != NULL ? cases[i].host_port : "-");
            assert_int_equal(e.tls, strncmp(cases[i].base, "https", 5) == 0);
        }
        endpoint_done(&e);
    }
}

/* Contradictions are refused without a connection. */
static void test_clients_that_cannot_be(void **state)
{
    static const struct {
        const char *line, *text;
    } cases[] = {
        {"--driver=etcd", "unrecognized driver \"etcd\" (the only driver is API)"},
        {"--driver=foo", "unrecognized driver \"foo\" (the only driver is API)"},
        {"--driver=api", "unrecognized driver \"api\" (the only driver is API)"},
        {"--endpoint=https://h --ca-file=/nonexistent", "--ca-file: /nonexistent: No such file or directory"},
        {"--endpoint=https://h --cert-file=/dev/null",
         "/dev/null has no private key: pass one with --key-file"},
        {"--endpoint=https://h --key-file=/dev/null", "--key-file needs --cert-file"},
        {"--tunnel=-oProxyCommand=x",
         "--tunnel: \"-oProxyCommand=x\" is not a valid host or host:port for ssh"},
        {"--tunnel=h --ssh-username=-x", "--tunnel: \"-x\" is not a valid ssh user name"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct ctl_options o;
        struct ctl_api *api = NULL;
        struct err err = {0};

        assert_int_equal(parse(&o, cases[i].line, NULL), 0);
        assert_true(ctl_api_new(&o, &api, &err) < 0);
        assert_null(api);
        assert_string_equal(err.text, cases[i].text);
        ctl_options_done(&o);
    }
}

static void test_escape(void **state)
{
    _cleanup_(freep) char *escaped = ctl_api_escape("t@1:a\\x2db/%.service");

    assert_string_equal(escaped, "t%401%3Aa%5Cx2db%2F%25.service");
}

static void test_patterns(void **state)
{
    static const struct {
        const char *args, *name;
        bool match;
    } cases[] = {
        {"", "a.service", true},
        {"a", "a.service", true},
        {"a", "ab.service", false},
        {"b a", "a.service", true},
        {"web@*", "web@1.service", true},
        {"web@*", "web.service", false},
        {"*.timer", "a.service", false},
        {"[ab]*", "b.service", true},
        {"a\\x2d*", "a\\x2db.service", true},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct strlist args = {0};

        strlist_add_split(&args, cases[i].args, ' ');
        assert_int_equal(cluster_units_matches(&args, cases[i].name), cases[i].match);
        strlist_done(&args);
    }
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_refuses),
        cmocka_unit_test(test_options_and_arguments_mix),
        cmocka_unit_test(test_journal_options),
        cmocka_unit_test(test_a_shared_letter),
        cmocka_unit_test(test_spellings),
        cmocka_unit_test(test_short_forms),
        cmocka_unit_test(test_global_texts),
        cmocka_unit_test(test_environment),
        cmocka_unit_test(test_environment_of_other_kinds),
        cmocka_unit_test(test_verbs),
        cmocka_unit_test(test_abbreviations_keep_their_meaning),
        cmocka_unit_test(test_every_option_of_a_verb_exists),
        cmocka_unit_test(test_verbs_are_sorted_and_whole),
        cmocka_unit_test(test_examples_parse),
        cmocka_unit_test(test_long_options_with_one_dash),
        cmocka_unit_test(test_no_pager),
        cmocka_unit_test(test_a_letter_of_two_options),
        cmocka_unit_test(test_moments),
        cmocka_unit_test(test_restore_tells_an_id_from_a_name),
        cmocka_unit_test(test_endpoints),
        cmocka_unit_test(test_clients_that_cannot_be),
        cmocka_unit_test(test_escape),
        cmocka_unit_test(test_patterns),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
