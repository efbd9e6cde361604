package wire

// ResumeRequest asks to end the hold that a restore has put on stacks.
type ResumeRequest struct {
	Stacks []string `json:"stacks,omitempty" maxItems:"1001" doc:"their names"`
	All    bool     `json:"all,omitempty" doc:"all stacks, instead of named ones"`
	By     string   `json:"by,omitempty" maxLength:"256"`
}

// Resumed is the result of a ResumeRequest.
type Resumed struct {
	Stacks []string `json:"stacks" doc:"those whose hold it has ended"`
	Held   []string `json:"held" doc:"those that are still held"`
}
