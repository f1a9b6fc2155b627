public import Bytes
public import ClientCore
internal import Cryptography
public import Model
internal import WireMessages

/// The non-secret properties of a user's SCRAM credential.
public struct ScramCredentialInfo: Hashable, Sendable {
    /// The mechanism's wire value. It is a raw number because a newer server may support more mechanisms.
    public let mechanism: Int8
    public let iterations: Int32
}

/// A change to one of a user's SCRAM credentials.
public enum ScramCredentialChange: Sendable {
    case delete(ScramMechanism)
    /// Creates or replaces a credential. The caller must supply a unique salt.
    case set(ScramMechanism, password: String, salt: SharedBytes, iterations: Int32)
}

extension Admin {
    /// Describes the credentials of these users, or of all users if nil. Users without credentials are omitted.
    public func describeScramCredentials(
        of users: [Identifier]?
    ) async throws(ClientError) -> [(user: Identifier, credentials: [ScramCredentialInfo])] {
        let request = DescribeUserScramCredentialsRequest(users: users?.map { .init(name: $0) })
        return try await retrying("describing SCRAM credentials") { remaining throws(ClientError) in
            let response = try await send(request, within: remaining).message
            try response.errorCode.check(response.errorMessage)
            var found: [(user: Identifier, credentials: [ScramCredentialInfo])] = []
            for result in response.results where result.errorCode != .resourceNotFound {
                try result.errorCode.check(result.errorMessage)
                found.append(
                    (
                        result.user,
                        result.credentialInfos.map {
                            ScramCredentialInfo(mechanism: $0.mechanism, iterations: $0.iterations)
                        }
                    ))
            }
            return found
        }
    }

    /// Changes one user's credentials atomically. The client sends only the salted password, never the password itself.
    public func alterScramCredentials(
        of user: Identifier, _ changes: [ScramCredentialChange]
    ) async throws(ClientError) {
        var request = AlterUserScramCredentialsRequest()
        for change in changes {
            switch change {
            case .delete(let mechanism):
                request.deletions.append(.init(name: user, mechanism: mechanism.rawValue))
            case .set(let mechanism, let password, let salt, let iterations):
                let salted: SharedBytes
                do throws(CryptographyError) {
                    salted = try mechanism.saltedPassword(
                        password, salt: salt, iterations: iterations)
                } catch {
                    throw .rejected(.unacceptableCredential, message: error.description)
                }
                request.upsertions.append(
                    .init(
                        name: user, mechanism: mechanism.rawValue, iterations: iterations,
                        salt: salt, saltedPassword: salted))
            }
        }
        let preparedRequest = request
        try await retrying("changing SCRAM credentials") { remaining throws(ClientError) -> Void in
            let response = try await send(preparedRequest, to: .controller, within: remaining)
                .message
            for result in response.results { try result.errorCode.check(result.errorMessage) }
        }
    }
}
