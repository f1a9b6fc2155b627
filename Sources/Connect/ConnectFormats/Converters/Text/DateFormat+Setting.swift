package import ConnectAPI
package import TimeFormats

extension DateFormat {
    /// Creates a format from the value of a plug-in's setting.
    package init(setting pattern: String, dialect: Dialect = .simpleDateFormat) throws(InvalidValue)
    {
        do { try self.init(pattern, dialect: dialect) } catch { throw InvalidValue(error.reason) }
    }
}
