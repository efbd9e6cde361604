package lang

// Beside is the former name of [UnreadFile].
//
// Deprecated: Use [UnreadFile].
type Beside = UnreadFile
