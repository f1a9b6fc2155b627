/// Handles the requests that a `RequestDispatcher` has received. All methods are called on the connection's loop.
package protocol RequestHandler: AnyObject {
    /// Starts to handle a request. The implementation must either throw or ensure that the request is completed exactly
    /// once.
    ///
    /// - Parameter connection: The connection that received the request, or nil if the request was forwarded.
    func dispatch(_ exchange: RequestContext, connection: ClientConnection?) throws(RequestError)
    /// Ends the share sessions that were opened on a connection that has closed.
    func shareConnectionClosed(_ connection: UInt64)
}
