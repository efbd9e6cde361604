package plan

import "github.com/novaplan/novaplan/spec"

// Evacuation restricts a plan to bringing back the guests of fenced hosts, of all stacks.
type Evacuation struct {
	Of []spec.Address `json:"of"`           // hosts or instances
	To spec.Address   `json:"to,omitempty"` // the destination; "" lets the scheduler choose
}
