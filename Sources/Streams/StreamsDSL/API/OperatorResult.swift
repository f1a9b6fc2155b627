/// The result builder of the closures that DSL operators take. Applications never name this type.
///
/// The builder does not change a closure's result. Its purpose is to keep type checking fast. Swift normally checks a
/// chain of operators and all its single-expression closures as one expression, so the time grows exponentially with
/// the number of closures that contain arithmetic. Swift checks a closure that has a result builder on its own.
///
/// A closure that contains `return` is not affected. A closure without `return` must be an expression, or an `if` or
/// `switch` in which every branch has a value.
@resultBuilder
public enum OperatorResult<Result> {
    /// Returns the value of an expression unchanged.
    @inlinable
    public static func buildExpression(_ result: Result) -> Result { result }

    /// Returns the value of a closure or of a branch unchanged.
    @inlinable
    public static func buildBlock(_ result: Result) -> Result { result }

    /// Gives a closure or a branch that has no value, such as a lone `throw`, a compile error with a remedy.
    @available(
        *, unavailable,
        message: "Every branch needs a value. To throw, use 'guard' and an explicit 'return'."
    )
    public static func buildBlock() -> Result { preconditionFailure("This method is unavailable") }

    /// Returns the value of the first branch of an `if` or a `switch` unchanged.
    @inlinable
    public static func buildEither(first result: Result) -> Result { result }

    /// Returns the value of the second branch of an `if` or a `switch` unchanged.
    @inlinable
    public static func buildEither(second result: Result) -> Result { result }
}
