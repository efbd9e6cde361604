package wire

// SetSettings replaces the settings.
type SetSettings struct {
	Settings
	// Was is what the caller saw: when something else is in force, nothing is set. Absent: whatever is in force is
	// replaced.
	Was *Settings `json:"was,omitempty" doc:"the settings that these replace; when others are in force, the answer is 409 and nothing is set"`
}
