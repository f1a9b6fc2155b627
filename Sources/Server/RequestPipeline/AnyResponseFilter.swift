package import Wire

/// A modification that is applied to a response before it is encoded.
package protocol AnyResponseFilter: Sendable {
    func apply<Response: ResponseMessage>(_ response: Response) -> Response
}
