package plan

// The codes of the warnings that keep an apply from succeeding, and a watcher from going ahead.
const (
	CodeLeftOut    = "left-out"   // work is due, such as a backup, and the plan can't have it
	CodeOvercommit = "overcommit" // a host's guests get more memory than it has, and no ratio is written
)
