public import InternalRecords
internal import Model

/// Conversion between registrations and metadata records.
extension BrokerRegistration {
    init(_ record: RegisterBrokerRecord) throws(MetadataReplayError) {
        let endpoints = try record.endPoints.map { point throws(MetadataReplayError) in
            try Endpoint(record: point.name, point.host, point.port, point.securityProtocol)
        }
        let features = try record.features.map { feature throws(MetadataReplayError) in
            try FeatureRange(
                record: feature.name, feature.minSupportedVersion, feature.maxSupportedVersion)
        }
        self.init(
            id: BrokerID(record.brokerID), epoch: BrokerEpoch(record.brokerEpoch),
            incarnationID: record.incarnationID, endpoints: endpoints,
            features: features.sorted { $0.name < $1.name }, rack: record.rack,
            isFenced: record.fenced, isInControlledShutdown: record.inControlledShutdown,
            directories: sorted(record.logDirs),
            cordonedDirectories: record.cordonedLogDirs.map(sorted))
    }

    /// The metadata record for this registration. It lists all registered directories, including offline ones.
    public var record: RegisterBrokerRecord {
        RegisterBrokerRecord(
            brokerID: id.rawValue, incarnationID: incarnationID, brokerEpoch: epoch.rawValue,
            endPoints: endpoints.map { endpoint in
                RegisterBrokerRecord.BrokerEndpoint(
                    name: endpoint.listener, host: endpoint.host, port: endpoint.port,
                    securityProtocol: endpoint.securityProtocol.rawValue)
            },
            features: features.map { range in
                RegisterBrokerRecord.BrokerFeature(
                    name: range.name, minSupportedVersion: range.levels.lowerBound,
                    maxSupportedVersion: range.levels.upperBound)
            }, rack: rack, fenced: isFenced, inControlledShutdown: isInControlledShutdown,
            logDirs: registeredDirectories.map(\.uuid),
            cordonedLogDirs: cordonedDirectories.map { $0.map(\.uuid) })
    }

    /// The records that reproduce this registration. A change record follows if some directories are offline.
    public var records: [MetadataRecord] {
        guard !offlineDirectories.isEmpty else { return [.registerBroker(record)] }
        let change = BrokerRegistrationChangeRecord(
            brokerID: id.rawValue, brokerEpoch: epoch.rawValue, logDirs: directories.map(\.uuid))
        return [.registerBroker(record), .brokerRegistrationChange(change)]
    }
}

extension ControllerRegistration {
    init(_ record: RegisterControllerRecord) throws(MetadataReplayError) {
        let endpoints = try record.endPoints.map { point throws(MetadataReplayError) in
            try Endpoint(record: point.name, point.host, point.port, point.securityProtocol)
        }
        let features = try record.features.map { feature throws(MetadataReplayError) in
            try FeatureRange(
                record: feature.name, feature.minSupportedVersion, feature.maxSupportedVersion)
        }
        self.init(
            id: BrokerID(record.controllerID), incarnationID: record.incarnationID,
            endpoints: endpoints, features: features.sorted { $0.name < $1.name },
            isReadyToMigrate: record.zkMigrationReady)
    }

    /// The metadata record for this registration.
    public var record: RegisterControllerRecord {
        RegisterControllerRecord(
            controllerID: id.rawValue, incarnationID: incarnationID,
            zkMigrationReady: isReadyToMigrate,
            endPoints: endpoints.map { endpoint in
                RegisterControllerRecord.ControllerEndpoint(
                    name: endpoint.listener, host: endpoint.host, port: endpoint.port,
                    securityProtocol: endpoint.securityProtocol.rawValue)
            },
            features: features.map { range in
                RegisterControllerRecord.ControllerFeature(
                    name: range.name, minSupportedVersion: range.levels.lowerBound,
                    maxSupportedVersion: range.levels.upperBound)
            })
    }
}

extension Endpoint {
    fileprivate init(
        record listener: String, _ host: String, _ port: UInt16, _ security: Int16
    ) throws(MetadataReplayError) {
        guard let security = SecurityProtocol(rawValue: security) else {
            throw .invalidSecurityProtocol(security)
        }
        self.init(listener: listener, host: host, port: port, securityProtocol: security)
    }
}

extension FeatureRange {
    fileprivate init(record name: String, _ low: Int16, _ high: Int16) throws(MetadataReplayError) {
        guard low <= high else { throw .invalidFeatureRange(name: name, from: low, to: high) }
        self.init(name, low...high)
    }
}
