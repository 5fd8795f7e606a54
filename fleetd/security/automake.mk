# Roles, audit, the authority.
noinst_LIBRARIES += fleetd/security/libsecurity.a
fleetd_security_libsecurity_a_SOURCES = \
	fleetd/security/access.c fleetd/security/access.h \
	fleetd/security/audit.c fleetd/security/audit.h \
	fleetd/security/authority.c fleetd/security/authority.h \
	fleetd/security/quota.c fleetd/security/quota.h \
	fleetd/security/user_name.c fleetd/security/user_name.h
