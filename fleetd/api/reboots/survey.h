/* SPDX-License-Identifier: Apache-2.0 */
/* Asks all machines whether they have /run/reboot-required. Their heartbeats tell that some seconds late,
 * which is too late for a script that has just installed a kernel. */
#pragma once

#include "fleetd/api/request.h"

struct reboot_survey;

enum reboot_need {
    REBOOT_NEED_UNKNOWN, /* The machine does not answer. */
    REBOOT_NEED_NO,
    REBOOT_NEED_YES,
};

/* 'done' is called once, after this call has returned, if reboot_survey_is_open() holds then. */
struct reboot_survey *reboot_survey_new(struct api_request *request,
                                        void (*done)(struct api_request *request));
void reboot_survey_free(struct reboot_survey *survey);
bool reboot_survey_is_open(const struct reboot_survey *survey);
/* For a machine that is ready but has not answered, its latest heartbeat counts. */
enum reboot_need reboot_survey_result(const struct reboot_survey *survey, const char *machine_id);
