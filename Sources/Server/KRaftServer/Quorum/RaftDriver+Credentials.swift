package import InternalRecords
internal import LogStorage
package import Metadata
package import Model
internal import Records

extension RaftDriver {
    /// Returns an image with only the SCRAM credentials and the dynamic configs of `node` from the local metadata
    /// snapshot and log, including uncommitted records.
    ///
    /// Nodes authenticate each other with these credentials until committed metadata is available, because the quorum
    /// could not form otherwise. In a new cluster they come from the `bootstrap` records that formatting wrote.
    package func storedSecurityMetadata(
        of node: BrokerID, _ bootstrap: [MetadataRecord]
    ) throws(MetadataStoreError) -> MetadataImage {
        var image = MetadataImage()
        do throws(MetadataBatchError) {
            try Self.apply(bootstrap, of: node, to: &image)
            if let snapshot = loadedAtStart {
                image = MetadataImage()
                try Self.apply(snapshot.records, of: node, to: &image)
            }
            var next = max(loadedAtStart?.id.offset ?? .zero, store.log.logStartOffset)
            while next < store.log.logEndOffset {
                let batches = try Self.read(store, from: next, upTo: store.log.logEndOffset)
                guard batches.last.map({ $0.header.nextOffset > next }) == true else {
                    throw MetadataBatchError.malformed(next)
                }
                for batch in batches {
                    if batch.header.baseOffset >= next {
                        try Self.apply(
                            try MetadataBatchCodec.decode(batch).records, of: node, to: &image)
                    }
                    next = max(next, batch.header.nextOffset)
                }
            }
        } catch {
            throw .corrupt(path: store.directory, cause: "\(error)")
        }
        return image
    }

    private static func apply(
        _ records: [MetadataRecord], of node: BrokerID, to image: inout MetadataImage
    ) throws(MetadataBatchError) {
        for record in records
        where record.changesCredentials || record.changesDynamicConfigs(of: node) {
            do throws(MetadataReplayError) {
                _ = try image.apply(record)
            } catch {
                preconditionFailure(
                    "Replaying a credential or config record must not fail: \(error)")
            }
        }
    }
}
