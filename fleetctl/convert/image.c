/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/image.h"

#include <ctype.h>
#include <errno.h>

#include "fleetctl/builds/recipe.h"
#include "fleetctl/changes/local_files.h"
#include "fleetctl/convert/access.h"
#include "fleetctl/convert/build.h"
#include "fleetctl/convert/commands.h"
#include "fleetctl/convert/data.h"
#include "fleetctl/convert/docker.h"
#include "fleetctl/convert/passwords.h"
#include "fleetctl/convert/variables.h"
#include "units/quadlet/values.h"

/* Whether the image's name begins with HOST[:PORT]/. Podman would read anything else as a flag, or as a
 * transport such as "dir:" that opens files of the machine. */
static bool names_registry(const char *image)
{
    const char *end = image + strspn(image, WORD_CHARACTERS ".-");

    if (end[0] == ':' && isdigit((unsigned char)end[1]))
        end += 1 + strspn(end + 1, DIGITS);
    return isalnum((unsigned char)image[0]) && end[0] == '/';
}

/* Returns the arguments of "docker build"; NULL: only Compose can give them. */
static const char *build_arguments(struct draft *d, struct node *build, const char *context)
{
    struct project *p = d->project;
    struct node *map = build->kind == NODE_MAP ? build : NULL, *arguments = node_get(p, map, "args");
    const char *file = node_get_text(p, map, "dockerfile"), *target = node_get_text(p, map, "target"),
               *platform = node_get_text(p, d->node, "platform");
    _cleanup_(strbuf_done) struct strbuf words = {0};

    for (const struct node *child = build->first; child != NULL; child = child->next)
        if (!matches_any(child->key, "context dockerfile target args"))
            return NULL;
    if (file[0] != '\0')
        strbuf_addf(&words, "--file=%s ",
                    commands_word(p, file[0] == '/' ? file : project_text(p, "%s/%s", context, file)));
    if (target[0] != '\0')
        strbuf_addf(&words, "--target=%s ", commands_word(p, target));
    if (platform[0] != '\0')
        strbuf_addf(&words, "--platform=%s ", commands_word(p, platform));
    NODE_FOREACH (item, arguments) {
        const char *value, *name = node_pair(p, arguments, item, &value);

        value = value ?: variable_get(p, name);
        if (value == NULL)
            continue;
        if (passwords_learn(p, name, value) || !streq(passwords_mask(p, value), value) ||
            strchr(value, '\n') != NULL)
            return NULL;
        strbuf_addf(&words, "--build-arg=%s ", commands_word(p, project_text(p, "%s=%s", name, value)));
    }
    return project_text(p, "%s%s", words.text ?: "",
                        commands_word(p, context[0] == '-' ? project_text(p, "./%s", context) : context));
}

static const char *file_options(struct project *p)
{
    struct strbuf words = {0};

    strbuf_addf(&words, "--file=%s", commands_word(p, project_path(p, p->file_name)));
    NAME_SET_FOREACH (path, &p->merged)
        strbuf_addf(&words, " --file=%s", commands_word(p, project_path(p, path->name)));
    return project_keep(p, strbuf_take(&words));
}

static bool is_pushed(const char *image)
{
    return strchr(image, '/') != NULL && !str_has_prefix(image, "localhost/");
}

/* "": the Dockerfile cannot be read here. */
static const char *read_dockerfile(struct project *p, const struct node *build)
{
    _cleanup_(project_file_done) struct project_file file = {0};
    const struct node *text = node_child(build, "dockerfile_inline");
    const char *context = node_text(p, build->kind == NODE_MAP ? node_child(build, "context") : build),
               *path = node_text(p, node_child(build, "dockerfile"));

    if (text != NULL)
        return node_text(p, text);
    if (path[0] != '/')
        path = project_text(p, "%s/%s", project_locate(p, build->at, context[0] != '\0' ? context : "."),
                            path[0] != '\0' ? path : "Dockerfile");
    if (p->read(project_path(p, path), COMPOSE_FILE_MAX, &file) < 0 ||
        !project_spend(p, build->at, file.content.size)) {
        if (file.forbidden != NULL)
            project_check_inside(p, path, &file);
        return "";
    }
    return project_keep(p, xstrdup(file.content.text ?: ""));
}

/* Takes the words of one instruction off the text, with its continued lines. */
static void take_instruction(char **text, struct strlist *ret)
{
    for (char *line; (line = strsep(text, "\n")) != NULL;) {
        const char *backslash = strrchr(line, '\\');
        const bool continues = backslash != NULL && backslash[strspn(backslash, "\\ \t\r")] == '\0';

        if (strchr("#", line[strspn(line, " \t\r")]) != NULL)
            continue;
        for (const char *word; (word = strsep(&line, "\\ \t\r\"")) != NULL;)
            if (word[0] != '\0' && word[0] != '-')
                strlist_add(ret, word);
        if (!continues)
            return;
    }
}

/* Settings that the build copies may name other services. The whole context has too many unrelated files. */
static void read_copied_settings(struct draft *d, const struct node *build, const char *context)
{
    struct project *p = d->project;

    for (char *text = project_keep(p, xstrdup(read_dockerfile(p, build)));
         text != NULL && p->error == NULL;) {
        _cleanup_(strlist_done) struct strlist words = {0};

        take_instruction(&text, &words);
        for (size_t i = 1; i + 1 < words.count && p->error == NULL && is_harmless(words.items[0], "copy add");
             i++)
            if (words.items[i][strspn(words.items[i], "./")] != '\0' && strstr(words.items[i], "..") == NULL)
                data_read_settings(
                    d, &(struct mount){.at = build->at,
                                       .source = project_text(p, "%s/%s", context, words.items[i])});
    }
}

static const char *save_command(struct draft *d, const char *image)
{
    struct project *p = d->project;

    return project_text(p, "docker save --output=%s %s",
                        commands_word(p, project_text(p, "%s%s.tar", p->output, d->name)),
                        commands_word(p, image));
}

/* Such a service gets its images from a registry. */
static bool is_released(const struct draft *d)
{
    return d->project->recipes != NULL && node_child(node_child(d->node, "x-fleet"), "ReleasedBy") != NULL;
}

/* An image without a registry travels with the unit, as an archive. */
static void add_command(struct draft *d, struct node *build, const char *image, const char *path,
                        bool is_remote)
{
    struct project *p = d->project;
    const char *context = project_path(p, path),
               *tag = image[0] != '\0'
                          ? image
                          : project_text(p, "%s-%s", p->docker_name, project_lower(p, d->node->key));
    const char *arguments = is_remote ? NULL : build_arguments(d, build, context), *command;
    _cleanup_(project_file_done) struct project_file directory = {0};

    if (!is_remote && p->read(context, 0, &directory) == 0)
        project_check_inside(p, path, &directory);
    if (d->image == NULL && !is_pushed(image) && arguments != NULL &&
        node_child(build, "dockerfile") == NULL && !strlist_has(&directory.entries, "Dockerfile"))
        draft_note(d, NOTE_BLOCKER, build->at,
                   "build has no equivalent without %s/Dockerfile: convert beside the sources, or name an "
                   "image in a registry",
                   path);
    if (!isalnum((unsigned char)tag[0]) || !isalnum((unsigned char)d->node->key[0]))
        project_fail(p, build->at,
                     "the names of a service with build and of its image must begin with a letter or digit");
    command = arguments != NULL
                  ? project_text(p, "docker build --tag=%s %s", commands_word(p, tag), arguments)
                  : project_text(p, "docker compose %s build %s", file_options(p), d->node->key);
    if (is_pushed(image))
        command = project_text(p, "%s && docker push %s", command, commands_word(p, tag));
    else
        command = project_text(p, "%s && %s", command, save_command(d, tag));
    if (d->image == NULL)
        name_set_add(&p->builds, command);
    draft_note(d, NOTE_COMMENT, build->at,
               "These files build no image. After a change of the sources, run this before fleetctl apply "
               "--pull: (%s)",
               command);
}

static bool builds_image(struct project *p, const struct node *service, const char *image)
{
    return image[0] != '\0' && node_child(service, "build") != NULL &&
           node_child(service, "build")->kind != NODE_NULL &&
           streq(image_short_name(p, node_text(p, node_child(service, "image"))), image_short_name(p, image));
}

/* Another service that builds the image, even if its profile is not active; NULL: there is none. */
static const struct node *find_source(const struct draft *d, const char *image)
{
    NODE_FOREACH (other, node_child(d->project->root, "services"))
        if (other != d->node && builds_image(d->project, other, image))
            return other;
    return NULL;
}

/* The builder would take an old image of that name, or a stranger's from Docker Hub. */
static void check_bases(struct draft *d, const struct node *build)
{
    struct project *p = d->project;
    struct name_set stages = {0};

    for (char *text = project_keep(p, xstrdup(read_dockerfile(p, build)));
         text != NULL && p->error == NULL;) {
        _cleanup_(strlist_done) struct strlist words = {0};
        const struct node *source;

        take_instruction(&text, &words);
        if (words.count < 2 || !is_harmless(words.items[0], "from"))
            continue;
        source = name_set_has(&stages, words.items[1]) ? NULL : find_source(d, words.items[1]);
        if (source != NULL)
            project_fail(p, build->at,
                         "%s is built from the image of %s, but fleet builds each service alone: make both "
                         "stages of one Dockerfile, and choose them with target",
                         d->node->key, source->key);
        name_set_add(&stages, words.items[words.count - 1]);
    }
    name_set_done(&stages);
}

static void add_build(struct draft *d, struct node *build, const char *image)
{
    struct project *p = d->project;
    const char *given = build->kind == NODE_MAP ? node_get_text(p, build, "context") : node_text(p, build),
               *path = project_locate(p, build->at, given[0] != '\0' ? given : ".");

    if (p->recipes == NULL)
        add_command(d, build, image, path, recipe_is_url(given));
    else if (!is_released(d))
        build_add_recipe(d, build, recipe_is_url(given) ? given : project_path(p, path));
    else if (is_pushed(image))
        draft_note(d, p->preview != NULL ? NOTE_WARNING : NOTE_REMARK, build->at,
                   "%s is not built, because it has ReleasedBy: its image comes from the registry, not from "
                   "these sources",
                   d->node->key);
    else
        project_fail(p, build->at, "ReleasedBy disables the build of %s: add \"image: REGISTRY/NAME:TAG\"",
                     d->node->key);
    if (p->recipes != NULL && !is_released(d))
        check_bases(d, build);
    read_copied_settings(d, build, path);
    for (struct node *child = build->first; child != NULL; child = child->next) {
        child->is_used = true;
        node_clear(child);
    }
}

/* The service that builds this one's image into an archive; NULL: none does. */
static const struct draft *find_builder(const struct draft *d, const char *image)
{
    if (d->project->recipes != NULL ? is_released(d) : is_pushed(image))
        return NULL;
    if (node_get(d->project, d->node, "build") != NULL)
        return d;
    NAME_MAP_FOREACH (struct draft, other, &d->project->services)
        if (builds_image(d->project, other->node, image) && !is_released(other))
            return other;
    return NULL;
}

void image_list_exposed(struct draft *d, struct strlist *ret)
{
    struct project *p = d->project;
    const struct node *build = node_child(d->node, "build");
    const char *target = project_lower(p, node_text(p, node_child(build, "target"))), *stage = "",
               *ports = "";
    char *text = build != NULL ? project_lower(p, read_dockerfile(p, build)) : NULL;
    struct name_map stages = {0}; /* Name -> struct variable: its ports */

    while (text != NULL && project_spend(p, build->at, strlen(ports))) {
        _cleanup_(strlist_done) struct strlist words = {0};

        take_instruction(&text, &words);
        if (words.count > 1 && streq(words.items[0], "expose")) {
            ports =
                project_text(p, "%s%s", ports, project_keep(p, strlist_join(&words, ",")) + strlen("expose"));
        } else if ((words.count == 2 || (words.count == 4 && streq(words.items[2], "as"))) &&
                   streq(words.items[0], "from")) {
            const struct variable *base;

            if (target[0] != '\0' && streq(stage, target))
                break;
            variable_set(&stages, stage, ports, build->at);
            base = name_map_get(&stages, words.items[1]);
            ports = base != NULL ? base->value : "";
            stage = words.count == 2 ? "" : project_keep(p, xstrdup(words.items[3]));
        }
    }
    /* With a variable, the list is incomplete, and a route could get the wrong port. */
    if (strchr(ports, '$') == NULL)
        strlist_add_split(ret, ports, ',');
    name_map_done(&stages, NULL);
}

/* Docker takes an image without a registry from Docker Hub. Podman would ask registries.conf. */
static const char *full_name(struct project *p, const char *image)
{
    const char *slash = strchr(image, '/');

    if (slash == NULL || (image + strcspn(image, ".:") > slash && !str_has_prefix(image, "localhost/")))
        return project_text(p, "docker.io/%s%s", slash == NULL ? "library/" : "", image);
    return image;
}

const char *image_short_name(struct project *p, const char *image)
{
    image = project_strip(p, "index.docker.io/", image, ":latest");
    return project_strip(p, "library/", project_strip(p, "docker.io/", image, ""), "");
}

/* The digest of the container's image in the repository of 'image'. NULL: Docker has neither pulled it from
 * there nor pushed it, or other machines cannot reach that registry. */
static const char *find_digest(struct draft *d, const char *image)
{
    struct project *p = d->project;
    const char *prefix =
        project_text(p, "%s@", image_short_name(p, project_keep(p, quadlet_repository(image))));
    const json_t *item;
    size_t i;

    if (matches_any(image, "localhost localhost:* 127.*/*"))
        return NULL;
    json_array_foreach (json_object_get(d->image, "RepoDigests"), i, item) {
        const char *name = image_short_name(p, json_string_value(item) ?: "");

        if (str_has_prefix(name, prefix) && quadlet_digest_is_valid(name + strlen(prefix)))
            return name + strlen(prefix);
    }
    return NULL;
}

static void note_push(struct draft *d, const struct node *build, const char *image)
{
    if (build != NULL && !is_released(d) && str_has_prefix(image, "docker.io/"))
        draft_note(d, NOTE_WARNING, build->at,
                   "the commands push %s, and a new repository there is public by default: make it private "
                   "first, or remove image, and convert again",
                   image);
}

/* Returns the value for Image= that gives the image of the service's container. A new pull or build could
 * give another version, which may not read the data. */
static const char *keep_image(struct draft *d, const struct node *build, const struct draft *builder,
                              const char *written)
{
    struct project *p = d->project;
    const char *id = docker_text(d->container, "Image"),
               *named = json_string_value(docker_config(d->container, "Image")) ?: id,
               *name = build != NULL || str_has_prefix(named, "sha256:") ? written : named,
               *image = full_name(p, name), *digest = builder == NULL ? find_digest(d, name) : NULL;

    if (digest != NULL && strchr(image, '@') == NULL) {
        name_set_add(
            &d->lines[IN_QUADLET],
            "# \"fleetctl import\" starts the image that Docker ran. Remove this section after the move.");
        name_set_add(
            &d->lines[IN_QUADLET],
            project_text(p, "# If the registry lacks it, write Image=docker-archive:./%s.tar, and run: %s",
                         d->name, save_command(d, id)));
        draft_add(d, d->node->at, IN_QUADLET, FIRST_IMAGE_OPTION, project_text(p, "%s@%s", image, digest));
    }
    if (digest != NULL)
        return image;
    if (build != NULL && is_pushed(name)) {
        name_set_add(&p->builds, project_text(p, "docker tag %s %s && docker push %s", id,
                                              commands_word(p, name), commands_word(p, name)));
        note_push(d, build, image);
        return image;
    }
    if (builder == NULL)
        draft_note(d, NOTE_REMARK, d->node->at,
                   "Docker's image %s is in no registry that the cluster can use, so the commands save it as "
                   "an archive, which fleet copies to the machines",
                   name);
    if (builder == NULL || builder == d || !streq(docker_text(builder->container, "Image"), id)) {
        builder = d;
        name_set_add(&p->builds, save_command(d, id));
    }
    return project_text(p, "docker-archive:./%s.tar", builder->name);
}

const char *image_add(struct draft *d)
{
    struct project *p = d->project;
    struct node *build = node_get(p, d->node, "build");
    const char *image = node_get_text(p, d->node, "image");
    const struct draft *builder = find_builder(d, image);
    const struct node *source =
        p->recipes != NULL && builder == NULL && !is_released(d) ? find_source(d, image) : NULL;
    size_t first;

    if (image[0] == '\0' && build == NULL)
        project_fail(p, d->node->at, "the service %s has no image", d->node->key);
    else if (image[0] == '/' || str_has_suffix(image, ":"))
        draft_note(d, NOTE_BLOCKER, d->node->at, "the image %s is incomplete: is a variable not set?", image);
    else if (source != NULL && name_map_get(&p->services, source->key) == NULL)
        project_fail(p, d->node->at,
                     "%s builds the image of %s, but its profile is not active: copy its key build to %s",
                     source->key, d->node->key, d->node->key);
    else if (build != NULL)
        add_build(d, build, image);
    if (d->image != NULL) {
        image = keep_image(d, build, builder, image);
    } else if (builder != NULL) {
        image = p->recipes != NULL ? build_placeholder(builder)
                                   : project_text(p, "docker-archive:./%s.tar", builder->name);
    } else {
        image = full_name(p, image);
        note_push(d, build, image);
        if (!names_registry(image))
            draft_note(d, NOTE_WARNING, d->node->at, "an image that is not in a registry " OPENS_MACHINE);
    }
    first = name_set_count(&d->lines[IN_OWN]);
    draft_add_text(d, d->node->at, "Image", image);
    if (builder == NULL && !names_registry(image))
        access_mark(d, IN_OWN, first, d->node->at, "an image that is not in a registry");
    return image;
}

bool image_is_server(const struct draft *d)
{
    return matches_any(
        draft_image_name(d),
        "clickhouse-server dragonfly eclipse-mosquitto elasticsearch immich-machine-learning "
        "influxdb keydb mariadb meilisearch memcached minio mongo mongodb mysql mysql-server nats "
        "ollama opensearch percona pgautoupgrade pgvecto-rs pgvector postgis postgres postgresql "
        "prometheus rabbitmq redis redis-stack-server redismod timescaledb valkey zookeeper");
}
