#ifndef MARTLET_CROCKSDB_H
#define MARTLET_CROCKSDB_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A C wrapper around RocksDB for Swift. RocksDB 7's own C API has no write buffer manager.
 *
 * Every key belongs to a keyspace, whose number is stored as a prefix of the key. Pointers to bytes are borrowed for
 * the duration of a call, and may be null if the length is 0. */

#ifdef __cplusplus
extern "C" {
#endif

/* The memory and the statistics that databases share. It is thread-safe. */
typedef struct crocks_pool crocks_pool;
/* One database. One thread at a time may use it. */
typedef struct crocks_db crocks_db;

typedef enum __attribute__((enum_extensibility(closed))) {
    crocks_failure_none,
    crocks_failure_corrupt,
    crocks_failure_locked,
    crocks_failure_disk_full,
    crocks_failure_io,
} crocks_failure;

/* The result of an operation. After a failure, the caller releases `message` with crocks_free_message. */
typedef struct {
    crocks_failure failure;
    char *message;
} crocks_status;

typedef struct {
    const uint8_t *start;
    size_t count;
} crocks_bytes;

/* The keys from `lower` up to, but excluding, `upper`. If `is_bounded` is false, `upper` is ignored. */
typedef struct {
    uint16_t keyspace;
    crocks_bytes lower;
    crocks_bytes upper;
    bool is_bounded;
} crocks_range;

typedef void (*crocks_entry_visitor)(void *context, crocks_bytes key, crocks_bytes value);
typedef void (*crocks_statistic_visitor)(void *context, const char *name, uint64_t value);

void crocks_free_message(char *message);

/* Creates a pool of `memory` bytes. Free it after all its databases are closed. */
crocks_pool *crocks_pool_make(size_t memory);
void crocks_pool_free(crocks_pool *pool);
void crocks_pool_statistics(crocks_pool *pool, crocks_statistic_visitor visit, void *context);

/* Opens or creates a database. On success, the caller must pass `*db` to crocks_close. */
crocks_status crocks_open(crocks_pool *pool, const char *path, crocks_db **db);
/* Makes all writes durable. Releases `db` and its lock even if that fails. */
crocks_status crocks_close(crocks_db *db);
/* Deletes the files of a closed database without reading them. */
crocks_status crocks_destroy(const char *path);

/* Calls `visit` if the key exists. */
crocks_status crocks_get(
    crocks_db *db, uint16_t keyspace, crocks_bytes key, crocks_entry_visitor visit, void *context);
/* Calls `visit` with the first `limit` entries of `range`. */
crocks_status crocks_scan(
    crocks_db *db, crocks_range range, bool reversed, size_t limit, crocks_entry_visitor visit, void *context);

/* Estimates the bytes that a keyspace occupies in files and write buffers. Returns false if RocksDB has no estimate. */
bool crocks_estimate_size(crocks_db *db, uint16_t keyspace, uint64_t *size);

/* These functions add a change to the database's next batch. */
void crocks_put(crocks_db *db, uint16_t keyspace, crocks_bytes key, crocks_bytes value);
void crocks_delete(crocks_db *db, uint16_t keyspace, crocks_bytes key);
void crocks_delete_range(crocks_db *db, crocks_range range);
/* Applies the batch atomically, without a sync, and starts an empty batch. */
crocks_status crocks_write(crocks_db *db);

#ifdef __cplusplus
}
#endif

#endif
