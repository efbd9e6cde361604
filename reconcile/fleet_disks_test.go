package reconcile_test

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// These write and read the data of guests, and find files in pools and in the trash.

func (f *fleet) poolOfFile(file string) hypervisor.Pool {
	dir := path.Dir(file)
	return hypervisor.Pool{Path: dir, Shared: dir == f.spec.Pools[0].Path && f.spec.Pools[0].Shared}
}

func (f *fleet) fileIsThere(file string) bool {
	return slices.ContainsFunc(f.world.Truth().Disks, func(d sim.DiskTruth) bool { return d.Path == file })
}

func (f *fleet) filesOn(host string) (files []string) {
	for _, d := range f.world.Truth().Disks {
		if d.Host == host {
			files = append(files, d.Path)
		}
	}
	slices.Sort(files)
	return files
}

func (f *fleet) trashedFiles() (files []string) {
	for _, trash := range f.rec.State().Trash.All() {
		for _, d := range trash.Files() {
			files = append(files, d.Path)
		}
	}
	return files
}

func (f *fleet) poolPrefix(shared bool, host spec.Address) string {
	if shared {
		return ""
	}
	return f.hostName(host) + ":"
}

// files are the paths of all files in shared pools.
func (f *fleet) files() map[string]bool {
	files := map[string]bool{}
	for _, d := range f.world.Truth().Disks {
		files[d.Path] = true
	}
	return files
}

// images lists the cached images that hosts have, by path.
func (f *fleet) images() []string {
	var found []string
	for _, d := range f.world.Truth().Disks {
		if strings.HasPrefix(path.Base(d.Path), "np-image-") && path.Ext(d.Path) != ".ok" {
			found = append(found, d.Path)
		}
	}
	return found
}

// workByHand starts a guest unless it runs, and returns its root disk's data after a write.
func (f *fleet) workByHand(host, uuid string, value uint32) sim.Data {
	f.t.Helper()
	_ = f.world.OpenDirect(host).StartDomain(f.t.Context(), uuid)
	data, err := f.world.WriteDisk(host, uuid, 0, value)
	f.must(err)
	return data
}

func (f *fleet) isInTrash(want sim.Data) bool {
	for _, trash := range f.rec.State().Trash.All() {
		for _, d := range trash.Files() {
			if got, err := f.world.ReadFile(f.hostName(trash.Host), d.Path); err == nil && got == want {
				return true
			}
		}
	}
	return false
}

// checkGuestSees requires data on the root disk of a guest, on its recorded host.
func (f *fleet) checkGuestSees(address spec.Address, want sim.Data) {
	f.t.Helper()
	in, ok := f.rec.State().Instances.Get(string(address))
	if !ok || f.rec.State().OpenOperations() > 0 {
		f.t.Fatalf("%s is not settled\n%s", address, f.dump())
	}
	if got, err := f.world.ReadDisk(f.hostName(in.Host), in.UUID, 0); err != nil || got != want {
		f.t.Errorf("%s sees %v (%v), want %v\n%s", address, got, err, want, f.dump())
	}
}

// checkDisksKept fails unless every recorded disk is where the record says.
func (f *fleet) checkDisksKept() {
	f.t.Helper()
	there := map[string]bool{}
	for _, d := range f.world.Truth().Disks {
		there[d.Host+":"+d.Path] = true
	}
	for _, in := range f.rec.State().Instances.All() {
		disks := in.Disks
		if in.Kept != nil {
			disks = append(slices.Clip(disks), in.Kept.Disks...)
		}
		for _, d := range disks {
			if at := strings.TrimSuffix(f.poolPrefix(in.Pool.Shared, in.Host), ":") + ":" + d.Path; !there[at] {
				f.t.Errorf("%s of %s is gone: %s", d.Role, in.Address, at)
			}
		}
	}
}

// root is the file that a guest boots from, by the record.
func (f *fleet) root(address string) string {
	in, ok := f.rec.State().Instances.Get(address)
	if !ok {
		return ""
	}
	return in.Disks[0].Path
}

// hasFile reports whether a file is on any host.
func (f *fleet) hasFile(file string) bool {
	for _, d := range f.world.Truth().Disks {
		if d.Path == file {
			return true
		}
	}
	return false
}

func (f *fleet) trashNames(file string) bool {
	for _, entry := range f.rec.State().Trash.All() {
		if slices.ContainsFunc(entry.Disks, func(d state.Disk) bool { return d.Path == file }) {
			return true
		}
	}
	return false
}

// writeAll has the guest write to each of its disks something that no other gets, and returns what it then sees.
func (f *fleet) writeAll(round uint32) []sim.Data {
	f.t.Helper()
	in := f.only()
	for n := range in.BackedUpDisks() {
		_, err := f.world.WriteDisk(f.hostName(in.Host), in.UUID, n, 10*round+uint32(n))
		f.must(err)
	}
	return f.readAll()
}

func (f *fleet) readAll() (all []sim.Data) {
	f.t.Helper()
	in := f.only()
	for n := range in.BackedUpDisks() {
		data, err := f.world.ReadDisk(f.hostName(in.Host), in.UUID, n)
		f.must(err)
		all = append(all, data)
	}
	return all
}

func (f *fleet) checkSees(when string, want []sim.Data) {
	f.t.Helper()
	if got := f.readAll(); !slices.Equal(got, want) || f.runningTotal() != 1 {
		f.t.Errorf("%s, %d guests run, and it sees %v, want %v\n%s", when, f.runningTotal(), got, want, f.dump())
	}
}

// disks lists the guests' current disks.
func (f *fleet) disks() []string {
	var all []string
	for _, d := range f.world.Truth().Domains {
		all = append(all, d.Disks...)
	}
	slices.Sort(all)
	return all
}

func (f *fleet) workAndStop(in *state.Instance, value uint32) sim.Data {
	time.Sleep(time.Second)
	data := f.workByHand("kvm1", in.UUID, value)
	f.must(f.openHost(1).DestroyDomain(f.t.Context(), in.UUID))
	return data
}

// checkHolds compares the content of a volume.
func (f *fleet) checkHolds(address string, want sim.Data) {
	f.t.Helper()
	v, ok := f.rec.State().Volumes.Get(address)
	if !ok {
		f.t.Fatalf("there is no %s: %v", address, f.plan().Errors)
	}
	if got, err := f.world.ReadFile(f.hostName(v.Host), v.Path); err != nil || got != want {
		f.t.Errorf("%s holds %v, want %v: %v", address, got, want, err)
	}
}

func (f *fleet) checkRealSizes(when string, sizes ...int64) {
	f.t.Helper()
	in := f.only()
	for n, d := range in.BackedUpDisks() {
		h := f.world.OpenDirect(f.hostName(in.Host))
		v, err := disk.At(in.Host, in.PoolOf(d.Disk), d.Path).Get(f.t.Context(), h)
		if err != nil || v.Bytes != sizes[n]<<20 {
			f.t.Errorf("after %s, %s has %d MiB, want %d: %v\n%s", when, d.Name, v.Bytes>>20, sizes[n], err, f.dump())
		}
	}
}

// checkVolumes checks that each volume is attached, both live and persistently, to exactly the guest that the spec
// names.
func (f *fleet) checkVolumes() {
	f.t.Helper()
	st := f.rec.State()
	if st.Volumes.Len() != len(f.spec.Volumes) {
		f.t.Errorf("%d volumes on record, want %d", st.Volumes.Len(), len(f.spec.Volumes))
	}
	for _, v := range st.Volumes.All() {
		for _, d := range f.world.Truth().Domains {
			has := slices.Contains(d.Disks, v.Path)
			defined := slices.ContainsFunc(d.Definition.Disks, func(disk hypervisor.Disk) bool {
				return disk.Path == v.Path && disk.Serial == v.Serial
			})
			in := f.instance(d.Stamp.Address)
			if want := in != nil && in.Attaches(v.Address); has != want || defined != want ||
				want && string(v.Instance) != d.Stamp.Address {
				f.t.Errorf("%s on %s has %s: %t, defined: %t, want %t; recorded of %s",
					d.Stamp.Address, d.Host, v.Address, has, defined, want, v.Instance)
			}
		}
	}
}

// checkBootDisks checks that exactly the rescued guests have a rescue disk, ahead of their own.
func (f *fleet) checkBootDisks() {
	f.t.Helper()
	for _, d := range stampedDomains(f.world.Truth()) {
		in := f.instance(d.Stamp.Address)
		if in == nil {
			continue
		}
		roles := make([]hypervisor.DiskRole, len(d.Definition.Disks))
		for i, disk := range d.Definition.Disks {
			roles[i] = disk.Role
			if disk.Boot {
				roles[i] = hypervisor.DiskRoot
			}
		}
		first := []hypervisor.DiskRole{hypervisor.DiskRoot}
		if in.State == spec.Rescued {
			first = []hypervisor.DiskRole{hypervisor.DiskRescue, hypervisor.DiskRoot}
		}
		if got := fmt.Sprint(roles); !strings.HasPrefix(got, strings.TrimSuffix(fmt.Sprint(first), "]")) {
			f.t.Errorf("%s is wanted %s and has the disks %s", in.Address, in.State, got)
		}
	}
}

// rememberKept notes which disks a revert may bring back.
func (f *fleet) rememberKept() {
	if f.kept == nil {
		f.kept = map[string]bool{}
	}
	for _, trash := range f.rec.State().Trash.All() {
		if trash.Replaced() {
			f.kept[trash.Disks[0].Path] = true
			if in, ok := f.rec.State().Instances.Get(string(trash.Instance)); ok { // in case the revert fails
				f.kept[in.Disks[0].Path] = true
			}
		}
	}
	for _, in := range f.rec.State().Instances.All() {
		if in.Kept == nil {
			continue
		}
		for _, d := range slices.Concat(in.Kept.Disks, cmp.Or(in.Kept.Source, &state.KeptSource{}).Disks) {
			f.kept[d.Path] = true
		}
	}
}

// writeFirmware switches the only guest off, and replaces its variables and its TPM's state.
func (f *fleet) writeFirmware(content string) hypervisor.Host {
	f.t.Helper()
	time.Sleep(time.Second)
	ctx, in := f.t.Context(), f.only()
	h := f.world.OpenDirect(f.hostName(in.Host))
	d, err := h.GetDomain(ctx, in.UUID)
	f.must(errors.Join(err, h.DestroyDomain(ctx, in.UUID)))
	old, err := h.ReadTPM(ctx, in.UUID, "2.0")
	f.must(errors.Join(err, h.SwapTPM(ctx, in.UUID, "2.0", old, []byte(content))))
	pool, name, size := hypervisor.Pool{Path: path.Dir(d.NVRAM)}, path.Base(d.NVRAM), int64(len(content))
	_, err = h.EnsurePool(ctx, pool)
	f.must(errors.Join(err, h.DeleteVolume(ctx, pool, name)))
	_, err = h.CreateVolume(ctx, pool, hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: size})
	f.must(errors.Join(err, h.UploadVolume(ctx, pool, name, strings.NewReader(content), size, nil)))
	return h
}

// checkMark checks that the only guest runs with the variables of a mark, and a TPM that descends from it.
func (f *fleet) checkMark(when, mark string) {
	f.t.Helper()
	uuid := f.only().UUID
	if variables, tpm := f.firmware()[uuid], f.tpms()[uuid]; variables != mark+";" ||
		!strings.HasPrefix(tpm, mark+";") || f.runningTotal() != 1 {
		f.t.Fatalf("%s it has the variables %q and the TPM %q, want %q\n%s", when, variables, tpm, mark, f.dump())
	}
}

// takeNewerFirmware gives the only guest the copy that was salvaged from a host.
func (f *fleet) takeNewerFirmware() {
	f.t.Helper()
	for _, saved := range f.rec.State().AllFirmware(f.only().UUID, state.FirmwareAside) {
		if saved.Newer {
			f.do(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm", Name: saved.Name})
			return
		}
	}
	f.t.Fatalf("no newer copy is set aside\n%s", f.dump())
}

// expectHeld checks the remedies of the items about held disks, and returns the names of their entries.
func (f *fleet) expectHeld(remedies ...string) (names []string) {
	f.t.Helper()
	var got []string
	for _, item := range attention.Find(attention.Input{State: f.rec.State(), Now: time.Now()}).Items {
		if item.Kind == attention.CopyHeld {
			got, names = append(got, item.Remedy), append(names, item.Detail)
		}
	}
	if !slices.EqualFunc(got, remedies, strings.Contains) {
		f.t.Fatalf("the held disks have the remedies %q, want %q\n%s", got, remedies, f.dump())
	}
	return names
}

// checkConvergedOnOldDisks is checkConverged for a guest that has gone back to older data on purpose.
func (f *fleet) checkConvergedOnOldDisks() {
	f.t.Helper()
	f.kept = map[string]bool{}
	for _, v := range f.world.Truth().Violations {
		f.kept[v.Path] = true
	}
	f.checkConverged()
}
