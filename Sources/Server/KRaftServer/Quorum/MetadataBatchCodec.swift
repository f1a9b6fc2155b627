internal import Bytes
internal import InternalRecords
internal import LogDirectories
internal import LogStorage
internal import Metadata
internal import Model
internal import Raft
internal import Records
internal import Wire

/// An error in reading stored metadata.
enum MetadataBatchError: Error, Equatable {
    case batch(RecordBatchError)
    case record(Offset, DecodeError)
    /// An invalid batch, such as one with a record that has no value or with an invalid voter.
    case malformed(Offset)
    case unreadable(Offset, LogError)
    /// A snapshot without its footer.
    case incomplete
}

extension MetadataBatchError: CustomStringConvertible {
    var description: String {
        switch self {
        case .batch(let error): error.description
        case .record(let offset, let error):
            "the record at offset \(offset.rawValue) cannot be decoded: \(error)"
        case .malformed(let offset): "the batch at offset \(offset.rawValue) is malformed"
        case .unreadable(let offset, let error):
            "offset \(offset.rawValue) cannot be read: \(error)"
        case .incomplete: "the snapshot has no footer"
        }
    }
}

/// The conversion between metadata records and record batches.
enum MetadataBatchCodec {
    /// The maximum size of a batch in bytes. Larger lists of records are split into several batches.
    static let batchBytesMax = 8 << 20

    /// Encodes `records` as batches that start at offset `base`, using record versions that every node can read.
    static func encode(
        _ records: [MetadataRecord], in versions: MetadataRecordVersions, from base: Offset,
        term: Term,
        timestamp: Timestamp
    ) throws(EncodeError) -> [SharedBytes] {
        var batches: [SharedBytes] = []
        var builder = self.builder(at: base, term)
        for record in records {
            let value = try record.framed(version: versions.version(of: record))
            if !builder.isEmpty, builder.sizeInBytes + value.count > batchBytesMax {
                let next = builder.nextOffset
                batches.append(finishUncompressed(builder))
                builder = self.builder(at: next, term)
            }
            builder.append(timestamp: timestamp, key: nil, value: value)
        }
        if !builder.isEmpty { batches.append(finishUncompressed(builder)) }
        return batches
    }

    private static func builder(at base: Offset, _ term: Term) -> RecordBatchBuilder {
        var options = RecordBatchBuilder.Options()
        options.baseOffset = base
        options.partitionLeaderEpoch = LeaderEpoch(term.rawValue)
        return RecordBatchBuilder(options, capacity: 4096)
    }

    private static func finishUncompressed(_ builder: consuming RecordBatchBuilder) -> SharedBytes {
        do {
            return try builder.finish()
        } catch {
            preconditionFailure("an uncompressed batch cannot fail to compress: \(error)")
        }
    }

    /// Encodes `records` as one control batch that starts at offset `base`.
    static func encodeControlBatch(
        _ records: [(ControlRecordType, SharedBytes)], from base: Offset, term: Term,
        timestamp: Timestamp
    ) -> SharedBytes {
        var options = RecordBatchBuilder.Options()
        options.baseOffset = base
        options.partitionLeaderEpoch = LeaderEpoch(term.rawValue)
        options.isControl = true
        var builder = RecordBatchBuilder(options)
        for (type, value) in records {
            builder.append(control: type, value: value, timestamp: timestamp)
        }
        return finishUncompressed(builder)
    }

    /// Decodes the metadata records of a batch. A control batch yields no records.
    static func decode(_ batch: RecordBatchView) throws(MetadataBatchError) -> CommittedBatch {
        var records: [MetadataRecord] = []
        let header = batch.header
        if !batch.isControl {
            var cursor: RecordCursor
            do throws(RecordBatchError) {
                cursor = try batch.records()
            } catch {
                throw .batch(error)
            }
            while let record = try next(&cursor) {
                guard let value = record.value else { throw .malformed(record.offset) }
                do throws(DecodeError) {
                    records.append(try MetadataRecord(framed: value))
                } catch {
                    throw .record(record.offset, error)
                }
            }
        }
        return CommittedBatch(
            baseOffset: header.baseOffset, records: records,
            position: MetadataPosition(
                lastOffset: header.lastOffset, term: Term(header.partitionLeaderEpoch.rawValue),
                timestamp: header.maxTimestamp))
    }

    private static func next(_ cursor: inout RecordCursor) throws(MetadataBatchError) -> Record? {
        do throws(RecordBatchError) {
            return try cursor.next()
        } catch {
            throw .batch(error)
        }
    }

    /// Summarizes the offsets, epochs and voter changes of `batches` for the Raft state machine. Verifies that the
    /// offsets are contiguous, because the CRC does not cover the base offset.
    static func summarize(of batches: [RecordBatchView]) throws(MetadataBatchError)
        -> AppendedBatches?
    {
        guard let first = batches.first, let last = batches.last else { return nil }
        var epochs: [OffsetAndEpoch] = []
        var voters: [VoterHistory.Entry<VoterSet>] = []
        var versions: [VoterHistory.Entry<Int16>] = []
        var next = first.header.baseOffset
        for batch in batches {
            guard batch.header.baseOffset == next else { throw .malformed(next) }
            next = batch.header.nextOffset
            let epoch = batch.header.partitionLeaderEpoch
            if epochs.last?.epoch != epoch {
                epochs.append(OffsetAndEpoch(offset: batch.header.baseOffset, epoch: epoch))
            }
            guard batch.isControl else { continue }
            for controlRecord in try decodeControlRecords(of: batch) {
                switch controlRecord.type {
                case .kraftVoters:
                    voters.append(
                        .init(
                            offset: controlRecord.offset,
                            value: try voterSet(controlRecord)))
                case .kraftVersion:
                    versions.append(
                        .init(
                            offset: controlRecord.offset,
                            value: try version(controlRecord)))
                default: break
                }
            }
        }
        return AppendedBatches(
            base: first.header.baseOffset, end: last.header.nextOffset, epochs: epochs,
            voterSets: voters, kraftVersions: versions)
    }

    static func decodeControlRecords(
        of batch: RecordBatchView
    ) throws(MetadataBatchError) -> [ControlRecord] {
        do throws(RecordBatchError) {
            return try batch.controlRecords()
        } catch {
            throw .batch(error)
        }
    }

    /// Splits `bytes` into batches and verifies their CRCs. Ignores a truncated batch at the end.
    static func split(_ bytes: SharedBytes) throws(MetadataBatchError) -> [RecordBatchView] {
        var batches: [RecordBatchView] = []
        var sequence = RecordBatchSequence(bytes)
        do throws(RecordBatchError) {
            while let batch = try sequence.next() {
                try batch.checkCRC()
                batches.append(batch)
            }
        } catch {
            throw .batch(error)
        }
        return batches
    }
}

// MARK: - Control records

extension MetadataBatchCodec {
    static func voterSet(_ controlRecord: ControlRecord) throws(MetadataBatchError) -> VoterSet {
        let record: VotersRecord = try body(of: controlRecord)
        var voters: [VoterSet.Voter] = []
        for voter in record.voters {
            guard !voters.contains(where: { $0.key.id.rawValue == voter.voterID }) else {
                throw .malformed(controlRecord.offset)
            }
            let range = voter.kRaftVersionFeature
            guard range.minSupportedVersion <= range.maxSupportedVersion else {
                throw .malformed(controlRecord.offset)
            }
            voters.append(
                VoterSet.Voter(
                    ReplicaKey(BrokerID(voter.voterID), DirectoryID(voter.voterDirectoryID)),
                    endpoints: voter.endpoints.map {
                        VoterSet.Endpoint(
                            listener: $0.name,
                            address: QuorumAddress(host: $0.host, port: $0.port))
                    },
                    supportedVersions: range.minSupportedVersion...range.maxSupportedVersion))
        }
        return VoterSet(voters)
    }

    static func version(_ controlRecord: ControlRecord) throws(MetadataBatchError) -> Int16 {
        let record: KRaftVersionRecord = try body(of: controlRecord)
        return record.kRaftVersion
    }

    private static func body<Body: RecordMessage>(
        of controlRecord: ControlRecord
    ) throws(MetadataBatchError) -> Body {
        var reader = ByteReader(controlRecord.value)
        do throws(DecodeError) {
            return try Body(from: &reader, version: 0)
        } catch {
            throw .record(controlRecord.offset, error)
        }
    }

    /// Encodes the value of a control record in version 0. Kafka decodes every control record in that version,
    /// regardless of its `version` field, and cannot start on a log with version 1 of `LeaderChangeMessage`.
    static func value(_ body: some RecordMessage) -> SharedBytes {
        var writer = ByteWriter()
        do throws(EncodeError) {
            try body.encode(to: &writer, version: 0)
        } catch {
            preconditionFailure("a control record failed to encode: \(error)")
        }
        return writer.finish()
    }

    static func value(_ voters: VoterSet) -> SharedBytes {
        let entries = voters.voters.map { voter in
            VotersRecord.Voter(
                voterID: voter.key.id.rawValue, voterDirectoryID: voter.key.directoryID.uuid,
                endpoints: voter.endpoints.map {
                    .init(name: $0.listener, host: $0.address.host, port: $0.address.port)
                },
                kRaftVersionFeature: .init(
                    minSupportedVersion: voter.supportedVersions.lowerBound,
                    maxSupportedVersion: voter.supportedVersions.upperBound))
        }
        return value(VotersRecord(voters: entries))
    }

    static func value(_ version: Int16) -> SharedBytes {
        value(KRaftVersionRecord(kRaftVersion: version))
    }

    static func value(_ change: Raft.LeaderChange) -> SharedBytes {
        let message = LeaderChangeMessage(
            leaderID: change.leader.rawValue, voters: change.voters.map { .init($0.id) },
            grantingVoters: change.grantedBy.map { .init($0.id) })
        return value(message)
    }
}

extension LeaderChangeMessage.Voter {
    fileprivate init(_ id: BrokerID) {
        self.init(voterID: id.rawValue)
    }
}
