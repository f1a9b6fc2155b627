public import InternalRecords
internal import Model

/// Conversion of the image to the records of a snapshot file.
extension MetadataImage {
    /// Returns records that reproduce this image when applied in order to an empty image. The first record sets
    /// `metadata.version`, which determines how the others are read.
    public func snapshot() -> [MetadataRecord] {
        var records: [MetadataRecord] = []
        records.reserveCapacity(topics.count * 8 + brokers.count + 16)
        appendFeatures(to: &records)
        for broker in brokers.values { records += broker.records }
        for controller in controllers.values {
            records.append(.registerController(controller.record))
        }
        appendTopics(to: &records)
        appendConfigs(to: &records)
        appendSecurity(to: &records)
        if nextProducerID != ProducerID(0) {
            let record = ProducerIdsRecord(
                brokerID: -1, brokerEpoch: -1, nextProducerID: nextProducerID.rawValue)
            records.append(.producerIds(record))
        }
        return records
    }

    private func appendFeatures(to records: inout [MetadataRecord]) {
        func append(_ name: String, _ level: Int16) {
            records.append(.featureLevel(FeatureLevelRecord(name: name, featureLevel: level)))
        }
        if let level = features[FeatureName.metadataVersion] {
            append(FeatureName.metadataVersion, level)
        }
        for (name, level) in features where name != FeatureName.metadataVersion {
            append(name, level)
        }
    }

    private func appendTopics(to records: inout [MetadataRecord]) {
        for (id, topic) in topics {
            var record = TopicRecord()
            record.name = topic.name
            record.topicID = id.uuid
            records.append(.topic(record))
            for (number, partition) in topic.partitions {
                records.append(.partition(partition.record(for: PartitionKey(id, number))))
            }
        }
    }

    private func appendConfigs(to records: inout [MetadataRecord]) {
        for (resource, settings) in configs {
            for (name, value) in settings {
                let record = ConfigRecord(
                    resourceType: resource.kind.rawValue, resourceName: resource.name, name: name,
                    value: value)
                records.append(.config(record))
            }
        }
    }

    private func appendSecurity(to records: inout [MetadataRecord]) {
        for (entity, limits) in quotas {
            for (key, value) in limits {
                records.append(.clientQuota(ClientQuotaRecord(entity, key, value)))
            }
        }
        for (_, record) in accessControl { records.append(.accessControlEntry(record)) }
        for (_, record) in scramCredentials { records.append(.userScramCredential(record)) }
        for (_, record) in delegationTokens { records.append(.delegationToken(record)) }
    }
}
