package resolve

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// survey is what the record and the hosts have of one instance.
type survey struct {
	*Resolver
	st       state.State
	epoch    uint64
	in       *state.Instance
	op       state.Operation // the running operation; its ID is empty if there is none
	prospect operation.Prospect
	repair   operation.Repair

	domains   []*domain              // in the order of their hosts
	unread    map[spec.Address]error // why each of these hosts couldn't be read
	obstacles []string
	copies    []*guestCopy
	files     map[string]fileState // by state.HostedDisk.Key
	lacking   map[hostPath]bool    // whether a host that was asked for a file doesn't find it
	verdict   string
	emptied   []state.HostedDisk // see doubtEmptied
}

type hostPath struct {
	host spec.Address
	path string
}

var errOtherMachine = errors.New("it answers as another machine")

// domain is the instance's domain on one host.
type domain struct {
	hypervisor.Domain
	host    spec.Address
	machine string                 // the UUID of its host
	defined []hypervisor.FoundDisk // the disks of its definition, if they aren't the recorded ones
}

func (d *domain) isActive() bool { return d != nil && d.Power.Active() }

func (d *domain) hasMemory() bool {
	return d != nil && (d.Power.Active() || d.Power == hypervisor.PowerSaved)
}

// isHalfWay reports whether a migration or a start has left the domain active, with memory that may be incomplete.
func (d *domain) isHalfWay() bool {
	return d != nil && (d.Power == hypervisor.PowerIncoming || d.Power == hypervisor.PowerPaused &&
		slices.Contains([]string{"migration", "starting_up", "postcopy", "postcopy_failed"}, d.PauseReason))
}

func (d *domain) nextDisks() []string {
	if d.Next != nil {
		return d.Next.Disks
	}
	return d.Disks
}

// definedDisk returns the disk of the definition that has a file, or the zero value.
func (d *domain) definedDisk(file string) hypervisor.FoundDisk {
	if i := slices.IndexFunc(d.defined, func(f hypervisor.FoundDisk) bool { return f.Path == file }); i >= 0 {
		return d.defined[i]
	}
	return hypervisor.FoundDisk{}
}

// fileState is what was read of a file. The zero value means that it couldn't be read.
type fileState struct {
	exists, missing bool
	hypervisor.FileInfo
}

func (r *Resolver) survey(ctx context.Context, address spec.Address) (s *survey, err error) {
	s = &survey{
		Resolver: r, st: r.Record.State(), epoch: r.Record.Term(),
		files: map[string]fileState{}, lacking: map[hostPath]bool{},
	}
	s.in, _ = s.st.Instances.Get(string(address))
	if s.in == nil {
		return nil, &state.Refusal{Code: state.Unknown, Message: string(address) + " is not in the record"}
	}
	if s.st.Desired == nil {
		return nil, refusef("no spec is applied, so the hosts are unknown: first run `novaplan apply`, "+
			"which leaves %s alone while it is frozen", address)
	}
	if op := s.st.Busy(address); op != nil {
		s.op = *op
		s.prospect, err = operation.ProspectOf(r.Env, *op)
		if err != nil {
			return nil, err
		}
	}
	s.repair, err = operation.NewRepair(r.Env, s.in, s.epoch)
	if err != nil {
		return nil, err
	}
	ctx = hypervisor.WithMaxAge(ctx, 0)
	s.readHosts(ctx)
	s.collectCopies(ctx)
	s.judge(ctx)
	s.judgeStray(ctx)
	return s, ctx.Err()
}

func (s *survey) hostName(host spec.Address) string { return reach.HostName(s.st, host) }

func (s *survey) domainOn(host spec.Address) *domain {
	if i := slices.IndexFunc(s.domains, func(d *domain) bool { return d.host == host }); i >= 0 {
		return s.domains[i]
	}
	return nil
}

// readHosts asks every host for the instance's domain, and notes what forbids a choice.
func (s *survey) readHosts(ctx context.Context) {
	hosts := slices.Compact(slices.Sorted(slices.Values(append(reach.KnownHosts(s.st), s.involvedHosts()...))))
	domains, errs := make([]*domain, len(hosts)), make([]error, len(hosts))
	s.ForEachHost(hosts, func(host spec.Address) {
		i, _ := slices.BinarySearch(hosts, host)
		domains[i], errs[i] = s.readDomain(ctx, host)
	})
	s.domains, s.unread = slices.DeleteFunc(domains, func(d *domain) bool { return d == nil }), map[spec.Address]error{}
	for i, host := range hosts {
		if errs[i] != nil {
			s.unread[host] = errs[i]
			s.checkUnread(host, errs[i])
		}
	}
	for _, d := range s.domains {
		first := s.domains[slices.IndexFunc(s.domains, func(other *domain) bool { return other.machine == d.machine })]
		switch name := s.hostName(d.host); {
		case first != d && d.machine != "":
			s.obstructf("%s is the same machine as %s: correct its uri or remove one block, and apply",
				name, s.hostName(first.host))
		case d.Stamp != nil && d.Stamp.Cluster != "" && d.Stamp.Cluster != s.st.ClusterID && !s.isTakenOver(d):
			s.obstructf("its domain on %s belongs to cluster %s: `novaplan takeover` makes it this one's",
				name, d.Stamp.Cluster)
		case d.Held:
			s.obstructf("something on %s holds the lock of its domain: wait, or run %s",
				name, advise.Command("fence %s", name))
		case d.Migrating && d.PauseReason != "postcopy_failed":
			s.obstructf("it is migrating from %s: wait until that has ended", name)
		}
	}
}

// isTakenOver reports whether a domain may have kept the stamp of a lost record. A takeover stamps no frozen guest.
func (s *survey) isTakenOver(d *domain) bool {
	h, ok := s.st.Hosts.Get(string(d.host))
	return ok && h.Claimed && s.in.Phase == state.Frozen && d.Stamp.Fleet == s.st.Fleet
}

func (s *survey) obstructf(format string, args ...any) {
	s.obstacles = append(s.obstacles, fmt.Sprintf(format, args...))
}

// readDomain returns the instance's domain on a host, or nil. It is safe for concurrent use.
func (s *survey) readDomain(ctx context.Context, host spec.Address) (*domain, error) {
	repair, err := operation.NewRepair(s.Env, s.in, s.epoch)
	if err != nil {
		return nil, err
	}
	h, err := repair.Open(ctx, host)
	if err != nil {
		return nil, err
	}
	info, err := h.HostInfo(hypervisor.WithMaxAge(ctx, time.Minute)) // One connection leads to one machine.
	if err != nil {
		return nil, err
	}
	if recorded, ok := s.st.Hosts.Get(string(host)); ok && recorded.IsOtherMachine(state.Inventory{UUID: info.UUID}) {
		return nil, errOtherMachine
	}
	d := &domain{host: host, machine: info.UUID}
	d.Domain, err = h.GetDomain(hypervisor.WithMaxAge(ctx, 0), s.in.UUID)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	if !s.in.HasDisks(d.nextDisks()) && d.Persistent && !d.Held && len(s.st.Blocklisted(host)) == 0 {
		found, err := h.InspectDisks(ctx, s.in.UUID)
		if err != nil {
			return nil, err
		}
		d.defined = found.Disks
	}
	return d, nil
}

// involvedHosts returns the hosts on which the record or one of its operations has put the guest.
func (s *survey) involvedHosts() []spec.Address {
	hosts := slices.Concat([]spec.Address{s.in.Host, s.op.From, s.op.To}, s.op.Tried,
		planner.AbandonedDestinations(s.st, s.in))
	return slices.DeleteFunc(hosts, func(host spec.Address) bool { return host == "" })
}

// mayRunOn reports whether the guest may be on a host that can't be read. That is any host, unless an operation or its
// only domain accounts for the guest.
func (s *survey) mayRunOn(host spec.Address) bool {
	involved := s.involvedHosts()
	isAstray := len(s.domains) == 0 || s.in.Phase == state.Frozen && s.op.ID == "" ||
		slices.ContainsFunc(s.domains, func(d *domain) bool { return !slices.Contains(involved, d.host) })
	recorded, ok := s.st.Hosts.Get(string(host))
	return isAstray || slices.Contains(involved, host) || ok && recorded.Unread
}

// checkUnread notes an obstacle for a host that may run the guest unseen.
func (s *survey) checkUnread(host spec.Address, err error) {
	name, block := s.hostName(host), s.st.Desired.Index.Hosts[host]
	isSilent := block == nil || hypervisor.SpeakerOf(err) != hypervisor.SpeakerLibvirt &&
		hypervisor.IsUnanswered(err)
	if !s.mayRunOn(host) || isSilent && planner.WrittenOff(s.st, host) {
		return
	}
	remedy := "switch it off and run " + advise.Command("fence -by-hand %s", name)
	if errors.Is(err, errOtherMachine) {
		remedy = "if the previous machine is off for good, run `novaplan takeover`"
	} else if block == nil {
		remedy = "if it is off for good, run " + advise.Command("takeover -host-gone %s", host)
	} else if len(s.st.FenceDevices(block)) > 0 {
		remedy = "run " + advise.Command("fence %s", name)
	}
	s.obstructf("%s can't be read (%v), and may run the guest: make it answer, or %s", name, err, remedy)
}

// isShutOut reports whether Ceph has blocklisted the host of a file in it.
func (s *survey) isShutOut(f state.HostedDisk) bool {
	return f.Disk.IsInCeph() && len(s.st.Blocklisted(f.Host)) > 0
}

func (s *survey) isLacking(f state.HostedDisk) bool { return s.lacking[hostPath{f.Host, f.Disk.Path}] }

// readFile notes the state of a file in s.files. A shared one exists if any host finds it.
func (s *survey) readFile(ctx context.Context, f state.HostedDisk) {
	at := hostPath{f.Host, f.Disk.Path}
	if _, asked := s.lacking[at]; asked || s.unread[f.Host] != nil || s.isShutOut(f) || f.Disk.Borrowed {
		return
	}
	var seen fileState
	if !f.Pool.Traits().Files {
		_, err := s.repair.ReadVolume(ctx, f)
		seen = fileState{exists: err == nil, missing: errors.Is(err, hypervisor.ErrNotFound)}
	} else if h, err := s.repair.Open(ctx, f.Host); err == nil {
		infos, err := h.StatFiles(ctx, []string{f.Disk.Path})
		info, exists := infos[f.Disk.Path]
		seen = fileState{exists, err == nil && !exists, info}
	}
	s.lacking[at] = seen.missing
	if !s.files[f.Key()].exists {
		s.files[f.Key()] = seen
	}
}
