UNIT_TESTS += \
	tests/unit/raftstore/test-damage \
	tests/unit/raftstore/test-disk-watch \
	tests/unit/raftstore/test-guard \
	tests/unit/raftstore/test-guard-chaos \
	tests/unit/raftstore/test-guard-contact \
	tests/unit/raftstore/test-guard-disk \
	tests/unit/raftstore/test-guard-failover \
	tests/unit/raftstore/test-guard-members \
	tests/unit/raftstore/test-guard-messages \
	tests/unit/raftstore/test-log-view \
	tests/unit/raftstore/test-offline \
	tests/unit/raftstore/test-progress-file \
	tests/unit/raftstore/test-store \
	tests/unit/raftstore/test-store-kill \
	tests/unit/raftstore/test-transport \
	tests/unit/raftstore/test-voters
