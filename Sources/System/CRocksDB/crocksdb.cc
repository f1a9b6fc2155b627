#include "crocksdb.h"

#include <rocksdb/cache.h>
#include <rocksdb/db.h>
#include <rocksdb/filter_policy.h>
#include <rocksdb/perf_level.h>
#include <rocksdb/statistics.h>
#include <rocksdb/table.h>
#include <rocksdb/write_batch.h>
#include <rocksdb/write_buffer_manager.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <mutex>
#include <thread>
#include <utility>

using rocksdb::Slice;
using rocksdb::Status;

struct crocks_pool {
    rocksdb::Options options;
    std::shared_ptr<rocksdb::Cache> cache;
    /* Guards `databases`. A database is removed from the list before it is closed. */
    std::mutex mutex;
    std::vector<rocksdb::DB *> databases;
};

struct crocks_db {
    crocks_pool *pool;
    std::unique_ptr<rocksdb::DB> db;
    rocksdb::WriteBatch batch;
    /* The first failure to add a change to `batch`. */
    Status batch_status;
    /* Reusable buffers for keys with their prefix. */
    std::string key, upper;
};

namespace {

constexpr size_t KiB = 1024, MiB = 1024 * KiB;
constexpr size_t prefix_length = 2;
constexpr int open_files_max = 64;
/* A database replays at most two write buffers from its write-ahead log after a crash. */
constexpr size_t write_buffer_max = 16 * MiB;

crocks_status convert(const Status &status) {
    if (status.ok()) return {crocks_failure_none, nullptr};
    std::string message = status.ToString();
    auto mentions = [&](const char *text) { return message.find(text) != std::string::npos; };
    crocks_failure failure = crocks_failure_io;
    if (status.IsCorruption() || (status.IsPathNotFound() && (mentions("MANIFEST") || mentions(".sst")))) {
        failure = crocks_failure_corrupt;
    } else if (status.IsNoSpace()) {
        failure = crocks_failure_disk_full;
    } else if (mentions("While lock file") || mentions("lock hold by current process")) {
        /* RocksDB has no status code for a lock that is already held. */
        failure = crocks_failure_locked;
    }
    return {failure, strdup(message.c_str())};
}

Slice slice(crocks_bytes bytes) {
    return bytes.count == 0 ? Slice() : Slice(reinterpret_cast<const char *>(bytes.start), bytes.count);
}

crocks_bytes bytes(const Slice &slice, size_t skipped = 0) {
    return {reinterpret_cast<const uint8_t *>(slice.data()) + skipped, slice.size() - skipped};
}

Slice prefixed(std::string &buffer, uint16_t keyspace, crocks_bytes key) {
    buffer.clear();
    buffer.push_back(static_cast<char>(keyspace >> 8));
    buffer.push_back(static_cast<char>(keyspace));
    buffer.append(slice(key).data(), key.count);
    return buffer;
}

/* A range without an upper bound ends at the next keyspace, so the largest keyspace number must stay unused. */
Slice upper_bound(std::string &buffer, const crocks_range &range) {
    return range.is_bounded ? prefixed(buffer, range.keyspace, range.upper) : prefixed(buffer, range.keyspace + 1, {});
}

uint64_t property(rocksdb::DB *db, const std::string &name) {
    uint64_t value = 0;
    return db->GetIntProperty(name, &value) ? value : 0;
}

rocksdb::BlockBasedTableOptions table_options(const std::shared_ptr<rocksdb::Cache> &cache) {
    rocksdb::BlockBasedTableOptions table;
    table.block_cache = cache;
    table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(10));
    table.optimize_filters_for_memory = true;
    /* Indexes and filters count against the budget. They are partitioned, so that a cache miss reads only 4 KiB. */
    table.cache_index_and_filter_blocks = true;
    table.index_type = rocksdb::BlockBasedTableOptions::kTwoLevelIndexSearch;
    table.partition_filters = true;
    return table;
}

/* RocksDB enforces the shared limit by flushing the database that is being written. If idle databases hold the
 * memory, that produces a tiny file for every batch. This function flushes the largest write buffer before RocksDB's
 * threshold of 7/8 is reached. If flushes fall behind, it waits for the flush, which slows down the writer. */
void limit_write_buffers(crocks_pool *pool) {
    const auto &buffers = *pool->options.write_buffer_manager;
    auto is_exhausted = [&] { return buffers.memory_usage() >= buffers.buffer_size(); };
    auto needs_flush = [&] {
        return is_exhausted() || buffers.mutable_memtable_memory_usage() > buffers.buffer_size() / 4 * 3;
    };
    if (!needs_flush()) return;
    std::lock_guard<std::mutex> lock(pool->mutex);
    if (!needs_flush()) return;
    rocksdb::FlushOptions flush;
    flush.wait = is_exhausted();
    flush.allow_write_stall = true;
    const auto &size = flush.wait ? rocksdb::DB::Properties::kCurSizeAllMemTables
                                  : rocksdb::DB::Properties::kCurSizeActiveMemTable;
    auto largest = std::max_element(pool->databases.begin(), pool->databases.end(), [&](auto *a, auto *b) {
        return property(a, size) < property(b, size);
    });
    /* The database records a failed flush, and reports it to its own task at the next write. */
    (*largest)->Flush(flush).PermitUncheckedError();
}

void record(crocks_db *db, const Status &status) {
    if (!status.ok() && db->batch_status.ok()) db->batch_status = status;
}

}  // namespace

void crocks_free_message(char *message) { free(message); }

crocks_pool *crocks_pool_make(size_t memory) {
    auto pool = new crocks_pool;
    rocksdb::LRUCacheOptions cache;
    cache.capacity = memory;
    cache.num_shard_bits = memory >= 32 * MiB ? 3 : 0;
    pool->cache = rocksdb::NewLRUCache(cache);

    rocksdb::Options &options = pool->options;
    options.create_if_missing = true;
    options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table_options(pool->cache)));
    /* Write buffers use up to half of the budget, and are charged to the cache. */
    options.write_buffer_manager = std::make_shared<rocksdb::WriteBufferManager>(memory / 2, pool->cache);
    options.write_buffer_size = std::min(memory / 4, write_buffer_max);
    options.arena_block_size = 64 * KiB;
    /* Recovery stops at the first torn or corrupt batch, which leaves a prefix of the batches. */
    options.wal_recovery_mode = rocksdb::WALRecoveryMode::kPointInTimeRecovery;
    options.allow_concurrent_memtable_write = false;
    options.compression = rocksdb::kNoCompression;
    options.bottommost_compression = rocksdb::kLZ4Compression;
    options.level_compaction_dynamic_level_bytes = true;
    /* All databases of a process share the background threads. */
    options.max_background_jobs = std::clamp<int>(std::thread::hardware_concurrency(), 2, 8);
    options.max_open_files = open_files_max;
    options.table_cache_numshardbits = 0;
    options.max_file_opening_threads = 1;
    /* Preallocation would reserve a write buffer's size on disk for every task, including the idle ones. */
    options.allow_fallocate = false;
    options.max_manifest_file_size = 4 * MiB;
    options.info_log_level = rocksdb::WARN_LEVEL;
    options.max_log_file_size = 1 * MiB;
    options.keep_log_file_num = 2;
    options.stats_dump_period_sec = 0;
    options.stats_persist_period_sec = 0;
    options.statistics = rocksdb::CreateDBStatistics();
    options.statistics->set_stats_level(rocksdb::kExceptHistogramOrTimers);
    return pool;
}

void crocks_pool_free(crocks_pool *pool) { delete pool; }

void crocks_pool_statistics(crocks_pool *pool, crocks_statistic_visitor visit, void *context) {
    using Properties = rocksdb::DB::Properties;
    const std::pair<const char *, rocksdb::Tickers> counters[] = {
        {"block_cache_hits_total", rocksdb::BLOCK_CACHE_HIT},
        {"block_cache_misses_total", rocksdb::BLOCK_CACHE_MISS},
        {"bloom_filter_negatives_total", rocksdb::BLOOM_FILTER_USEFUL},
        {"read_bytes_total", rocksdb::BYTES_READ},
        {"written_bytes_total", rocksdb::BYTES_WRITTEN},
        {"flushed_bytes_total", rocksdb::FLUSH_WRITE_BYTES},
        {"compaction_read_bytes_total", rocksdb::COMPACT_READ_BYTES},
        {"compaction_written_bytes_total", rocksdb::COMPACT_WRITE_BYTES},
        {"write_stall_microseconds_total", rocksdb::STALL_MICROS},
    };
    const std::pair<const char *, const std::string &> gauges[] = {
        {"sst_file_bytes", Properties::kLiveSstFilesSize},
        {"estimated_keys", Properties::kEstimateNumKeys},
        {"pending_compaction_bytes", Properties::kEstimatePendingCompactionBytes},
        {"background_errors", Properties::kBackgroundErrors},
    };
    visit(context, "block_cache_capacity_bytes", pool->cache->GetCapacity());
    visit(context, "block_cache_usage_bytes", pool->cache->GetUsage());
    visit(context, "write_buffer_bytes", pool->options.write_buffer_manager->memory_usage());
    for (const auto &[name, ticker] : counters) visit(context, name, pool->options.statistics->getTickerCount(ticker));
    std::lock_guard<std::mutex> lock(pool->mutex);
    visit(context, "open_databases", pool->databases.size());
    for (const auto &[name, key] : gauges) {
        uint64_t total = 0;
        for (auto *db : pool->databases) total += property(db, key);
        visit(context, name, total);
    }
}

crocks_status crocks_open(crocks_pool *pool, const char *path, crocks_db **db) {
    /* The per-thread counters are not reported, and would be updated for every key comparison. */
    rocksdb::SetPerfLevel(rocksdb::PerfLevel::kDisable);
    rocksdb::DB *opened = nullptr;
    Status status = rocksdb::DB::Open(pool->options, path, &opened);
    if (!status.ok()) return convert(status);
    *db = new crocks_db;
    (*db)->pool = pool;
    (*db)->db.reset(opened);
    std::lock_guard<std::mutex> lock(pool->mutex);
    pool->databases.push_back(opened);
    return convert(status);
}

crocks_status crocks_close(crocks_db *db) {
    {
        std::lock_guard<std::mutex> lock(db->pool->mutex);
        auto &databases = db->pool->databases;
        databases.erase(std::find(databases.begin(), databases.end(), db->db.get()));
    }
    rocksdb::FlushOptions flush;
    flush.allow_write_stall = true;
    Status flushed = db->db->Flush(flush);
    Status closed = db->db->Close();
    delete db;
    return convert(flushed.ok() ? closed : flushed);
}

crocks_status crocks_destroy(const char *path) { return convert(rocksdb::DestroyDB(path, rocksdb::Options())); }

crocks_status crocks_get(
    crocks_db *db, uint16_t keyspace, crocks_bytes key, crocks_entry_visitor visit, void *context) {
    rocksdb::PinnableSlice value;
    Status status =
        db->db->Get(rocksdb::ReadOptions(), db->db->DefaultColumnFamily(), prefixed(db->key, keyspace, key), &value);
    if (status.ok()) visit(context, key, bytes(value));
    return convert(status.IsNotFound() ? Status::OK() : status);
}

crocks_status crocks_scan(
    crocks_db *db, crocks_range range, bool reversed, size_t limit, crocks_entry_visitor visit, void *context) {
    Slice lower = prefixed(db->key, range.keyspace, range.lower), upper = upper_bound(db->upper, range);
    rocksdb::ReadOptions options;
    options.iterate_lower_bound = &lower;
    options.iterate_upper_bound = &upper;
    std::unique_ptr<rocksdb::Iterator> iterator(db->db->NewIterator(options));
    reversed ? iterator->SeekToLast() : iterator->Seek(lower);
    while (limit > 0 && iterator->Valid()) {
        visit(context, bytes(iterator->key(), prefix_length), bytes(iterator->value()));
        if (--limit > 0) reversed ? iterator->Prev() : iterator->Next();
    }
    return convert(iterator->status());
}

bool crocks_estimate_size(crocks_db *db, uint16_t keyspace, uint64_t *size) {
    rocksdb::Range range(prefixed(db->key, keyspace, {}), prefixed(db->upper, keyspace + 1, {}));
    rocksdb::SizeApproximationOptions options;
    options.include_memtables = true;
    options.files_size_error_margin = 0.1;
    return db->db->GetApproximateSizes(options, db->db->DefaultColumnFamily(), &range, 1, size).ok();
}

void crocks_put(crocks_db *db, uint16_t keyspace, crocks_bytes key, crocks_bytes value) {
    record(db, db->batch.Put(prefixed(db->key, keyspace, key), slice(value)));
}

void crocks_delete(crocks_db *db, uint16_t keyspace, crocks_bytes key) {
    record(db, db->batch.Delete(prefixed(db->key, keyspace, key)));
}

void crocks_delete_range(crocks_db *db, crocks_range range) {
    record(db, db->batch.DeleteRange(prefixed(db->key, range.keyspace, range.lower), upper_bound(db->upper, range)));
}

crocks_status crocks_write(crocks_db *db) {
    /* Moving the batch out of the database releases its buffer at the end of this call. */
    rocksdb::WriteBatch batch = std::exchange(db->batch, rocksdb::WriteBatch());
    Status status = std::exchange(db->batch_status, Status::OK());
    if (!status.ok()) return convert(status);
    status = db->db->Write(rocksdb::WriteOptions(), &batch);
    if (status.ok()) limit_write_buffers(db->pool);
    return convert(status);
}
