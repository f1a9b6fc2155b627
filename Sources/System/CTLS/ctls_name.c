// Formats certificate subjects as Java's `X500Principal.getName()` does, because ACL principals use that form.
#include "ctls_name.h"

#include <openssl/bio.h>
#include <openssl/x509.h>
#include <stdlib.h>
#include <string.h>

/// The keywords of RFC 2253. Like Java, this code prints other attribute types as OIDs with encoded values.
static const char *keyword(int type) {
    switch (type) {
    case NID_commonName: return "CN";
    case NID_localityName: return "L";
    case NID_stateOrProvinceName: return "ST";
    case NID_organizationName: return "O";
    case NID_organizationalUnitName: return "OU";
    case NID_countryName: return "C";
    case NID_streetAddress: return "STREET";
    case NID_domainComponent: return "DC";
    case NID_userId: return "UID";
    default: return NULL;
    }
}

static void write_escaped(BIO *out, const unsigned char *text, int size) {
    int first = 0, last = size;
    while (first < size && text[first] == ' ') first++;
    while (last > first && text[last - 1] == ' ') last--;
    for (int i = 0; i < size; i++) {
        if (text[i] == 0) {
            BIO_write(out, "\\00", 3);
            continue;
        }
        if (i < first || i >= last || strchr(",=+<>#;\"\\", text[i])) BIO_write(out, "\\", 1);
        BIO_write(out, &text[i], 1);
    }
}

static void write_encoded(BIO *out, ASN1_STRING *value) {
    ASN1_TYPE typed = {.type = ASN1_STRING_type(value), .value = {.asn1_string = value}};
    unsigned char *bytes = NULL;
    int size = i2d_ASN1_TYPE(&typed, &bytes);
    BIO_write(out, "#", 1);
    for (int i = 0; i < size; i++) BIO_printf(out, "%02x", bytes[i]);
    OPENSSL_free(bytes);
}

static void write_entry(BIO *out, const X509_NAME_ENTRY *entry) {
    const ASN1_OBJECT *type = X509_NAME_ENTRY_get_object(entry);
    ASN1_STRING *value = X509_NAME_ENTRY_get_data(entry);
    const char *word = keyword(OBJ_obj2nid(type));
    if (!word) {
        char number[128];
        OBJ_obj2txt(number, sizeof number, type, 1);
        BIO_printf(out, "%s=", number);
        write_encoded(out, value);
        return;
    }
    BIO_printf(out, "%s=", word);
    unsigned char *text = NULL;
    int size = ASN1_STRING_to_UTF8(&text, value);
    if (size < 0) {
        write_encoded(out, value);
        return;
    }
    write_escaped(out, text, size);
    OPENSSL_free(text);
}

char *ctls_name_text(const X509_NAME *name) {
    BIO *out = name ? BIO_new(BIO_s_mem()) : NULL;
    if (!out) return NULL;
    // The most specific RDN is printed first. It is the last one in the certificate.
    int end = X509_NAME_entry_count(name);
    while (end > 0) {
        int start = end - 1;
        int part = X509_NAME_ENTRY_set(X509_NAME_get_entry(name, start));
        while (start > 0 && X509_NAME_ENTRY_set(X509_NAME_get_entry(name, start - 1)) == part) start--;
        for (int i = start; i < end; i++) {
            if (i > start) BIO_write(out, "+", 1);
            write_entry(out, X509_NAME_get_entry(name, i));
        }
        end = start;
        if (end > 0) BIO_write(out, ",", 1);
    }
    char *bytes = NULL;
    long size = BIO_get_mem_data(out, &bytes);
    char *text = malloc((size_t)size + 1);
    if (text) {
        memcpy(text, bytes, (size_t)size);
        text[size] = 0;
    }
    BIO_free(out);
    return text;
}
