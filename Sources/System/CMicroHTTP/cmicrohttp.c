#define _GNU_SOURCE
#include "cmicrohttp.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <microhttpd.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

// MARK: Loading

#define FUNCTIONS(X) \
    X(MHD_start_daemon) X(MHD_stop_daemon) X(MHD_run) X(MHD_get_timeout) X(MHD_get_daemon_info) \
    X(MHD_get_connection_info) X(MHD_get_connection_values) X(MHD_suspend_connection) X(MHD_resume_connection) \
    X(MHD_create_response_from_buffer) X(MHD_create_response_from_callback) X(MHD_add_response_header) \
    X(MHD_queue_response) X(MHD_destroy_response) X(MHD_add_connection)

#define DECLARE(name) static __typeof__(name) *dl_##name;
FUNCTIONS(DECLARE)

/// `gnutls_datum_t`, `GNUTLS_X509_FMT_PEM` and `GNUTLS_CRD_CERTIFICATE`.
struct datum {
    const char *bytes;
    unsigned size;
};
enum { FORMAT_PEM = 1, KIND_CERTIFICATE = 1 };

/// `gnutls_certificate_verify_peers2`, or null if libmicrohttpd was built without TLS.
static int (*verify_peer)(void *session, unsigned *status);
/// The functions of GnuTLS that replace the certificate of a running server. They are null like `verify_peer`.
static struct {
    int (*allocate)(void **credentials);
    void (*free)(void *credentials);
    int (*set_key)(void *credentials, const struct datum *certificate, const struct datum *key, int format);
    int (*set_trust)(void *credentials, const struct datum *certificates, int format);
    int (*use)(void *session, int kind, void *credentials);
} gnutls;
static char load_error[512];

static void load(void) {
    void *library = dlopen("libmicrohttpd.so.12", RTLD_NOW | RTLD_LOCAL);
#define RESOLVE(name) && (dl_##name = (__typeof__(name) *)dlsym(library, #name))
    if (!(library FUNCTIONS(RESOLVE))) {
        snprintf(load_error, sizeof load_error, "%s. Install libmicrohttpd12", dlerror());
        return;
    }
    verify_peer = (__typeof__(verify_peer))dlsym(library, "gnutls_certificate_verify_peers2");
#define RESOLVE_TLS(member, name) gnutls.member = (__typeof__(gnutls.member))dlsym(library, name)
    RESOLVE_TLS(allocate, "gnutls_certificate_allocate_credentials");
    RESOLVE_TLS(free, "gnutls_certificate_free_credentials");
    RESOLVE_TLS(set_key, "gnutls_certificate_set_x509_key_mem");
    RESOLVE_TLS(set_trust, "gnutls_certificate_set_x509_trust_mem");
    RESOLVE_TLS(use, "gnutls_credentials_set");
}

// MARK: Callbacks

struct chttpd_server {
    struct MHD_Daemon *daemon;
    struct chttpd_callbacks callbacks;
    void *context;
    uint16_t port;
    char *identity, *trusted;
    /// The library's first message, which explains a failed start.
    char message[256];
};

#define CONNECTION(connection) ((struct MHD_Connection *)(connection))
#define INFO(connection, what) dl_MHD_get_connection_info(CONNECTION(connection), MHD_CONNECTION_INFO_##what)

static void *owner_of(void *connection) { return INFO(connection, SOCKET_CONTEXT)->socket_context; }

static void on_message(void *context, const char *format, va_list arguments) {
    chttpd_server *server = context;
    if (server->message[0]) return;
    vsnprintf(server->message, sizeof server->message, format, arguments);
    server->message[strcspn(server->message, "\n")] = 0;
}

static void on_connection(
    void *context, struct MHD_Connection *connection, void **owner, enum MHD_ConnectionNotificationCode code) {
    chttpd_server *server = context;
    if (code == MHD_CONNECTION_NOTIFY_STARTED) {
        *owner = server->callbacks.opened(server->context, (chttpd_connection *)connection);
    } else if (*owner) {
        server->callbacks.closed(*owner);
        *owner = NULL;
    }
}

static void *on_target(void *context, const char *target, struct MHD_Connection *connection) {
    ((chttpd_server *)context)->callbacks.began(owner_of(connection), target ? target : "");
    return NULL;
}

static enum MHD_Result on_request(
    void *context, struct MHD_Connection *connection, const char *path, const char *method, const char *version,
    const char *bytes, size_t *size, void **request) {
    size_t count = *size;
    *size = 0;
    chttpd_server *server = context;
    return server->callbacks.received(owner_of(connection), method, bytes, count) ? MHD_YES : MHD_NO;
}

static void on_completed(
    void *context, struct MHD_Connection *connection, void **request, enum MHD_RequestTerminationCode code) {
    void *owner = owner_of(connection);
    if (owner) ((chttpd_server *)context)->callbacks.completed(owner);
}

// MARK: Servers

/// Returns a listening socket, or -1. A name with both kinds of address is bound to its IPv4 address.
static int listen_on(const char *host, uint16_t *port, char *error, size_t error_size) {
    char service[8];
    snprintf(service, sizeof service, "%u", *port);
    struct addrinfo hints = {.ai_flags = AI_PASSIVE, .ai_socktype = SOCK_STREAM}, *found;
    int code = getaddrinfo(host[0] ? host : NULL, service, &hints, &found);
    if (code != 0) {
        snprintf(error, error_size, "%s", gai_strerror(code));
        return -1;
    }
    struct addrinfo *chosen = found;
    while (chosen && chosen->ai_family != AF_INET) chosen = chosen->ai_next;
    if (!chosen) chosen = found;
    int one = 1, descriptor = socket(chosen->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    // The port is at the same offset in an IPv4 and an IPv6 address.
    struct sockaddr_in6 bound;
    socklen_t bound_size = sizeof bound;
    if (descriptor < 0 || setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one) ||
        bind(descriptor, chosen->ai_addr, chosen->ai_addrlen) || listen(descriptor, SOMAXCONN) ||
        getsockname(descriptor, (struct sockaddr *)&bound, &bound_size)) {
        snprintf(error, error_size, "%s", strerror(errno));
        if (descriptor >= 0) close(descriptor);
        descriptor = -1;
    } else {
        *port = ntohs(bound.sin6_port);
    }
    freeaddrinfo(found);
    return descriptor;
}

static struct MHD_Daemon *start_daemon(chttpd_server *server, struct chttpd_options options, int descriptor) {
    struct MHD_OptionItem tls[] = {
        {server->identity ? MHD_OPTION_HTTPS_MEM_KEY : MHD_OPTION_END, 0, server->identity},
        {MHD_OPTION_HTTPS_MEM_CERT, 0, server->identity},
        {MHD_OPTION_HTTPS_PRIORITIES, 0, (void *)options.priorities},
        {server->trusted ? MHD_OPTION_HTTPS_MEM_TRUST : MHD_OPTION_END, 0, server->trusted},
        {MHD_OPTION_END, 0, NULL},
    };
    struct MHD_OptionItem listening[] = {
        {descriptor >= 0 ? MHD_OPTION_LISTEN_SOCKET : MHD_OPTION_END, descriptor, NULL},
        {MHD_OPTION_END, 0, NULL},
    };
    unsigned flags = MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME | MHD_USE_ERROR_LOG;
    if (server->identity) flags |= MHD_USE_TLS;
    if (descriptor < 0) flags |= MHD_USE_NO_LISTEN_SOCKET;
    return dl_MHD_start_daemon(
        flags, 0, NULL, NULL, on_request, server, MHD_OPTION_EXTERNAL_LOGGER, on_message, server,
        MHD_OPTION_ARRAY, listening, MHD_OPTION_CONNECTION_LIMIT, options.connections_max,
        MHD_OPTION_CONNECTION_TIMEOUT, options.idle_seconds, MHD_OPTION_CONNECTION_MEMORY_LIMIT, options.buffer_bytes,
        MHD_OPTION_NOTIFY_CONNECTION, on_connection, server, MHD_OPTION_URI_LOG_CALLBACK, on_target, server,
        MHD_OPTION_NOTIFY_COMPLETED, on_completed, server, MHD_OPTION_ARRAY, tls, MHD_OPTION_END);
}

chttpd_server *chttpd_start(
    struct chttpd_options options, struct chttpd_callbacks callbacks, void *context, char *error, size_t error_size) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load);
    snprintf(error, error_size, "%s", load_error[0] ? load_error : strerror(ENOMEM));
    chttpd_server *server = load_error[0] ? NULL : calloc(1, sizeof *server);
    if (!server) return NULL;
    *server = (chttpd_server){.callbacks = callbacks, .context = context, .port = options.port};
    int descriptor = -1;
    int is_copied = (!options.identity || (server->identity = strdup(options.identity))) &&
        (!options.trusted || (server->trusted = strdup(options.trusted)));
    if (is_copied && options.host) descriptor = listen_on(options.host, &server->port, error, error_size);
    if (is_copied && (descriptor >= 0 || !options.host)) {
        if ((server->daemon = start_daemon(server, options, descriptor))) return server;
        // The library closes the socket after some failures but not after others, so it is not closed here.
        snprintf(error, error_size, "libmicrohttpd did not start: %s", server->message);
    }
    chttpd_stop(server);
    return NULL;
}

void chttpd_stop(chttpd_server *server) {
    if (server->daemon) dl_MHD_stop_daemon(server->daemon);
    free(server->identity);
    free(server->trusted);
    free(server);
}

int chttpd_duplicate(int descriptor) { return fcntl(descriptor, F_DUPFD_CLOEXEC, 0); }

int chttpd_adopt(chttpd_server *server, int descriptor) {
    struct sockaddr_storage peer;
    socklen_t size = sizeof peer;
    if (!server || getpeername(descriptor, (struct sockaddr *)&peer, &size) != 0) {
        close(descriptor);
        return 0;
    }
    // The library closes the descriptor if it fails.
    return dl_MHD_add_connection(server->daemon, descriptor, (struct sockaddr *)&peer, size) == MHD_YES;
}

uint16_t chttpd_port(chttpd_server *server) { return server->port; }

int chttpd_descriptor(chttpd_server *server) {
    return dl_MHD_get_daemon_info(server->daemon, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd;
}

int64_t chttpd_run(chttpd_server *server) {
    dl_MHD_run(server->daemon);
    MHD_UNSIGNED_LONG_LONG timeout;
    if (dl_MHD_get_timeout(server->daemon, &timeout) != MHD_YES) return -1;
    return timeout > INT32_MAX ? INT32_MAX : (int64_t)timeout;
}

// MARK: Connections

struct header_visitor {
    void (*visit)(void *context, const char *name, const char *value);
    void *context;
};

static enum MHD_Result on_header(void *context, enum MHD_ValueKind kind, const char *name, const char *value) {
    struct header_visitor *visitor = context;
    visitor->visit(visitor->context, name, value ? value : "");
    return MHD_YES;
}

void chttpd_headers(
    chttpd_connection *connection, void (*visit)(void *context, const char *name, const char *value), void *context) {
    struct header_visitor visitor = {visit, context};
    dl_MHD_get_connection_values(CONNECTION(connection), MHD_HEADER_KIND, on_header, &visitor);
}

void chttpd_peer(chttpd_connection *connection, char *text, size_t size) {
    const struct sockaddr *address = INFO(connection, CLIENT_ADDRESS)->client_addr;
    socklen_t length = address->sa_family == AF_INET ? sizeof(struct sockaddr_in) : sizeof(struct sockaddr_in6);
    if (getnameinfo(address, length, text, size, NULL, 0, NI_NUMERICHOST) != 0) snprintf(text, size, "unknown");
}

chttpd_credentials *chttpd_make_credentials(const char *identity, const char *trusted) {
    void *credentials = NULL;
    if (!gnutls.allocate || gnutls.allocate(&credentials) < 0) return NULL;
    struct datum own = {identity, (unsigned)strlen(identity)};
    struct datum authorities = {trusted, trusted ? (unsigned)strlen(trusted) : 0};
    if (gnutls.set_key(credentials, &own, &own, FORMAT_PEM) >= 0 &&
        (!trusted || gnutls.set_trust(credentials, &authorities, FORMAT_PEM) > 0)) {
        return credentials;
    }
    gnutls.free(credentials);
    return NULL;
}

void chttpd_free_credentials(chttpd_credentials *credentials) { gnutls.free(credentials); }

int chttpd_use_credentials(chttpd_connection *connection, chttpd_credentials *credentials) {
    const union MHD_ConnectionInfo *info = INFO(connection, GNUTLS_SESSION);
    return info && info->tls_session && gnutls.use(info->tls_session, KIND_CERTIFICATE, credentials) == 0;
}

int chttpd_is_peer_verified(chttpd_connection *connection) {
    const union MHD_ConnectionInfo *info = INFO(connection, GNUTLS_SESSION);
    unsigned status = 1;
    return verify_peer && info && verify_peer(info->tls_session, &status) == 0 && status == 0;
}

void chttpd_suspend(chttpd_connection *connection) { dl_MHD_suspend_connection(CONNECTION(connection)); }

void chttpd_resume(chttpd_connection *connection) { dl_MHD_resume_connection(CONNECTION(connection)); }

int chttpd_is_at_end_of_input(chttpd_connection *connection) {
    char byte;
    return recv(INFO(connection, CONNECTION_FD)->connect_fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) == 0;
}

int chttpd_has_peer_closed(chttpd_connection *connection) {
    struct pollfd watched = {.fd = INFO(connection, CONNECTION_FD)->connect_fd, .events = POLLRDHUP};
    return poll(&watched, 1, 0) > 0;
}

void chttpd_disconnect(chttpd_connection *connection) {
    shutdown(INFO(connection, CONNECTION_FD)->connect_fd, SHUT_RDWR);
}

// MARK: Responses

#define RESPONSE(response) ((struct MHD_Response *)(response))

chttpd_response *chttpd_make_response(const void *bytes, size_t size) {
    return (chttpd_response *)dl_MHD_create_response_from_buffer(size, (void *)bytes, MHD_RESPMEM_PERSISTENT);
}

struct stream {
    chttpd_server *server;
    void *owner;
};

static ssize_t on_read(void *context, uint64_t position, char *buffer, size_t capacity) {
    struct stream *stream = context;
    long count = stream->server->callbacks.read(stream->owner, buffer, capacity);
    if (count == CHTTPD_END_OF_STREAM) return MHD_CONTENT_READER_END_OF_STREAM;
    return count < 0 ? MHD_CONTENT_READER_END_WITH_ERROR : count;
}

chttpd_response *chttpd_make_streamed_response(chttpd_server *server, chttpd_connection *connection) {
    struct stream *stream = malloc(sizeof *stream);
    if (!stream) return NULL;
    *stream = (struct stream){server, owner_of(connection)};
    struct MHD_Response *response =
        dl_MHD_create_response_from_callback(MHD_SIZE_UNKNOWN, 16384, on_read, stream, free);
    if (!response) free(stream);
    return (chttpd_response *)response;
}

int chttpd_add_header(chttpd_response *response, const char *name, const char *value) {
    return dl_MHD_add_response_header(RESPONSE(response), name, value) == MHD_YES;
}

int chttpd_queue(chttpd_connection *connection, unsigned status, chttpd_response *response) {
    return dl_MHD_queue_response(CONNECTION(connection), status, RESPONSE(response)) == MHD_YES;
}

void chttpd_release(chttpd_response *response) { dl_MHD_destroy_response(RESPONSE(response)); }
