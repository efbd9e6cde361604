package wire

import (
	"cmp"
	"time"
)

// Provenance says where the files of a spec came from. The server cuts texts that are too long.
type Provenance struct {
	Commit    string    `json:"commit,omitempty" doc:"followed by -edited if the files differed from it"`
	Subject   string    `json:"subject,omitempty"`
	Author    string    `json:"author,omitempty" doc:"as the commit says; nothing verifies it"`
	Committed time.Time `json:"committed,omitzero"`
	Ancestors string    `json:"ancestors,omitempty" doc:"abbreviated hashes of the nearest ones, separated by spaces"`
	Source    string    `json:"source,omitempty" doc:"the followed repository or spec_dir that supplied the files"`
	Branch    string    `json:"branch,omitempty" doc:"set if the source is a repository"`
	Over      string    `json:"over,omitempty" doc:"the followed source that this was applied over; set by the server"`
	Partial   bool      `json:"partial,omitempty" doc:"only some blocks were taken from the files; set by the server"`
	Older     bool      `json:"older,omitempty" doc:"a later commit was applied"`
	Rewritten bool      `json:"rewritten,omitempty" doc:"the branch had lost the commit that was last taken from it"`
	Variables string    `json:"variables,omitempty" doc:"given from outside; a line for each: its name, a tab, its source"`
}

// OrNone returns the provenance, which is empty if p is nil.
func (p *Provenance) OrNone() Provenance { return *cmp.Or(p, &Provenance{}) }

// Tip is the newest commit that was taken from a followed branch, whether or not it came into force.
type Tip struct {
	Source string `json:"source"`
	Commit string `json:"commit"`
}

// Repository is the status of a followed branch.
type Repository struct {
	URL     string    `json:"url" doc:"without its login"`
	Branch  string    `json:"branch"`
	Path    string    `json:"path,omitempty"`
	Commit  string    `json:"commit,omitempty" doc:"the newest one that was fetched, and that is signed if it must be"`
	Subject string    `json:"subject,omitempty"`
	Fetched time.Time `json:"fetched,omitzero" doc:"when that was last found to be the branch's newest commit"`
	Problem string    `json:"problem,omitempty" doc:"why the last fetch has yielded no commit"`
	Remedy  string    `json:"remedy,omitempty"`
}

// The codes of warnings that commands add to a plan.
const (
	CodeOlderCommit   = "older-commit"   // the checkout lacks the commit in force
	CodeShallowClone  = "shallow-clone"  // it is unknown whether it does
	CodeUnknownCommit = "unknown-commit" // git can't tell which commit the files have
	CodeVariablesLack = "variables-lack" // variables that were given for the revision in force are not given now
)
