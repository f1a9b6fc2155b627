internal import Bytes
internal import InternalRecords
internal import Metadata
internal import Model
internal import Raft
internal import Records
internal import Wire

/// The contents of a snapshot file (KIP-630): record batches between a header and a footer. Its control records hold
/// the voter set as of the snapshot's end offset.
struct MetadataSnapshot: Sendable {
    /// The snapshot ID: the offset after the last record in the snapshot, and that record's epoch.
    let id: OffsetAndEpoch
    let records: [MetadataRecord]
    let membership: SnapshotMembership
    /// The timestamp of the last record that the snapshot includes.
    let timestamp: Timestamp
    /// The file size in bytes, or 0 until the file is written.
    var bytes: Int64 = 0

    /// The description of this snapshot that the Raft state machine uses.
    var file: RaftLogState.Snapshot { RaftLogState.Snapshot(id: id, bytes: bytes) }

    /// The metadata log position of the last record that the snapshot includes.
    var position: MetadataPosition {
        MetadataPosition(
            lastOffset: id.offset - 1, term: Term(id.epoch.rawValue), timestamp: timestamp)
    }
}

extension MetadataSnapshot {
    /// The number of bytes at the start of a snapshot file that are guaranteed to contain the header.
    static let headerBytesMax = 64 << 10

    /// Parses a snapshot file. Pass `needsFooter: false` for the bootstrap file written by formatting, which may lack a
    /// footer.
    init(
        _ bytes: SharedBytes, id: OffsetAndEpoch, needsFooter: Bool = true
    ) throws(MetadataBatchError) {
        var records: [MetadataRecord] = []
        var voters: VoterSet?
        var version: Int16?
        var timestamp = Timestamp.none
        var isComplete = false
        var next = Offset.zero
        for batch in try MetadataBatchCodec.split(bytes) {
            // Validate the epoch and the base offset, which the CRC does not cover.
            let hasExpectedEpoch = batch.header.partitionLeaderEpoch == id.epoch || !needsFooter
            guard batch.header.baseOffset == next, hasExpectedEpoch else { throw .malformed(next) }
            next = batch.header.nextOffset
            guard batch.isControl else {
                records += try MetadataBatchCodec.decode(batch).records
                timestamp = max(timestamp, batch.header.maxTimestamp)
                continue
            }
            for control in try MetadataBatchCodec.decodeControlRecords(of: batch) {
                switch control.type {
                case .kraftVoters: voters = try MetadataBatchCodec.voterSet(control)
                case .kraftVersion: version = try MetadataBatchCodec.version(control)
                case .snapshotHeader: timestamp = Self.timestamp(of: control) ?? timestamp
                case .snapshotFooter: isComplete = true
                default: break
                }
            }
        }
        guard isComplete || !needsFooter else { throw .incomplete }
        self.init(
            id: id, records: records,
            membership: SnapshotMembership(voters: voters, kraftVersion: version),
            timestamp: timestamp, bytes: Int64(bytes.count))
    }

    /// Returns the last record's timestamp from the snapshot header at the start of `bytes`, or nil if there is no
    /// header.
    static func timestamp(in bytes: SharedBytes) throws(MetadataBatchError) -> Timestamp? {
        guard let batch = try MetadataBatchCodec.split(bytes).first, batch.isControl else {
            return nil
        }
        for control in try MetadataBatchCodec.decodeControlRecords(of: batch)
        where control.type == .snapshotHeader {
            return timestamp(of: control)
        }
        return nil
    }

    private static func timestamp(of header: ControlRecord) -> Timestamp? {
        header.value.count >= 10 ? Timestamp(header.value.integer(at: 2)) : nil
    }

    /// The metadata record versions with which to encode this snapshot. They follow from the `metadata.version` record
    /// at the start of the snapshot.
    private var versions: MetadataRecordVersions {
        for record in records {
            guard case .featureLevel(let level) = record else { break }
            guard level.name == FeatureName.metadataVersion else { continue }
            return MetadataRecordVersions(metadata: MetadataVersion(level.featureLevel))
        }
        return .newest
    }

    /// Encodes the snapshot as the batches of its file.
    func batches() -> [SharedBytes] {
        let term = Term(id.epoch.rawValue)
        let header = SnapshotHeaderRecord(lastContainedLogTimestamp: timestamp.rawValue)
        var controls: [(ControlRecordType, SharedBytes)] = [
            (.snapshotHeader, MetadataBatchCodec.value(header))
        ]
        if let version = membership.kraftVersion {
            controls.append((.kraftVersion, MetadataBatchCodec.value(version)))
        }
        if let voters = membership.voters {
            controls.append((.kraftVoters, MetadataBatchCodec.value(voters)))
        }
        var batches = [
            MetadataBatchCodec.encodeControlBatch(
                controls, from: .zero, term: term, timestamp: timestamp)
        ]
        let base = Offset(Int64(controls.count))
        let versions = versions
        do throws(EncodeError) {
            batches += try MetadataBatchCodec.encode(
                records.map(versions.strippingUnsupportedFields), in: versions, from: base,
                term: term,
                timestamp: timestamp)
        } catch {
            preconditionFailure("a replayed record failed to encode: \(error)")
        }
        let footer = MetadataBatchCodec.value(SnapshotFooterRecord())
        batches.append(
            MetadataBatchCodec.encodeControlBatch(
                [(.snapshotFooter, footer)], from: base + Int64(records.count), term: term,
                timestamp: timestamp))
        return batches
    }
}
