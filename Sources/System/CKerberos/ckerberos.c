#include "ckerberos.h"

#include <dlfcn.h>
#include <gssapi/gssapi.h>
#include <gssapi/gssapi_ext.h>
#include <krb5.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

// MARK: Loading

#define FUNCTIONS(X) \
    X(gss_import_name) X(gss_display_name) X(gss_release_name) X(gss_acquire_cred_from) X(gss_release_cred) \
    X(gss_init_sec_context) X(gss_accept_sec_context) X(gss_delete_sec_context) X(gss_wrap) X(gss_unwrap) \
    X(gss_release_buffer) X(gss_display_status) \
    X(krb5_init_context) X(krb5_free_context) X(krb5_get_error_message) X(krb5_free_error_message) \
    X(krb5_get_default_realm) X(krb5_free_default_realm) X(krb5_kt_default_name) X(krb5_cc_default) \
    X(krb5_cc_resolve) X(krb5_cc_new_unique) X(krb5_cc_get_principal) X(krb5_cc_retrieve_cred) X(krb5_cc_initialize) \
    X(krb5_cc_store_cred) X(krb5_cc_move) X(krb5_cc_close) X(krb5_cc_destroy) X(krb5_build_principal_ext) \
    X(krb5_free_principal) X(krb5_get_renewed_creds) X(krb5_free_cred_contents)

#define DECLARE(name) static __typeof__(name) *dl_##name;
FUNCTIONS(DECLARE)

static char load_error[512];

static void load(void) {
    // dlsym also searches the library's dependencies, which include libkrb5.
    void *library = dlopen("libgssapi_krb5.so.2", RTLD_NOW | RTLD_LOCAL);
#define RESOLVE(name) && (dl_##name = (__typeof__(name) *)dlsym(library, #name))
    if (!(library FUNCTIONS(RESOLVE))) snprintf(load_error, sizeof load_error, "%s", dlerror());
}

const char *ckerberos_load(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load);
    return load_error[0] ? load_error : NULL;
}

// The object identifiers of the Kerberos mechanism and of two name types (RFC 1964).
static gss_OID_desc mechanism = {9, "\x2a\x86\x48\x86\xf7\x12\x01\x02\x02"};
static gss_OID_desc principal_name = {10, "\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01"};
static gss_OID_desc host_based_name = {10, "\x2a\x86\x48\x86\xf7\x12\x01\x02\x01\x04"};

// MARK: Contexts and results

struct ckerberos_context {
    gss_cred_id_t credentials;
    gss_ctx_id_t security;
    gss_name_t peer;
    gss_buffer_desc output;
    char text[1024];
};

ckerberos_context *ckerberos_make_context(void) { return calloc(1, sizeof(ckerberos_context)); }

void ckerberos_free_context(ckerberos_context *context) {
    OM_uint32 minor;
    if (context->security) dl_gss_delete_sec_context(&minor, &context->security, GSS_C_NO_BUFFER);
    if (context->credentials) dl_gss_release_cred(&minor, &context->credentials);
    if (context->peer) dl_gss_release_name(&minor, &context->peer);
    dl_gss_release_buffer(&minor, &context->output);
    free(context);
}

/// Releases the previous output, and returns the buffer for the next.
static gss_buffer_t next_output(ckerberos_context *context) {
    OM_uint32 minor;
    dl_gss_release_buffer(&minor, &context->output);
    return &context->output;
}

static struct ckerberos_result text_result(ckerberos_context *context, int status, const char *text) {
    snprintf(context->text, sizeof context->text, "%s", text);
    return (struct ckerberos_result){status, context->text, strlen(context->text)};
}

static struct ckerberos_result result(ckerberos_context *context, OM_uint32 major, OM_uint32 minor) {
    if (!GSS_ERROR(major)) {
        int status = major & GSS_S_CONTINUE_NEEDED ? CKERBEROS_CONTINUE : CKERBEROS_COMPLETE;
        return (struct ckerberos_result){status, context->output.value, context->output.length};
    }
    // The minor status is the specific cause, if the mechanism supplied one.
    int is_specific = minor != 0 && GSS_ROUTINE_ERROR(major) != GSS_S_DEFECTIVE_TOKEN;
    OM_uint32 ignored, position = 0;
    gss_buffer_t message = next_output(context);
    dl_gss_display_status(
        &ignored, is_specific ? minor : major, is_specific ? GSS_C_MECH_CODE : GSS_C_GSS_CODE, &mechanism, &position,
        message);
    int status = (krb5_error_code)minor == KRB5_KDC_UNREACH ? CKERBEROS_UNREACHABLE : CKERBEROS_FAILED;
    return (struct ckerberos_result){status, message->value, message->length};
}

static OM_uint32 import_name(OM_uint32 *minor, const char *text, gss_OID type, gss_name_t *name) {
    gss_buffer_desc buffer = {strlen(text), (void *)text};
    return dl_gss_import_name(minor, &buffer, type, name);
}

// MARK: Credentials

static struct ckerberos_result acquire(
    ckerberos_context *context, const char *principal, gss_cred_usage_t usage, gss_key_value_set_desc store) {
    OM_uint32 minor = 0, ignored;
    gss_name_t name = GSS_C_NO_NAME;
    OM_uint32 major = principal ? import_name(&minor, principal, &principal_name, &name) : GSS_S_COMPLETE;
    if (!GSS_ERROR(major)) {
        gss_OID_set_desc mechanisms = {1, &mechanism};
        major = dl_gss_acquire_cred_from(
            &minor, name, GSS_C_INDEFINITE, &mechanisms, usage, store.count ? &store : GSS_C_NO_CRED_STORE,
            &context->credentials, NULL, NULL);
    }
    struct ckerberos_result outcome = result(context, major, minor);
    if (name) dl_gss_release_name(&ignored, &name);
    return outcome;
}

struct ckerberos_result ckerberos_acquire_acceptor(
    ckerberos_context *context, const char *principal, const char *keytab) {
    gss_key_value_element_desc element = {"keytab", keytab};
    return acquire(context, principal, GSS_C_ACCEPT, (gss_key_value_set_desc){keytab ? 1 : 0, &element});
}

struct ckerberos_result ckerberos_acquire_initiator(
    ckerberos_context *context, const char *principal, const char *keytab, const char *cache) {
    gss_key_value_element_desc elements[2];
    OM_uint32 count = 0;
    if (keytab) elements[count++] = (gss_key_value_element_desc){"client_keytab", keytab};
    if (cache) elements[count++] = (gss_key_value_element_desc){"ccache", cache};
    return acquire(context, principal, GSS_C_INITIATE, (gss_key_value_set_desc){count, elements});
}

// MARK: The handshake

struct ckerberos_result ckerberos_initiate(
    ckerberos_context *context, const char *service, const void *token, size_t size) {
    OM_uint32 minor = 0;
    OM_uint32 major = context->peer ? GSS_S_COMPLETE : import_name(&minor, service, &host_based_name, &context->peer);
    if (GSS_ERROR(major)) return result(context, major, minor);
    gss_buffer_desc input = {size, (void *)token};
    major = dl_gss_init_sec_context(
        &minor, context->credentials, &context->security, context->peer, &mechanism,
        GSS_C_MUTUAL_FLAG | GSS_C_SEQUENCE_FLAG | GSS_C_INTEG_FLAG, GSS_C_INDEFINITE, GSS_C_NO_CHANNEL_BINDINGS, &input,
        NULL, next_output(context), NULL, NULL);
    return result(context, major, minor);
}

struct ckerberos_result ckerberos_accept(ckerberos_context *context, const void *token, size_t size) {
    OM_uint32 minor = 0, flags = 0;
    gss_buffer_desc input = {size, (void *)token};
    if (context->peer) dl_gss_release_name(&minor, &context->peer);
    OM_uint32 major = dl_gss_accept_sec_context(
        &minor, &context->security, context->credentials, &input, GSS_C_NO_CHANNEL_BINDINGS, &context->peer, NULL,
        next_output(context), &flags, NULL, NULL);
    if (major == GSS_S_COMPLETE && flags & GSS_C_ANON_FLAG) {
        return text_result(context, CKERBEROS_FAILED, "The ticket is anonymous");
    }
    return result(context, major, minor);
}

struct ckerberos_result ckerberos_peer(ckerberos_context *context) {
    OM_uint32 minor = 0;
    OM_uint32 major = dl_gss_display_name(&minor, context->peer, next_output(context), NULL);
    return result(context, major, minor);
}

struct ckerberos_result ckerberos_wrap(ckerberos_context *context, const void *message, size_t size) {
    OM_uint32 minor = 0;
    gss_buffer_desc input = {size, (void *)message};
    OM_uint32 major = dl_gss_wrap(&minor, context->security, 0, GSS_C_QOP_DEFAULT, &input, NULL, next_output(context));
    return result(context, major, minor);
}

struct ckerberos_result ckerberos_unwrap(ckerberos_context *context, const void *token, size_t size) {
    OM_uint32 minor = 0;
    gss_buffer_desc input = {size, (void *)token};
    OM_uint32 major = dl_gss_unwrap(&minor, context->security, &input, next_output(context), NULL, NULL);
    return result(context, major, minor);
}

// MARK: Configuration and renewal

/// Frees `library`, which may be null, and returns `text` or the message of `code`.
static struct ckerberos_result finish(
    ckerberos_context *context, krb5_context library, krb5_error_code code, const char *text) {
    const char *message = code ? dl_krb5_get_error_message(library, code) : NULL;
    struct ckerberos_result outcome =
        text_result(context, code ? CKERBEROS_FAILED : CKERBEROS_COMPLETE, code ? message : text);
    if (message) dl_krb5_free_error_message(library, message);
    if (library) dl_krb5_free_context(library);
    return outcome;
}

struct ckerberos_result ckerberos_default_realm(ckerberos_context *context) {
    krb5_context library = NULL;
    char *realm = NULL, text[256] = "";
    krb5_error_code code = dl_krb5_init_context(&library);
    if (!code && dl_krb5_get_default_realm(library, &realm) == 0) {
        snprintf(text, sizeof text, "%s", realm);
        dl_krb5_free_default_realm(library, realm);
    }
    return finish(context, library, code, text);
}

struct ckerberos_result ckerberos_default_keytab(ckerberos_context *context) {
    krb5_context library = NULL;
    char name[1024] = "";
    krb5_error_code code = dl_krb5_init_context(&library);
    if (!code) code = dl_krb5_kt_default_name(library, name, sizeof name);
    return finish(context, library, code, name);
}

/// Replaces the contents of `cache` with a renewed ticket. Other processes that read the cache never see it empty.
static krb5_error_code replace_ticket(krb5_context library, krb5_ccache cache, krb5_principal client) {
    krb5_creds renewed = {0};
    krb5_ccache staging = NULL;
    krb5_error_code code = dl_krb5_get_renewed_creds(library, &renewed, client, cache, NULL);
    if (!code) code = dl_krb5_cc_new_unique(library, "MEMORY", NULL, &staging);
    if (!code) code = dl_krb5_cc_initialize(library, staging, client);
    if (!code) code = dl_krb5_cc_store_cred(library, staging, &renewed);
    // A successful move destroys its source.
    if (!code) code = dl_krb5_cc_move(library, staging, cache);
    if (code && staging) dl_krb5_cc_destroy(library, staging);
    dl_krb5_free_cred_contents(library, &renewed);
    return code;
}

struct ckerberos_result ckerberos_renew(
    ckerberos_context *context, const char *name, double window_factor, long *seconds_left) {
    krb5_context library = NULL;
    krb5_ccache cache = NULL;
    krb5_creds wanted = {0}, ticket = {0};
    krb5_error_code code = dl_krb5_init_context(&library);
    if (code) return finish(context, NULL, code, "");
    code = name ? dl_krb5_cc_resolve(library, name, &cache) : dl_krb5_cc_default(library, &cache);
    if (!code) code = dl_krb5_cc_get_principal(library, cache, &wanted.client);
    if (!code) {
        krb5_data realm = wanted.client->realm;
        code = dl_krb5_build_principal_ext(
            library, &wanted.server, realm.length, realm.data, KRB5_TGS_NAME_SIZE, KRB5_TGS_NAME, realm.length,
            realm.data, 0);
    }
    if (!code) code = dl_krb5_cc_retrieve_cred(library, cache, 0, &wanted, &ticket);
    if (!code) {
        // Kerberos times are unsigned, although their type is signed.
        long start = (uint32_t)(ticket.times.starttime ? ticket.times.starttime : ticket.times.authtime);
        long end = (uint32_t)ticket.times.endtime;
        *seconds_left = start + (long)((end - start) * window_factor) - time(NULL);
        if ((uint32_t)ticket.times.renew_till <= end) {
            *seconds_left = INT32_MAX;
        } else if (*seconds_left <= 0) {
            code = replace_ticket(library, cache, wanted.client);
        }
        dl_krb5_free_cred_contents(library, &ticket);
    }
    dl_krb5_free_principal(library, wanted.client);
    dl_krb5_free_principal(library, wanted.server);
    if (cache) dl_krb5_cc_close(library, cache);
    return finish(context, library, code, "");
}
