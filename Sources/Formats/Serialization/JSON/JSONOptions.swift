#if canImport(FoundationEssentials)
public import FoundationEssentials
#else
public import Foundation
#endif

/// The representations that ``Serde/json(_:)`` uses where JSON has no standard representation.
///
/// The strategies have the names of `JSONEncoder`'s strategies, and each strategy applies to both directions. Two
/// defaults differ from `JSONEncoder`, whose dates and dictionaries only Swift programs can read. Use ``foundation`` to
/// exchange records with a `JSONEncoder` or a `JSONDecoder` that has its default strategies.
///
/// ```swift
/// let orders = Serde<Order>.json(JSONOptions(dates: .millisecondsSince1970, keys: .snakeCase))
/// ```
public struct JSONOptions: Sendable {
    /// The representation of a `Date`.
    public enum DateStrategy: Sendable {
        /// RFC 3339 text in UTC, such as `2026-11-21T09:00:00.123Z`, rounded to microseconds. The deserializer accepts
        /// any UTC offset. The year must be between 0 and 9999.
        case iso8601
        /// The milliseconds since the Unix epoch, rounded to an integer.
        case millisecondsSince1970
        /// The seconds since the Unix epoch, with a fraction.
        case secondsSince1970
        /// The seconds since 2001-01-01T00:00:00Z, which is the default of `JSONEncoder`.
        case deferredToDate
        /// A representation that the application encodes and decodes.
        case custom(
            encode: @Sendable (Date, any Encoder) throws -> Void,
            decode: @Sendable (any Decoder) throws -> Date)
    }

    /// The representation of `Data`.
    public enum DataStrategy: Sendable {
        /// A padded Base64 string (RFC 4648, section 4).
        case base64
        /// An array of integers from 0 to 255.
        case deferredToData
        /// A representation that the application encodes and decodes.
        case custom(
            encode: @Sendable (Data, any Encoder) throws -> Void,
            decode: @Sendable (any Decoder) throws -> Data)
    }

    /// The conversion between coding keys and the names of JSON members. The keys of a dictionary are never converted.
    public enum KeyStrategy: Sendable {
        /// A member has the name of its coding key.
        case useDefaultKeys
        /// The property `imageURL` has the member name `image_url`, as with `JSONEncoder`'s `convertToSnakeCase`.
        case snakeCase
        /// A conversion by the application: `encode` returns the member name for a coding key, and `decode` returns the
        /// coding key for a member name.
        case custom(encode: @Sendable (String) -> String, decode: @Sendable (String) -> String)
    }

    /// The representation of infinity and NaN, which are not JSON numbers.
    public enum NonConformingFloatStrategy: Sendable {
        /// The serializer throws ``SerializationError``.
        case `throw`
        /// The values are strings. Jackson uses `Infinity`, `-Infinity` and `NaN`.
        case convertToString(positiveInfinity: String, negativeInfinity: String, nan: String)
    }

    /// The representation of a dictionary whose key type is not `String`, `Int` or `CodingKeyRepresentable`. The
    /// deserializer accepts both representations.
    public enum DictionaryStrategy: Sendable {
        /// An object, as in other languages, if each key is a string, a number or a Boolean in JSON. A dictionary with
        /// other keys is written as for ``alternatingArray``.
        case object
        /// An array in which keys and values alternate, as `JSONEncoder` writes it.
        case alternatingArray
    }

    /// The representation of a `Date`.
    public var dates: DateStrategy
    /// The representation of `Data`.
    public var data: DataStrategy
    /// The conversion between coding keys and member names.
    public var keys: KeyStrategy
    /// The representation of infinity and NaN.
    public var nonConformingFloats: NonConformingFloatStrategy
    /// The representation of a dictionary whose keys are, for example, UUIDs or the cases of an enum.
    public var dictionaries: DictionaryStrategy

    /// Creates options. The defaults are the representations that programs in other languages use.
    public init(
        dates: DateStrategy = .iso8601, data: DataStrategy = .base64,
        keys: KeyStrategy = .useDefaultKeys,
        nonConformingFloats: NonConformingFloatStrategy = .throw,
        dictionaries: DictionaryStrategy = .object
    ) {
        self.dates = dates
        self.data = data
        self.keys = keys
        self.nonConformingFloats = nonConformingFloats
        self.dictionaries = dictionaries
    }

    /// The options that match the default strategies of `JSONEncoder` and `JSONDecoder`.
    public static var foundation: JSONOptions {
        JSONOptions(dates: .deferredToDate, dictionaries: .alternatingArray)
    }
}

/// A reference to options, so that the encoders and decoders of nested values do not copy the options.
final class SharedJSONOptions: Sendable {
    let value: JSONOptions

    init(_ value: JSONOptions) { self.value = value }
}
