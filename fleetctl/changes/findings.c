/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/changes/findings.h"

#include <assert.h>
#include <stdlib.h>

#include "base/alloc.h"

void findings_add(struct findings *findings, const struct finding *finding)
{
    struct finding copy = *finding;

    assert(finding->what != NULL);
    assert(finding->severity == SEVERITY_ERROR || finding->overruled_by == CONSENT_NONE);
    copy.unit = xstrdup(finding->unit);
    copy.option = xstrdup(finding->option);
    copy.value = xstrdup(finding->value);
    copy.also = xstrdup(finding->also);
    copy.what = xstrdup(finding->what);
    copy.remedy = xstrdup(finding->remedy);
    GROW(findings->items, findings->capacity, findings->count + 1);
    findings->items[findings->count++] = copy;
}

void findings_done(struct findings *findings)
{
    for (size_t i = 0; i < findings->count; i++) {
        const struct finding *finding = &findings->items[i];

        free((char *)finding->unit);
        free((char *)finding->option);
        free((char *)finding->value);
        free((char *)finding->also);
        free((char *)finding->what);
        free((char *)finding->remedy);
    }
    free(findings->items);
    *findings = (struct findings){0};
}

bool finding_refuses(const struct finding *finding, unsigned consents)
{
    return finding->severity == SEVERITY_ERROR && (finding->overruled_by & consents) == 0;
}
