package import Bytes
package import InternalRecords
package import Metadata
package import Model
package import Records
package import Wire

/// The encoder of the metadata snapshots (KIP-630) that `storage format` and `storage recover-quorum` write.
package struct SnapshotEncoder {
    /// The size in bytes at which the encoder starts a new batch. Kafka reads batches of up to 8 MiB.
    private static let batchBytesTarget = 1 << 20

    /// The epoch in the snapshot's ID, which every batch must have too.
    let epoch: LeaderEpoch
    let now: Timestamp

    package init(epoch: LeaderEpoch, now: Timestamp) {
        self.epoch = epoch
        self.now = now
    }

    /// Returns the entry of a `VotersRecord` for a controller that has one endpoint.
    package static func voter(_ key: ReplicaKey, at address: Endpoint) -> VotersRecord.Voter {
        let endpoint = VotersRecord.Endpoint(
            name: address.listener, host: address.host, port: address.port)
        return VotersRecord.Voter(
            voterID: key.id.rawValue, voterDirectoryID: key.directoryID.uuid, endpoints: [endpoint],
            kRaftVersionFeature: .init(minSupportedVersion: 0, maxSupportedVersion: 1))
    }

    /// Returns the snapshot of a dynamic quorum: `kraft.version` 1, the voter set, and `records`, which are encoded
    /// with the record versions in `versions`.
    package func snapshot(
        voters: [VotersRecord.Voter], records: [MetadataRecord] = [],
        versions: MetadataRecordVersions = .newest
    ) throws -> SharedBytes {
        let header = SnapshotHeaderRecord(lastContainedLogTimestamp: now.rawValue)
        let version = KRaftVersionRecord(kRaftVersion: 1)
        let voterSet = VotersRecord(voters: voters)
        let controls: [(ControlRecordType, any RecordMessage)] = [
            (.snapshotHeader, header), (.kraftVersion, version), (.kraftVoters, voterSet),
        ]
        var writer = ByteWriter(capacity: 1024)
        writer.bytes(try controlBatch(controls, at: 0))
        writer.bytes(try batches(of: records, in: versions, at: Int64(controls.count)))
        let end = Int64(controls.count + records.count)
        writer.bytes(try controlBatch([(.snapshotFooter, SnapshotFooterRecord())], at: end))
        return writer.finish()
    }

    /// Returns the batches that contain `records`, starting at `offset`.
    package func batches(
        of records: [MetadataRecord], in versions: MetadataRecordVersions, at offset: Int64
    ) throws -> SharedBytes {
        var writer = ByteWriter(capacity: 1024)
        var next = 0
        while next < records.count {
            var batch = RecordBatchBuilder(options(at: offset + Int64(next)))
            while next < records.count, batch.sizeInBytes < Self.batchBytesTarget {
                let record = versions.strippingUnsupportedFields(records[next])
                let value = try record.framed(version: versions.version(of: record))
                batch.append(timestamp: now, key: nil, value: value)
                next += 1
            }
            writer.bytes(try batch.finish())
        }
        return writer.finish()
    }

    /// Returns one batch that contains the given control records.
    package func controlBatch(
        _ records: [(ControlRecordType, any RecordMessage)], at offset: Int64
    ) throws -> SharedBytes {
        var options = options(at: offset)
        options.isControl = true
        var batch = RecordBatchBuilder(options)
        for (type, record) in records {
            var writer = ByteWriter(capacity: 64)
            try record.encode(to: &writer, version: 0)
            batch.append(control: type, value: writer.finish(), timestamp: now)
        }
        return try batch.finish()
    }

    package func options(at offset: Int64) -> RecordBatchBuilder.Options {
        var options = RecordBatchBuilder.Options()
        options.baseOffset = Offset(offset)
        options.partitionLeaderEpoch = epoch
        return options
    }
}
