#ifndef MARTLET_CCURL_H
#define MARTLET_CCURL_H

#include <stddef.h>
#include <stdint.h>

/* A wrapper around libcurl's easy interface, which Swift cannot call because it is variadic. The library is loaded with
 * dlopen on first use. */

/// A libcurl handle with its open connections. Only one thread may use it at a time.
typedef struct ccurl_session ccurl_session;

/// Loads libcurl, once. Returns null on success, and otherwise the cause. Call it before any other function.
const char *ccurl_load(void);

/// Returns null if allocation fails.
ccurl_session *ccurl_make_session(void);
void ccurl_free_session(ccurl_session *session);

enum ccurl_outcome {
    CCURL_OK = 0,
    CCURL_INVALID_REQUEST = 1,
    CCURL_INSECURE = 2,
    CCURL_TOO_LARGE = 3,
    CCURL_TIMED_OUT = 4,
    CCURL_FAILED = 5,
};

/* A request is built by `ccurl_begin`, then the `ccurl_set_…` and `ccurl_add_…` functions, and sent by
 * `ccurl_perform`, which also reports their errors. All arguments but the body are copied. */

void ccurl_begin(ccurl_session *session, const char *method, const char *url);
/// Adds a header in libcurl's syntax: `Name: value`, `Name;` for an empty value, or `Name:` to omit a default header.
void ccurl_add_header(ccurl_session *session, const char *line);
/// Sets the body of the request, which must stay valid until `ccurl_perform` returns.
void ccurl_set_body(ccurl_session *session, const void *bytes, size_t size);
void ccurl_set_limits(
    ccurl_session *session, long connect_milliseconds, long total_milliseconds, size_t body_max, long redirects_max);
/// Sets the trusted certificates, and the private key with its certificate chain, as PEM text. Null selects the
/// system's certificate authorities, and no client certificate.
void ccurl_set_certificates(ccurl_session *session, const char *trusted, const char *identity);
void ccurl_set_tls_options(ccurl_session *session, int with_1_2, int with_1_3, int checks_host_name);
/// Replaces the proxy of the environment variables. An empty URL selects no proxy, and an empty user no authentication.
/// The user and the password are percent-encoded.
void ccurl_set_proxy(ccurl_session *session, const char *url, const char *user, const char *password);

/// The result of a request. The pointers are valid until the next call on the session.
struct ccurl_response {
    int outcome;
    long status;
    /// The status line and header lines of the final response.
    const void *head;
    size_t head_size;
    /// The cause if the outcome is not CCURL_OK. Never null.
    const char *error;
};

/// Receives the next piece of a response body. `expected_size` is the length that the server has announced for the
/// whole body, or 0 if that length is unknown or exceeds the limit.
typedef void (*ccurl_body_receiver)(void *context, const void *bytes, size_t size, size_t expected_size);

/// Sends the request and blocks until it completes. `receiver` runs on the calling thread.
struct ccurl_response ccurl_perform(ccurl_session *session, ccurl_body_receiver receiver, void *context);
/// Frees the request and response, and keeps the connections open.
void ccurl_end(ccurl_session *session);

#endif
