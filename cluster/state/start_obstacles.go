package state

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
)

// The abilities that concern an adopted guest's next start.
const (
	// CanStart is lacked by a guest that might start on another's disk. novaplan doesn't start it once it is off.
	CanStart Ability = "be started once it is off"
	// CanStartAgain is lacked by a guest whose host lacks something that a start needs.
	CanStartAgain Ability = "start again"
	// CanStartAfterReboot is lacked by a guest that needs something which its host forgets.
	CanStartAfterReboot Ability = "start after its host's reboot"
)

// StartAbilities returns the abilities that concern a guest's next start, the gravest first.
func StartAbilities() []Ability { return []Ability{CanStart, CanStartAgain, CanStartAfterReboot} }

// kernelName matches the names that Linux gives to block devices in the order in which it finds them. An array that
// mdadm.conf doesn't know is numbered from md127 downwards.
var kernelName = lazy.Regexp(`^/dev/(` +
	`(sd|vd|xvd|hd|scini)[a-z]+\d*|dm-\d+|(nvme\d+n|rbd|nbd|loop|zd|bcache|mmcblk|md1\d)\d+(p\d+)?)$`)

// IsKernelName reports whether a path is a name such as /dev/sdb, which can pass to another device.
func IsKernelName(device string) bool { return kernelName().MatchString(device) }

// StartObstacles returns those of an adopted guest's obstacles that concern its next start, the gravest first. A port
// of Neutron is none if a start plugs the interface into another network.
func (st State) StartObstacles(in *Instance, all Obstacles) (found Obstacles) {
	if len(all) == 0 {
		return nil
	}
	for _, ability := range StartAbilities() {
		for _, o := range all {
			if o.Prevents == ability && !st.replugs(in, o.Subject) {
				found = append(found, o)
			}
		}
	}
	return found
}

// replugs reports whether an instance has a NIC with a MAC, on a network whose bridge isn't one of Neutron's.
func (st State) replugs(in *Instance, mac string) bool {
	at := slices.IndexFunc(in.NICs, func(n NIC) bool { return n.MAC == mac })
	if at < 0 || st.Desired == nil {
		return false
	}
	network := st.Desired.Index.Networks[in.NICs[at].Network]
	return network != nil && !strings.HasPrefix(network.Bridge, "brq")
}

// RecordedStartObstacles is StartObstacles for the obstacles that the record has.
func (st State) RecordedStartObstacles(in *Instance) Obstacles {
	if in.Found == nil {
		return nil
	}
	return st.StartObstacles(in, in.Found.Obstacles)
}

// IsIgnoredBy reports whether an instance's block, which may be nil, lists the obstacle in ignore_obstacles.
func (o Obstacle) IsIgnoredBy(want *spec.Instance) bool {
	return want != nil && slices.Contains(want.IgnoreObstacles, o.Subject)
}

// Restarts reports whether an operation shuts a guest down that is to boot again at once, on the disks that it has.
func (o *Operation) Restarts() bool {
	return o.Kind == ForRestart || o.Variant().Guest == GuestRestarted && o.Recovery == nil
}

// ShutsDown reports whether an operation ends the QEMU process of a running guest that is to run again some day.
func (o *Operation) ShutsDown() bool { return o.Variant().Guest.ShutsDown() }

// OnlyWarns reports whether the obstacle is a doubt about the host of a tenant's guest, whose block may be nil. The
// host's operator can't settle that with ignore_obstacles, and would never get to roll the host.
func (o Obstacle) OnlyWarns(want *spec.Instance) bool {
	return want != nil && want.Address.Tenant() != "" && o.Maybe && o.Prevents == CanStartAfterReboot
}

// Heeded returns the obstacles that lead to a refusal, given the instance's block, which may be nil.
func (all Obstacles) Heeded(want *spec.Instance) Obstacles {
	return slices.DeleteFunc(slices.Clone(all), func(o Obstacle) bool {
		return o.IsIgnoredBy(want) || o.OnlyWarns(want)
	})
}

// ToShutdown returns those results of StartObstacles that keep an operation from shutting a running guest down.
func (all Obstacles) ToShutdown(op *Operation) (found Obstacles) {
	// A guest that is started by the same operation on the same host gets the devices that it had open.
	restartsInPlace := op.Action != Stop && op.Action != Suspend && op.Action != Migrate
	for _, o := range all {
		switch {
		case !op.ShutsDown(), o.Prevents == CanStartAfterReboot:
		case o.Prevents == CanStart && restartsInPlace:
		case o.Subject == SubjectBackingFile && op.Action.ExchangesDisks(): // The new disks don't need it.
		default:
			found = append(found, o)
		}
	}
	return found
}

// SubjectBackingFile is the Obstacle.Subject of a backing file that is lost.
const SubjectBackingFile = "backing-file"

// Remedies returns a line for each obstacle, with its cure.
func (all Obstacles) Remedies() (lines []string) {
	for _, o := range all {
		lines = append(lines, "It "+o.Problem()+". Remedy: "+o.Cure+".")
	}
	return lines
}

// Explain returns Remedies, and a line that says how to go ahead in spite of the obstacles of an instance. API clients
// have no block to edit.
func (all Obstacles) Explain(instance spec.Address) []string {
	if instance.Tenant() != "" {
		return append(all.Remedies(), "That takes the operator of its host.")
	}
	var subjects []string
	for _, o := range all {
		if quoted := `"` + o.Subject + `"`; !slices.Contains(subjects, quoted) {
			subjects = append(subjects, quoted)
		}
	}
	return append(all.Remedies(), "To go ahead all the same, add ignore_obstacles = ["+strings.Join(subjects, ", ")+
		"] to its block, and apply that.")
}

// renamesDevices reports whether the guest only runs on the kernel names of block devices to which its definition now
// gives other names. novaplan neither copies nor deletes such devices, so it needn't know that they are the same.
func (c diskComparison) renamesDevices() bool {
	return !c.overlaid && len(c.missing) == len(c.foreign) &&
		!slices.ContainsFunc(c.missing, func(d Disk) bool { return !d.IsBorrowedDevice() || d.IsInCeph() }) &&
		!slices.ContainsFunc(c.foreign, func(file string) bool {
			return !IsKernelName(file) && !strings.HasPrefix(file, "/dev/disk/by-id/os-brick")
		})
}
