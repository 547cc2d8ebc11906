#ifndef LOCKSTEP_SIGNATURE_H
#define LOCKSTEP_SIGNATURE_H

#include <stddef.h>
#include <stdint.h>

// SHA-256, Ed25519 and base64 from the system's libcrypto (OpenSSL 1.1.1 or 3), which is opened at run time.

// 0: the functions below may be called. -ENOENT: libcrypto is not installed; -ENOSYS: it lacks a required function.
int lockstep_signature_load(void);

// Replaces a hash by the SHA-256 of its first `kept` bytes, a header and a body.
void lockstep_sha256(uint8_t hash[32], size_t kept, const void *header, size_t header_size, const void *body, size_t body_size);

int lockstep_ed25519_public_key(const uint8_t seed[32], uint8_t key[32]);

int lockstep_ed25519_sign(const uint8_t seed[32], const void *text, size_t size, uint8_t signature[64]);

// -EBADMSG: the signature is not valid.
int lockstep_ed25519_verify(const uint8_t key[32], const void *text, size_t size, const uint8_t signature[64]);

// Writes 4 characters for every 3 bytes, and a 0. Returns the number of characters.
int lockstep_base64_encode(const uint8_t *bytes, int size, uint8_t *text);

// Writes 3 bytes for every 4 characters, also for padding. Returns the number of bytes.
int lockstep_base64_decode(const uint8_t *text, int size, uint8_t *bytes);

#endif
