/// The reason why a node's metadata cannot be recovered, as a message for the operator.
package struct QuorumRecoveryError: Error, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}
