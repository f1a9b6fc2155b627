/// The table that gives the log events of a node their place in the health model (decision 0518).
///
/// An error that the table omits counts as a failed task, and so does a warning whose name ends in `Failed`. An
/// architecture test requires an entry for every error, so that the author of an error decides on its place.
package enum FailureEvents {
    package enum Place: Hashable, Sendable {
        /// The event reports a failed connection to the listener in its field `listener`.
        case listener
        case task
        case configuration
        /// The node observes the state that the event reports, and this check reports that state while it lasts.
        case check(HealthCheck)
        /// The node's process ends after the event.
        case exit
    }

    private static let table: KeyValuePairs<Place, String> = [
        .listener: """
        authenticationFailed connectionClosedByLimit connectionRejected invalidFrame partialRequestTimedOut \
        requestRejected tlsHandshakeFailed
        """,
        .task: """
        certificateReloadFailed metadataLoopHung removalRefused secretFileReloadFailed \
        childProcessFailed conflictingLeaders deadLettersDropped duplicateControllerID foreignRemoteSegment \
        futureLogRenameFailed groupLoadFailed journalOpenFailed jwksReloadFailed logCompactionFailed \
        logEndsBeforeRemoteSegments logOpenFailed lostRecordsReportFailed metadataOlderThanLog \
        peerAuthenticationFailed recordValidationFailed remoteLogMetadataSkipped remoteSegmentDamaged \
        remoteSegmentNotIndexed replicaMoveFailed replicaOpenFailed replicaRenameFailed replicaRestoreFailed \
        replicaRetentionFailed replicasDiffer responseEncodingFailed schemaRegistryUnavailable \
        shareRecordsLost shareStateLoadFailed snapshotOlderThanCommitted snapshotWriteFailed \
        tokenAuthenticationFailed transactionLoadFailed truncationRejected
        """,
        .configuration:
            "configVariableUnresolved listenerConfigsIgnored listenerFailed",
        .check(.advertisedListener): "brokerUnreachable",
        .check(.brokerDown): "consumerLagLookupFailed",
        .check(.brokerNotReady): "eventLoopBlocked flushStalled",
        .check(.clusterIDMismatch): "clusterIDMismatch",
        .check(.coordinatorFailing): "markerWriteFailed",
        .check(.corruptRecords): "logCorrupt segmentCorrupt segmentRepairFailed repairFetchFailed",
        .check(.diskSpace): "diskFull",
        .check(.duplicateBrokerID): "duplicateBrokerID",
        .check(.failedDirectory): "logDirectoryFailed",
        .check(.lostRecords): "journalIncomplete logMissing",
        .check(.mirrorFailed): "mirrorTopicFailed",
        .check(.mirrorStalled): "mirrorCutFailed",
        .check(.missingRecords): "recordsMissing",
        .check(.remoteConfigure): "remoteRecordsWithoutTieredStorage tieredReplicaCannotCatchUp",
        .check(.remoteMetadata): "remoteLogMetadataLost remoteLogMetadataReadFailed",
        .check(.remoteUpload): "remoteLogOperationFailed",
        .check(.setAside): "truncatedBelowHighWatermark",
        .exit: "cleanShutdownFailed logCloseFailed metadataDirectoryFailed metadataReplayFailed",
    ]

    /// The place of each event that the table lists.
    package static let places = Dictionary(
        uniqueKeysWithValues: table.flatMap { place, names in
            names.split(separator: " ").map { (String($0), place) }
        })

    /// Parts of the causes of failed connections, with the origin of the failure. The first match decides, and the
    /// origin of any other cause is unknown. A nil origin exempts a peer that is not a Kafka client, such as a port
    /// scanner or a health check.
    private static let connectionCauses: KeyValuePairs<String, Failure.Origin?> = [
        "sent an HTTP request": nil, "sent a TLS alert": nil,
        "does not use the Kafka protocol": nil, "malformed request header": nil,
        "unknown API key": nil, "did not authenticate within": nil, "unexpected eof": nil,
        "password": .client, "security.protocol": .client, "malformed": .client,
        "listener does not support": .client, "did not return a certificate": .client,
        "connection_creation_rate": .client,
        "exceeds max.connections.per.ip": .unknown, "exceeds max.connections": .node,
        "Most file descriptors": .node, "as many connections as its memory limit": .node,
    ]

    /// Returns the failure that a warning or an error in the log reports, or nil if the event does not count.
    ///
    /// - Parameter readFields: Returns the event's fields. This method calls it only for an event that may count.
    package static func failure(
        of event: String, isError: Bool, readFields: () -> [String: String]
    ) -> Failure? {
        let scope: Failure.Scope
        switch places[event] ?? (isError || event.hasSuffix("Failed") ? .task : nil) {
        case .listener: return connectionFailure(of: event, readFields())
        case .task: scope = .task
        case .configuration: scope = .configuration
        case .check, .exit, nil: return nil
        }
        let fields = readFields()
        let subjects = ["listener", "partition", "directory", "url", "peer"].compactMap {
            fields[$0]
        }
        let cause = (subjects + [fields["cause"] ?? "the node's log has the details"])
        var failure = Failure(
            scope, event, origin: isError ? .node : .unknown, cause: cause.joined(separator: ": "))
        failure.remedy = fields["remedy"]
        return failure
    }

    private static func connectionFailure(of event: String, _ fields: [String: String]) -> Failure?
    {
        guard let listener = fields["listener"], let cause = fields["cause"] else { return nil }
        let listed = connectionCauses.first { cause.contains($0.key) }
        // Arbitrary bytes also look like the length of a large request. A Kafka client first reports its software.
        let isForeign = event == "invalidFrame" && listed == nil && fields["software"] == nil
        guard !isForeign, let origin = listed == nil ? .unknown : listed?.value else { return nil }
        var failure = Failure(.listener, listener, origin: origin, cause: "\(event): \(cause)")
        (failure.listener, failure.remedy) = (listener, fields["remedy"])
        failure.host = fields["peer"].map { peer in
            String(peer[..<(peer.lastIndex(of: ":") ?? peer.endIndex)])
        }
        return failure
    }
}
