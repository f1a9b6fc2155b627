#ifndef MARTLET_CMICROHTTP_H
#define MARTLET_CMICROHTTP_H

#include <stddef.h>
#include <stdint.h>

/* A wrapper around GNU libmicrohttpd, whose option interface is variadic. The library is loaded with dlopen on first
 * use. It starts no thread: the caller watches `chttpd_descriptor` and calls `chttpd_run`. All calls for one server
 * must come from one thread at a time. */

typedef struct chttpd_server chttpd_server;
typedef struct chttpd_connection chttpd_connection;
typedef struct chttpd_response chttpd_response;

/// The results of the `read` callback other than a byte count.
enum { CHTTPD_END_OF_STREAM = -1, CHTTPD_STREAM_FAILED = -2 };

/// The callbacks of a server. `owner` is the value that `opened` returned for the connection.
struct chttpd_callbacks {
    void *(*opened)(void *context, chttpd_connection *connection);
    /// A request line arrived. `target` is not decoded and includes the query.
    void (*began)(void *owner, const char *target);
    /// Called after the headers, for each part of the body, and then with `size` 0 until a response is queued. Returns
    /// zero to close the connection.
    int (*received)(void *owner, const char *method, const void *bytes, size_t size);
    /// Fills `buffer` with the next bytes of a streamed body.
    long (*read)(void *owner, void *buffer, size_t capacity);
    /// The response was sent, or the request was aborted.
    void (*completed)(void *owner);
    void (*closed)(void *owner);
};

struct chttpd_options {
    /// A host name or numeric address. The empty string means all interfaces. With null, the server binds no port.
    const char *host;
    uint16_t port;
    unsigned connections_max, idle_seconds;
    /// The size of each connection's buffer, which holds the request line and the headers.
    size_t buffer_bytes;
    /// The private key and certificate chain in PEM format, or null for plain HTTP.
    const char *identity;
    /// The authorities for client certificates in PEM format, or null to request no client certificate.
    const char *trusted;
    /// A GnuTLS priority string.
    const char *priorities;
};

/// Binds the port. Returns null on failure, and writes the cause to `error`. All arguments are copied.
chttpd_server *chttpd_start(
    struct chttpd_options options, struct chttpd_callbacks callbacks, void *context, char *error, size_t error_size);
/// Closes all connections and frees the server. No connection may be suspended.
void chttpd_stop(chttpd_server *server);

/// A key, its certificate chain and the trusted certificates, which replace the credentials of `chttpd_options`.
typedef struct chttpd_credentials chttpd_credentials;
/// Parses PEM texts. `trusted` may be null. Returns null on failure. A server with TLS must have been started before.
chttpd_credentials *chttpd_make_credentials(const char *identity, const char *trusted);
void chttpd_free_credentials(chttpd_credentials *credentials);
/// Makes a connection use `credentials`, which must not be freed before the callback `closed`. Call this function only
/// in the callback `opened`. Returns 0 on failure.
int chttpd_use_credentials(chttpd_connection *connection, chttpd_credentials *credentials);
/// Returns a new descriptor for the same socket, or -1. It may be called on any thread.
int chttpd_duplicate(int descriptor);
/// Takes ownership of an accepted socket. Closes it and returns zero if `server` is null or has too many connections.
int chttpd_adopt(chttpd_server *server, int descriptor);
uint16_t chttpd_port(chttpd_server *server);
/// Returns a descriptor that is readable when `chttpd_run` has work.
int chttpd_descriptor(chttpd_server *server);
/// Performs all ready I/O without blocking. Returns the milliseconds until the next call is due, or -1 if none is.
int64_t chttpd_run(chttpd_server *server);

/// Calls `visit` for each header of the current request, in order.
void chttpd_headers(
    chttpd_connection *connection, void (*visit)(void *context, const char *name, const char *value), void *context);
/// Writes the peer's numeric address to `text`.
void chttpd_peer(chttpd_connection *connection, char *text, size_t size);
/// Returns nonzero if the client presented a certificate that a trusted authority issued.
int chttpd_is_peer_verified(chttpd_connection *connection);
/// Stops I/O on a connection. Call it only from the `received` or `read` callback.
void chttpd_suspend(chttpd_connection *connection);
void chttpd_resume(chttpd_connection *connection);
/// Returns nonzero if the client has closed its side of the socket, and the library has read all bytes before that.
int chttpd_is_at_end_of_input(chttpd_connection *connection);
/// Returns nonzero if the client has closed its side of the socket or has reset it, even if bytes are still unread.
int chttpd_has_peer_closed(chttpd_connection *connection);
/// Shuts the socket down, so that the library closes the connection.
void chttpd_disconnect(chttpd_connection *connection);

/// Creates a response whose body is `bytes`, which must stay valid until the `completed` or `closed` callback. Returns
/// null if allocation fails.
chttpd_response *chttpd_make_response(const void *bytes, size_t size);
/// Creates a response whose body comes from the `read` callback. Returns null if allocation fails.
chttpd_response *chttpd_make_streamed_response(chttpd_server *server, chttpd_connection *connection);
/// Returns zero if the header is invalid, for example because it contains a line break.
int chttpd_add_header(chttpd_response *response, const char *name, const char *value);
/// Queues the response from the `received` callback. Returns zero on failure.
int chttpd_queue(chttpd_connection *connection, unsigned status, chttpd_response *response);
void chttpd_release(chttpd_response *response);

#endif
