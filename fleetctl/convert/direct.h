/* SPDX-License-Identifier: Apache-2.0 */
/* The steps that only a direct conversion has. The stored unit of a service takes the place of its container
 * in Docker: it has what the file does not say. */
#pragma once

#include "fleetctl/convert/draft.h"

/* Refuse variables that are not set, and a misplaced x-fleet. They come before the keys are read. */
void direct_prepare_project(struct project *p);
void direct_prepare_service(struct project *p, struct node *service);

/* Sets the service's 'stored', and lists its variables. */
void direct_find_stored(struct draft *d);

/* Refuses data that a preview would share with its original, and a placeholder in a result. */
void direct_check_results(struct project *p);
