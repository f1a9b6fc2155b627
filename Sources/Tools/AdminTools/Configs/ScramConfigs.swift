internal import Bytes
internal import ClientRuntime
internal import Model
internal import Ports
internal import ToolKit

/// The part of `kafka-configs` that handles SCRAM credentials (KIP-554), such as
/// `SCRAM-SHA-256=[iterations=8192,password=secret]`.
enum ScramConfigs {
    /// Returns true if the changes alter SCRAM credentials. Throws if they mix credentials and quotas.
    static func areCredentialChanges(_ changes: [ConfigChange]) throws(ToolFailure) -> Bool {
        let count = changes.count { ScramMechanism(name: $0.key) != nil }
        guard count == 0 || count == changes.count else {
            throw .failed(
                "Cannot alter both quota and SCRAM credential configs simultaneously for 'users'")
        }
        return count > 0
    }

    static func describe(
        _ subject: QuotaConfigs.EntitySelection, _ admin: Admin
    ) async throws(ToolFailure) -> [(user: Identifier, credentials: [ScramCredentialInfo])] {
        guard subject.map(\.row.kind) == [.user], subject[0].name != "" else { return [] }
        let users = subject[0].name.map { [Identifier($0)] }
        return try await requireSuccess(await admin.describeScramCredentials(of: users))
    }

    static func line(_ user: Identifier, _ credentials: [ScramCredentialInfo]) -> String {
        let shown = credentials.map {
            "\(ScramMechanism(rawValue: $0.mechanism)?.name ?? "UNKNOWN")=iterations=\($0.iterations)"
        }
        return "SCRAM credential configs for user-principal '\(user)' are "
            + shown.joined(separator: ", ")
    }

    static func alter(
        _ subject: QuotaConfigs.EntitySelection, _ changes: [ConfigChange], _ admin: Admin,
        entropy: any RandomSource
    ) async throws(ToolFailure) -> String {
        guard subject.map(\.row.kind) == [.user] else {
            throw .failed("SCRAM credentials can be set only for users, without a client entity")
        }
        guard let user = subject[0].name, !user.isEmpty else {
            throw .failed(
                "SCRAM credentials require a user name. Specify --entity-name or --user.")
        }
        let credentials = try credentials(changes) { ScramDefaults.salt(entropy) }
        try await requireSuccess(
            await admin.alterScramCredentials(of: Identifier(user), credentials))
        return "Completed updating config for user \(user)."
    }

    static func credentials(
        _ changes: [ConfigChange], salt: () -> SharedBytes
    ) throws(ToolFailure) -> [ScramCredentialChange] {
        var credentials: [ScramCredentialChange] = []
        for change in changes {
            guard let mechanism = ScramMechanism(name: change.key) else { continue }
            switch change {
            case .delete: credentials.append(.delete(mechanism))
            case .set(_, let text), .append(_, let text), .subtract(_, let text):
                let (password, iterations) = try parse(text, of: mechanism)
                credentials.append(
                    .set(
                        mechanism, password: password, salt: salt(), iterations: iterations))
            }
        }
        return credentials
    }

    /// Parses `iterations=N,password=TEXT`, where `iterations` is optional. The password comes last because it may
    /// contain commas.
    private static func parse(
        _ text: String, of mechanism: ScramMechanism
    ) throws(ToolFailure) -> (password: String, iterations: Int32) {
        var rest = text[...]
        if rest.hasPrefix("["), rest.hasSuffix("]") { rest = rest.dropFirst().dropLast() }
        var iterations = ScramDefaults.iterations
        if rest.hasPrefix("iterations="), let comma = rest.firstIndex(of: ",") {
            let number = rest[..<comma].dropFirst("iterations=".count)
            let allowed = ScramMechanism.iterations
            guard let given = Int32(number), allowed.contains(given) else {
                throw .failed(
                    "\(mechanism.name) takes \(allowed.lowerBound) to \(allowed.upperBound) "
                        + "iterations, not '\(number)'")
            }
            iterations = given
            rest = rest[rest.index(after: comma)...]
        }
        guard rest.hasPrefix("password="), rest != "password=" else {
            throw .failed(
                "\(mechanism.name) is set as '\(mechanism.name)=[iterations=8192,password=...]'; "
                    + "iterations may be left out")
        }
        return (String(rest.dropFirst("password=".count)), iterations)
    }
}
