/// An error that prevents a node from starting. The description states the cause and the remedy.
public struct StartError: Error, CustomStringConvertible {
    public let description: String
    public init(_ description: String) { self.description = description }
}
