#if !__has_include(<openssl/evp.h>)
#error "Lockstep needs OpenSSL's libcrypto. Install it with `apt-get install libssl-dev`."
#endif
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#if OPENSSL_VERSION_MAJOR < 3
#error "Lockstep needs OpenSSL 3.0 or later."
#endif

// Swift imports neither macros with arguments nor variadic functions, so these functions wrap the few that Lockstep needs.

static inline EVP_PKEY *lockstep_generate_p256_key(OSSL_LIB_CTX *context) { return EVP_PKEY_Q_keygen(context, NULL, "EC", "P-256"); }

static inline int lockstep_general_name_count(const GENERAL_NAMES *names) { return sk_GENERAL_NAME_num(names); }

static inline GENERAL_NAME *lockstep_general_name_at(const GENERAL_NAMES *names, int index) { return sk_GENERAL_NAME_value(names, index); }

static inline int lockstep_general_name_append(GENERAL_NAMES *names, GENERAL_NAME *name) { return sk_GENERAL_NAME_push(names, name); }

static inline void lockstep_openssl_free(void *memory) { OPENSSL_free(memory); }
