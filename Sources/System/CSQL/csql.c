#include "csql.h"

#include <dlfcn.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/socket.h>

// ma_pvio.h uses this type without declaring it.
typedef unsigned char uchar;
#include <mariadb/ma_pvio.h>

#define RESOLVE(name) && (table->name = (__typeof__(name) *)dlsym(library, #name))

/// Defines `csql_load_NAME` and `csql_NAME`. `initialize` is an expression that is true on success.
#define LIBRARY(name, file, functions, initialize) \
    static csql_##name##_functions name##_table; \
    static char name##_error[512]; \
    static void load_##name(void) { \
        csql_##name##_functions *table = &name##_table; \
        void *library = dlopen(file, RTLD_NOW | RTLD_LOCAL); \
        if (!(library functions(RESOLVE))) { \
            snprintf(name##_error, sizeof name##_error, "%s", dlerror()); \
        } else if (!(initialize)) { \
            snprintf(name##_error, sizeof name##_error, "%s failed to initialize", file); \
        } \
    } \
    const char *csql_load_##name(void) { \
        static pthread_once_t once = PTHREAD_ONCE_INIT; \
        pthread_once(&once, load_##name); \
        return name##_error[0] ? name##_error : NULL; \
    } \
    const csql_##name##_functions *csql_##name(void) { return &name##_table; }

LIBRARY(postgres, "libpq.so.5", CSQL_POSTGRES, 1)
LIBRARY(mariadb, "libmariadb.so.3", CSQL_MARIADB, table->mysql_server_init(0, NULL, NULL) == 0)
LIBRARY(sqlite, "libsqlite3.so.0", CSQL_SQLITE, 1)

_Bool csql_wait(int socket, _Bool readable, _Bool writable, int milliseconds) {
    struct pollfd request = {.fd = socket, .events = (readable ? POLLIN : 0) | (writable ? POLLOUT : 0)};
    return poll(&request, 1, milliseconds) > 0;
}

void csql_shutdown(int socket) { shutdown(socket, SHUT_RDWR); }

_Bool csql_mariadb_send(MYSQL *handle, unsigned char command, const unsigned char *argument, size_t length) {
    return handle->methods->db_command(handle, command, (const char *)argument, length, 1, NULL) == 0;
}

_Bool csql_mariadb_has_buffered_bytes(const MYSQL *handle) {
    const MARIADB_PVIO *io = handle->net.pvio;
    return io && io->cache && io->cache_pos < io->cache + io->cache_size;
}

/// A failure is harmless, because the server also ends the statement when it writes to the closed connection.
static void *cancel(void *request) {
    char error[256];
    postgres_table.PQcancel(request, error, sizeof error);
    postgres_table.PQfreeCancel(request);
    return NULL;
}

void csql_cancel_postgres(PGconn *connection) {
    PGcancel *request = postgres_table.PQgetCancel(connection);
    if (!request) return;
    pthread_t thread;
    if (pthread_create(&thread, NULL, cancel, request) == 0) {
        pthread_detach(thread);
    } else {
        postgres_table.PQfreeCancel(request);
    }
}
