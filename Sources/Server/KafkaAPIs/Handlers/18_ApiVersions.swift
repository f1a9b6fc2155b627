internal import Bytes
internal import Configuration
internal import Metadata
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Wire
internal import WireMessages

/// The handler for ApiVersions (v0 to v5), which returns the supported version range of each API (KIP-35).
///
/// A request in an unsupported version receives a v0 response with UNSUPPORTED_VERSION and the supported range of
/// ApiVersions, so that the client can retry. Only Martlet's own nodes and clients receive the keys of the private
/// APIs.
///
/// - v3: adds the client's software name and version (KIP-511), and returns feature levels (KIP-584).
/// - v4: includes features whose minimum level is 0.
/// - v5: adds the cluster ID and node ID that the client expects, to detect misrouted connections (KIP-1242).
enum ApiVersionsHandler {
    static let versions: ClosedRange<Int16> = 0...5
    /// The lowest advertised Produce version. The broker rejects versions below 3, but some librdkafka versions require
    /// v0 to be advertised (KAFKA-18659).
    static let advertisedMinProduceVersion: Int16 = 0

    static func handle(_ scope: RequestScope, _ table: APITable) throws(DecodeError) {
        let context = scope.context
        guard versions.contains(context.version) else {
            let response = ApiVersionsResponse(
                errorCode: .unsupportedVersion,
                apiKeys: [
                    .init(
                        apiKey: ApiKey.apiVersions.rawValue, minVersion: versions.lowerBound,
                        maxVersion: versions.upperBound)
                ])
            context.respond(response, version: 0)
            return
        }
        let request: ApiVersionsRequest = try scope.request()
        if let error = validationError(of: request, scope) {
            context.respond(ApiVersionsResponse(errorCode: error))
            return
        }
        if context.version >= 3 {
            scope.connection?.identity.software = ClientSoftware(
                name: request.clientSoftwareName, version: request.clientSoftwareVersion)
        }
        scope.connection?.identity.login?.recordApiVersionsSent()
        let isFromMartlet = request.clientSoftwareName == PeerAPIVersions.softwareName
        var response = Self.response(scope, table, includesPrivateAPIs: isFromMartlet)
        if isFromMartlet {
            let node = scope.shard.context.node
            let identity = NodeIdentity(
                nodeID: node.configuration.nodeID, clusterID: node.clusterID)
            response.responder = identity.field
        }
        context.respond(response)
    }

    /// Returns INVALID_REQUEST for a malformed request, REBOOTSTRAP_REQUIRED if the client expects another cluster or
    /// broker at this address, and otherwise nil. As in Kafka, controller listeners do not compare the IDs.
    private static func validationError(
        of request: ApiVersionsRequest, _ scope: RequestScope
    ) -> ErrorCode? {
        guard scope.context.version >= 3 else { return nil }
        // A client sends both IDs or neither.
        guard isValid(request), (request.clusterID == nil) == (request.nodeID == -1) else {
            return .invalidRequest
        }
        guard let clusterID = request.clusterID, scope.context.listener.kind == .broker else {
            return nil
        }
        let node = scope.shard.context.node
        let isExpectedNode =
            clusterID == node.clusterID && BrokerID(request.nodeID) == node.configuration.nodeID
        return isExpectedNode ? nil : .rebootstrapRequired
    }

    private static func response(
        _ scope: RequestScope, _ table: APITable, includesPrivateAPIs: Bool
    ) -> ApiVersionsResponse {
        var response = ApiVersionsResponse()
        let listener = scope.context.listener.kind
        for entry in table.entries where entry.listeners.contains(listener) {
            guard includesPrivateAPIs || !entry.key.isPrivate,
                let versions = versions(of: entry, on: listener, scope.shard)
            else { continue }
            var advertised = ApiVersionsResponse.ApiVersion()
            advertised.apiKey = entry.key.rawValue
            advertised.minVersion =
                versions == entry.versions ? entry.advertisedMinVersion : versions.lowerBound
            advertised.maxVersion = versions.upperBound
            response.apiKeys.append(advertised)
        }
        guard scope.context.version >= 3 else { return response }
        for feature in SupportedFeatures.all {
            // KAFKA-17492: v3 clients cannot read a range that begins at 0.
            guard scope.context.version >= 4 || feature.levels.lowerBound > 0 else { continue }
            response.supportedFeatures.append(
                .init(
                    name: feature.name, minVersion: feature.levels.lowerBound,
                    maxVersion: feature.levels.upperBound))
        }
        let image = scope.shard.context.image
        response.finalizedFeaturesEpoch = image.position.lastOffset.rawValue
        var finalized = image.finalizedFeatures
        if scope.shard.kraftVersion > 0 {
            finalized.append((FeatureName.kraftVersion, scope.shard.kraftVersion))
        }
        for (name, level) in finalized.sorted(by: { $0.name < $1.name }) {
            response.finalizedFeatures.append(
                .init(name: name, maxVersionLevel: level, minVersionLevel: level))
        }
        return response
    }

    /// Returns the versions of an API to advertise. For a forwarded API these are the versions that the controller also
    /// supports, because it may run a different build.
    private static func versions(
        of entry: APIEntry, on listener: ListenerKind, _ shard: Shard
    ) -> ClosedRange<Int16>? {
        // Like Kafka without a telemetry plug-in, a broker that exports no client metrics hides these APIs.
        if entry.key == .getTelemetrySubscriptions || entry.key == .pushTelemetry {
            return shard.context.node.clientTelemetry.isEnabled ? entry.versions : nil
        }
        guard listener == .broker, entry.key.descriptor?.isForwarded == true,
            let controller = shard.controllerVersions
        else { return entry.versions }
        guard let controllerRange = controller[entry.key], controllerRange.overlaps(entry.versions)
        else {
            return nil
        }
        return controllerRange.clamped(to: entry.versions)
    }

    /// Validates the software name and version (KIP-511). Both may contain letters, digits, dashes and dots, and must
    /// begin and end with a letter or digit.
    private static func isValid(_ request: ApiVersionsRequest) -> Bool {
        [request.clientSoftwareName, request.clientSoftwareVersion].allSatisfy { text in
            let isAllowedCharacter = { (byte: UInt8) in
                isAlphanumeric(byte) || byte == UInt8(ascii: "-") || byte == UInt8(ascii: ".")
            }
            guard let first = text.utf8.first, let last = text.utf8.last else { return false }
            return isAlphanumeric(first) && isAlphanumeric(last)
                && text.utf8.allSatisfy(isAllowedCharacter)
        }
    }

    private static func isAlphanumeric(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
            UInt8(ascii: "0")...UInt8(ascii: "9"):
            true
        default: false
        }
    }
}
