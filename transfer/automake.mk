# The programs that copy, install and delete units' data, outside of fleetd's sandbox.
# They are built beside fleetd, where the lab finds those of every version.
noinst_LIBRARIES += transfer/libtransfer.a
transfer_libtransfer_a_SOURCES = \
	transfer/import.c transfer/import.h \
	transfer/jail.c transfer/jail.h \
	transfer/labels.c transfer/labels.h \
	transfer/orders.h \
	transfer/point.c transfer/point.h \
	transfer/privileges.c transfer/privileges.h \
	transfer/programs.c transfer/programs.h \
	transfer/receiver.c \
	transfer/site.c transfer/site.h \
	transfer/transfer.c transfer/transfer.h \
	transfer/users.c transfer/users.h \
	transfer/inventories/condition.c transfer/inventories/condition.h \
	transfer/inventories/inventory.c transfer/inventories/inventory.h \
	transfer/inventories/watcher.c transfer/inventories/watcher.h \
	transfer/rounds/freeze.c transfer/rounds/freeze.h \
	transfer/rounds/hints.c transfer/rounds/hints.h \
	transfer/rounds/roster.c transfer/rounds/roster.h \
	transfer/rounds/roster_copy.c transfer/rounds/roster_copy.h \
	transfer/rounds/round.c transfer/rounds/round.h \
	transfer/rounds/shadow.c transfer/rounds/shadow.h \
	transfer/rounds/slots.c transfer/rounds/slots.h \
	transfer/trees/listing.c transfer/trees/listing.h \
	transfer/trees/local_copy.c transfer/trees/local_copy.h \
	transfer/trees/path_list.c transfer/trees/path_list.h \
	transfer/trees/scan.c transfer/trees/scan.h \
	transfer/trees/state_tree.c transfer/trees/state_tree.h
TRANSFER_LIBS = transfer/libtransfer.a fleetd/worker/libworker.a units/libunits.a base/libbase.a $(NETTLE_LIBS)

# Deletes state directories for "fleetctl clean".
libexec_PROGRAMS += fleetd/fleet-clean
fleetd_fleet_clean_SOURCES = transfer/clean.c
fleetd_fleet_clean_LDADD = $(TRANSFER_LIBS)

# Copies state directories and volumes for "fleetctl move", and for mirrors.
libexec_PROGRAMS += fleetd/fleet-move
fleetd_fleet_move_SOURCES = transfer/move.c
fleetd_fleet_move_LDADD = $(TRANSFER_LIBS)

# Lets a backup program read and restore state directories and volumes.
sbin_PROGRAMS += fleetd/fleet-data
fleetd_fleet_data_SOURCES = transfer/data.c
fleetd_fleet_data_LDADD = $(TRANSFER_LIBS)
