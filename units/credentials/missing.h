/* SPDX-License-Identifier: Apache-2.0 */
/* Why a unit does not get a credential that the cluster knows, in the same words on the leader and on the
 * machines. Pure. */
#pragma once

/* The numbers are those of CredentialState in protocol/fleet.proto. */
enum credential_state {
    CREDENTIAL_SET = 0,
    CREDENTIAL_REMOVED = 1,
    CREDENTIAL_NOT_RESTORED = 2,
    CREDENTIAL_NOT_ALLOWED = 3,
    CREDENTIAL_WITHHELD = 4,
    CREDENTIAL_LAPSED = 500,
};

/* "credential db was removed (to add it: ...)". The caller owns the text. */
char *credential_missing_text(const char *name, enum credential_state state);
/* The same for CREDENTIAL_LAPSED, with the machine's name. */
char *credential_lapsed_text(const char *name, const char *machine);
/* The remedy for that, as a line for the shell. */
char *credential_readmit_command(const char *name, const char *machine);
