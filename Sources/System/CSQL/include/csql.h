// Tables of the functions of libpq, MariaDB Connector/C and SQLite. Each library is loaded on first use.
#ifndef CSQL_H
#define CSQL_H

#include <mariadb/mysql.h>
#include <postgresql/libpq-fe.h>
#include <sqlite3.h>

#define CSQL_POSTGRES(X) \
    X(PQconnectStartParams) X(PQconnectPoll) X(PQstatus) X(PQfinish) X(PQerrorMessage) X(PQsocket) \
    X(PQsetnonblocking) X(PQsetErrorVerbosity) X(PQsetNoticeProcessor) X(PQserverVersion) X(PQsendQuery) \
    X(PQsendQueryParams) X(PQsetSingleRowMode) X(PQflush) X(PQconsumeInput) X(PQisBusy) X(PQgetResult) \
    X(PQresultStatus) X(PQresultErrorField) X(PQresultErrorMessage) X(PQclear) X(PQnfields) X(PQfname) X(PQftype) \
    X(PQfmod) X(PQgetisnull) X(PQgetvalue) X(PQgetlength) X(PQcmdTuples) \
    X(PQsendPrepare) X(PQsendDescribePrepared) X(PQftable) X(PQftablecol) \
    X(PQgetCopyData) X(PQputCopyData) X(PQfreemem) X(PQgetCancel) X(PQcancel) X(PQfreeCancel)

#define CSQL_MARIADB(X) \
    X(mysql_server_init) X(mysql_init) X(mysql_options) X(mysql_real_connect) X(mysql_close) X(mysql_errno) \
    X(mysql_error) X(mysql_sqlstate) X(mysql_get_socket) X(mysql_get_ssl_cipher) X(mysql_real_query) \
    X(mysql_use_result) X(mysql_field_count) X(mysql_fetch_fields) X(mysql_fetch_row) X(mysql_fetch_lengths) \
    X(mysql_free_result) X(mysql_affected_rows) X(mysql_net_read_packet)

#define CSQL_SQLITE(X) \
    X(sqlite3_open_v2) X(sqlite3_close_v2) X(sqlite3_errmsg) X(sqlite3_errcode) X(sqlite3_busy_handler) \
    X(sqlite3_progress_handler) X(sqlite3_limit) X(sqlite3_prepare_v2) X(sqlite3_finalize) X(sqlite3_step) \
    X(sqlite3_changes) X(sqlite3_bind_null) X(sqlite3_bind_int64) X(sqlite3_bind_double) X(sqlite3_bind_text64) \
    X(sqlite3_set_authorizer) \
    X(sqlite3_bind_blob64) X(sqlite3_column_count) X(sqlite3_column_name) X(sqlite3_column_decltype) \
    X(sqlite3_column_type) X(sqlite3_column_int64) X(sqlite3_column_double) X(sqlite3_column_blob) \
    X(sqlite3_column_bytes)

#define CSQL_MEMBER(name) __typeof__(name) *name;
typedef struct { CSQL_POSTGRES(CSQL_MEMBER) } csql_postgres_functions;
typedef struct { CSQL_MARIADB(CSQL_MEMBER) } csql_mariadb_functions;
typedef struct { CSQL_SQLITE(CSQL_MEMBER) } csql_sqlite_functions;

/// Each of these functions loads a library, and returns NULL or the reason for the failure. It is thread-safe.
const char *csql_load_postgres(void);
const char *csql_load_mariadb(void);
const char *csql_load_sqlite(void);

/// Each of these functions returns a table that is valid after the library has been loaded.
const csql_postgres_functions *csql_postgres(void);
const csql_mariadb_functions *csql_mariadb(void);
const csql_sqlite_functions *csql_sqlite(void);

/// Waits until a socket is readable or writable, as selected. Returns false on a timeout or an interruption.
_Bool csql_wait(int socket, _Bool readable, _Bool writable, int milliseconds);

/// Shuts a socket down in both directions, which ends a blocking call on another thread.
void csql_shutdown(int socket);

/// Sends a command of the client/server protocol without reading a response. Returns false after an error.
_Bool csql_mariadb_send(MYSQL *handle, unsigned char command, const unsigned char *argument, size_t length);

/// Returns true if the library has received bytes that it has not yet returned in a packet.
_Bool csql_mariadb_has_buffered_bytes(const MYSQL *handle);

/// Cancels the statement of a connection on a detached thread, because libpq blocks until the server responds.
void csql_cancel_postgres(PGconn *connection);

/// Returns SQLITE_TRANSIENT, a macro that Swift cannot import.
static inline sqlite3_destructor_type csql_transient(void) { return SQLITE_TRANSIENT; }

#endif
