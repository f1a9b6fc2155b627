internal import Bytes
public import InternalRecords
public import Metadata
public import Model

/// A change to one SCRAM credential (KIP-554).
public enum ScramAlteration: Sendable {
    case remove(ScramCredentialKey)
    /// Sets a SCRAM credential. The metadata record contains the keys derived from the password.
    case set(UserScramCredentialRecord)

    var key: ScramCredentialKey {
        switch self {
        case .remove(let key): key
        case .set(let record): ScramCredentialKey(user: record.name, mechanism: record.mechanism)
        }
    }

    fileprivate var record: MetadataRecord {
        switch self {
        case .remove(let key):
            return .removeUserScramCredential(
                RemoveUserScramCredentialRecord(name: key.user, mechanism: key.mechanism))
        case .set(let record): return .userScramCredential(record)
        }
    }
}

extension Controller {
    /// The maximum length of a SCRAM salt in bytes. Clients generate salts of about 20 bytes.
    static let saltCountMax = 1024

    /// Handles AlterUserScramCredentials. A request may change only one credential of each user. The response lists
    /// each user once, sorted by name, with that user's first error if there was one.
    public mutating func alterScramCredentials(
        _ alterations: [ScramAlteration]
    ) -> ControllerResult<[(user: Identifier, error: ControllerError?)]> {
        var draft = draft
        var users: Set<Identifier> = []
        var errors: [Identifier: ControllerError] = [:]
        for alteration in alterations where errors[alteration.key.user] == nil {
            do throws(ControllerError) {
                guard users.insert(alteration.key.user).inserted else {
                    throw ControllerError(
                        .duplicateResource,
                        "A user credential cannot be altered twice in the same request")
                }
                try check(alteration)
            } catch {
                errors[alteration.key.user] = error
            }
        }
        for alteration in alterations where errors[alteration.key.user] == nil {
            // Kafka detects an empty password last, and returns this code.
            if case .set(let record) = alteration, record.storedKey.isEmpty {
                errors[alteration.key.user] = ControllerError(
                    .unknownServerError, "The salted password must not be empty")
                continue
            }
            draft.append(alteration.record)
        }
        return ControllerResult(draft.records, users.sorted().map { ($0, errors[$0]) })
    }

    private func check(_ alteration: ScramAlteration) throws(ControllerError) {
        guard image.metadataVersion.hasScramCredentials else {
            throw ControllerError(
                .unsupportedVersion, "The current metadata.version does not support SCRAM")
        }
        guard !alteration.key.user.isEmpty else {
            throw ControllerError(.unacceptableCredential, "Username must not be empty")
        }
        guard ScramMechanism(rawValue: alteration.key.mechanism) != nil else {
            throw ControllerError(.unsupportedSaslMechanism, "Unknown SCRAM mechanism")
        }
        switch alteration {
        case .remove(let key):
            guard image.scramCredentials.contains(key) else {
                throw ControllerError(
                    .resourceNotFound, "Attempt to delete a user credential that does not exist")
            }
        case .set(let record):
            let allowed = ScramMechanism.iterations
            guard allowed.contains(record.iterations) else {
                let amount = record.iterations < allowed.lowerBound ? "few" : "many"
                throw ControllerError(
                    .unacceptableCredential,
                    "Too \(amount) iterations: \(record.iterations). The allowed range is "
                        + "\(allowed.lowerBound) to \(allowed.upperBound).")
            }
            guard record.salt.count <= Self.saltCountMax else {
                throw ControllerError(
                    .unacceptableCredential, "The salt must not exceed \(Self.saltCountMax) bytes")
            }
        }
    }
}
