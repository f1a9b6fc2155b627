#include "ctls.h"
#include "ctls_text.h"

#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <limits.h>
#include <string.h>

// MARK: The algorithms of JKS and JCEKS

int ctls_sha1(const uint8_t *bytes, size_t size, uint8_t *digest) {
    return EVP_Digest(bytes, size, digest, NULL, EVP_sha1(), NULL);
}

int ctls_md5(const uint8_t *bytes, size_t size, uint8_t *digest) {
    return EVP_Digest(bytes, size, digest, NULL, EVP_md5(), NULL);
}

long ctls_decrypt_triple_des(const uint8_t *key_and_iv, const uint8_t *bytes, size_t size, uint8_t *output) {
    EVP_CIPHER_CTX *cipher = size < INT_MAX - 8 ? EVP_CIPHER_CTX_new() : NULL;
    int count = 0, last = 0;
    int is_decrypted = cipher && EVP_DecryptInit_ex(cipher, EVP_des_ede3_cbc(), NULL, key_and_iv, key_and_iv + 24) &&
                       EVP_DecryptUpdate(cipher, output, &count, bytes, (int)size) &&
                       EVP_DecryptFinal_ex(cipher, output + count, &last);
    EVP_CIPHER_CTX_free(cipher);
    return is_decrypted ? count + last : -1;
}

// MARK: Export

char *ctls_take_text(BIO *output, int is_written) {
    char *bytes = NULL;
    long size = is_written ? BIO_get_mem_data(output, &bytes) : 0;
    char *text = size > 0 ? strndup(bytes, (size_t)size) : NULL;
    BIO_free(output);
    return text;
}

char *ctls_export_trusted(ctls_context *context) {
    BIO *output = BIO_new(BIO_s_mem());
    STACK_OF(X509) *certificates = X509_STORE_get1_all_certs(SSL_CTX_get_cert_store(context));
    int is_written = output && certificates;
    for (int i = 0; is_written && i < sk_X509_num(certificates); i++) {
        is_written = PEM_write_bio_X509(output, sk_X509_value(certificates, i));
    }
    sk_X509_pop_free(certificates, X509_free);
    return ctls_take_text(output, is_written);
}

char *ctls_export_identity(ctls_context *context) {
    BIO *output = BIO_new(BIO_s_mem());
    X509 *leaf = SSL_CTX_get0_certificate(context);
    EVP_PKEY *key = SSL_CTX_get0_privatekey(context);
    STACK_OF(X509) *chain = NULL;
    SSL_CTX_get0_chain_certs(context, &chain);
    int is_written = output && leaf && key && PEM_write_bio_PrivateKey(output, key, NULL, NULL, 0, NULL, NULL) &&
                     PEM_write_bio_X509(output, leaf);
    for (int i = 0; is_written && i < sk_X509_num(chain); i++) {
        is_written = PEM_write_bio_X509(output, sk_X509_value(chain, i));
    }
    return ctls_take_text(output, is_written);
}
