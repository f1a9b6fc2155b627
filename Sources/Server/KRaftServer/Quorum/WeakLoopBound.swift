package import Ports

/// A `LoopBound` that does not keep its object alive. Two components on different loops use it to refer to each other
/// without a reference cycle.
package struct WeakLoopBound<Value: AnyObject>: Sendable {
    private struct Reference { weak var value: Value? }

    private let reference: LoopBound<Reference>

    package init(_ value: Value, on loop: any EventLoop) {
        reference = LoopBound(Reference(value: value), on: loop)
    }

    /// Runs `body` on the object's event loop, unless the object has been deallocated by then.
    package func post(_ body: @escaping @Sendable (Value) -> Void) {
        reference.post { $0.value.map(body) }
    }
}
