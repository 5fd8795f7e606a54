# The file store: catalog/ decides, and the other files move the bytes.
noinst_LIBRARIES += fleetd/filestore/libfilestore.a
fleetd_filestore_libfilestore_a_SOURCES = \
	fleetd/filestore/coordinator.c fleetd/filestore/coordinator.h \
	fleetd/filestore/decompress.c fleetd/filestore/decompress.h \
	fleetd/filestore/delta.c fleetd/filestore/delta.h \
	fleetd/filestore/directory.c fleetd/filestore/directory.h \
	fleetd/filestore/disk.c fleetd/filestore/disk.h \
	fleetd/filestore/disk_queue.c fleetd/filestore/disk_queue.h \
	fleetd/filestore/download.c fleetd/filestore/download.h \
	fleetd/filestore/file_store.c fleetd/filestore/file_store.h \
	fleetd/filestore/keeper.c fleetd/filestore/keeper.h \
	fleetd/filestore/links.c fleetd/filestore/links.h \
	fleetd/filestore/local_store.c fleetd/filestore/local_store.h \
	fleetd/filestore/message.c fleetd/filestore/message.h \
	fleetd/filestore/piece_body.c fleetd/filestore/piece_body.h \
	fleetd/filestore/serve.c fleetd/filestore/serve.h \
	fleetd/filestore/uploads.c fleetd/filestore/uploads.h \
	fleetd/filestore/verify.c fleetd/filestore/verify.h \
	fleetd/filestore/catalog/catalog.c fleetd/filestore/catalog/catalog.h \
	fleetd/filestore/catalog/commands.c fleetd/filestore/catalog/commands.h \
	fleetd/filestore/catalog/file_id.c fleetd/filestore/catalog/file_id.h \
	fleetd/filestore/catalog/reach.c fleetd/filestore/catalog/reach.h \
	fleetd/filestore/catalog/replication.c \
	fleetd/filestore/catalog/retention.c \
	fleetd/filestore/catalog/state.c fleetd/filestore/catalog/state.h \
	fleetd/filestore/catalog/store_space.h \
	fleetd/filestore/catalog/uses.c fleetd/filestore/catalog/uses.h
