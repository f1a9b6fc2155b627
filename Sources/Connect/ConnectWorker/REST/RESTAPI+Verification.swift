internal import ConnectCore
internal import HTTP
internal import TextFormats

/// The endpoints that start, describe and cancel the verification of a connector. The leader runs all verifications, so
/// that a client behind a load balancer always reaches the worker that has the result.
extension RESTAPI {
    func startVerification(_ call: Call) throws -> HTTPResponse {
        let options = try Self.parseVerificationOptions(in: call.jsonBody())
        let config = try leaderSnapshot().config
        let name = call.name
        let connector = VerifiedConnectorState(
            isStarted: config.targetState(of: name) == .started,
            readFailure: { [self] in try failure(ofConnector: name) })
        try verifications.start(
            worker.makeConnectorSetup(config.requireConnector(call.name).settings),
            options: options, connector: connector, worker: worker)
        return .json(try verifications.json(of: call.name), status: 202)
    }

    /// Returns the error of a connector or of its first failed task, or nil if nothing has failed.
    private func failure(ofConnector name: String) throws -> String? {
        let current = try herderSnapshot()
        let statuses = current.config.jobs(of: name).compactMap { current.statuses.jobs[$0] }
        return statuses.first { $0.state == .failed }?.trace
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
