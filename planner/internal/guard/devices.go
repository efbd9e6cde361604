package guard

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// DescribeDevices says what it means for a guest to have devices of a host.
func DescribeDevices(host string) string {
	return "it stays on " + host + ", and backups leave its devices out"
}

// holding is a device that somebody has or is to get.
type holding struct {
	spec.Device
	host   spec.Address
	uuid   string
	holder string
	isLeft bool // no block has it for the holder
}

// RefuseDevices refuses each device that is new to its guest, if it is unclear whose device is meant, or somebody else
// has it. It runs once new guests have their hosts.
func RefuseDevices(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) {
	if !slices.ContainsFunc(given.Spec.Instances, func(in spec.Instance) bool { return len(in.Devices) > 0 }) {
		return
	}
	var wanted, added []holding
	var blocks []*spec.Instance // parallel to added
	var bringing map[spec.Address]*draft.Job
	for i := range given.Spec.Instances {
		want := &given.Spec.Instances[i]
		if len(want.Devices)+len(want.XMLPatch) == 0 {
			continue
		}
		if bringing == nil {
			bringing = bringingJobs(out)
		}
		have, _ := given.State.Instances.Get(string(want.Address))
		isNew := have == nil
		if j := bringing[want.Address]; isNew && j == nil {
			continue
		} else if isNew {
			have = j.Op.Build
		}
		for _, d := range state.PatchedDevices(want.XMLPatch) {
			wanted = append(wanted, holding{Device: d, host: have.Host, uuid: have.UUID, holder: string(want.Address)})
		}
		for _, d := range want.Devices {
			h := holding{Device: d, host: have.Host, uuid: have.UUID, holder: string(want.Address)}
			wanted = append(wanted, h)
			if given.Owns(want.Address) && (isNew || !slices.Contains(have.Setup.OrNone().Devices, d)) {
				added, blocks = append(added, h), append(blocks, want)
			}
		}
	}
	if len(added) == 0 || len(given.Options.Asks) > 0 && len(bringing) == 0 {
		return
	}
	held := holdingsOn(given, hosts, wanted)
	for i, h := range added {
		if why, advice := objectionTo(given, blocks[i], bringing[blocks[i].Address], h, held); why != "" {
			out.Fail(plan.Message{Code: plan.CodeHardware, Address: blocks[i].Address, Source: blocks[i].Source,
				Blocks: true, Summary: fmt.Sprintf("%s can't get %s: %s", h.holder, h.Device, why), Detail: []string{advice}})
		}
	}
}

// bringingJobs returns the jobs that create or adopt instances.
func bringingJobs(out *draft.Draft) map[spec.Address]*draft.Job {
	jobs := map[spec.Address]*draft.Job{}
	for _, j := range out.Jobs {
		if j.Op.Brings() && j.Op.Build != nil {
			jobs[j.Op.Instance] = j
		}
	}
	return jobs
}

// holdingsOn adds to the devices of blocks those that the record and the domains still have, by host. A device that is
// the same everywhere is listed under "".
func holdingsOn(given *input.Given, hosts *fleet.Hosts, all []holding) map[spec.Address][]holding {
	names := map[string]string{}
	for _, in := range given.State.Instances.All() {
		names[in.UUID] = string(in.Address)
		for _, d := range slices.Concat(in.Setup.OrNone().Devices, state.PatchedDevices(in.Setup.OrNone().Patch)) {
			all = append(all, holding{d, in.Host, in.UUID, string(in.Address), true})
		}
	}
	for _, h := range hosts.All {
		for i := 0; h.Observed != nil && i < len(h.Observed.Domains); i++ {
			d := &h.Observed.Domains[i]
			devices := slices.Concat(d.Devices, d.OtherDevices)
			for _, disk := range slices.Concat(d.Disks, d.LiveDisks) {
				if strings.HasPrefix(disk, "/dev/") {
					devices = append(devices, spec.Device{Disk: disk})
				}
			}
			for _, device := range devices {
				all = append(all, holding{device, h.Address(), d.UUID, cmp.Or(names[d.UUID], "domain "+d.Name), true})
			}
		}
	}
	byHost := map[spec.Address][]holding{}
	for _, h := range all {
		byHost[h.scope()] = append(byHost[h.scope()], h)
	}
	return byHost
}

func (h holding) scope() spec.Address {
	if h.IsSameEverywhere() {
		return ""
	}
	return h.host
}

// objectionTo says why a guest can't get a device, and what to do. why is "" if it can. brings is nil for a guest that
// has a host already.
func objectionTo(
	given *input.Given, want *spec.Instance, brings *draft.Job, h holding, held map[spec.Address][]holding,
) (why, advice string) {
	isPlaced := brings != nil && brings.Op.Action == state.Create
	if trash, ok := given.State.Trash.Get(h.uuid); isPlaced && ok && trash.Was != nil {
		isPlaced = !slices.Contains(trash.Was.Setup.OrNone().Devices, h.Device) || trash.Was.Host != h.host
	}
	switch {
	case want.Host != "" && want.Host != h.host:
		return "it is still on " + given.HostName(h.host), "Apply its new host first, and then add the device."
	case want.Host == "" && len(given.Spec.Hosts) > 1 && isPlaced:
		return "its block doesn't say of which host", "Name that with host, as in host = " + string(h.host) + "."
	}
	isBack := brings != nil && brings.Op.Kind != "" // from the trash or a backup, with the names that it had
	if other := diskWithSerial(given, want, h.Device); other != "" && !isBack {
		return fmt.Sprintf("%s has the serial number %s too", other, h.Name), "Give the device block another label."
	}
	pools := []string{state.DefaultPool}
	for _, p := range given.Spec.Pools {
		pools = append(pools, path.Clean(p.Path))
	}
	for _, pool := range pools {
		if h.Folder == "/" || h.Folder == pool || h.Folder != "" && strings.HasPrefix(pool, h.Folder+"/") ||
			path.Dir(h.Disk) == pool {
			return "it would reach the disks in " + pool, "Choose another one. For a disk in a pool, attach a volume."
		}
	}
	for _, other := range held[h.scope()] {
		if other.uuid == h.uuid || !other.Excludes(h.Device) {
			continue
		}
		advice = "Only one guest can have a device. Remove it from one of the blocks."
		if other.isLeft {
			advice = "Only one guest can have a device. First take it from that one, and stop or reboot it if it runs."
		}
		if h.Folder != "" {
			advice = "Guests can share a folder. One can have a folder within another's only if that is read_only."
		} else if h.USB != "" && (h.Port == "" || other.Port == "") {
			advice += " Two equal USB devices each need a port."
		}
		return fmt.Sprintf("%s has %s", other.holder, other.Device), advice
	}
	return "", ""
}

// diskWithSerial names the disk that a guest has, and keeps, under the serial number of a device, or returns "". The
// volumes that are new to it are checked when they are attached.
func diskWithSerial(given *input.Given, want *spec.Instance, d spec.Device) string {
	have, exists := given.State.Instances.Get(string(want.Address))
	hasName := func(old spec.Device) bool { return old.Disk != "" && old.Name == d.Name }
	if d.Disk == "" || exists && slices.ContainsFunc(have.Setup.OrNone().Devices, hasName) {
		return ""
	}
	if state.IsReservedSerial(d.Name) && want.Adopt == nil {
		return "one of a guest's own disks"
	}
	if !exists {
		return ""
	}
	for _, disk := range have.AttachedVolumes() {
		if disk.Volume.Serial == d.Name && (want.Attaches(disk.Volume.Address) || want.Ignores("attach")) {
			return string(disk.Volume.Address)
		}
	}
	if slices.Contains(have.FoundSerials(), d.Name) {
		return "one of its own disks"
	}
	return ""
}
