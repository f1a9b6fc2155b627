#include "ccurl.h"

#define CURL_DISABLE_TYPECHECK
#define CURL_DISABLE_DEPRECATION
#include <curl/curl.h>
#include <dlfcn.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

// MARK: Loading

#define FUNCTIONS(X) \
    X(curl_global_init) X(curl_easy_init) X(curl_easy_cleanup) X(curl_easy_reset) X(curl_easy_setopt) \
    X(curl_easy_perform) X(curl_easy_getinfo) X(curl_easy_strerror) X(curl_slist_append) X(curl_slist_free_all)

#define DECLARE(name) static __typeof__(name) *dl_##name;
FUNCTIONS(DECLARE)

static char load_error[512];

static void load(void) {
    void *library = dlopen("libcurl.so.4", RTLD_NOW | RTLD_LOCAL);
#define RESOLVE(name) && (dl_##name = (__typeof__(name) *)dlsym(library, #name))
    if (!(library FUNCTIONS(RESOLVE))) {
        snprintf(load_error, sizeof load_error, "%s", dlerror());
    } else if (dl_curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
        snprintf(load_error, sizeof load_error, "curl_global_init failed");
    }
}

const char *ccurl_load(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load);
    return load_error[0] ? load_error : NULL;
}

// MARK: Sessions

/// The maximum total size of the response headers.
enum { HEAD_MAX = 256 << 10 };
/// The size of libcurl's receive buffer. With the default of 16 KiB, system calls dominate a large download.
enum { RECEIVE_BUFFER_SIZE = 256 << 10 };

struct buffer {
    char *bytes;
    size_t size, capacity, limit;
    int is_over_limit;
};

struct ccurl_session {
    CURL *handle;
    struct curl_slist *headers;
    struct buffer head;
    /// The number of bytes of the response body so far, and their limit.
    size_t body_size, body_max;
    int is_body_over_limit;
    ccurl_body_receiver receive_body;
    void *receiver_context;
    /// The first error in building the request.
    CURLcode setup_error;
    char error[CURL_ERROR_SIZE];
};

#define SET(session, option, value) record(session, dl_curl_easy_setopt((session)->handle, option, value))

static void record(ccurl_session *session, CURLcode code) {
    if (session->setup_error == CURLE_OK) session->setup_error = code;
}

ccurl_session *ccurl_make_session(void) {
    ccurl_session *session = calloc(1, sizeof *session);
    if (session && (session->handle = dl_curl_easy_init())) return session;
    free(session);
    return NULL;
}

void ccurl_end(ccurl_session *session) {
    dl_curl_easy_reset(session->handle);
    dl_curl_slist_free_all(session->headers);
    free(session->head.bytes);
    *session = (ccurl_session){.handle = session->handle};
}

void ccurl_free_session(ccurl_session *session) {
    ccurl_end(session);
    dl_curl_easy_cleanup(session->handle);
    free(session);
}

// MARK: Requests

/// Appends to a buffer. Returning less than `size` makes libcurl abort the transfer.
static size_t append(char *bytes, size_t unit, size_t size, void *context) {
    (void)unit;  // Always 1.
    struct buffer *buffer = context;
    if (size == 0) return 0;
    if (size > buffer->limit - buffer->size) {
        buffer->is_over_limit = 1;
        return 0;
    }
    if (size > buffer->capacity - buffer->size) {
        size_t capacity = 2 * (buffer->size + size);
        if (capacity > buffer->limit) capacity = buffer->limit;
        char *larger = realloc(buffer->bytes, capacity);
        if (!larger) return 0;
        buffer->bytes = larger;
        buffer->capacity = capacity;
    }
    memcpy(buffer->bytes + buffer->size, bytes, size);
    buffer->size += size;
    return size;
}

/// Passes a piece of the response body to the session's receiver.
static size_t receive_body(char *bytes, size_t unit, size_t size, void *context) {
    (void)unit;  // Always 1.
    ccurl_session *session = context;
    if (size > session->body_max - session->body_size) {
        session->is_body_over_limit = 1;
        return 0;
    }
    curl_off_t length = -1;
    int is_announced = dl_curl_easy_getinfo(session->handle, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &length) == CURLE_OK
        && length > 0 && (uint64_t)length <= session->body_max;
    session->receive_body(session->receiver_context, bytes, size, is_announced ? (size_t)length : 0);
    session->body_size += size;
    return size;
}

/// Appends a header line. A status line discards the headers of earlier redirects and interim responses.
static size_t append_header(char *bytes, size_t unit, size_t size, void *context) {
    struct buffer *head = context;
    if (size >= 5 && memcmp(bytes, "HTTP/", 5) == 0) head->size = 0;
    return append(bytes, unit, size, head);
}

void ccurl_begin(ccurl_session *session, const char *method, const char *url) {
    long both = CURLPROTO_HTTP | CURLPROTO_HTTPS;
    session->head.limit = HEAD_MAX;
    SET(session, CURLOPT_ERRORBUFFER, session->error);
    SET(session, CURLOPT_NOSIGNAL, 1L);
    SET(session, CURLOPT_URL, url);
    SET(session, CURLOPT_PROTOCOLS, both);
    SET(session, CURLOPT_REDIR_PROTOCOLS, strncasecmp(url, "https:", 6) == 0 ? (long)CURLPROTO_HTTPS : both);
    // Signed requests, such as those to S3, depend on the exact path.
    SET(session, CURLOPT_PATH_AS_IS, 1L);
    if (strcmp(method, "HEAD") == 0) {
        SET(session, CURLOPT_NOBODY, 1L);
    } else {
        SET(session, CURLOPT_CUSTOMREQUEST, method);
    }
    // After a failed host name lookup, libcurl 7.88 keeps its buffer and rejects this option until a transfer has
    // freed the buffer. The option affects only the speed, so its failure must not fail the request.
    (void)dl_curl_easy_setopt(session->handle, CURLOPT_BUFFERSIZE, (long)RECEIVE_BUFFER_SIZE);
    SET(session, CURLOPT_WRITEFUNCTION, receive_body);
    SET(session, CURLOPT_WRITEDATA, session);
    SET(session, CURLOPT_HEADERFUNCTION, append_header);
    SET(session, CURLOPT_HEADERDATA, &session->head);
}

void ccurl_add_header(ccurl_session *session, const char *line) {
    struct curl_slist *longer = dl_curl_slist_append(session->headers, line);
    if (longer) {
        session->headers = longer;
    } else {
        record(session, CURLE_OUT_OF_MEMORY);
    }
}

void ccurl_set_body(ccurl_session *session, const void *bytes, size_t size) {
    SET(session, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)size);
    SET(session, CURLOPT_POSTFIELDS, size ? bytes : "");
}

void ccurl_set_limits(
    ccurl_session *session, long connect_milliseconds, long total_milliseconds, size_t body_max, long redirects_max) {
    session->body_max = body_max;
    SET(session, CURLOPT_CONNECTTIMEOUT_MS, connect_milliseconds);
    SET(session, CURLOPT_TIMEOUT_MS, total_milliseconds);
    SET(session, CURLOPT_FOLLOWLOCATION, (long)(redirects_max > 0));
    SET(session, CURLOPT_MAXREDIRS, redirects_max);
}

void ccurl_set_certificates(ccurl_session *session, const char *trusted, const char *identity) {
    if (trusted) {
        struct curl_blob blob = {(void *)trusted, strlen(trusted), CURL_BLOB_COPY};
        SET(session, CURLOPT_CAINFO_BLOB, &blob);
        // libcurl would otherwise also trust the system's certificate authorities.
        SET(session, CURLOPT_CAINFO, NULL);
        SET(session, CURLOPT_CAPATH, NULL);
    }
    if (identity) {
        struct curl_blob blob = {(void *)identity, strlen(identity), CURL_BLOB_COPY};
        SET(session, CURLOPT_SSLCERT_BLOB, &blob);
        SET(session, CURLOPT_SSLKEY_BLOB, &blob);
    }
}

void ccurl_set_tls_options(ccurl_session *session, int with_1_2, int with_1_3, int checks_host_name) {
    long oldest = with_1_2 ? CURL_SSLVERSION_TLSv1_2 : CURL_SSLVERSION_TLSv1_3;
    long newest = with_1_3 ? CURL_SSLVERSION_MAX_TLSv1_3 : CURL_SSLVERSION_MAX_TLSv1_2;
    SET(session, CURLOPT_SSLVERSION, oldest | newest);
    SET(session, CURLOPT_SSL_VERIFYHOST, checks_host_name ? 2L : 0L);
}

void ccurl_set_proxy(ccurl_session *session, const char *url, const char *user, const char *password) {
    SET(session, CURLOPT_PROXY, url);
    if (!user[0]) return;
    SET(session, CURLOPT_PROXYUSERNAME, user);
    SET(session, CURLOPT_PROXYPASSWORD, password);
}

static int outcome(const ccurl_session *session, CURLcode code) {
    if (session->head.is_over_limit || session->is_body_over_limit) return CCURL_TOO_LARGE;
    switch (code) {
    case CURLE_OK: return CCURL_OK;
    case CURLE_UNSUPPORTED_PROTOCOL:
    case CURLE_URL_MALFORMAT: return CCURL_INVALID_REQUEST;
    case CURLE_PEER_FAILED_VERIFICATION:
    case CURLE_SSL_CERTPROBLEM:
    case CURLE_SSL_CACERT_BADFILE: return CCURL_INSECURE;
    case CURLE_OPERATION_TIMEDOUT: return CCURL_TIMED_OUT;
    default: return CCURL_FAILED;
    }
}

struct ccurl_response ccurl_perform(ccurl_session *session, ccurl_body_receiver receiver, void *context) {
    session->receive_body = receiver;
    session->receiver_context = context;
    SET(session, CURLOPT_HTTPHEADER, session->headers);
    CURLcode code = session->setup_error ? session->setup_error : dl_curl_easy_perform(session->handle);
    long status = 0;
    // The status is also known if the transfer failed within the body. It remains 0 if there was no response.
    CURLcode status_code = dl_curl_easy_getinfo(session->handle, CURLINFO_RESPONSE_CODE, &status);
    if (code == CURLE_OK) code = status_code;
    return (struct ccurl_response){
        .outcome = outcome(session, code),
        .status = status,
        .head = session->head.bytes,
        .head_size = session->head.size,
        .error = session->error[0] ? session->error : dl_curl_easy_strerror(code),
    };
}
