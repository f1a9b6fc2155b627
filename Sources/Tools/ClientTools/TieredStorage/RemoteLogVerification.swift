internal import ClientRuntime
internal import Diagnostics
internal import Health
internal import Model
internal import Ports
internal import RemoteLogMetadata
internal import RemoteStorage
internal import TieredBucket
internal import ToolKit

/// The part of `martlet verify` that downloads the remote segments of tiered partitions and checks them.
struct RemoteLogVerification {
    struct Target: Sendable {
        let partition: TopicPartition
        let key: PartitionKey
        /// The highest local log start offset of the replicas, which must be read before the metadata. Remote segments
        /// must cover the offsets from the log start offset up to this offset.
        let localStart: Offset
    }

    private struct DamagedSegment {
        let target: Target
        let segment: RemoteSegmentMetadata
        let problem: String
    }

    let bucket: Bucket
    let admin: Admin
    let client: ClientConfiguration
    let host: ToolContext
    /// The interval between progress reports, or nil for the default.
    let interval: Duration?

    /// Verifies the partitions, and returns true if their remote segments are complete and intact.
    func run(_ targets: [Target]) async throws(ToolFailure) -> Bool {
        // A leader advances the log start offset before it deletes a segment. This method reads the log start offset
        // after the metadata, so a segment that retention has just deleted is not reported as a gap.
        let catalog = try await RemoteLogCatalog.load(client, on: host)
        let starts = try await requireSuccess(
            await admin.listOffsets(targets.map { ($0.partition, .earliest) }))
        var progress = ProgressIndicator(
            of: targets.count, "tiered partitions", every: interval, on: host.output)
        var failed: Set<TopicPartition> = []
        var damaged: [DamagedSegment] = []
        for (target, (_, start)) in zip(targets, starts) {
            let logStart: Offset
            let segments: [RemoteSegmentMetadata]
            let ends: [LeaderEpoch: Offset]
            do throws(ClientError) {
                let offset = try start.get().offset
                logStart = offset
                segments = catalog.readableSegments(of: target.key).filter {
                    $0.endOffset >= offset
                }
                ends = try await Self.epochEnds(of: segments, in: target.partition, using: admin)
            } catch {
                // A partition without a leader must not hide the damage in the remaining partitions.
                failed.insert(target.partition)
                progress.advance(by: 1)
                progress.clear()
                host.output.line(
                    "\(target.partition): the remote segments were not checked: \(error.description)"
                )
                continue
            }
            let found = try await findDamage(in: segments, of: target, &progress)
            let gaps = Self.gaps(
                between: segments, in: logStart..<max(logStart, target.localStart), epochEnds: ends)
            progress.advance(by: 1)
            progress.clear()
            for gap in gaps {
                failed.insert(target.partition)
                host.output.line(
                    "\(target.partition): offsets \(gap.lowerBound.rawValue) to \(gap.upperBound.rawValue - 1) "
                        + "are in no remote segment of the leader's log, and not on the disks of all replicas"
                )
            }
            if found.isEmpty, gaps.isEmpty { host.output.line(Self.summary(segments, of: target)) }
            host.output.flush()
            damaged += found
        }
        failed.formUnion(try await report(damaged))
        host.output.line(
            failed.isEmpty
                ? "The bucket has the remote segments of \(counted(targets.count, "tiered partition"))."
                : "The remote segments of \(failed.count) of \(targets.count) tiered partitions failed the "
                    + "verification. The lines above give the causes.")
        return failed.isEmpty
    }

    /// Returns the parts of `range` that no segment covers. The segments are sorted by start offset, and may overlap.
    ///
    /// - Parameter epochEnds: The end offset of each epoch in the leader's log. A segment covers only the offsets at
    ///   which it matches that log, because an unclean election can leave segments of a diverged log in the bucket.
    static func gaps(
        between segments: [RemoteSegmentMetadata], in range: Range<Offset>,
        epochEnds: [LeaderEpoch: Offset]
    ) -> [Range<Offset>] {
        var gaps: [Range<Offset>] = []
        var next = range.lowerBound
        for segment in segments where segment.startOffset < range.upperBound {
            let end = matchingEnd(of: segment, epochEnds: epochEnds)
            guard end > max(next, segment.startOffset) else { continue }
            if segment.startOffset > next { gaps.append(next..<segment.startOffset) }
            next = end
        }
        return next < range.upperBound ? gaps + [next..<range.upperBound] : gaps
    }

    /// Returns the offset (exclusive) up to which `segment` matches the leader's log. Returns the start offset of the
    /// segment if no record matches.
    private static func matchingEnd(
        of segment: RemoteSegmentMetadata, epochEnds: [LeaderEpoch: Offset]
    ) -> Offset {
        var end = segment.offsets.upperBound
        for entry in segment.leaderEpochs.reversed() {
            let sharedEnd = min(end, epochEnds[entry.epoch] ?? Offset.none)
            if sharedEnd > entry.startOffset { return sharedEnd }
            end = entry.startOffset
        }
        return segment.startOffset
    }

    /// Requests the end offset of each of the segments' epochs from the partition's leader.
    static func epochEnds(
        of segments: [RemoteSegmentMetadata], in partition: TopicPartition, using admin: Admin
    )
        async throws(ClientError) -> [LeaderEpoch: Offset]
    {
        var ends: [LeaderEpoch: Offset] = [:]
        for epoch in Set(segments.flatMap(\.leaderEpochs).map(\.epoch)).sorted() {
            let found = try await admin.sendToLeaders(.endOffset(of: epoch, in: partition))
            guard let result = found[partition] else { continue }
            ends[epoch] = try result.get()
        }
        return ends
    }

    private static func summary(_ segments: [RemoteSegmentMetadata], of target: Target) -> String {
        guard let start = segments.first?.startOffset, let end = segments.map(\.endOffset).max()
        else { return "\(target.partition): no remote segments" }
        let subject =
            segments.count == 1 ? "1 remote segment is" : "\(segments.count) remote segments are"
        return
            "\(target.partition): \(subject) intact, with offsets \(start.rawValue) to \(end.rawValue)"
    }

    /// Prints the damaged segments and returns their partitions. Skips the segments that a broker has started to delete
    /// during the verification.
    private func report(_ damaged: [DamagedSegment]) async throws(ToolFailure) -> [TopicPartition] {
        guard !damaged.isEmpty else { return [] }
        let catalog = try await RemoteLogCatalog.load(client, on: host)
        let readable = Set(
            Set(damaged.map(\.target.key)).flatMap(catalog.readableSegments).map(\.id))
        return damaged.filter { readable.contains($0.segment.id) }.map { entry in
            host.output.line(
                "\(entry.target.partition): remote segment with offsets \(entry.segment.startOffset.rawValue) to "
                    + "\(entry.segment.endOffset.rawValue) (\(entry.segment.id)): \(entry.problem)")
            return entry.target.partition
        }
    }

    // MARK: Segments

    private func findDamage(
        in segments: [RemoteSegmentMetadata], of target: Target, _ progress: inout ProgressIndicator
    ) async throws(ToolFailure) -> [DamagedSegment] {
        var damaged: [DamagedSegment] = []
        for segment in segments {
            guard !InterruptHandler.isInterrupted else { throw .exit(ExitCode.interrupted) }
            progress.report("\(target.partition) at offset \(segment.startOffset.rawValue)")
            let name = RemoteSegmentName(
                topic: target.partition.topic.text, topicID: target.key.topicID.uuid,
                partition: target.key.partition, startOffset: segment.startOffset,
                segmentID: segment.id)
            let objects = RemoteSegment(name: name, customMetadata: segment.customMetadata)
            do {
                _ = try await bucket.perform { $0.verify(segment, at: objects, completion: $1) }
            } catch {
                // An outage or wrong credentials do not show that the segment is damaged. Stop, because such an error
                // would affect every segment.
                if case .store(let failure) = error, failure.kind != .noSuchKey {
                    throw .failed("The bucket cannot be read: \(error.description)")
                }
                damaged.append(
                    DamagedSegment(target: target, segment: segment, problem: error.description))
            }
        }
        return damaged
    }
}
