internal import Bytes
internal import Controller
internal import Cryptography
internal import InternalRecords
internal import KRaftServer
internal import Metadata
internal import Model
internal import RequestDispatch
internal import WireMessages

/// The handler for AlterUserScramCredentials (v0), which sets or deletes SCRAM credentials (KIP-554). It runs on the
/// active controller, which stores the keys derived from a salted password and never the salted password itself.
enum AlterUserScramCredentialsHandler {
    typealias Request = AlterUserScramCredentialsRequest
    typealias Response = AlterUserScramCredentialsResponse

    /// The maximum number of credential changes in one request.
    static let alterationsMax = 1_000

    static func handle(
        _ request: Request, version: Int16, _ driver: ControllerDriver,
        completion: @escaping (Response) -> Void
    ) {
        // Limit the changes, because each one computes two digests on the metadata loop and delays other requests.
        guard request.deletions.count + request.upsertions.count <= alterationsMax else {
            completion(
                Response.errorResponse(
                    request, .policyViolation,
                    "A request may change \(alterationsMax) credentials at most."))
            return
        }
        let alterations: [ScramAlteration]
        do throws(CryptographyError) {
            alterations = try self.alterations(request)
        } catch {
            completion(Response.errorResponse(request, .unknownServerError, error.description))
            return
        }
        driver.execute { controller, _ in
            controller.alterScramCredentials(alterations)
        } completion: { outcome in
            if let rejection = outcome.rejection {
                completion(Response.errorResponse(request, rejection.code, rejection.message))
                return
            }
            var response = Response()
            response.results = (outcome.value ?? []).map { user, error in
                .init(user: user, errorCode: error?.code ?? .none, errorMessage: error?.message)
            }
            completion(response)
        }
    }

    private static func alterations(
        _ request: Request
    ) throws(CryptographyError) -> [ScramAlteration] {
        var alterations = request.deletions.map {
            ScramAlteration.remove(ScramCredentialKey(user: $0.name, mechanism: $0.mechanism))
        }
        for credential in request.upsertions {
            var record = UserScramCredentialRecord(
                name: credential.name, mechanism: credential.mechanism,
                salt: credential.salt.detached(), iterations: credential.iterations)
            // An unknown mechanism or an empty password gets no keys here. The controller rejects both.
            if let mechanism = ScramMechanism(rawValue: credential.mechanism),
                !credential.saltedPassword.isEmpty
            {
                let keys = try mechanism.keys(ofSaltedPassword: credential.saltedPassword)
                record.storedKey = keys.storedKey
                record.serverKey = keys.serverKey
            }
            alterations.append(.set(record))
        }
        return alterations
    }
}
