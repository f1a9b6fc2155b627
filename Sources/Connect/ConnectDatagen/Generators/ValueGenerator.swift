internal import Model
internal import SchemaFormats

/// A generator of the values of one Avro type.
struct ValueGenerator {
    /// The state that all generators of a schema share.
    struct State {
        var random: PRNG
        /// The position of the next element of each `iteration` in the schema.
        var positions: [Int64]

        mutating func nextPosition(ofIteration index: Int) -> Int64 {
            defer { positions[index] = (positions[index] &+ 1) & .max }
            return positions[index]
        }
    }

    /// An upper bound on the size of a generated value, as the number of its nested values, characters and bytes.
    let size: Int
    let generate: (inout State) -> AvroValue

    init(size: Int = 1, generate: @escaping (inout State) -> AvroValue) {
        (self.size, self.generate) = (size, generate)
    }
}
