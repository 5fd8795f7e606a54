# Where log lines go, and their message ids.
noinst_LIBRARIES += fleetd/journal/libjournal.a
fleetd_journal_libjournal_a_SOURCES = \
	fleetd/journal/fatal.c fleetd/journal/fatal.h \
	fleetd/journal/journal.c fleetd/journal/journal.h \
	fleetd/journal/message_ids.h
