#!/usr/bin/env bash
# libcrypto computes a certificate's subject key identifier in the default library context, and not in the context of the certificate.
#
# The guess was that a certificate from `X509_new_ex(context)` uses that context for all of its work, as `X509_sign` does. Seen with
# OpenSSL 3.0.20 of Debian 12: if the default context allows only algorithms that it lacks, as the openssl.cnf of a FIPS host may arrange,
# the certificate can be signed, but its extension `subjectKeyIdentifier=hash` cannot be made. `OSSL_LIB_CTX_set0_default` avoids that.
#
# Output seen:
#     signature: 1, identifier: 0, identifier with the context as default: 1
#
# Ends with 0 as long as this is so. It needs Debian 12 and gcc.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
apt-get download --quiet=2 libssl{3,-dev}=3.0.20-1~deb12u2 2>/dev/null
for package in *.deb; do dpkg-deb --extract "$package" package; done
cat >identifier.c <<'END'
#include <openssl/x509v3.h>

static int makes_identifier(X509 *certificate) {
    X509V3_CTX extensions = {0};
    X509V3_set_ctx(&extensions, certificate, certificate, NULL, NULL, 0);
    return X509V3_EXT_conf_nid(NULL, &extensions, NID_subject_key_identifier, "hash") != NULL;
}

int main(void) {
    EVP_set_default_properties(NULL, "fips=yes");
    OSSL_LIB_CTX *own = OSSL_LIB_CTX_new();
    EVP_PKEY *key = EVP_PKEY_Q_keygen(own, NULL, "EC", "P-256");
    X509 *certificate = X509_new_ex(own, NULL);
    X509_set_pubkey(certificate, key);
    ASN1_TIME_set(X509_getm_notBefore(certificate), 0);
    ASN1_TIME_set(X509_getm_notAfter(certificate), 3600);
    printf("signature: %d, ", X509_sign(certificate, key, NULL) > 0);
    printf("identifier: %d, ", makes_identifier(certificate));
    OSSL_LIB_CTX_set0_default(own);
    printf("identifier with the context as default: %d\n", makes_identifier(certificate));
}
END
machine=$(gcc -dumpmachine)
gcc -I package/usr/include -I "package/usr/include/$machine" identifier.c "package/usr/lib/$machine/libcrypto.a" -o identifier
seen=$(./identifier)
echo "$seen"
[ "$seen" = "signature: 1, identifier: 0, identifier with the context as default: 1" ]
