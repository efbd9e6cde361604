package edits

import (
	"cmp"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
	"github.com/novaplan/novaplan/spec/specdiff"
)

// protections finds the edits that weaken what guards guests and their data.
type protections struct {
	separating map[spec.Address]bool // the groups that had a hard anti-affinity
	newChecks  map[string]bool       // whether they block, for the conditions of added checks
	covered    map[spec.Address]bool // the volumes that will be in the backups of their guests
}

func newProtections(was, is *spec.Spec, blocks []specdiff.Block) *protections {
	p := &protections{
		separating: map[spec.Address]bool{}, newChecks: map[string]bool{}, covered: map[spec.Address]bool{},
	}
	for i := range is.Instances {
		for _, at := range is.Instances[i].Attach {
			p.covered[at.Volume] = is.Instances[i].Backup.HasPlace()
		}
	}
	for _, g := range was.Groups {
		p.separating[g.Address] = g.Policy == spec.AntiAffinity
	}
	for _, b := range blocks {
		if c, isCheck := b.New.(*spec.Check); isCheck && b.Old == nil {
			for _, a := range c.Asserts {
				condition := hcltext.Expr(a.Condition)
				p.newChecks[condition] = p.newChecks[condition] || c.Blocks
			}
		}
	}
	return p
}

// weakenings holds consequences, by the attribute or nested block whose edit has them.
type weakenings map[string][]string

func (w weakenings) note(weakens bool, attribute, consequence string) {
	if weakens && !slices.Contains(w[attribute], consequence) {
		w[attribute] = append(w[attribute], consequence)
	}
}

const (
	destroyable  = "prevent_destroy no longer protects it"
	shorterTrash = "deleted disks leave the trash sooner"
	together     = "guests that were kept apart may share a host"
)

// weakenedBy judges an edited or removed block.
func (p *protections) weakenedBy(b specdiff.Block) weakenings {
	w := weakenings{}
	if was, isCheck := b.Old.(*spec.Check); isCheck {
		is, _ := b.New.(*spec.Check)
		p.compareChecks(w, was, cmp.Or(is, &spec.Check{}))
	}
	switch is := b.New.(type) {
	case *spec.Instance:
		was := b.Old.(*spec.Instance)
		w.note(p.separating[was.Group] && is.Group != was.Group, "group", together)
		w.compareInstances(was, is)
		w.note(slices.ContainsFunc(is.Devices, func(d spec.Device) bool {
			return d.AllowSetuid && !slices.Contains(was.Devices, d)
		}), "device", "the guest may be able to take over its host")
	case *spec.Volume:
		was := b.Old.(*spec.Volume)
		w.note(was.Lifecycle.PreventDestroy && !is.Lifecycle.PreventDestroy, "lifecycle", destroyable)
		w.note(is.TrashRetention < was.TrashRetention, "trash_retention", shorterTrash)
		if is.Backup != nil || !p.covered[is.Address] {
			w.compareBackups(was.Backup, is.Backup)
		}
	case *spec.ServerGroup:
		most := max(b.Old.(*spec.ServerGroup).MaxServerPerHost, 1)
		w.note(p.separating[is.Address] && is.Policy != spec.AntiAffinity, "policy", together)
		w.note(p.separating[is.Address] && is.MaxServerPerHost > most, "max_server_per_host", together)
	case *spec.Host:
		w.compareHosts(b.Old.(*spec.Host), is)
	case *spec.Image:
		was := b.Old.(*spec.Image)
		w.note(was.Checksum != "" && is.Checksum == "" && spec.IsURL(is.Location), "checksum",
			"its download is no longer verified")
		w.note(losesTLS(was.Location, is.Location) && is.Checksum == "", "source", "it is downloaded without TLS")
	case *spec.Pool:
		w.note(!b.Old.(*spec.Pool).AllowWorldReadable && is.AllowWorldReadable, "allow_world_readable",
			"every user of a host may be able to read its disks")
	case *spec.Bucket:
		was := b.Old.(*spec.Bucket)
		w.note(was.Key != "" && is.Key == "", "encrypt_with", "backups may go there unencrypted")
		w.note(losesTLS(was.Endpoint, is.Endpoint), "endpoint", "it is reached without TLS")
	case *spec.BackupKey:
		w.note(b.Old.(*spec.BackupKey).Recipient != is.Recipient, "private_key", "it no longer opens earlier backups")
	case *spec.Network:
		was := b.Old.(*spec.Network)
		w.note(was.StrictFilters && !is.StrictFilters, "strict_filters", "older NICs are filtered less strictly")
		w.note(hasOthers(is.TrustedStacks, was.TrustedStacks), "trusted_stacks", "more stacks may relax their filters")
	case *spec.Migration:
		strength := map[spec.NativeTLS]int{spec.TLSNever: -1, spec.TLSAlways: 1}
		w.note(strength[is.NativeTLS] < strength[b.Old.(*spec.Migration).NativeTLS], "native_tls",
			"migrations may send guests' memory and disks unencrypted")
	case *spec.Fencing:
		was := b.Old.(*spec.Fencing)
		w.note(was.Enabled && !is.Enabled, "enabled", "dead hosts are no longer fenced and evacuated automatically")
		w.note(was.Leases != "" && is.Leases == "", "leases", "leases no longer prove that a host is off")
	case *spec.Scheduler:
		w.compareSchedulers(b.Old.(*spec.Scheduler), is)
	}
	return w
}

// compareChecks counts any edit of a condition, since it can't tell which of two is stricter. A condition that moves
// to a new check, as in a rename, is kept.
func (p *protections) compareChecks(w weakenings, was, is *spec.Check) {
	w.note(was.Blocks && !is.Blocks, "on_failure", "a failure only warns, and no longer blocks a plan")
	kept := map[string]bool{}
	for _, a := range is.Asserts {
		kept[hcltext.Expr(a.Condition)] = true
	}
	for _, a := range was.Asserts {
		condition := hcltext.Expr(a.Condition)
		blocks, moved := p.newChecks[condition]
		w.note(!kept[condition] && (!moved || was.Blocks && !blocks), "assert", "its old condition is no longer checked")
	}
}

func (w weakenings) compareInstances(was, is *spec.Instance) {
	w.note(was.Lifecycle.PreventDestroy && !is.Lifecycle.PreventDestroy, "lifecycle", destroyable)
	w.note(was.Locked != "" && is.Locked == "", "locked", "it is no longer locked")
	w.note(is.TrashRetention < was.TrashRetention, "trash_retention", shorterTrash)
	w.note(was.Ready != nil && is.Ready == nil, "ready", "a rollout no longer waits until it serves")
	w.note(!was.UserDataRebuildOnChange && is.UserDataRebuildOnChange, "user_data_rebuild_on_change",
		"an edit of its user data replaces its root disk")
	w.note(was.KeepsOld() && !is.KeepsOld(), "resize", "a resize keeps no copies of its disks")
	w.note(hasOthers(was.DifferentHost, is.DifferentHost), "different_host", together)
	w.note(was.OnHostLoss != spec.LossRebuild && is.OnHostLoss == spec.LossRebuild, "on_host_loss",
		"it may be rebuilt without its local disks if its host is lost")
	if !is.Ignores("security_groups") {
		w.compareFilters(was, is)
	}
	w.compareReplicas(was.Replica, is.Replica)
	w.compareBackups(was.Backup, is.Backup)
}

func (w weakenings) compareReplicas(old, now *spec.Replica) {
	if w.note(old != nil && now == nil, "replica", "its disks no longer have a replica"); old == nil || now == nil {
		return
	}
	w.note(now.Interval > old.Interval, "replica", "its replica is updated less often")
	w.note(old.MaxAge > 0 && (now.MaxAge == 0 || now.MaxAge > old.MaxAge), "replica",
		"it may be started unasked on older data")
}

func (w weakenings) compareBackups(old, now *spec.Backup) {
	if w.note(old != nil && now == nil, "backup", "it is no longer backed up"); old == nil || now == nil {
		return
	}
	w.note(now.Interval > old.Interval, "backup", "it is backed up less often")
	w.note(old.Key != "" && now.Key == "", "backup", "its backups may be stored unencrypted")
	w.note(old.Bucket+old.CopyTo != "" && now.Bucket+now.CopyTo == "", "backup", "its backups no longer go to a bucket")
	w.note(old.HasPlace() && !now.HasPlace(), "backup", "only its root disk is copied, within its own pool")
	w.note(now.Keep < old.Keep || now.KeepDaily < old.KeepDaily || now.KeepWeekly < old.KeepWeekly ||
		now.KeepMonthly < old.KeepMonthly, "backup", "fewer backups are kept, and the others will be deleted")
}

func (w weakenings) compareFilters(was, is *spec.Instance) {
	w.note(len(was.SecurityGroups) > 0 && len(is.SecurityGroups) == 0, "security_groups", "all traffic reaches it")
	for _, n := range is.NICs {
		var old spec.NIC
		if at := slices.IndexFunc(was.NICs, func(o spec.NIC) bool { return o.Name == n.Name }); at >= 0 {
			old = was.NICs[at]
		}
		w.note(old.PortSecurity != spec.PortSecurityOff && n.PortSecurity == spec.PortSecurityOff, "nic",
			"the traffic of "+n.Name+" isn't filtered")
		w.note(old.PortSecurity != spec.PortSecurityOff &&
			(hasOthers(n.Allow, old.Allow) || hasOthers(n.AllowedAddresses, old.AllowedAddresses)), "nic",
			n.Name+" may send traffic that port security dropped")
	}
}

func (w weakenings) compareHosts(was, is *spec.Host) {
	w.note(len(is.Fences()) < len(was.Fences()), "fence", "the host loses a fence device")
	w.note(losesTLS(was.URI, is.URI), "uri", "the connection to it is no longer encrypted")
	w.note(losesTLS(cmp.Or(was.PeerURI, was.URI), cmp.Or(is.PeerURI, is.URI)), "peer_uri",
		"other hosts reach it without encryption")
	verifies := func(uri string) bool { return !strings.Contains(uri, "no_verify=1") }
	w.note(verifies(was.URI) && !verifies(is.URI), "uri", "its identity is no longer verified")
	w.note(verifies(cmp.Or(was.PeerURI, was.URI)) && !verifies(cmp.Or(is.PeerURI, is.URI)), "peer_uri",
		"other hosts no longer verify its identity")
}

func (w weakenings) compareSchedulers(was, is *spec.Scheduler) {
	w.note(losesTLS(was.External, is.External), "external", "the external scheduler is asked without TLS")
	old, now := was.Survive, is.Survive
	w.note(old != nil && now == nil, "survive", "room for a lost host is no longer checked")
	if old != nil && now != nil {
		w.note(old.OnFailure == "block" && now.OnFailure != "block", "survive", "a lack of spare room only warns")
		w.note(old.Loss == spec.LoseZone && now.Loss != spec.LoseZone, "survive", "room for a lost zone isn't checked")
	}
}

// losesTLS reports whether a URL begins to use a transport that crosses the network in plain text.
func losesTLS(was, is string) bool {
	isPlain := func(url string) bool { return strings.HasPrefix(url, "http:") || strings.HasPrefix(url, "qemu+tcp:") }
	return was != "" && !isPlain(was) && isPlain(is)
}

// hasOthers reports whether list has an element that known lacks.
func hasOthers[T comparable](list, known []T) bool {
	return slices.ContainsFunc(list, func(s T) bool { return !slices.Contains(known, s) })
}
