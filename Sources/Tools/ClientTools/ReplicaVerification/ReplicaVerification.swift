internal import ClientRuntime
internal import Model
internal import Platform
internal import Records
internal import ToolKit

/// One run of `martlet verify`, which fetches each partition from all its replicas and compares them.
struct ReplicaVerification: Sendable {
    struct PartitionTarget: Sendable {
        let partition: TopicPartition
        let topicID: TopicID
        let replicas: [BrokerID]
        var mode: ReplicaComparison.Mode
        let isTiered: Bool
        /// The minimum time in milliseconds for which the topic retains every record (`retention.ms`). Nil if the topic
        /// has a `retention.bytes` limit, which can delete records of any age.
        let retainedMilliseconds: Int64?
    }

    /// The verification result of one partition.
    struct Outcome: Sendable {
        /// The compared offset range.
        var range: Range<Offset> = Offset.zero..<Offset.zero
        var compared: [BrokerID] = []
        /// The local log start offset and the high watermark of each compared replica.
        var bounds: [Range<Offset>] = []
        /// The descriptions of the problems that were found in the partition's replicas.
        var findings: [String] = []
        /// True if the replicas of a topic that is not compacted were compared as compacted logs.
        var isFormerlyCompacted = false
    }

    let admin: Admin
    let output: ToolOutput
    let fetchBytes: Int
    /// The interval between progress reports, or nil for the default.
    let interval: Duration?

    /// The timeout of one request to a replica.
    private static let responseTimeout = Duration.seconds(10)
    /// How long to wait for followers to learn the high watermark.
    static let followerCatchUpTimeout = Duration.seconds(2)
    private static let followerRetryBackoff = Duration.milliseconds(50)
    /// The maximum number of times that a partition's verification restarts because retention has deleted offsets that
    /// were not compared yet.
    private static let restartsMax = 5

    /// Verifies the partitions, prints the results, and returns them in the order of `plans`.
    func run(_ plans: [PartitionTarget]) async throws(ToolFailure) -> [Outcome] {
        var progress = ProgressIndicator(
            of: plans.count, "partitions", every: interval, on: output)
        var outcomes: [Outcome] = []
        for plan in plans {
            guard !InterruptHandler.isInterrupted else { throw .exit(ExitCode.interrupted) }
            let outcome = await verify(plan, &progress)
            progress.advance(by: 1)
            outcomes.append(outcome)
            progress.clear()
            // Print nothing for an empty partition of an internal topic. Most of these partitions are empty, and their
            // output would bury the other results.
            let isQuiet =
                outcome.findings.isEmpty && outcome.range.isEmpty
                && plan.partition.topic.text.hasPrefix("__")
            for line in Self.lines(outcome, of: plan.partition) where !isQuiet { output.line(line) }
            output.flush()
        }
        progress.clear()
        let wrong = outcomes.count { !$0.findings.isEmpty }
        output.line(
            wrong == 0
                ? "The replicas of all \(plans.count) partitions agree."
                : "Verification failed for \(wrong) of \(plans.count) partitions. The lines above give the causes."
        )
        return outcomes
    }

    static func lines(_ outcome: Outcome, of partition: TopicPartition) -> [String] {
        guard outcome.findings.isEmpty else {
            return outcome.findings.map { "\(partition): \($0)" }
        }
        let replicaList = outcome.compared.map { String($0.rawValue) }.joined(separator: ",")
        guard !outcome.range.isEmpty else {
            return ["\(partition): replicas \(replicaList) have no local records"]
        }
        let exception = ", except for records that an earlier compaction may have removed"
        return [
            "\(partition): replicas \(replicaList) agree on offsets \(outcome.range.lowerBound.rawValue) to "
                + "\(outcome.range.upperBound.rawValue - 1)"
                + (outcome.isFormerlyCompacted ? exception : "")
        ]
    }

    private func verify(_ plan: PartitionTarget, _ progress: inout ProgressIndicator) async
        -> Outcome
    {
        var outcome = Outcome()
        for attempt in 0...Self.restartsMax {
            await findRange(plan, &outcome)
            guard !outcome.compared.isEmpty else { break }
            do throws(ReadFailure) {
                var plan = plan
                var found = try await compare(plan, outcome, &progress)
                // The replicas keep their different gaps after `cleanup.policy` has changed from `compact` to `delete`.
                if plan.mode == .uncompacted, found?.mayBeCompaction == true {
                    (plan.mode, outcome.isFormerlyCompacted) = (.formerlyCompacted, true)
                    found = try await compare(plan, outcome, &progress)
                }
                if let found {
                    outcome.findings.append("offset \(found.offset.rawValue): \(found.message)")
                } else if let finding = try await compareViews(plan) {
                    outcome.findings.append(finding)
                } else if let finding = try await compareStarts(plan, outcome) {
                    outcome.findings.append(finding)
                }
                break
            } catch {
                let isOvertaken = error.cause == .rejected(.offsetOutOfRange, message: nil)
                guard isOvertaken, attempt < Self.restartsMax else {
                    outcome.findings.append(
                        "replica \(error.replica.rawValue): \(error.cause.description)")
                    break
                }
            }
        }
        return outcome
    }

    /// Finds the range to compare, from the highest local log start offset to the lowest high watermark. Followers
    /// learn the high watermark with a delay, so this method retries for up to `followerCatchUpTimeout`.
    func findRange(_ plan: PartitionTarget, _ outcome: inout Outcome) async {
        let begin = SystemClock.monotonic()
        var wanted: Offset?
        while true {
            outcome = Outcome()
            let found = await bounds(plan, &outcome)
            (outcome.bounds, outcome.range) = (found, Self.intersection(found))
            wanted = wanted ?? found.map(\.upperBound).max()
            guard let wanted, outcome.range.upperBound < wanted,
                SystemClock.monotonic() - begin < Self.followerCatchUpTimeout
            else { return }
            await admin.sleep(for: Self.followerRetryBackoff)
        }
    }

    private func bounds(_ plan: PartitionTarget, _ outcome: inout Outcome) async -> [Range<Offset>]
    {
        var found: [Range<Offset>] = []
        for replica in plan.replicas {
            do {
                found.append(
                    try await admin.offsetRange(
                        of: plan.partition, at: replica, within: Self.responseTimeout))
                outcome.compared.append(replica)
            } catch {
                outcome.findings.append(
                    "replica \(replica.rawValue) cannot be read: \(error.description)")
            }
        }
        return found
    }

    /// Returns the intersection of the ranges, which may be empty.
    static func intersection(_ ranges: [Range<Offset>]) -> Range<Offset> {
        let start = ranges.map(\.lowerBound).max() ?? .zero
        let end = ranges.map(\.upperBound).min() ?? start
        return start..<max(start, end)
    }

    /// A failed fetch, with the replica and the cause.
    struct ReadFailure: Error {
        let replica: BrokerID
        let cause: ClientError
    }

    private func compare(
        _ plan: PartitionTarget, _ outcome: Outcome, _ progress: inout ProgressIndicator
    ) async throws(ReadFailure) -> ReplicaComparison.Divergence? {
        var comparison = ReplicaComparison(
            of: outcome.compared, range: outcome.range, mode: plan.mode)
        while case let wanted = comparison.pendingFetches, !wanted.isEmpty {
            for (replica, offset) in wanted {
                let (fingerprints, next) = try await read(plan, replica, offset, outcome.range)
                if let found = comparison.add(fingerprints, of: replica, upTo: next) {
                    return found
                }
            }
            progress.report("\(plan.partition) at offset \(comparison.position.rawValue)")
        }
        return nil
    }

    private func read(
        _ plan: PartitionTarget, _ replica: BrokerID, _ offset: Offset, _ range: Range<Offset>
    ) async throws(ReadFailure) -> (fingerprints: [ReplicaComparison.Fingerprint], next: Offset) {
        let (batches, next) = try await fetch(plan, replica, offset, range)
        do throws(ClientError) {
            return (try Self.fingerprints(batches, plan, from: range.lowerBound), next)
        } catch {
            throw ReadFailure(replica: replica, cause: error)
        }
    }

    /// Fetches a replica's batches from `offset` on. Returns the batches and the offset of the next fetch.
    func fetch(
        _ plan: PartitionTarget, _ replica: BrokerID, _ offset: Offset, _ range: Range<Offset>
    ) async throws(ReadFailure) -> (batches: [RecordBatchView], next: Offset) {
        do throws(ClientError) {
            let slice = try await admin.read(
                plan.partition, at: replica, from: offset, atMost: fetchBytes,
                within: Self.responseTimeout)
            guard let last = slice.batches.last else {
                // An empty fetch means that no records remain in the range, unless the replica has fallen behind since.
                guard slice.highWatermark >= range.upperBound else {
                    throw ClientError.rejected(
                        .replicaNotAvailable, message: "the replica fell behind during the fetch")
                }
                return ([], range.upperBound)
            }
            return (slice.batches, max(last.nextOffset, offset + 1))
        } catch {
            throw ReadFailure(replica: replica, cause: error)
        }
    }

    /// Returns the fingerprints of the batches or, for a compacted log, of their records from `start` onward.
    private static func fingerprints(
        _ batches: [RecordBatchView], _ plan: PartitionTarget, from start: Offset
    ) throws(ClientError) -> [ReplicaComparison.Fingerprint] {
        guard plan.mode != .uncompacted else {
            return batches.map { ReplicaComparison.Fingerprint($0) }
        }
        var fingerprints: [ReplicaComparison.Fingerprint] = []
        for batch in batches {
            do {
                var cursor = try batch.records()
                while let record = try cursor.next() {
                    guard record.offset >= start else { continue }
                    fingerprints.append(
                        ReplicaComparison.Fingerprint(
                            record.offset, record.timestamp,
                            [record.key, record.value]
                                + record.headers.flatMap { [$0.key, $0.value] }))
                }
            } catch {
                throw .corruptBatch(plan.partition, offset: batch.baseOffset, reason: "\(error)")
            }
        }
        return fingerprints
    }
}
