package planner

import (
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
)

// The servers, and where they run. Package [plan] describes each.
type (
	Server  = plan.Server
	Servers = plan.Servers
)

// The codes about the site and its servers. Package [plan] describes each.
const (
	ReasonSiteStart = plan.ReasonSiteStart
	CodeSiteDown    = plan.CodeSiteDown
	CodeRestored    = plan.CodeRestored
	CodeMajority    = plan.CodeMajority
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
