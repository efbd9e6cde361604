// Package doctor checks that hosts are set up to run and migrate guests, and suggests a fix for each problem. It
// leaves nothing changed: test files and domains are removed again.
//
// Start with [Run]. Each subject has its own file, and host.go lists the checks of a single host.
package doctor

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/distro"
	"github.com/novaplan/novaplan/spec"
)

// Hosts gives access to the hosts to check.
type Hosts interface {
	// Connect returns a connection with the parameters of the host block.
	Connect(ctx context.Context, host *spec.Host) (hypervisor.Host, error)
	// Name returns a host's name for messages.
	Name(st state.State, host spec.Address) string
}

// Request describes the fleet to check.
type Request struct {
	Spec     *spec.Spec
	State    state.State     // the record, with the hosts under their addresses in Spec
	Observed *observed.Fleet // a recent observation of the hosts
	Served   bool            // a server watches the hosts
	Servers  plan.Servers
	Parallel int           // number of hosts that are checked at once; at least 1
	Timeout  time.Duration // timeout of a call to a host
	Devices  Devices       // if nil, fence devices aren't read

	Blocklist hypervisor.Blocklist // if nil, it isn't checked
	CephLogin func(ctx context.Context, pool string) (hypervisor.CephLogin, error)

	ProbeBucket   func(context.Context, *spec.Bucket) (waste string, err error) // if nil, buckets aren't checked
	SurvivesTheft func(context.Context, *spec.Bucket) (bool, error)             // goes with ProbeBucket

	Members Members // nil without a server
	// CheckFolder returns why this machine can't back something up to its folder, or "". Only Answer needs it.
	CheckFolder func(context.Context, *spec.Instance) string
}

// Run checks each host of the spec, and whether the hosts can migrate to each other. It returns the results in spec
// order, and fails only if ctx ends.
func Run(ctx context.Context, hosts Hosts, req Request) ([]planner.Check, error) {
	c := &checker{Request: req, hosts: hosts, infos: map[spec.Address]hypervisor.HostInfo{}}
	c.deviceProblems = map[string]string{}
	if req.Observed != nil {
		c.paused = attention.FindPausedPools(req.State, req.Observed)
	}
	perHost := make([][]planner.Check, len(req.Spec.Hosts))
	loop.Parallel(len(perHost), c.Parallel, func(i int) {
		if h := &req.Spec.Hosts[i]; c.isOffForService(h) {
			perHost[i] = []planner.Check{newCheck(h, "reachable", planner.CheckOK,
				"not checked: it doesn't answer, and may be off, because a drain or a roll has emptied it", "")}
		} else {
			perHost[i] = append(c.checkHost(ctx, h), c.checkFenceDevices(ctx, i)...)
		}
	})
	perPair := c.checkMigrations(ctx)
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	checks := slices.Concat(perHost...)
	checks = append(checks, c.checkPoolUsers()...)
	checks = append(checks, c.checkDuplicateUUIDs()...)
	checks = append(checks, c.checkConfinement()...)
	checks = append(checks, c.checkPlatforms(ctx)...)
	checks = append(checks, c.checkGuestCPUs(ctx)...)
	checks = append(checks, c.checkBackups(ctx)...)
	checks = append(checks, c.checkBuckets(ctx)...)
	checks = append(checks, c.checkBlocklists(ctx)...)
	checks = append(checks, c.checkFailover()...)
	checks = append(checks, c.checkServers()...)
	checks = append(checks, c.checkMembers(ctx)...)
	return append(checks, perPair...), nil
}

// checker holds the state of one Run.
type checker struct {
	Request
	hosts  Hosts
	paused attention.PausedPools

	mu    sync.Mutex
	infos map[spec.Address]hypervisor.HostInfo // only hosts that answered

	deviceProblems map[string]string // by ID; guarded by mu

	unanswered sync.Map // set of the checks that got no answer
}

// info returns the facts of a host, which are empty unless it has answered.
func (c *checker) info(s *spec.Host) hypervisor.HostInfo {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.infos[s.Address]
}

// isForeign reports whether another cluster has claimed a host. No test file or domain may be made there.
func (c *checker) isForeign(s *spec.Host) bool {
	if c.Observed == nil {
		return false
	}
	seen := c.Observed.Hosts[s.Address]
	return seen != nil && seen.Inventory.Owner != "" && !seen.Claimed
}

// isOffForService reports whether a host is silent, and the applied spec allows that. One that was never claimed is
// being set up, and its silence is what doctor is asked about.
func (c *checker) isOffForService(s *spec.Host) bool {
	if c.Observed == nil || c.State.Desired == nil {
		return false
	}
	seen, inForce := c.Observed.Hosts[s.Address], c.State.Desired.Index.Hosts[s.Address]
	recorded, ok := c.State.Hosts.Get(string(s.Address))
	return seen != nil && !seen.Reachable && !seen.HasSpoken() && seen.FailedDriver == "" && ok && recorded.Claimed &&
		inForce != nil && inForce.URI == s.URI && c.State.MayBeOff(inForce)
}

// advice returns the wording of fixes for a host.
func (c *checker) advice(s *spec.Host) distro.Host { return distro.Of(c.info(s)) }

// statusOf returns the status of a finding that `novaplan status` lists too.
func statusOf(kind attention.Kind) planner.CheckStatus {
	if attention.FailsDoctor(kind) {
		return planner.CheckFailed
	}
	return planner.CheckWarning
}

func newCheck(h *spec.Host, name string, status planner.CheckStatus, detail, fix string) planner.Check {
	return planner.Check{Host: h.Address, Name: name, Status: status, Detail: detail, Fix: fix}
}
