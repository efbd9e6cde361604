package planner

import (
	"time"

	"github.com/novaplan/novaplan/cluster/state"
)

// SiteShutdown asks the controller to shut all guests down.
type SiteShutdown struct {
	Within  time.Duration
	StayOff bool // see state.Site
	By      string
}

// SiteResult is the outcome of a shutdown or a start of the site.
type SiteResult struct {
	Guests   int // those that ran before a shutdown, or run again after a start
	Problems []state.SiteProblem
}
