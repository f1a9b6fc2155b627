package import Model
package import WireMessages

extension AlterUserScramCredentialsResponse {
    /// Returns a response with the same error for every user in the request.
    package static func errorResponse(
        _ request: AlterUserScramCredentialsRequest, _ error: ErrorCode, _ message: String?
    ) -> Self {
        let users = Set(request.deletions.map(\.name) + request.upsertions.map(\.name))
        var response = Self()
        response.results = users.sorted().map {
            .init(user: $0, errorCode: error, errorMessage: message)
        }
        return response
    }
}
