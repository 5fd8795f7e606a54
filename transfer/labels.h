/* SPDX-License-Identifier: Apache-2.0 */
/* Gives a copy the SELinux labels of its final place. rsync leaves labels out, and a rename keeps those of
 * the work directory. Without SELinux, these functions do nothing. If they fail, they log a warning. */
#pragma once

/* The empty directory 'copy' gets the label of the directory 'model'. Its files will inherit that label. */
void labels_copy(int model, int copy);

/* The tree 'name' in 'parent' gets the labels that the policy has for its paths. */
void labels_restore(int parent, const char *name);
