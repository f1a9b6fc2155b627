internal import Bytes
internal import ClientRuntime
internal import Model
internal import TextFormats
package import ToolKit

/// The `kafka-delegation-tokens` tool, which creates, renews, expires and describes delegation tokens (KIP-48).
package enum DelegationTokenCommand: Tool {
    package static let name = "delegation-tokens"
    package static let summary = "Create, renew, expire or describe delegation tokens."
    package static let flags = [
        Flag.bootstrapServerFlag(),
        Flag(
            "command-config", .value("file"),
            "A file of client properties. Token requests require an authenticated connection.",
            isRequired: true),
        Flag("create", "Create a token."),
        Flag("renew", "Renew a token."),
        Flag("expire", "Expire a token."),
        Flag("describe", "List the tokens that you are authorized to describe."),
        Flag.json(with: "--describe"),
        Flag(
            "owner-principal", .values("User:name"),
            "With --create: the owner, by default you. With --describe: filter by owner; repeatable."
        ),
        Flag(
            "renewer-principal", .values("User:name"),
            "With --create: a principal that may renew the token. Repeatable."),
        Flag(
            "max-life-time-period", .value("ms"),
            "With --create: the maximum lifetime. -1 uses the broker's limit."
        ),
        Flag(
            "renew-time-period", .value("ms"),
            "With --renew: the renewal period. -1 uses the broker's default."),
        Flag(
            "expiry-time-period", .value("ms"),
            "With --expire: the time until the token expires. -1 expires it immediately."),
        Flag("hmac", .value("base64"), "With --renew and --expire: the token's HMAC."),
    ]

    /// The required and the optional flags of each action.
    private static let flagsByAction: [String: (needed: [String], others: [String])] = [
        "create": (["max-life-time-period"], ["owner-principal", "renewer-principal"]),
        "renew": (["hmac", "renew-time-period"], []),
        "expire": (["hmac", "expiry-time-period"], []),
        "describe": ([], ["owner-principal"]),
    ]

    package static func run(_ arguments: Arguments, on host: ToolContext) async throws(ToolFailure)
        -> Int32
    {
        let action = try action(arguments)
        let owners = try principals("owner-principal", arguments)
        let renewers = try principals("renewer-principal", arguments)
        guard action == "describe" || owners.count <= 1 else {
            throw .usage("A token can have only one owner")
        }
        let hmac = try arguments.value("hmac").map { text throws(ToolFailure) in
            guard let bytes = SharedBytes(base64: text) else {
                throw .usage("Argument '\(text)' of option hmac is not valid base64")
            }
            return bytes
        }
        let period = try period(arguments)
        let admin = try await host.admin(arguments)
        let output = host.output
        do throws(ToolFailure) {
            switch action {
            case "create": try await create(owners.first, renewers, period, admin, output)
            case "describe": try await describe(owners, admin, output, isJSON: arguments.isJSON)
            default: try await change(action, hmac ?? .empty, period, admin, output)
            }
        } catch {
            await admin.close()
            throw error
        }
        await admin.close()
        return ExitCode.success
    }

    // MARK: Arguments

    static func action(_ arguments: Arguments) throws(ToolFailure) -> String {
        let action = try arguments.exactlyOne(of: ["create", "renew", "expire", "describe"])
        let own = flagsByAction[action] ?? ([], [])
        for flag in own.needed { _ = try arguments.required(flag) }
        let all = Set(flagsByAction.values.flatMap { $0.needed + $0.others })
        for flag in all.subtracting(own.needed + own.others).sorted() where arguments.has(flag) {
            throw .usage("Option \"[\(flag)]\" can't be used with option \"[\(action)]\"")
        }
        return action
    }

    private static func principals(
        _ flag: String, _ arguments: Arguments
    ) throws(ToolFailure) -> [Identifier] {
        let names = arguments.values(flag).map(trimmed)
        for name in names where name.split(separator: ":", maxSplits: 1).count < 2 {
            throw .usage("\(name) is not a principal. Include the type, as in User:\(name)")
        }
        return names.map(Identifier.init)
    }

    private static func trimmed(_ text: String) -> String {
        String(text.drop { $0 == " " }.reversed().drop { $0 == " " }.reversed())
    }

    /// Returns the lifetime, renewal or expiry period of the action, or nil if it is absent or negative.
    private static func period(_ arguments: Arguments) throws(ToolFailure) -> Duration? {
        for flag in ["max-life-time-period", "renew-time-period", "expiry-time-period"] {
            if let limit = try arguments.limit(flag) { return .milliseconds(limit) }
        }
        return nil
    }

    // MARK: Actions

    private static func create(
        _ owner: Identifier?, _ renewers: [Identifier], _ lifetime: Duration?, _ admin: Admin,
        _ output: ToolOutput
    ) async throws(ToolFailure) {
        output.line(
            "Calling create token operation with renewers :\(list(renewers)) , "
                + "max-life-time-period :\(lifetime?.inMilliseconds ?? -1)")
        let token = try await requireSuccess(
            await admin.createDelegationToken(
                for: owner, renewers: renewers, lifetime: lifetime))
        output.line("Created delegation token with tokenId : \(token.id)")
        output.line("")
        for line in table([token]) { output.line(line) }
    }

    private static func describe(
        _ owners: [Identifier], _ admin: Admin, _ output: ToolOutput, isJSON: Bool
    ) async throws(ToolFailure) {
        if !isJSON {
            output.line(
                owners.isEmpty
                    ? "Calling describe token operation for current user."
                    : "Calling describe token operation for owners: \(list(owners))")
        }
        let tokens = try await requireSuccess(
            await admin.describeDelegationTokens(of: owners.isEmpty ? nil : owners))
        if isJSON {
            output.json(["tokens": tokens])
            return
        }
        output.line("Total number of tokens : \(tokens.count)")
        for line in table(tokens) { output.line(line) }
    }

    private static func change(
        _ action: String, _ hmac: SharedBytes, _ period: Duration?, _ admin: Admin,
        _ output: ToolOutput
    ) async throws(ToolFailure) {
        let flag = action == "renew" ? "renew-time-period" : "expire-time-period"
        output.line(
            "Calling \(action) token operation with hmac :\(hmac.base64) , "
                + "\(flag) :\(period?.inMilliseconds ?? -1)")
        let end = try await mapClientError { () async throws(ClientError) in
            action == "renew"
                ? try await admin.renewDelegationToken(hmac, for: period)
                : try await admin.expireDelegationToken(hmac, after: period)
        }
        output.line(
            "Completed \(action) operation. New expiry date : \(TimestampFormat.minute(end))")
    }

    // MARK: Output

    private static let widths = [15, 30, 15, 15, 25, 15, 15, 15]

    /// Formats delegation tokens as a table in Kafka's layout, with a blank line between rows. The column widths suit
    /// shorter HMACs.
    static func table(_ tokens: [DelegationToken]) -> [String] {
        let head = [
            "TOKENID", "HMAC", "OWNER", "REQUESTER", "RENEWERS", "ISSUEDATE", "EXPIRYDATE",
            "MAXDATE",
        ]
        let rows = tokens.map { token in
            [
                token.id.text, token.hmac.base64, token.owner.text, token.requester.text,
                list(token.renewers),
            ]
                + [token.issued, token.expiry, token.maxTimestamp].map(TimestampFormat.minute)
        }
        let lines = ([head] + rows).map { row in
            zip(row, widths).map { TextFormatting.padRight($0, $1) }.joined(separator: " ")
        }
        return Array(lines.map { [$0] }.joined(separator: [""]))
    }

    private static func list(_ names: [Identifier]) -> String {
        "[\(names.joined(separator: ", "))]"
    }
}
