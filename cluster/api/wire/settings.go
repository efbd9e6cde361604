package wire

// SetSettings replaces the settings.
type SetSettings struct {
	Settings
	// Was holds the settings that the caller last read. If others are in force, nothing is set. Without Was the change
	// is unconditional.
	Was *Settings `json:"was,omitempty" doc:"the settings that these replace; when the fleet has others, the answer is 409 and nothing is set"`
}
