#include "ctls.h"
#include "ctls_name.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <string.h>

static SSL *attach(SSL_CTX *context, int socket) {
    ERR_clear_error();
    SSL *stream = SSL_new(context);
    if (stream && SSL_set_fd(stream, socket) == 1) return stream;
    SSL_free(stream);
    return NULL;
}

static void become_server(SSL *stream, int client_auth) {
    int mode = SSL_VERIFY_NONE;
    if (client_auth >= CTLS_CLIENT_AUTH_REQUESTED) mode |= SSL_VERIFY_PEER;
    if (client_auth >= CTLS_CLIENT_AUTH_REQUIRED) mode |= SSL_VERIFY_FAIL_IF_NO_PEER_CERT;
    SSL_set_verify(stream, mode, NULL);
    SSL_set_accept_state(stream);
}

static void become_client(SSL *stream) {
    SSL_set_verify(stream, SSL_VERIFY_PEER, NULL);
    SSL_set_connect_state(stream);
}

ctls_stream *ctls_make_server_stream(ctls_context *context, int socket, int client_auth) {
    SSL *stream = attach(context, socket);
    if (stream) become_server(stream, client_auth);
    return stream;
}

ctls_stream *ctls_make_client_stream(
    ctls_context *context, int socket, const char *host, int is_address, int verifies_host) {
    SSL *stream = attach(context, socket);
    if (!stream) return NULL;
    become_client(stream);
    int is_ready = 1;
    if (verifies_host) {
        SSL_set_hostflags(stream, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
        is_ready = is_address ? X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(stream), host)
                              : SSL_set1_host(stream, host);
    }
    if (!is_address) is_ready = is_ready && SSL_set_tlsext_host_name(stream, host);
    if (is_ready) return stream;
    SSL_free(stream);
    return NULL;
}

void ctls_free_stream(ctls_stream *stream) { SSL_free(stream); }

/// Classifies the result of a failed call. `errno` must still be the value from that call.
static struct ctls_result classify_failure(SSL *stream, int status, int64_t count) {
    int code = errno;
    struct ctls_result result = {.count = count, .state = CTLS_PROTOCOL_ERROR, .error = 0};
    switch (SSL_get_error(stream, status)) {
    case SSL_ERROR_WANT_READ: result.state = CTLS_WANTS_READ; break;
    case SSL_ERROR_WANT_WRITE: result.state = CTLS_WANTS_WRITE; break;
    case SSL_ERROR_ZERO_RETURN: result.state = CTLS_CLOSED; break;
    case SSL_ERROR_SYSCALL:
        result.state = code ? CTLS_SOCKET_ERROR : CTLS_CLOSED;
        result.error = code;
        break;
    default: break;
    }
    return result;
}

struct ctls_result ctls_handshake(ctls_stream *stream) {
    ERR_clear_error();
    errno = 0;
    int status = SSL_do_handshake(stream);
    if (status == 1) return (struct ctls_result){0, CTLS_OK, 0};
    return classify_failure(stream, status, 0);
}

/// The maximum number of turns of each side in a trial handshake. A turn sends up to 17 KiB.
enum { TRIAL_TURNS_MAX = 64 };

/// Continues the handshakes of two connected streams in turn, until both are complete or one fails.
static int complete_handshakes(SSL *streams[2], char **cause) {
    char text[256] = "the handshake does not end";
    int complete_count = 0;
    for (int turn = 0; turn < 2 * TRIAL_TURNS_MAX; turn++) {
        int state = ctls_handshake(streams[turn % 2]).state;
        complete_count = state == CTLS_OK ? complete_count + 1 : 0;
        if (complete_count == 2) return 1;
        if (state != CTLS_OK && state != CTLS_WANTS_READ && state != CTLS_WANTS_WRITE) {
            ctls_failure_cause(streams[turn % 2], text, sizeof text);
            break;
        }
    }
    *cause = strdup(text);
    return 0;
}

int ctls_try_handshake(ctls_context *client_context, ctls_context *server_context, int client_auth, char **cause) {
    *cause = NULL;
    SSL *client = SSL_new(client_context), *server = SSL_new(server_context);
    BIO *client_end = NULL, *server_end = NULL;
    int is_complete = 0;
    if (client && server && BIO_new_bio_pair(&client_end, 0, &server_end, 0)) {
        SSL_set_bio(client, client_end, client_end);
        SSL_set_bio(server, server_end, server_end);
        become_client(client);
        become_server(server, client_auth);
        // The client reads nothing after its handshake, so session tickets could block the server.
        SSL_set_num_tickets(server, 0);
        is_complete = complete_handshakes((SSL *[]){client, server}, cause);
    }
    SSL_free(client);
    SSL_free(server);
    ERR_clear_error();
    return is_complete;
}

struct ctls_result ctls_read(ctls_stream *stream, const struct iovec *parts, int count) {
    int64_t total = 0;
    // Clearing is slow, and a successful call leaves the error queue empty.
    ERR_clear_error();
    for (int i = 0; i < count; i++) {
        size_t filled = 0;
        while (filled < parts[i].iov_len) {
            size_t received = 0;
            errno = 0;
            int status = SSL_read_ex(
                stream, (char *)parts[i].iov_base + filled, parts[i].iov_len - filled, &received);
            if (status != 1) return classify_failure(stream, status, total);
            filled += received;
            total += (int64_t)received;
        }
    }
    return (struct ctls_result){total, CTLS_OK, 0};
}

/// Copies up to one TLS record of data from the buffers to `scratch`.
static size_t gather(const struct iovec *parts, int count, size_t skipped, char *scratch) {
    size_t size = 0;
    for (int i = 0; i < count && size < CTLS_RECORD_MAX; i++, skipped = 0) {
        size_t left = parts[i].iov_len - skipped;
        if (left > CTLS_RECORD_MAX - size) left = CTLS_RECORD_MAX - size;
        memcpy(scratch + size, (const char *)parts[i].iov_base + skipped, left);
        size += left;
    }
    return size;
}

struct ctls_result ctls_write(
    ctls_stream *stream, const struct iovec *parts, int count, size_t limit, void *scratch) {
    int64_t total = 0;
    size_t at = 0;
    int part = 0;
    ERR_clear_error();
    while (part < count && (size_t)total < limit) {
        // OpenSSL requires a retried write to begin with the same bytes and to be no shorter. This holds because the
        // caller only appends to the buffers.
        const char *record = (const char *)parts[part].iov_base + at;
        size_t size = parts[part].iov_len - at;
        if (size > CTLS_RECORD_MAX) {
            size = CTLS_RECORD_MAX;
        } else if (part + 1 < count) {
            size = gather(parts + part, count - part, at, scratch);
            record = scratch;
        }
        size_t written = 0;
        errno = 0;
        int status = SSL_write_ex(stream, record, size, &written);
        if (status != 1) return classify_failure(stream, status, total);
        total += (int64_t)written;
        at += written;
        while (part < count && at >= parts[part].iov_len) at -= parts[part++].iov_len;
    }
    return (struct ctls_result){total, CTLS_OK, 0};
}

void ctls_shutdown(ctls_stream *stream) {
    ERR_clear_error();
    if (SSL_is_init_finished(stream)) SSL_shutdown(stream);
    ERR_clear_error();
}

/// Returns whether the error means that the peer is not using TLS.
static int is_plaintext(int reason) {
    switch (reason) {
    case SSL_R_WRONG_VERSION_NUMBER:
    case SSL_R_HTTP_REQUEST:
    case SSL_R_HTTPS_PROXY_REQUEST:
    case SSL_R_PACKET_LENGTH_TOO_LONG:
    case SSL_R_ENCRYPTED_LENGTH_TOO_LONG:
    case SSL_R_BAD_RECORD_TYPE:
    case SSL_R_RECORD_LENGTH_MISMATCH:
    case SSL_R_RECORD_TOO_SMALL: return 1;
    default: return 0;
    }
}

int ctls_failure_cause(const ctls_stream *stream, char *text, size_t size) {
    unsigned long error = ERR_peek_error();
    int reason = ERR_GET_REASON(error);
    ctls_last_error(text, size);
    if (ERR_GET_LIB(error) != ERR_LIB_SSL) return CTLS_CAUSE_OTHER;
    if (reason == SSL_R_CERTIFICATE_VERIFY_FAILED) {
        long verify_result = SSL_get_verify_result(stream);
        OPENSSL_strlcpy(text, X509_verify_cert_error_string(verify_result), size);
        return CTLS_CAUSE_UNTRUSTED;
    }
    if (reason >= SSL_AD_REASON_OFFSET) return CTLS_CAUSE_ALERT;
    return is_plaintext(reason) ? CTLS_CAUSE_PLAINTEXT : CTLS_CAUSE_OTHER;
}

char *ctls_peer_subject(const ctls_stream *stream) {
    const X509 *peer = SSL_get0_peer_certificate(stream);
    if (!peer || SSL_get_verify_result(stream) != X509_V_OK) return NULL;
    return ctls_name_text(X509_get_subject_name(peer));
}
