/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/builds/builds.h"

#include "base/alloc.h"
#include "fleetctl/builds/build_file.h"
#include "fleetctl/builds/builder.h"
#include "fleetctl/builds/exposed_files.h"
#include "fleetctl/builds/platform.h"
#include "fleetctl/builds/stored_image.h"
#include "fleetctl/changes/dropin_files.h"
#include "fleetctl/output/output.h"
#include "units/requirements.h"

#define LEVEL_IMAGES 14
#define BUILT_PREFIX QUADLET_SENT_DIRECTORY IMAGES_DIRECTORY /* "ID-FINGERPRINT" follows. */
#define PLACEHOLDER  "not-built"

/* The image of one container's file. */
struct order {
    char *name, *path;     /* Of the container. */
    struct recipe *recipe; /* 'own', or one of builds_recipes(). */
    struct recipe own;     /* That of a .build file. */
    struct unit_file
        *file; /* A copy of the container's. It gets Image=, and the rules for its architecture. */
    struct image_files image;
    bool is_filled;
};

struct builds {
    struct name_map recipes;
    struct name_map orders;  /* The container's name, path and text -> struct order */
    struct name_map results; /* key_of() -> struct build */
    struct image_files placeholder;
    struct name_set printed;
    json_t *machines;
    bool has_failed;
};

/* An order that is being filled. */
struct target {
    struct ctl *ctl;
    enum builds_mode mode;
    const char *as, *name;
    struct unit_file *file;
    struct recipe *recipe;
    struct stored_image *stored;
    struct image_files *image;
    struct err *err;
};

static struct builds *builds_of(struct ctl *ctl)
{
    ctl->builds = ctl->builds ?: NEW0(struct builds);
    return ctl->builds;
}

struct name_map *builds_recipes(struct ctl *ctl)
{
    return &builds_of(ctl)->recipes;
}

const json_t *builds_settings(struct ctl *ctl, const struct local_file *unit)
{
    NAME_MAP_FOREACH (struct build, build, &builds_of(ctl)->results)
        if (unit->image != NULL && unit->image->source == &build->saved)
            return build->settings;
    return NULL;
}

static void order_done(void *data)
{
    struct order *order = data;

    free(order->name);
    free(order->path);
    recipe_done(&order->own);
    unit_file_free(order->file);
    image_files_done(&order->image);
}

void builds_done(struct ctl *ctl)
{
    _cleanup_(freep) struct builds *builds = TAKE_PTR(ctl->builds);

    if (builds == NULL)
        return;
    name_map_done(&builds->recipes, recipe_done);
    name_map_done(&builds->results, build_done);
    name_map_done(&builds->orders, order_done);
    image_files_done(&builds->placeholder);
    name_set_done(&builds->printed);
    json_decref(builds->machines);
}

/* Takes over 'text'. */
static void print_once(struct ctl *ctl, bool is_warning, char *text)
{
    const bool is_new = name_set_add(&ctl->builds->printed, text);

    if (is_new && is_warning)
        print_warning("%s", text);
    else if (is_new)
        print_error("%s", text);
    free(text);
}

/* ---- the unit ---- */

static void set_image(struct unit_file *file, const char *value)
{
    for (size_t i = 0; i < file->count; i++)
        if (streq(file->options[i].section, "Container") && streq(file->options[i].name, "Image")) {
            free(file->options[i].value);
            file->options[i].value = xstrdup(value);
        }
}

static void use_placeholder(struct unit_file *file, struct image_files *image)
{
    set_image(file, BUILT_PREFIX PLACEHOLDER);
    if (image->manifest.count == 0)
        manifest_add(&image->manifest, &(struct manifest_entry){.path = IMAGES_DIRECTORY PLACEHOLDER,
                                                                .kind = MANIFEST_DIRECTORY});
}

static void use_stored(const struct target *t)
{
    set_image(t->file, unit_file_last(t->stored->file, "Container", "Image"));
    for (size_t i = 0; i < t->stored->files.count; i++)
        manifest_add(&t->image->manifest, &t->stored->files.entries[i]);
}

static int use_saved(const struct target *t, const struct build *build)
{
    _cleanup_(freep) char *value =
        xasprintf(BUILT_PREFIX "%.*s-%s", SHORT_ID_SIZE, build->id, build->fingerprint);

    set_image(t->file, value);
    for (size_t i = 0; i < build->saved.manifest.count; i++) {
        struct manifest_entry entry = build->saved.manifest.entries[i];
        _cleanup_(freep) char *path = xasprintf("%s/%s", value + strlen(QUADLET_SENT_DIRECTORY), entry.path);

        entry.path = path;
        manifest_add(&t->image->manifest, &entry);
    }
    if (str_has_prefix(t->stored->value ?: "", BUILT_PREFIX))
        print_once(
            t->ctl, false,
            xasprintf("The image of %s is new (%.*s), and that is a release%s", t->recipe->name,
                      SHORT_ID_SIZE, build->id,
                      build->is_first || strlist_has(&t->recipe->options, "--no-cache")
                          ? ": without the previous build's cache, even unchanged sources give a new image"
                          : ""));
    return manifest_finish(&t->image->manifest, t->err);
}

/* ---- building ---- */

static int read_cluster(const struct target *t)
{
    _cleanup_(json_decrefp) json_t *level = NULL;
    int r;

    if (t->ctl->builds->machines != NULL)
        return 0;
    r = ctl_read(t->ctl, "level", &level, t->err);
    if (r < 0 && r != -ENOENT)
        return r;
    if (ctl_api_number(level, "level") < LEVEL_IMAGES)
        return err_set(t->err, -EPROTO,
                       "builds require fleet 3.2.0 or newer on all machines (fleetctl list-machines shows "
                       "the older ones)");
    return ctl_read_all(t->ctl, "machines", "machines", false, &t->ctl->builds->machines, t->err);
}

/* The caller owns the text. */
static char *key_of(const struct recipe *recipe, const char *platform)
{
    const struct strlist *const lists[] = {&recipe->options, &recipe->environment};
    struct strbuf key = {0};

    strbuf_addf(&key, "%s\n%s\n%s\n", platform, recipe->context, recipe->file ?: recipe->text ?: "");
    for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
        for (size_t j = 0; j < lists[i]->count; j++)
            strbuf_addf(&key, "%zu:%s", strlen(lists[i]->items[j]), lists[i]->items[j]);
    return strbuf_take(&key);
}

static int run_builder(const struct target *t, struct build *build, const char *platform)
{
    const struct build_options options = {.platform = platform,
                                          .pulls = t->ctl->options.pull,
                                          .is_copy = t->as != NULL || t->recipe->is_preview};
    _cleanup_(strlist_done) struct strlist warnings = {0};
    int r = builder_choose(build, t->recipe, t->err);

    if (r < 0)
        return r;
    if (t->recipe->unset_secret != NULL)
        return err_set(t->err, -EINVAL, "a build secret needs the variable %s: set it",
                       t->recipe->unset_secret);
    print_error("Building %s for %s with %s", t->recipe->name, platform, build->program);
    r = builder_build(build, t->recipe, &options, t->err);
    if (r == 0)
        builder_prune(build, t->stored->value ?: "");
    exposed_files_warn(t->recipe, builder_is_podman(build), &warnings);
    for (size_t i = 0; i < warnings.count; i++)
        print_once(t->ctl, true, xstrdup(warnings.items[i]));
    return r;
}

static bool has_id(const struct stored_image *stored, const char *id)
{
    for (size_t i = 0; i < stored->files.count; i++)
        if (streq(stored->files.entries[i].hash, id))
            return true;
    return false;
}

static int use_build(const struct target *t, struct build *build)
{
    const struct stored_image *stored = t->stored;
    int r = stored_image_find_held(t->ctl, t->stored, t->err);
    const bool is_current =
        stored->held.count == stored->files.count &&
        (has_id(stored, build->id) || str_has_suffix(stored->value ?: "", build->fingerprint));

    if (r == 0 && !is_current && build->saved.manifest.count == 0)
        r = builder_save(build, &stored->held, t->err);
    if (r < 0)
        return r;
    t->image->source = &build->saved;
    t->image->name = is_current ? NULL : xstrdup(t->recipe->name);
    if (!is_current && !has_id(stored, build->id))
        return use_saved(t, build);
    print_once(t->ctl, false, xasprintf("Built %s; the image is unchanged", t->recipe->name));
    use_stored(t);
    return 0;
}

static int build_image(const struct target *t)
{
    struct builds *builds = t->ctl->builds;
    _cleanup_(freep) char *platform = NULL, *key = NULL;
    struct build *build;
    int r = recipe_complete(t->recipe, t->err) ?: read_cluster(t);

    if (r == 0)
        r = platform_choose(builds->machines, t->recipe, t->stored->file, t->file, t->name, &platform,
                            t->err);
    if (r < 0)
        return r;
    if (builds->has_failed)
        return err_set(t->err, -ECANCELED, "skipped, because another build has failed");
    key = key_of(t->recipe, platform);
    build = NAME_MAP_ENSURE(&builds->results, key, struct build);
    if (build->id[0] == '\0')
        r = run_builder(t, build, platform);
    return r ?: use_build(t, build);
}

static int get_image(const struct target *t)
{
    const enum builds_mode mode = t->mode;
    const bool no_build = t->ctl->options.no_build;
    _cleanup_(freep) char *stored_name =
        t->as != NULL ? xasprintf("%s-%s", t->as, t->name) : xstrdup(t->name);
    int r = t->ctl->api != NULL ? stored_image_read(t->ctl, stored_name, t->stored, t->err) : 0;

    if (mode == BUILDS_CHECK) {
        if (r < 0)
            stored_image_done(t->stored);
        r = no_build ? 0 : recipe_complete(t->recipe, t->err);
    }
    if (r < 0)
        return r;
    if (t->stored->file != NULL && (mode != BUILDS_ALL || no_build)) {
        use_stored(t);
        platform_keep(t->file, t->stored->file);
        return 0;
    }
    if (mode == BUILDS_CHECK) {
        use_placeholder(t->file, t->image);
        return 0;
    }
    return no_build ? err_set(t->err, -EINVAL, "the cluster has no image to keep: omit --no-build")
                    : build_image(t);
}

static int fill(struct ctl *ctl, struct order *order, enum builds_mode mode, const char *as, struct err *err)
{
    _cleanup_(stored_image_done) struct stored_image stored = {0};
    const struct target t = {.ctl = ctl,
                             .mode = mode,
                             .as = as,
                             .name = order->name,
                             .file = order->file,
                             .recipe = order->recipe,
                             .stored = &stored,
                             .image = &order->image,
                             .err = err};

    if (get_image(&t) < 0) {
        ctl->builds->has_failed = true;
        return err_prefix(err, -EINVAL, "the build of %s", order->recipe->name);
    }
    order->is_filled = true;
    return 0;
}

int builds_fill(struct ctl *ctl, const struct local_file *unit, enum builds_mode mode, const char *as,
                struct err *err)
{
    for (size_t i = 0; i < unit->orders.count; i++) {
        struct order *order = name_map_get(&ctl->builds->orders, unit->orders.items[i]);
        const int r = order->is_filled ? 0 : fill(ctl, order, mode, as, err);

        if (r < 0 && !streq(order->path, unit->path)) /* It is another file of the pod. */
            return err_prefix(err, r, "%s", local_file_name(order->path));
        if (r < 0)
            return r;
    }
    return 0;
}

/* ---- orders ---- */

/* Returns 1 if the unit takes its image from a registry instead. */
static int read_build_file(struct ctl *ctl, struct local_file *unit, const char *name, struct recipe *ret,
                           struct err *err)
{
    _cleanup_(requirements_freep) struct requirements *requirements = requirements_new(unit->file, NULL);
    _cleanup_(freep) char *path = local_file_template_path(unit->path, name);
    _cleanup_(local_file_freep) struct local_file *local = NULL;
    _cleanup_(strlist_done) struct strlist tags = {0};
    int r = dropin_files_read_quadlet(path, name, &local, err);

    if (r == -ENOENT)
        return err_set(err, -EINVAL, "it needs %s, which is not in its directory: copy or link it there",
                       name);
    strlist_add(&unit->companion_paths, path);
    if (r < 0)
        return err_prefix(err, -EINVAL, "%s", name);
    for (size_t i = 0; i < local->directories.count; i++)
        strlist_add(&unit->companion_paths, local->directories.items[i]);
    if (requirements->released_by.count == 0)
        return build_file_read(local->file, path, ret, err) < 0 ? err_prefix(err, -EINVAL, "%s", name) : 0;
    quadlet_list(local->file, "Build", "ImageTag", &tags);
    if (tags.count == 0 || strchr(tags.items[0], '/') == NULL || str_has_prefix(tags.items[0], "localhost/"))
        return err_set(err, -EINVAL,
                       "a unit with ReleasedBy= is not built: name an image in a registry in ImageTag= of %s",
                       name);
    print_once(ctl, false, xasprintf("%s is not built, because %s has ReleasedBy=", name, unit->path));
    set_image(unit->file, tags.items[0]);
    return 1;
}

/* Appends the lines that 'to' does not have yet. */
static void add_further_lines(struct unit_file *to, const struct unit_file *from)
{
    for (size_t i = to->count; i < from->count; i++)
        unit_file_add(to, from->options[i].section, from->options[i].name, from->options[i].value);
}

/* Takes over the content of 'own'. 'shared' may be NULL. */
static struct order *find_order(struct builds *builds, const struct local_file *unit, const char *name,
                                struct recipe *shared, struct recipe *own)
{
    _cleanup_(freep) char *text = unit_file_serialize(unit->file, NULL),
                          *key = xasprintf("%s\n%s\n%s", name, unit->path, text);
    struct order *order = NAME_MAP_ENSURE(&builds->orders, key, struct order);

    if (order->file != NULL)
        return order;
    *order = (struct order){.name = xstrdup(name),
                            .path = xstrdup(unit->path),
                            .recipe = shared ?: &order->own,
                            .own = *own,
                            .file = unit_file_new()};
    *own = (struct recipe){0};
    add_further_lines(order->file, unit->file);
    return order;
}

int builds_order(struct ctl *ctl, struct local_file *unit, const char *name, struct strlist *ret_orders,
                 struct err *err)
{
    struct builds *builds = builds_of(ctl);
    _cleanup_(freep) char *value = quadlet_last(unit->file, "Container", "Image");
    _cleanup_(recipe_done) struct recipe own = {0};
    struct recipe *shared = name_map_get(&builds->recipes, value);
    const struct order *order;

    if (shared == NULL) {
        const bool names_build_file = quadlet_kind_of(value) == QUADLET_BUILD && strpbrk(value, ":/") == NULL;
        const int r = names_build_file ? read_build_file(ctl, unit, value, &own, err) : 1;

        if (r != 0)
            return r < 0 ? r : 0;
    }
    order = find_order(builds, unit, name, shared, &own);
    if (!order->is_filled) {
        use_placeholder(unit->file, &builds->placeholder);
        unit->image = &builds->placeholder;
        strlist_add(ret_orders, name_map_name(order));
        return 0;
    }
    set_image(unit->file, unit_file_last(order->file, "Container", "Image"));
    add_further_lines(unit->file, order->file);
    unit->image = &order->image;
    return 0;
}
