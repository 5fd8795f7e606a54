UNIT_TESTS += \
	tests/unit/http/test-http \
	tests/unit/http/test-json \
	tests/unit/http/test-listeners \
	tests/unit/http/test-own-names \
	tests/unit/http/test-peer \
	tests/unit/http/test-tls-proxy \
	tests/unit/http/test-url
