package spec

// Output is what a revision keeps of an output block, so that a plan can tell that it changed. Commands evaluate
// outputs from the files.
type Output struct {
	Address Address `json:"address"` // output.NAME, with the prefix of its stack
	// Value is for display. It has placeholders for what is sensitive or is decided by the planner.
	Value string `json:"value"`
	// Expression is set if the value depends on the planner's decisions.
	Expression string `json:"expression,omitempty"`
}

// WithoutReviewData returns s without its outputs and Secret.Public, which only serve to show plans.
// It doesn't modify s.
func (s *Spec) WithoutReviewData() *Spec {
	plain := s.MapSecrets(func(secret Secret) Secret {
		secret.Public = ""
		return secret
	})
	plain.Outputs = nil
	return plain
}
