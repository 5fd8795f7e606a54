# Keys, certificates and join tokens, on GnuTLS; base64 by nettle.
noinst_LIBRARIES += pki/libpki.a
pki_libpki_a_SOURCES = \
	pki/certificate.c \
	pki/foreign.c pki/foreign.h \
	pki/gnutls.c \
	pki/key.c \
	pki/known.c pki/known.h \
	pki/name.c \
	pki/pem.c \
	pki/pki.h \
	pki/private.h \
	pki/proof.c \
	pki/read.c \
	pki/request.c \
	pki/roots.c pki/roots.h \
	pki/token.c \
	pki/verify.c
