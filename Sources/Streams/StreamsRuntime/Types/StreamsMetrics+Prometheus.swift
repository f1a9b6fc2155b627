internal import Bytes
internal import Model
package import Observability
internal import StreamsCore
internal import TextFormats

extension StreamsMetrics {
    /// The metrics in Prometheus's text format. All names start with `martlet_streams_`, and a name that ends in
    /// `_total` is a counter.
    public var prometheusText: String {
        var page = PrometheusWriter(prefix: Self.namePrefix)
        for family in allFamilies where !family.samples.isEmpty {
            page.begin(
                family.name, family.name.hasSuffix("_total") ? .counter : .gauge, family.help)
            for (labels, value) in family.samples {
                page.add(value, labels: [("application", applicationID)] + labels)
            }
        }
        return String(decoding: page.finish().array, as: UTF8.self)
    }

    /// The samples of ``prometheusText``, for a metrics recorder.
    package var samples: [MetricsPublisher.Sample] {
        allFamilies.flatMap { family in
            family.samples.map { labels, value in
                let all = Dictionary([("application", applicationID)] + labels) { $1 }
                return (
                    KafkaMetric(Self.namePrefix + family.name, labels: all),
                    Double("\(value)") ?? .nan
                )
            }
        }
    }

    private static let namePrefix = "martlet_streams_"

    private typealias MetricSample = (labels: PrometheusWriter.Labels, value: any Numeric)
    private typealias MetricFamily = (name: String, help: String, samples: [MetricSample])

    private var instanceFamilies: [MetricFamily] {
        [
            ("state", "The life cycle state.", [([("state", state.rawValue)], 1)]),
            ("threads", "Processing threads.", [([], threads.count)]),
            ("uncaught_errors_total", "Errors that stopped a thread.", [([], uncaughtErrors)]),
        ]
            + backendStatistics.sorted { $0.key < $1.key }.map {
                ("backend_\($0.key)", "A statistic of the persistent stores.", [([], $0.value)])
            }
    }

    private var threadFamilies: [MetricFamily] {
        func metricFamily(
            _ name: String, _ help: String, _ value: (ThreadMetrics) -> any Numeric
        ) -> MetricFamily {
            (name, help, threads.map { ([("thread", String($0.index))], value($0)) })
        }
        return [
            metricFamily("processed_records_total", "The number of input records processed.") {
                $0.totals.processedRecords
            },
            metricFamily("consumed_bytes_total", "The total size of processed keys and values.") {
                $0.totals.consumedBytes
            },
            metricFamily("produced_records_total", "The number of output and changelog records.") {
                $0.totals.producedRecords
            },
            metricFamily("produced_bytes_total", "The total size of produced keys and values.") {
                $0.totals.producedBytes
            },
            metricFamily("dropped_records_total", "The number of late, invalid or skipped records.")
            {
                $0.totals.droppedRecords
            },
            metricFamily("dead_letters_total", "The number of records sent to dead-letter topics.")
            { $0.totals.deadLetters },
            metricFamily("punctuations_total", "The number of calls to punctuation callbacks.") {
                $0.totals.punctuations
            },
            metricFamily(
                "enforced_processing_total", "Records processed while another input was empty."
            ) {
                $0.totals.enforcedProcessing
            },
            metricFamily("restored_records_total", "Applied changelog records.") {
                $0.totals.restoredRecords
            },
            metricFamily("processing_seconds_total", "Time in processors.") {
                $0.processingTime / .seconds(1)
            },
            metricFamily("process_rate", "Input records per second.") { $0.processRate },
            metricFamily("commit_rate", "Successful commits per second.") { $0.commitRate },
            metricFamily("commits_total", "Successful commits.") { $0.commits },
            metricFamily("commit_seconds_total", "Time in successful commits.") {
                $0.commitTime / .seconds(1)
            },
            metricFamily("recoveries_total", "Restarts from the last commit.") { $0.recoveries },
            metricFamily("input_buffer_bytes", "Fetched input that is not decoded yet.") {
                $0.bufferedInputBytes
            },
            metricFamily("cache_bytes", "The estimated size of the thread's record caches.") {
                $0.cacheBytes
            },
            metricFamily("uncommitted_bytes", "The estimated size of uncommitted store writes.") {
                $0.uncommittedBytes
            },
        ]
    }

    private var allFamilies: [MetricFamily] {
        instanceFamilies + threadFamilies + taskFamilies + storeFamilies
    }

    private var storeFamilies: [MetricFamily] {
        let stores: [(labels: PrometheusWriter.Labels, metrics: StoreMetrics)] = tasks.flatMap {
            task in
            task.stores.map { ([("task", task.id.description), ("store", $0.name)], $0) }
        }
        func metricFamily(_ name: String, _ help: String, _ value: (StoreMetrics) -> (any Numeric)?)
            -> MetricFamily
        {
            let samples = stores.compactMap { store -> MetricSample? in
                value(store.metrics).map { (store.labels, $0) }
            }
            return ("store_" + name, help, samples)
        }
        return [
            metricFamily("gets_total", "Reads of a single key.") { $0.gets },
            metricFamily("range_queries_total", "Range queries.") { $0.rangeQueries },
            metricFamily("puts_total", "Writes of a value.") { $0.puts },
            metricFamily("deletes_total", "Deletions.") { $0.deletes },
            metricFamily("read_rate", "Gets and range queries per second.") { $0.readRate },
            metricFamily("write_rate", "Puts and deletions per second.") { $0.writeRate },
            metricFamily("cache_hits_total", "Reads that the cache served.") { $0.cacheHits },
            metricFamily("cache_misses_total", "Reads that missed the cache.") { $0.cacheMisses },
            metricFamily("flushed_writes_total", "Writes that left the cache.") {
                $0.flushedWrites
            },
            metricFamily("backend_reads_total", "Reads of the backend.") { $0.backendReads },
            metricFamily("backend_writes_total", "Writes to the backend.") { $0.backendWrites },
            metricFamily("cache_bytes", "The estimated size of the cache.") { $0.cacheBytes },
            metricFamily("uncommitted_bytes", "The estimated size of uncommitted writes.") {
                $0.uncommittedBytes
            },
            metricFamily("backend_bytes", "The estimated size in RocksDB.") { $0.backendBytes },
        ]
    }

    private var taskFamilies: [MetricFamily] {
        func metricFamily(
            _ name: String, _ help: String, _ samples: (TaskMetrics) -> [MetricSample]
        ) -> MetricFamily {
            let all = tasks.flatMap { task in
                samples(task).map {
                    (
                        [("task", task.id.description), ("role", task.role.rawValue)] + $0.labels,
                        $0.value
                    )
                }
            }
            return (name, help, all)
        }
        return [
            metricFamily("task_processed_records_total", "The number of input records processed.") {
                [([], $0.totals.processedRecords)]
            },
            metricFamily("task_process_rate", "Input records per second.") {
                [([], $0.processRate)]
            },
            metricFamily("task_dropped_records_total", "The number of records the task dropped.") {
                [([], $0.totals.droppedRecords)]
            },
            metricFamily(
                "task_max_lateness_seconds",
                "The longest time by which a record was behind stream time."
            ) {
                [([], $0.maxLateness / .seconds(1))]
            },
            metricFamily("task_end_to_end_latency_seconds", "Wall-clock time minus stream time.") {
                task in
                task.endToEndLatency.map { [([], $0 / .seconds(1))] } ?? []
            },
            metricFamily("task_input_lag", "The number of input offsets not yet processed.") {
                task in
                task.inputLag.sorted { $0.key < $1.key }.map { ([("topic", $0.key)], $0.value) }
            },
            metricFamily("task_changelog_lag", "The number of changelog offsets not yet applied.") {
                task in
                task.changelogs.compactMap { log in
                    log.lag.map {
                        ([("store", log.store), ("partition", String(log.partition))], $0)
                    }
                }
            },
        ]
    }
}
