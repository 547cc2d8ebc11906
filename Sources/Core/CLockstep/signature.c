#include "lockstep_signature.h"

#include <errno.h>
#include <pthread.h>

#include "library.h"

// The libcrypto types and functions used here, declared as in its manual pages.
typedef struct evp_pkey EVP_PKEY;
typedef struct evp_md_ctx EVP_MD_CTX;
typedef struct {
    uint32_t words[28];
} SHA256_CTX;

enum { ED25519 = 1087, KEY_SIZE = 32, SIGNATURE_SIZE = 64 };

static struct {
    int (*hash_init)(SHA256_CTX *);
    int (*hash_update)(SHA256_CTX *, const void *, size_t);
    int (*hash_final)(uint8_t *, SHA256_CTX *);
    EVP_PKEY *(*private_key)(int, void *, const uint8_t *, size_t);
    EVP_PKEY *(*public_key)(int, void *, const uint8_t *, size_t);
    int (*get_public_key)(const EVP_PKEY *, uint8_t *, size_t *);
    void (*key_free)(EVP_PKEY *);
    EVP_MD_CTX *(*context)(void);
    void (*context_free)(EVP_MD_CTX *);
    int (*sign_init)(EVP_MD_CTX *, void *, const void *, void *, EVP_PKEY *);
    int (*sign)(EVP_MD_CTX *, uint8_t *, size_t *, const uint8_t *, size_t);
    int (*verify_init)(EVP_MD_CTX *, void *, const void *, void *, EVP_PKEY *);
    int (*verify)(EVP_MD_CTX *, const uint8_t *, size_t, const uint8_t *, size_t);
    int (*encode)(uint8_t *, const uint8_t *, int);
    int (*decode)(uint8_t *, const uint8_t *, int);
} crypto;

static int result;

static void load(void) {
    const struct symbol symbols[] = {
        {"SHA256_Init", &crypto.hash_init},
        {"SHA256_Update", &crypto.hash_update},
        {"SHA256_Final", &crypto.hash_final},
        {"EVP_PKEY_new_raw_private_key", &crypto.private_key},
        {"EVP_PKEY_new_raw_public_key", &crypto.public_key},
        {"EVP_PKEY_get_raw_public_key", &crypto.get_public_key},
        {"EVP_PKEY_free", &crypto.key_free},
        {"EVP_MD_CTX_new", &crypto.context},
        {"EVP_MD_CTX_free", &crypto.context_free},
        {"EVP_DigestSignInit", &crypto.sign_init},
        {"EVP_DigestSign", &crypto.sign},
        {"EVP_DigestVerifyInit", &crypto.verify_init},
        {"EVP_DigestVerify", &crypto.verify},
        {"EVP_EncodeBlock", &crypto.encode},
        {"EVP_DecodeBlock", &crypto.decode},
    };
    const size_t count = sizeof symbols / sizeof *symbols;
    result = load_library("libcrypto.so.3", symbols, count);
    if (result) result = load_library("libcrypto.so.1.1", symbols, count);
}

int lockstep_signature_load(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load);
    return result;
}

// This runs for each entry of a log. Unlike EVP_Digest, these calls allocate nothing and cannot fail.
void lockstep_sha256(uint8_t hash[32], size_t kept, const void *header, size_t header_size, const void *body, size_t body_size) {
    SHA256_CTX context;
    crypto.hash_init(&context);
    crypto.hash_update(&context, hash, kept);
    crypto.hash_update(&context, header, header_size);
    crypto.hash_update(&context, body, body_size);
    crypto.hash_final(hash, &context);
}

int lockstep_ed25519_public_key(const uint8_t seed[32], uint8_t key[32]) {
    size_t size = KEY_SIZE;
    EVP_PKEY *pair = crypto.private_key(ED25519, NULL, seed, KEY_SIZE);
    const int is_done = pair && crypto.get_public_key(pair, key, &size) == 1;
    crypto.key_free(pair);
    return is_done ? 0 : -EIO;
}

int lockstep_ed25519_sign(const uint8_t seed[32], const void *text, size_t size, uint8_t signature[64]) {
    size_t length = SIGNATURE_SIZE;
    EVP_PKEY *pair = crypto.private_key(ED25519, NULL, seed, KEY_SIZE);
    EVP_MD_CTX *context = crypto.context();
    const int is_done = pair && context && crypto.sign_init(context, NULL, NULL, NULL, pair) == 1 &&
                        crypto.sign(context, signature, &length, text, size) == 1;
    crypto.context_free(context);
    crypto.key_free(pair);
    return is_done ? 0 : -EIO;
}

int lockstep_ed25519_verify(const uint8_t key[32], const void *text, size_t size, const uint8_t signature[64]) {
    EVP_PKEY *loaded = crypto.public_key(ED25519, NULL, key, KEY_SIZE);
    EVP_MD_CTX *context = crypto.context();
    const int is_valid = loaded && context && crypto.verify_init(context, NULL, NULL, NULL, loaded) == 1 &&
                         crypto.verify(context, signature, SIGNATURE_SIZE, text, size) == 1;
    crypto.context_free(context);
    crypto.key_free(loaded);
    return is_valid ? 0 : -EBADMSG;
}

int lockstep_base64_encode(const uint8_t *bytes, int size, uint8_t *text) { return crypto.encode(text, bytes, size); }

int lockstep_base64_decode(const uint8_t *text, int size, uint8_t *bytes) {
    const int count = crypto.decode(bytes, text, size);
    return count < 0 ? -EINVAL : count;
}
