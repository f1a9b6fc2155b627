#include "ctls.h"
#include "ctls_name.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/pkcs12.h>
#include <openssl/provider.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <string.h>
#include <time.h>

void ctls_last_error(char *text, size_t size) {
    unsigned long error = ERR_peek_error();
    const char *reason = error ? ERR_reason_error_string(error) : NULL;
    if (reason) {
        OPENSSL_strlcpy(text, reason, size);
    } else {
        ERR_error_string_n(error, text, size);
    }
}

ctls_context *ctls_make_context(void) {
    ERR_clear_error();
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    if (!context) return NULL;
    // Renegotiation would let a client trigger expensive handshakes repeatedly. Kafka frames are length-prefixed, so
    // truncation is detected even without close_notify.
    SSL_CTX_set_options(
        context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION | SSL_OP_IGNORE_UNEXPECTED_EOF |
                     SSL_OP_CIPHER_SERVER_PREFERENCE);
    // Idle connections release their buffers. A retried write may pass its data at a different address.
    SSL_CTX_set_mode(
        context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_ENABLE_PARTIAL_WRITE |
                     SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    // Sessions are resumed with tickets, so the server needs no session cache.
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    static const unsigned char name[] = "martlet";
    SSL_CTX_set_session_id_context(context, name, sizeof name - 1);
    SSL_CTX_set_read_ahead(context, 1);
    // As in Java, any certificate in the trust store is a trust anchor, even if it is not a root.
    X509_STORE_set_flags(SSL_CTX_get_cert_store(context), X509_V_FLAG_PARTIAL_CHAIN);
    return context;
}

void ctls_free_context(ctls_context *context) { SSL_CTX_free(context); }

// MARK: Keys

/// Fails if there is no password. OpenSSL's default callback would prompt on the terminal.
static int password_callback(char *buffer, int size, int is_writing, void *password) {
    (void)is_writing;
    if (!password) return -1;
    size_t length = strlen(password);
    if (length > (size_t)size) return -1;
    memcpy(buffer, password, length);
    return (int)length;
}

/// Installs a private key and its certificate chain from `certificates`. Takes ownership of neither.
static int use_keys(SSL_CTX *context, EVP_PKEY *key, STACK_OF(X509) *certificates) {
    X509 *leaf = NULL;
    for (int i = 0; i < sk_X509_num(certificates) && !leaf; i++) {
        X509 *each = sk_X509_value(certificates, i);
        if (X509_check_private_key(each, key) == 1) leaf = each;
    }
    // Certificates that did not match the key have left errors in the queue.
    ERR_clear_error();
    if (!leaf) {
        ERR_raise(ERR_LIB_X509, X509_R_KEY_VALUES_MISMATCH);
        return 0;
    }
    if (SSL_CTX_use_certificate(context, leaf) != 1) return 0;
    if (SSL_CTX_use_PrivateKey(context, key) != 1) return 0;
    for (int i = 0; i < sk_X509_num(certificates); i++) {
        X509 *each = sk_X509_value(certificates, i);
        if (each != leaf && SSL_CTX_add1_chain_cert(context, each) != 1) return 0;
    }
    // Sorts the chain. An incomplete chain is left unchanged.
    SSL_CTX_build_cert_chain(
        context, SSL_BUILD_CHAIN_FLAG_CHECK | SSL_BUILD_CHAIN_FLAG_IGNORE_ERROR |
                     SSL_BUILD_CHAIN_FLAG_CLEAR_ERROR);
    ERR_clear_error();
    return 1;
}

/// Returns all certificates in a PEM text, or null if allocation fails or a certificate is malformed.
static STACK_OF(X509) *read_certificates(const void *text, size_t size) {
    STACK_OF(X509) *found = sk_X509_new_null();
    BIO *input = BIO_new_mem_buf(text, (int)size);
    X509 *each = NULL;
    while (found && input && (each = PEM_read_bio_X509(input, NULL, password_callback, NULL))) {
        if (!sk_X509_push(found, each)) {
            X509_free(each);
            break;
        }
    }
    BIO_free(input);
    unsigned long error = ERR_peek_last_error();
    if (ERR_GET_LIB(error) == ERR_LIB_PEM && ERR_GET_REASON(error) == PEM_R_NO_START_LINE) {
        // The end of the text.
        ERR_clear_error();
        return found;
    }
    sk_X509_pop_free(found, X509_free);
    return NULL;
}

int ctls_use_pem(ctls_context *context, const void *text, size_t size, const char *password) {
    ERR_clear_error();
    BIO *input = BIO_new_mem_buf(text, (int)size);
    EVP_PKEY *key =
        input ? PEM_read_bio_PrivateKey(input, NULL, password_callback, (void *)password) : NULL;
    BIO_free(input);
    if (!key) return 0;
    STACK_OF(X509) *certificates = read_certificates(text, size);
    int is_installed = certificates && use_keys(context, key, certificates);
    sk_X509_pop_free(certificates, X509_free);
    EVP_PKEY_free(key);
    return is_installed;
}

/// Opens a PKCS#12 file: all certificates and, unless `key` is null, its first key if it has one.
static int open_pkcs12(
    const void *bytes, size_t size, const char *password, EVP_PKEY **key,
    STACK_OF(X509) **certificates) {
    const unsigned char *at = bytes;
    PKCS12 *store = d2i_PKCS12(NULL, &at, (long)size);
    if (!store) return 0;
    X509 *leaf = NULL;
    int is_open = PKCS12_parse(store, password, key, &leaf, certificates);
    if (!is_open && ERR_GET_REASON(ERR_peek_error()) != PKCS12_R_MAC_VERIFY_FAILURE &&
        OSSL_PROVIDER_try_load(NULL, "legacy", 1)) {
        // Older tools encrypt these files with RC2, which is in OpenSSL's legacy provider.
        ERR_clear_error();
        is_open = PKCS12_parse(store, password, key, &leaf, certificates);
    }
    PKCS12_free(store);
    if (!is_open) return 0;
    if (!*certificates) *certificates = sk_X509_new_null();
    if (leaf && (!*certificates || !sk_X509_unshift(*certificates, leaf))) {
        X509_free(leaf);
        return 0;
    }
    return *certificates != NULL;
}

/// Returns the first private key of a PKCS#12 file that `password` decrypts, or null. Java stores each key in an
/// encrypted bag inside an unencrypted safe, and the bag's password may differ from the file's.
static EVP_PKEY *decrypt_pkcs12_key(const void *bytes, size_t size, const char *password) {
    const unsigned char *at = bytes;
    PKCS12 *store = d2i_PKCS12(NULL, &at, (long)size);
    STACK_OF(PKCS7) *safes = store ? PKCS12_unpack_authsafes(store) : NULL;
    EVP_PKEY *key = NULL;
    for (int i = 0; !key && i < sk_PKCS7_num(safes); i++) {
        PKCS7 *safe = sk_PKCS7_value(safes, i);
        STACK_OF(PKCS12_SAFEBAG) *bags = PKCS7_type_is_data(safe) ? PKCS12_unpack_p7data(safe) : NULL;
        for (int j = 0; !key && j < sk_PKCS12_SAFEBAG_num(bags); j++) {
            const PKCS12_SAFEBAG *bag = sk_PKCS12_SAFEBAG_value(bags, j);
            if (PKCS12_SAFEBAG_get_nid(bag) != NID_pkcs8ShroudedKeyBag) continue;
            PKCS8_PRIV_KEY_INFO *info = PKCS12_decrypt_skey(bag, password, -1);
            if (info) key = EVP_PKCS82PKEY(info);
            PKCS8_PRIV_KEY_INFO_free(info);
        }
        sk_PKCS12_SAFEBAG_pop_free(bags, PKCS12_SAFEBAG_free);
    }
    sk_PKCS7_pop_free(safes, PKCS7_free);
    PKCS12_free(store);
    return key;
}

int ctls_use_pkcs12(
    ctls_context *context, const void *bytes, size_t size, const char *password,
    const char *key_password) {
    ERR_clear_error();
    EVP_PKEY *key = NULL;
    STACK_OF(X509) *certificates = NULL;
    int is_installed = open_pkcs12(bytes, size, password, &key, &certificates);
    if (!is_installed && key_password && !key) {
        sk_X509_pop_free(certificates, X509_free);
        certificates = NULL;
        ERR_clear_error();
        is_installed = open_pkcs12(bytes, size, password, NULL, &certificates) &&
                       (key = decrypt_pkcs12_key(bytes, size, key_password));
    }
    if (is_installed && !key) {
        ERR_raise(ERR_LIB_SSL, SSL_R_NO_PRIVATE_KEY_ASSIGNED);
        is_installed = 0;
    }
    is_installed = is_installed && use_keys(context, key, certificates);
    sk_X509_pop_free(certificates, X509_free);
    EVP_PKEY_free(key);
    return is_installed;
}

// MARK: Trust

static int trust(SSL_CTX *context, STACK_OF(X509) *certificates) {
    int count = sk_X509_num(certificates);
    X509_STORE *store = SSL_CTX_get_cert_store(context);
    int is_added = count > 0;
    if (!is_added) ERR_raise(ERR_LIB_SSL, SSL_R_NO_CERTIFICATES_RETURNED);
    for (int i = 0; i < count && is_added; i++) {
        is_added = X509_STORE_add_cert(store, sk_X509_value(certificates, i)) == 1;
    }
    sk_X509_pop_free(certificates, X509_free);
    return is_added;
}

int ctls_trust_pem(ctls_context *context, const void *text, size_t size) {
    ERR_clear_error();
    STACK_OF(X509) *certificates = read_certificates(text, size);
    return certificates ? trust(context, certificates) : 0;
}

int ctls_trust_pkcs12(
    ctls_context *context, const void *bytes, size_t size, const char *password) {
    ERR_clear_error();
    STACK_OF(X509) *certificates = NULL;
    int is_open = open_pkcs12(bytes, size, password, NULL, &certificates);
    if (is_open) return trust(context, certificates);
    sk_X509_pop_free(certificates, X509_free);
    return 0;
}

int ctls_trust_system(ctls_context *context) {
    ERR_clear_error();
    return SSL_CTX_set_default_verify_paths(context);
}

// MARK: Protocol versions and cipher suites

int ctls_set_protocol_versions(ctls_context *context, int with_1_2, int with_1_3) {
    return SSL_CTX_set_min_proto_version(context, with_1_2 ? TLS1_2_VERSION : TLS1_3_VERSION) &&
           SSL_CTX_set_max_proto_version(context, with_1_3 ? TLS1_3_VERSION : TLS1_2_VERSION);
}

int ctls_set_cipher_suites(ctls_context *context, const char *const *names, int count) {
    ERR_clear_error();
    char old[4096] = "", new[512] = "";
    for (int i = 0; i < count; i++) {
        const char *name = OPENSSL_cipher_name(names[i]);
        if (!name || name[0] == '(') return i;
        // TLS 1.3 suites have the same name in OpenSSL as in the standard, and are configured separately.
        char *list = strncmp(name, "TLS_", 4) == 0 ? new : old;
        size_t size = list == new ? sizeof new : sizeof old;
        if (list[0]) OPENSSL_strlcat(list, ":", size);
        if (OPENSSL_strlcat(list, name, size) >= size) return i;
    }
    int min_version = SSL_CTX_get_min_proto_version(context);
    int max_version = SSL_CTX_get_max_proto_version(context);
    // OpenSSL knows the names of suites that it is built without. A version with no usable suite is disabled.
    if (!old[0] || SSL_CTX_set_cipher_list(context, old) != 1) min_version = TLS1_3_VERSION;
    if (!new[0] || SSL_CTX_set_ciphersuites(context, new) != 1) max_version = TLS1_2_VERSION;
    ERR_clear_error();
    if (min_version > max_version) return count;
    SSL_CTX_set_min_proto_version(context, min_version);
    SSL_CTX_set_max_proto_version(context, max_version);
    return -1;
}

// MARK: The local certificate

int ctls_verify_own_certificate(ctls_context *context) {
    ERR_clear_error();
    X509 *leaf = SSL_CTX_get0_certificate(context);
    STACK_OF(X509) *chain = NULL;
    SSL_CTX_get0_chain_certs(context, &chain);
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    int is_trusted = leaf && check &&
                      X509_STORE_CTX_init(check, SSL_CTX_get_cert_store(context), leaf, chain) &&
                      X509_verify_cert(check) == 1;
    if (!is_trusted && check) {
        ERR_clear_error();
        ERR_raise_data(ERR_LIB_SSL, SSL_R_CERTIFICATE_VERIFY_FAILED, NULL);
    }
    X509_STORE_CTX_free(check);
    return is_trusted;
}

int ctls_has_key_usage(const ctls_context *context, int is_server) {
    X509 *leaf = SSL_CTX_get0_certificate(context);
    // TLS 1.3 and ECDHE sign with the key. Java requires that key usage, although OpenSSL's purposes do not.
    return leaf && X509_check_purpose(leaf, is_server ? X509_PURPOSE_SSL_SERVER : X509_PURPOSE_SSL_CLIENT, 0) == 1 &&
           (X509_get_key_usage(leaf) & KU_DIGITAL_SIGNATURE);
}

static int64_t seconds_of(const ASN1_TIME *time) {
    struct tm date;
    // An end of validity that cannot be parsed fails every handshake, so it counts as expired.
    if (!ASN1_TIME_to_tm(time, &date)) return 0;
    int64_t seconds = timegm(&date);
    return seconds < 0 ? 0 : seconds;
}

static void narrow_validity(ctls_validity *validity, const X509 *certificate) {
    int64_t start = seconds_of(X509_get0_notBefore(certificate)), end = seconds_of(X509_get0_notAfter(certificate));
    if (start > validity->start) validity->start = start;
    if (end < validity->end) {
        validity->end = end;
        validity->lifetime = end - start;
    }
}

ctls_validity ctls_chain_validity(ctls_context *context) {
    X509 *leaf = SSL_CTX_get0_certificate(context);
    if (!leaf) return (ctls_validity){.start = -1, .end = -1};
    ctls_validity validity = {.start = 0, .end = INT64_MAX};
    narrow_validity(&validity, leaf);
    STACK_OF(X509) *presented = NULL;
    SSL_CTX_get0_chain_certs(context, &presented);
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    if (check && X509_STORE_CTX_init(check, SSL_CTX_get_cert_store(context), leaf, presented)) {
        // The verification builds as much of the chain as it can, even if the chain is expired or not trusted.
        X509_verify_cert(check);
        STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(check);
        for (int i = 0; i < sk_X509_num(chain); i++) narrow_validity(&validity, sk_X509_value(chain, i));
    }
    X509_STORE_CTX_free(check);
    ERR_clear_error();
    return validity;
}

int ctls_has_same_subject(const ctls_context *one, const ctls_context *other) {
    const X509 *a = SSL_CTX_get0_certificate(one), *b = SSL_CTX_get0_certificate(other);
    return a && b && X509_NAME_cmp(X509_get_subject_name(a), X509_get_subject_name(b)) == 0;
}

static GENERAL_NAMES *alternative_names(const ctls_context *context) {
    const X509 *leaf = SSL_CTX_get0_certificate(context);
    return leaf ? X509_get_ext_d2i(leaf, NID_subject_alt_name, NULL, NULL) : NULL;
}

int ctls_retains_alt_names(const ctls_context *next, const ctls_context *previous) {
    GENERAL_NAMES *next_names = alternative_names(next), *previous_names = alternative_names(previous);
    int has_all = 1;
    for (int i = 0; i < sk_GENERAL_NAME_num(previous_names) && has_all; i++) {
        has_all = 0;
        for (int j = 0; j < sk_GENERAL_NAME_num(next_names) && !has_all; j++) {
            has_all =
                GENERAL_NAME_cmp(sk_GENERAL_NAME_value(next_names, j), sk_GENERAL_NAME_value(previous_names, i)) == 0;
        }
    }
    GENERAL_NAMES_free(next_names);
    GENERAL_NAMES_free(previous_names);
    return has_all;
}

char *ctls_local_subject(const ctls_context *context) {
    const X509 *leaf = SSL_CTX_get0_certificate(context);
    return leaf ? ctls_name_text(X509_get_subject_name(leaf)) : NULL;
}
