#include "ctls.h"
#include "ctls_text.h"

#include <openssl/bn.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdlib.h>

enum { SECONDS_PER_DAY = 24 * 60 * 60, SERIAL_NUMBER_BITS = 127 };

struct extension {
    int id;
    const char *value;
};

/// Creates a certificate for `key`. The certificate is self-signed if `issuer` is null. `extensions` ends with an entry
/// whose value is null. Returns null on failure.
static X509 *make_certificate(
    const char *name, EVP_PKEY *key, X509 *issuer, EVP_PKEY *issuer_key, const struct extension *extensions, int days) {
    X509 *certificate = X509_new();
    BIGNUM *serial = BN_new();
    if (!issuer) issuer = certificate;
    // The validity starts a day early, so that a client whose clock is behind accepts the certificate.
    int is_made = certificate && serial && X509_set_version(certificate, X509_VERSION_3) &&
                  BN_rand(serial, SERIAL_NUMBER_BITS, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) &&
                  BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(certificate)) &&
                  X509_gmtime_adj(X509_getm_notBefore(certificate), -SECONDS_PER_DAY) &&
                  X509_time_adj_ex(X509_getm_notAfter(certificate), days, 0, NULL) &&
                  X509_NAME_add_entry_by_txt(
                      X509_get_subject_name(certificate), "CN", MBSTRING_UTF8, (const unsigned char *)name, -1, -1, 0) &&
                  X509_set_issuer_name(certificate, X509_get_subject_name(issuer)) && X509_set_pubkey(certificate, key);
    BN_free(serial);
    X509V3_CTX context;
    X509V3_set_ctx(&context, issuer, certificate, NULL, NULL, 0);
    for (; is_made && extensions->value; extensions++) {
        X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, &context, extensions->id, extensions->value);
        is_made = extension && X509_add_ext(certificate, extension, -1);
        X509_EXTENSION_free(extension);
    }
    if (is_made && X509_sign(certificate, issuer_key, EVP_sha256())) return certificate;
    X509_free(certificate);
    return NULL;
}

/// Returns the PEM text of `key`, which may be null, followed by the PEM text of `certificate`.
static char *pem_text(EVP_PKEY *key, X509 *certificate) {
    BIO *output = BIO_new(BIO_s_mem());
    return ctls_take_text(
        output, output && (!key || PEM_write_bio_PrivateKey(output, key, NULL, NULL, 0, NULL, NULL)) &&
                    PEM_write_bio_X509(output, certificate));
}

ctls_credentials ctls_generate_loopback_credentials(int days) {
    const struct extension authority_extensions[] = {
        {NID_basic_constraints, "critical,CA:TRUE,pathlen:0"},
        {NID_key_usage, "critical,keyCertSign"},
        {NID_subject_key_identifier, "hash"},
        {0, NULL},
    };
    const struct extension leaf_extensions[] = {
        {NID_basic_constraints, "critical,CA:FALSE"},
        {NID_key_usage, "critical,digitalSignature"},
        {NID_ext_key_usage, "serverAuth,clientAuth"},
        {NID_subject_alt_name, "DNS:localhost,IP:127.0.0.1,IP:::1"},
        {NID_subject_key_identifier, "hash"},
        {NID_authority_key_identifier, "keyid"},
        {0, NULL},
    };
    EVP_PKEY *authority_key = EVP_EC_gen("P-256"), *key = EVP_EC_gen("P-256");
    X509 *authority = NULL, *leaf = NULL;
    if (authority_key && key) {
        authority = make_certificate("Martlet local CA", authority_key, NULL, authority_key, authority_extensions, days);
    }
    if (authority) leaf = make_certificate("localhost", key, authority, authority_key, leaf_extensions, days);
    ctls_credentials credentials = {NULL, NULL};
    if (leaf) credentials = (ctls_credentials){pem_text(NULL, authority), pem_text(key, leaf)};
    X509_free(leaf);
    X509_free(authority);
    EVP_PKEY_free(key);
    EVP_PKEY_free(authority_key);
    return credentials;
}
