package spec

// Check holds conditions that every plan for its stack's spec should meet.
type Check struct {
	Address Address  `json:"address"` // check.NAME, with the prefixes of its stack and module
	Source  Source   `json:"source,omitzero"`
	Blocks  bool     `json:"blocks,omitempty"` // a failure forbids the plan, instead of causing a warning
	Asserts []Assert `json:"asserts,omitempty"`
}

// Assert is one condition of a Check. Its expressions read the name plan, and instance blocks: an OpName whose Text is
// the block's address and whose Key is KeyCount, KeyForEach or, if the block isn't repeated, empty.
type Assert struct {
	Source    Source `json:"source,omitzero"`
	Condition Expr   `json:"condition"`
	Message   Expr   `json:"error_message"`
}

// The values of Term.Key for the name of a repeated instance block. These words are stored, so they never change.
const (
	KeyCount   = "count"
	KeyForEach = "for_each"
)
