package import Wire

/// A modification that is applied to a response before it is encoded.
package protocol AnyAmendment: Sendable {
    func amend<Response: ResponseMessage>(_ response: Response) -> Response
}
