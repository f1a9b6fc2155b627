/// A coding key for an array index or for the member that holds a superclass's fields.
struct TreeKey: CodingKey {
    static let `super` = TreeKey(stringValue: "super")

    let stringValue: String
    let intValue: Int?

    init(stringValue: String) {
        self.stringValue = stringValue
        intValue = nil
    }

    init(intValue: Int) {
        stringValue = "\(intValue)"
        self.intValue = intValue
    }
}
