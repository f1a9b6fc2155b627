internal import Ports

extension EventLoop {
    /// Returns a function that any thread may call, and that passes its argument to `then` on this loop.
    func callback<Value: Sendable>(_ then: @escaping (Value) -> Void) -> @Sendable (Value) -> Void {
        let bound = LoopBound(then, on: self)
        return { value in bound.post { $0(value) } }
    }
}
