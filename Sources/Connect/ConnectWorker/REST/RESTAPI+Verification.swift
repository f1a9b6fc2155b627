internal import ConnectCore
internal import HTTP
internal import TextFormats

/// The endpoints that start, describe and cancel the verification of a connector. The leader runs all verifications, so
/// that a client behind a load balancer always reaches the worker that has the result.
extension RESTAPI {
    func startVerification(_ call: Call) throws -> HTTPResponse {
        let options = try Self.parseVerificationOptions(in: call.jsonBody())
        let config = try leaderSnapshot().config
        try verifications.start(
            worker.makeConnectorSetup(config.requireConnector(call.name).settings),
            options: options,
            isConnectorStarted: config.targetState(of: call.name) == .started, worker: worker)
        return .json(try verifications.json(of: call.name), status: 202)
    }

    func describeVerification(_ call: Call) throws -> HTTPResponse {
        _ = try leaderSnapshot()
        return .json(try verifications.json(of: call.name))
    }

    func cancelVerification(_ call: Call) throws -> HTTPResponse {
        _ = try leaderSnapshot()
        try verifications.cancel(call.name)
        return .json(try verifications.json(of: call.name), status: 202)
    }

    private static func parseVerificationOptions(in body: JSONValue) throws(RequestError)
        -> VerificationOptions
    {
        let invalid = RequestError(
            400,
            "The body must be an object that may have the members tables (an array of names) and repair (a Boolean)."
        )
        guard let members = body.members else { throw invalid }
        var options = VerificationOptions()
        for member in members {
            if member.name == "repair", let repairs = member.value.bool {
                options.repairs = repairs
            } else if member.name == "tables", let names = member.value.array,
                names.allSatisfy({ $0.string != nil })
            {
                options.tables = names.compactMap(\.string)
            } else {
                throw invalid
            }
        }
        return options
    }
}
