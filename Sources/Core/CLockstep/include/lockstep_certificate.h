#ifndef LOCKSTEP_CERTIFICATE_H
#define LOCKSTEP_CERTIFICATE_H

#include <stddef.h>
#include <stdint.h>

// X.509 certificates, made by the system's libcrypto (OpenSSL 1.1 or 3), which is opened at run time.

// 0: libcrypto can be used. -ENOENT: it is not installed; -ENOSYS: it lacks a required function.
int lockstep_crypto_load(void);

struct lockstep_certificate {
    // The subject: its organization and its name.
    const char *organization, *name;
    // In seconds since the beginning of 1970.
    int64_t valid_from, valid_until;
    // Pairs of an extension's number (NID) and its value, as in openssl's x509v3_config(5), up to a number 0.
    const struct lockstep_certificate_extension {
        int number;
        const char *value;
    } *extensions;
};

enum {
    LOCKSTEP_SUBJECT_KEY = 82,
    LOCKSTEP_KEY_USAGE = 83,
    LOCKSTEP_ALTERNATIVE_NAMES = 85,
    LOCKSTEP_BASIC_CONSTRAINTS = 87,
    LOCKSTEP_AUTHORITY_KEY = 90,
    LOCKSTEP_EXTENDED_KEY_USAGE = 126,
};

// Makes a P-256 key, in PEM (PKCS #8). Returns its length, without the 0 at its end.
int lockstep_key_make(char *key, size_t capacity);

// Makes a certificate for `key` in PEM, signed by `issuer` with its key; self-signed without an issuer. Returns its
// length, without the 0 at its end. -EINVAL: a key or the issuer is not PEM; -EKEYREJECTED: the issuer has another key.
int lockstep_certificate_make(const struct lockstep_certificate *certificate, const char *key, const char *issuer,
                              const char *issuer_key, char *result, size_t capacity);

#endif
