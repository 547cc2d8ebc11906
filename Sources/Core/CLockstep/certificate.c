#include "lockstep_certificate.h"

#include <errno.h>
#include <pthread.h>
#include <string.h>
#include <time.h>

#include "library.h"

// The libcrypto types and functions used here, declared as in its manual pages.
typedef struct bio BIO;
typedef struct evp_pkey EVP_PKEY;
typedef struct evp_pkey_ctx EVP_PKEY_CTX;
typedef struct x509 X509;
typedef struct x509_extension X509_EXTENSION;

static struct {
    BIO *(*bio_new)(const void *);
    const void *(*bio_s_mem)(void);
    BIO *(*bio_new_mem_buf)(const void *, int);
    int (*bio_read)(BIO *, void *, int);
    int (*bio_free)(BIO *);
    EVP_PKEY_CTX *(*key_context)(int, void *);
    int (*keygen_init)(EVP_PKEY_CTX *);
    int (*control)(EVP_PKEY_CTX *, const char *, const char *);
    int (*keygen)(EVP_PKEY_CTX *, EVP_PKEY **);
    void (*key_context_free)(EVP_PKEY_CTX *);
    void (*key_free)(EVP_PKEY *);
    int (*write_key)(BIO *, EVP_PKEY *, const void *, char *, int, void *, void *);
    EVP_PKEY *(*read_key)(BIO *, EVP_PKEY **, void *, void *);
    X509 *(*new)(void);
    void (*free)(X509 *);
    int (*set_version)(X509 *, long);
    void *(*serial)(X509 *);
    int (*set_serial)(void *, uint64_t);
    void *(*not_before)(X509 *);
    void *(*not_after)(X509 *);
    void *(*set_time)(void *, time_t);
    void *(*subject)(X509 *);
    int (*add_name)(void *, const char *, int, const unsigned char *, int, int, int);
    int (*set_issuer)(X509 *, void *);
    int (*set_key)(X509 *, EVP_PKEY *);
    int (*check_key)(X509 *, EVP_PKEY *);
    void (*set_context)(void *, X509 *, X509 *, void *, void *, int);
    X509_EXTENSION *(*make_extension)(void *, void *, int, const char *);
    int (*add_extension)(X509 *, X509_EXTENSION *, int);
    void (*extension_free)(X509_EXTENSION *);
    int (*sign)(X509 *, EVP_PKEY *, const void *);
    const void *(*sha256)(void);
    int (*write)(BIO *, X509 *);
    X509 *(*read)(BIO *, X509 **, void *, void *);
    int (*random)(unsigned char *, int);
} crypto;

static int result;

static void load(void) {
    const struct symbol symbols[] = {
        {"BIO_new", &crypto.bio_new},
        {"BIO_s_mem", &crypto.bio_s_mem},
        {"BIO_new_mem_buf", &crypto.bio_new_mem_buf},
        {"BIO_read", &crypto.bio_read},
        {"BIO_free", &crypto.bio_free},
        {"EVP_PKEY_CTX_new_id", &crypto.key_context},
        {"EVP_PKEY_keygen_init", &crypto.keygen_init},
        {"EVP_PKEY_CTX_ctrl_str", &crypto.control},
        {"EVP_PKEY_keygen", &crypto.keygen},
        {"EVP_PKEY_CTX_free", &crypto.key_context_free},
        {"EVP_PKEY_free", &crypto.key_free},
        {"PEM_write_bio_PKCS8PrivateKey", &crypto.write_key},
        {"PEM_read_bio_PrivateKey", &crypto.read_key},
        {"X509_new", &crypto.new},
        {"X509_free", &crypto.free},
        {"X509_set_version", &crypto.set_version},
        {"X509_get_serialNumber", &crypto.serial},
        {"ASN1_INTEGER_set_uint64", &crypto.set_serial},
        {"X509_getm_notBefore", &crypto.not_before},
        {"X509_getm_notAfter", &crypto.not_after},
        {"ASN1_TIME_set", &crypto.set_time},
        {"X509_get_subject_name", &crypto.subject},
        {"X509_NAME_add_entry_by_txt", &crypto.add_name},
        {"X509_set_issuer_name", &crypto.set_issuer},
        {"X509_set_pubkey", &crypto.set_key},
        {"X509_check_private_key", &crypto.check_key},
        {"X509V3_set_ctx", &crypto.set_context},
        {"X509V3_EXT_conf_nid", &crypto.make_extension},
        {"X509_add_ext", &crypto.add_extension},
        {"X509_EXTENSION_free", &crypto.extension_free},
        {"X509_sign", &crypto.sign},
        {"EVP_sha256", &crypto.sha256},
        {"PEM_write_bio_X509", &crypto.write},
        {"PEM_read_bio_X509", &crypto.read},
        {"RAND_bytes", &crypto.random},
    };
    const size_t count = sizeof symbols / sizeof *symbols;
    result = load_library("libcrypto.so.3", symbols, count);
    if (result) result = load_library("libcrypto.so.1.1", symbols, count);
}

int lockstep_crypto_load(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load);
    return result;
}

// Copies the contents of a BIO into a string.
static int take(BIO *written, char *text, size_t capacity) {
    const int length = crypto.bio_read(written, text, (int)capacity - 1);
    if (length <= 0 || (size_t)length >= capacity - 1) return -EIO;
    text[length] = 0;
    return length;
}

int lockstep_key_make(char *key, size_t capacity) {
    const int elliptic_curve = 408;
    int length = -EIO;
    EVP_PKEY *made = NULL;
    EVP_PKEY_CTX *context = crypto.key_context(elliptic_curve, NULL);
    BIO *written = crypto.bio_new(crypto.bio_s_mem());
    if (context && written && crypto.keygen_init(context) > 0 &&
        crypto.control(context, "ec_paramgen_curve", "P-256") > 0 &&
        crypto.control(context, "ec_param_enc", "named_curve") > 0 && crypto.keygen(context, &made) > 0 &&
        crypto.write_key(written, made, NULL, NULL, 0, NULL, NULL) > 0) {
        length = take(written, key, capacity);
    }
    crypto.key_free(made);
    crypto.key_context_free(context);
    crypto.bio_free(written);
    return length;
}

// Refuses an encrypted key instead of prompting on the terminal.
static int no_passphrase(char *text, int capacity, int is_writing, void *context) {
    (void)text, (void)capacity, (void)is_writing, (void)context;
    return -1;
}

static EVP_PKEY *read_key(const char *text) {
    BIO *source = crypto.bio_new_mem_buf(text, -1);
    EVP_PKEY *key = source ? crypto.read_key(source, NULL, (void *)no_passphrase, NULL) : NULL;
    crypto.bio_free(source);
    return key;
}

static int add_name(X509 *certificate, const char *field, const char *value) {
    const int utf8 = 0x1000;
    return crypto.add_name(crypto.subject(certificate), field, utf8, (const unsigned char *)value, -1, -1, 0);
}

// Room for an X509V3_CTX, which has about ten words.
struct extension_context {
    void *words[32];
};

static int add_extensions(X509 *certificate, X509 *issuer, const struct lockstep_certificate_extension *extension) {
    struct extension_context context;
    memset(&context, 0, sizeof context);
    crypto.set_context(&context, issuer, certificate, NULL, NULL, 0);
    for (; extension->number; extension++) {
        X509_EXTENSION *made = crypto.make_extension(NULL, &context, extension->number, extension->value);
        const int is_added = made && crypto.add_extension(certificate, made, -1) > 0;
        crypto.extension_free(made);
        if (!is_added) return 0;
    }
    return 1;
}

// Fills in everything but the signature.
static int fill(X509 *made, const struct lockstep_certificate *wanted, EVP_PKEY *key, X509 *issuer) {
    uint64_t serial = 0;
    // The serial number must be positive, and not 0.
    if (crypto.random((unsigned char *)&serial, sizeof serial) <= 0) return 0;
    serial = serial >> 1 | 1;
    return crypto.set_version(made, 2) > 0 && crypto.set_serial(crypto.serial(made), serial) > 0 &&
           crypto.set_time(crypto.not_before(made), wanted->valid_from) &&
           crypto.set_time(crypto.not_after(made), wanted->valid_until) && add_name(made, "O", wanted->organization) > 0 &&
           add_name(made, "CN", wanted->name) > 0 && crypto.set_issuer(made, crypto.subject(issuer)) > 0 &&
           crypto.set_key(made, key) > 0 && add_extensions(made, issuer, wanted->extensions);
}

int lockstep_certificate_make(const struct lockstep_certificate *certificate, const char *key, const char *issuer,
                              const char *issuer_key, char *text, size_t capacity) {
    int length = -EIO;
    BIO *written = crypto.bio_new(crypto.bio_s_mem());
    BIO *source = issuer ? crypto.bio_new_mem_buf(issuer, -1) : NULL;
    X509 *signer = source ? crypto.read(source, NULL, NULL, NULL) : NULL;
    EVP_PKEY *own = read_key(key), *signing = read_key(issuer ? issuer_key : key);
    X509 *made = crypto.new();
    if (!own || !signing || (issuer && !signer)) {
        length = -EINVAL;
    } else if (signer && crypto.check_key(signer, signing) <= 0) {
        length = -EKEYREJECTED;
    } else if (made && written && fill(made, certificate, own, signer ? signer : made) &&
               crypto.sign(made, signing, crypto.sha256()) > 0 && crypto.write(written, made) > 0) {
        length = take(written, text, capacity);
    }
    crypto.free(made);
    crypto.free(signer);
    crypto.key_free(own);
    crypto.key_free(signing);
    crypto.bio_free(source);
    crypto.bio_free(written);
    return length;
}
