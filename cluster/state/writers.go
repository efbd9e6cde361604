package state

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// CephClient is a host as the cluster of one Ceph pool sees it.
type CephClient struct {
	Pool      string   `json:"pool"`              // its path
	URI       string   `json:"uri"`               // of the machine that was seen
	Machine   string   `json:"machine,omitempty"` // its Inventory.UUID
	Addresses []string `json:"addresses"`         // from which its guests have their disks open
	// Blocked is set before the addresses are blocklisted, and until they are off the list again.
	Blocked bool `json:"blocked,omitempty"`
}

// NoteCephClient replaces a host's entry for a pool, or removes it if it has no address.
type NoteCephClient struct {
	Host   spec.Address `json:"host"`
	Client CephClient   `json:"client"`
}

func (t *transition) noteCephClient(c *NoteCephClient) *Refusal {
	if refused := t.requireLevel(levelTeams); refused != nil {
		return refused
	}
	if _, known := t.Hosts.Get(string(c.Host)); !known {
		return refuse(Unknown, "%s was never looked at", c.Host)
	}
	if was := t.CephClientOf(c.Host, c.Client.Pool); was.Blocked != c.Client.Blocked {
		verb := "is no longer"
		if c.Client.Blocked {
			verb = "is being"
		} else if len(c.Client.Addresses) == 0 {
			verb = "stays, until you run `ceph osd blocklist rm`,"
		}
		t.addEvent(Event{Kind: "host", Address: c.Host,
			Message: fmt.Sprintf("%s %s blocklisted in %s", strings.Join(was.Addresses, ", "), verb, c.Client.Pool)})
	}
	h := t.hostCopy(c.Host)
	h.Ceph = slices.DeleteFunc(slices.Clone(h.Ceph), func(old CephClient) bool { return old.Pool == c.Client.Pool })
	if len(c.Client.Addresses) > 0 {
		h.Ceph = append(h.Ceph, c.Client)
	} else if len(h.Ceph) == 0 {
		h.Ceph = nil
	}
	t.Hosts = t.Hosts.With(string(c.Host), h)
	return nil
}

// CephClientOf returns a host's entry for a pool, or the zero value.
func (st State) CephClientOf(host spec.Address, pool string) CephClient {
	if h, ok := st.Hosts.Get(string(host)); ok {
		if i := slices.IndexFunc(h.Ceph, func(c CephClient) bool { return c.Pool == pool }); i >= 0 {
			return h.Ceph[i]
		}
	}
	return CephClient{}
}

// Blocklisted returns the entries of a host that are blocked.
func (st State) Blocklisted(host spec.Address) []CephClient {
	if h, ok := st.Hosts.Get(string(host)); ok {
		return slices.DeleteFunc(slices.Clone(h.Ceph), func(c CephClient) bool { return !c.Blocked })
	}
	return nil
}

// IsPoweredOff reports whether a power switch or an operator has stated that a host is off. An expired lease and
// mode = "fenced" don't: the host may only be cut off.
func (st State) IsPoweredOff(host spec.Address) bool {
	if h, ok := st.Hosts.Get(string(host)); ok && h.Gone {
		return true
	}
	f := st.HostFencing(host)
	return f.Stage == HostFenced && (len(f.Proof) == 0 ||
		slices.ContainsFunc(st.FenceDevices(st.Desired.host(host)), func(d FenceDevice) bool {
			return !d.IsLease() && slices.Contains(f.Proof, d.ID)
		}))
}

// IsInCeph reports whether the disk is an RBD image, which neither QEMU's lock nor a lease protects.
func (d Disk) IsInCeph() bool { return strings.HasPrefix(d.Path, spec.RBDPrefix) }

// IsBorrowedDevice reports whether the disk is a block device or an RBD image outside the declared pools. It is never
// copied, so its guest moves only to a host that sees it.
func (d Disk) IsBorrowedDevice() bool {
	return d.Borrowed && (d.IsInCeph() || strings.HasPrefix(d.Path, "/dev/") && !strings.HasPrefix(d.Path, "/dev/shm/"))
}

// isNetworkDisk reports whether the obstacle is a network disk. Rows from before levelFailover say so only in words.
func (o Obstacle) isNetworkDisk() bool {
	return o.NetworkDisk || o.Prevents == CanCopyDisks && strings.Contains(o.Why, " is served by ")
}

// WriterRisk says why a silent host that may still be on can't be kept from writing to an instance's disks, or returns
// "". For disks in Ceph that presumes that the host is then blocklisted.
func (st State) WriterRisk(host spec.Address, in *Instance) string {
	if in.Found != nil {
		for _, o := range in.Found.Obstacles {
			if o.isNetworkDisk() {
				return o.Why + ", outside the declared pools"
			}
		}
	}
	for _, d := range in.Disks {
		switch pool := in.PoolOf(d); {
		case d.CDROM:
		case d.IsBorrowedDevice():
			return d.Path + " is outside the declared pools"
		case d.IsInCeph():
			if why := st.BlocklistObstacle(host, path.Dir(d.Path)); why != "" {
				return why
			}
		case pool.Shared && !pool.Traits().Locks && st.Whole().Fencing.Leases == "":
			return "no lease protects " + d.Path
		}
	}
	return ""
}

// BlocklistObstacle says why a host's clients of a Ceph pool can't be told from all others, or returns "".
func (st State) BlocklistObstacle(host spec.Address, pool string) string {
	own := st.CephClientOf(host, pool)
	if h := st.Desired.host(host); len(own.Addresses) == 0 || h != nil && h.URI != own.URI {
		return "no controller with the programs ceph and rbd has seen from which address it uses " + pool
	}
	for _, other := range st.Hosts.All() {
		for _, c := range other.Ceph {
			i := slices.IndexFunc(c.Addresses, func(a string) bool { return slices.Contains(own.Addresses, a) })
			if i >= 0 && other.Address != host {
				return fmt.Sprintf("Ceph sees %s at its address %s too", cmp.Or(other.Name, string(other.Address)),
					c.Addresses[i])
			}
		}
	}
	return ""
}

// AdvisePowerOff returns the remedy for a WriterRisk.
func AdvisePowerOff(name string) string {
	return fmt.Sprintf("switch it off with `novaplan fence %s`, or pull its plugs and run "+
		"`novaplan fence -by-hand %[1]s`", name)
}
