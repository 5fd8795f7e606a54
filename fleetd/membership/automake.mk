# Founding a cluster, joining, renewing, leaving, recovery.
noinst_LIBRARIES += fleetd/membership/libmembership.a
fleetd_membership_libmembership_a_SOURCES = \
	fleetd/membership/founding.c fleetd/membership/founding.h \
	fleetd/membership/join_client.c fleetd/membership/join_client.h \
	fleetd/membership/membership.c fleetd/membership/membership.h \
	fleetd/membership/moved_address.c fleetd/membership/moved_address.h \
	fleetd/membership/recovery.c fleetd/membership/recovery.h \
	fleetd/membership/removal.c fleetd/membership/removal.h \
	fleetd/membership/renewal.c fleetd/membership/renewal.h \
	fleetd/membership/state.h
