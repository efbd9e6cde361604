package metrics

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cluster/transport"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/archive"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/task"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/observe/usage"
	"github.com/novaplan/novaplan/spec"
)

// collector reads the record and the cluster for each scrape.
type collector struct {
	Sources
	capacity capacityCache
}

// Sources are the parts of a server that each scrape reads.
type Sources struct {
	Member, Version, Commit string
	AllInstances            bool // every instance gets a series, not only those that differ from the spec

	Node        *cluster.Node
	Port        *transport.Port
	Certificate *pki.CertReloader         // nil without TLS
	Archives    func() *archive.Scheduler // returns nil if no archives are scheduled
	Tasks       *task.Table

	// Folder returns the status of spec_dir, or nil if there is none.
	Folder func() *wire.Folder
	// Leader returns the active controller while this member leads, and nil otherwise.
	Leader func() *reconcile.Controller
	// Attention returns what the list of things that need attention follows from, or false if that is unknown.
	Attention func() (attention.Input, bool)
	// Sampler returns the sampler of guests' usage, or nil if none runs here.
	Sampler func() *usage.Sampler
}

func gauge(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(prefix+name, help, labels, nil)
}

// The metrics that are read on each scrape.
var (
	descBuild       = gauge("build_info", "Always 1; what runs here.", "version", "commit", "member")
	descLeader      = gauge("leader", "Whether this member leads.")
	descTerm        = gauge("raft_term", "Raft term of the newest command.")
	descIndex       = gauge("raft_applied_index", "Log index of the newest command that this member has applied.")
	descMember      = gauge("member_healthy", "Whether a member is healthy, as this one knows it.", "member")
	descVoter       = gauge("member_voter", "Whether a member votes.", "member")
	descContact     = gauge("member_last_contact_seconds", "Since a member was heard from; -1: never.", "member")
	descMemberIndex = gauge("member_applied_index",
		"Log index of the newest command that a member has applied, as this one knows it.", "member")
	descRevision   = gauge("revision", "Revision of the applied spec.")
	descHosts      = gauge("hosts", "Hosts in the spec, by mode.", "mode")
	descClaimed    = gauge("host_claimed", "Whether our claim was read back on a host.", "host")
	descFailed     = gauge("host_failed_builds", "Failed creates on a host since the last one that worked.", "host")
	descHostUse    = gauge("host_used", "What instances and operations under way take of a host.", "host", "resource")
	descInstances  = gauge("instances", "Instances in the record, by phase.", "phase")
	descOperations = gauge("operations", "Operations in the record that haven't ended, by action and phase.",
		"action", "phase")
	descQueueAge = gauge("operation_oldest_seconds",
		"Age of the oldest operation that hasn't ended; 0: there is none.")
	descPending = gauge("plans_waiting", "Plans that wait for approval.")
	descTrash   = gauge("trash", "Deleted instances whose disks are still kept.")
	descDrift   = gauge("drift",
		"Differences from the record that have lasted, by kind and what is done about them.", "kind", "policy")
	descCutOff = gauge("cut_off",
		"Whether so many hosts are unreachable that this member assumes that it is cut off.")
	descConns = prometheus.NewDesc(prefix+"port_connections_total",
		"Connections to the port, by what became of them.", []string{"result"}, nil)
	descHalfOpen = gauge("port_half_open", "Connections that haven't chosen a protocol yet.")
	descFolder   = gauge("spec_dir_refused",
		"Whether the spec in spec_dir is refused, so that an earlier spec stays applied.")
	descRefusals = prometheus.NewDesc(prefix+"spec_dir_refusals_total",
		"Times that the spec in spec_dir was refused.", nil, nil)
	descFolderGood  = gauge("spec_dir_good_timestamp_seconds", "When spec_dir was without mistakes last, as Unix time.")
	descCertificate = gauge("certificate_expiry_timestamp_seconds",
		"When this server's certificate ends, as Unix time.")
)

// Describe sends nothing, because the set of metrics depends on the fleet.
func (c *collector) Describe(chan<- *prometheus.Desc) {}

// Collect reads the current value of every metric.
func (c *collector) Collect(out chan<- prometheus.Metric) {
	set := func(d *prometheus.Desc, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	set(descBuild, 1, c.Version, c.Commit, c.Member)
	c.collectCluster(set)
	st := c.Node.State()
	set(descRevision, float64(st.Revision))
	set(descTrash, float64(st.Trash.Len()))
	set(descPending, float64(st.Plans.Len()))
	c.collectHostUse(st, set)
	c.collectPhases(st, set)
	c.collectOperations(st, set)
	c.collectDrift(set)
	c.collectFleet(st, set)
	c.collectUsage(st, out)
	c.collectArchives(out, set)
	collectTokens(st, set)
	collectTasks(c.Tasks, set)
	stats := c.Port.Stats()
	for result, n := range map[string]uint64{
		"accepted": stats.Accepted, "failed": stats.Failed, "refused": stats.Refused,
	} {
		out <- prometheus.MustNewConstMetric(descConns, prometheus.CounterValue, float64(n), result)
	}
	set(descHalfOpen, float64(stats.HalfOpen))
	if f := c.Folder(); f != nil {
		set(descFolder, oneIf(f.Problem != ""))
		out <- prometheus.MustNewConstMetric(descRefusals, prometheus.CounterValue, float64(f.Refused))
		if !f.Good.IsZero() {
			set(descFolderGood, float64(f.Good.Unix()))
		}
	}
	if c.Certificate != nil {
		set(descCertificate, float64(c.Certificate.Expires().Unix()))
	}
}

type setter func(d *prometheus.Desc, v float64, labels ...string)

func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func (c *collector) collectCluster(set setter) {
	st := c.Node.State()
	set(descLeader, oneIf(c.Node.Term() != 0))
	set(descTerm, float64(st.Term))
	set(descIndex, float64(st.Index))
	known, err := c.Node.Members(context.Background())
	if err != nil {
		return
	}
	for _, m := range known {
		set(descMember, oneIf(m.Healthy), m.ID)
		set(descVoter, oneIf(m.Voter), m.ID)
		set(descMemberIndex, float64(m.Applied), m.ID)
		contact := m.LastContact.Seconds()
		if m.LastContact < 0 {
			contact = -1
		}
		set(descContact, contact, m.ID)
	}
}

func (c *collector) collectHostUse(st state.State, set setter) {
	names := map[spec.Address]string{}
	modes := map[spec.Mode]int{}
	if st.Desired != nil {
		for i := range st.Desired.Spec.Hosts {
			h := &st.Desired.Spec.Hosts[i]
			names[h.Address] = h.Name
			modes[st.ModeOf(h)]++
		}
	}
	for mode, n := range modes {
		set(descHosts, float64(n), string(mode))
	}
	for _, h := range st.Hosts.All() {
		name := names[h.Address]
		if name == "" {
			continue // The host is no longer in the spec.
		}
		set(descClaimed, oneIf(h.Claimed), name)
		set(descFailed, float64(h.FailedBuilds), name)
		set(descHostUse, float64(h.Used.Instances), name, "instances")
		set(descHostUse, float64(h.Used.VCPUs), name, "vcpus")
		set(descHostUse, float64(h.Used.MemoryMiB)*(1<<20), name, "memory_bytes")
		set(descHostUse, float64(h.Used.DiskMiB)*(1<<20), name, "disk_bytes")
	}
}

func (c *collector) collectPhases(st state.State, set setter) {
	phases := map[string]int{}
	for _, i := range st.Instances.All() {
		phases[string(i.Phase)]++
	}
	for phase, n := range phases {
		set(descInstances, float64(n), phase)
	}
}

func (c *collector) collectOperations(st state.State, set setter) {
	type kind struct{ action, phase string }
	open := map[kind]int{}
	var oldest time.Time
	for _, o := range st.Operations.All() {
		if o.Phase.Final() {
			continue
		}
		open[kind{string(o.Action), string(o.Phase)}]++
		if oldest.IsZero() || o.Approved.Before(oldest) {
			oldest = o.Approved
		}
	}
	for k, n := range open {
		set(descOperations, float64(n), k.action, k.phase)
	}
	age := 0.0
	if !oldest.IsZero() {
		age = max(time.Since(oldest).Seconds(), 0)
	}
	set(descQueueAge, age)
}

// collectDrift reports the findings of the leader's drift controller.
func (c *collector) collectDrift(set setter) {
	leader := c.Leader()
	if leader == nil {
		return
	}
	standing, ok := leader.DriftStatus()
	if !ok {
		return
	}
	set(descCutOff, oneIf(standing.CutOff != ""))
	type kind struct{ kind, policy string }
	counts := map[kind]int{}
	for i := range standing.Reports {
		counts[kind{string(standing.Reports[i].Kind), string(standing.Reports[i].Policy)}]++
	}
	for k, n := range counts {
		set(descDrift, float64(n), k.kind, k.policy)
	}
}
