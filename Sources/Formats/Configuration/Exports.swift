// The users of the broker's tables also need the types that the tables consist of.
@_exported public import Settings
