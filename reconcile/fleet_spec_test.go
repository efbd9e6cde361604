package reconcile_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// These edit the spec that the fleet is to have.

// wantInstances sets the instances vm[0..n).
func (f *fleet) wantInstances(n int) {
	f.spec.Instances = nil
	for i := range n {
		f.spec.Instances = append(f.spec.Instances, spec.Instance{
			Address: spec.NewAddress("instance", "vm").Index(i), Name: fmt.Sprintf("vm-%d", i),
			Flavor: "flavor.small", Image: "image.debian", Pool: "pool.vms", State: spec.Running,
			NICs:            []spec.NIC{{Network: "network.lan"}},
			Metadata:        map[string]string{"n": fmt.Sprint(i)}, // unique, so that no instance looks renamed
			ShutdownTimeout: spec.DefaultShutdownTimeout, TrashRetention: spec.DefaultTrashRetention,
		})
	}
}

func (f *fleet) setMode(host int, mode spec.Mode) { f.spec.Hosts[host-1].Mode = mode }

// wantAdopted starts domains by hand and adds the blocks instance.NAME that describe them, with their first NIC.
func (f *fleet) wantAdopted(defs ...hypervisor.Definition) {
	f.t.Helper()
	for _, def := range defs {
		power := spec.Running
		if err := f.defineByHand(def).StartDomain(f.t.Context(), def.UUID); err != nil {
			power = spec.Stopped // A simulated host has no block devices, and lets one guest lock a disk.
		}
		f.spec.Instances = append(f.spec.Instances, spec.Instance{
			Address: spec.NewAddress("instance", def.Name), Name: def.Name, Adopt: &spec.Adopt{UUID: def.UUID},
			Flavor: "flavor.small", State: power, NICs: []spec.NIC{{Name: "nic0", Network: "network.lan"}},
			ShutdownTimeout: spec.DefaultShutdownTimeout, TrashRetention: spec.DefaultTrashRetention,
		})
	}
}

// adoptWithAutostart adopts two guests with one disk each, as init declares them. The first has autostart.
func (f *fleet) adoptWithAutostart() {
	for n := 1; n <= 2; n++ {
		def := stranger(n)
		def.Disks = def.Disks[:1]
		f.wantAdopted(def)
		f.spec.Instances[n-1].OnPoweroff, f.spec.Instances[n-1].OnCrash = spec.OffLeave, spec.OffLeave
	}
	f.must(f.world.OpenDirect("kvm1").SetAutostart(f.t.Context(), stranger(1).UUID, true))
	f.apply()
}

// grow gives all instances a larger flavor with an additional disk.
func (f *fleet) grow() {
	f.spec.Flavors = append(f.spec.Flavors,
		spec.Flavor{Address: "flavor.large", Name: "large", VCPUs: 2, RAM: 4096, Disk: 20480, Swap: 1024})
	for i := range f.spec.Instances {
		f.spec.Instances[i].Flavor = "flavor.large"
	}
}

// allowHotResize gives the flavor hot-plug headroom.
func (f *fleet) allowHotResize() { f.spec.Flavors[0].MaxVCPUs, f.spec.Flavors[0].MaxRAM = 4, 8192 }

// volumes declares one volume of the given size for each listed instance, attached to it.
func (f *fleet) volumes(size spec.MiB, to ...int) {
	f.spec.Volumes = nil
	for i := range f.spec.Instances {
		f.spec.Instances[i].Attach = nil
	}
	for i, n := range to {
		a := spec.NewAddress("volume", "data").Index(i)
		f.spec.Volumes = append(f.spec.Volumes, spec.Volume{
			Address: a, Name: fmt.Sprintf("data-%d", i), Size: size, Pool: "pool.vms",
			TrashRetention: spec.DefaultTrashRetention,
		})
		f.spec.Instances[n].Attach = append(f.spec.Instances[n].Attach, spec.Attach{Volume: a})
	}
}

// setPower sets what state all instances shall be in.
func (f *fleet) setPower(p spec.Power) {
	for i := range f.spec.Instances {
		f.spec.Instances[i].State = p
	}
}

// newImage has all instances built from another image.
func (f *fleet) newImage() {
	image := f.spec.Images[0]
	image.Address, image.Name, image.Location, image.Checksum = "image.next", "next", "/next.qcow2", "sha256:"+
		strings.Repeat("1", 64)
	f.spec.Images = append(f.spec.Images[:1:1], image)
	for i := range f.spec.Instances {
		f.spec.Instances[i].Image = image.Address
	}
}

// rescue has all instances boot from another image, with their own root beside it.
func (f *fleet) rescue() {
	image := f.spec.Images[0]
	image.Address, image.Name, image.Location, image.Checksum = "image.rescue", "rescue", "/rescue.qcow2", "sha256:"+
		strings.Repeat("2", 64)
	f.spec.Images = append(f.spec.Images[:1:1], image)
	for i := range f.spec.Instances {
		f.spec.Instances[i].State, f.spec.Instances[i].RescueImage = spec.Rescued, image.Address
	}
}

func (f *fleet) swapPools() {
	f.spec.Instances[0].Pool, f.spec.Volumes[0].Pool = f.spec.Volumes[0].Pool, f.spec.Instances[0].Pool
}

func (f *fleet) detachAll() {
	for i := range f.spec.Instances {
		f.spec.Instances[i].Attach = nil
	}
}

// expendable allows all instances to be recreated if their disks are lost with a host.
func (f *fleet) expendable() {
	for i := range f.spec.Instances {
		f.spec.Instances[i].OnHostLoss = spec.LossRebuild
	}
}

// uefi has guests built from an image that boots with UEFI.
func (f *fleet) uefi() { f.spec.Images[0].Properties = map[string]string{"hw_firmware_type": "uefi"} }

func (f *fleet) addPoolOfTheOtherKind() spec.Address {
	f.spec.Pools = append(f.spec.Pools, spec.Pool{
		Address: "pool.other", Name: "other", Type: spec.PoolDir, Path: "/srv/other", Shared: !f.spec.Pools[0].Shared,
	})
	return "pool.other"
}

// wantOwnImage makes the fleet's spec that of a tenant with a precached image and n instances of it.
func (f *fleet) wantOwnImage(tenant, file string, n int) {
	image := spec.Image{
		Address: spec.Address("image.own").In(tenant), Name: "own", Location: "https://images.example/" + file,
		Format: "qcow2", Precache: &spec.Precache{},
	}
	f.spec = spec.Spec{Fleet: "default", Stack: tenant, Tenant: true, Images: []spec.Image{image}}
	f.wantInstances(n)
	for i := range f.spec.Instances {
		in := &f.spec.Instances[i]
		in.Address, in.Image = in.Address.In(tenant), image.Address
	}
}

// wantKey gives all instances a keypair, which is delivered to user unless that is "".
func (f *fleet) wantKey(user, key string) {
	f.spec.Keypairs = []spec.Keypair{{Address: "keypair.me", Name: "me", PublicKey: key}}
	for i := range f.spec.Instances {
		f.spec.Instances[i].Keypair, f.spec.Instances[i].KeypairUser = "keypair.me", user
	}
}

// check gives all instances a ready block, and an update block unless that is nil.
func (f *fleet) check(update *spec.Update) {
	for i := range f.spec.Instances {
		f.spec.Instances[i].Ready, f.spec.Instances[i].Update = &spec.Ready{Serial: "login:", HTTP: "/"}, update
	}
}

// userData seals a text with the fleet's key.
func (f *fleet) userData(text string) spec.Secret {
	sealed, err := f.opts.Seal(text)
	f.must(err)
	return sealed
}

// renameInstances gives the block of each instance another name.
func (f *fleet) renameInstances() {
	for i := range f.spec.Instances {
		in := &f.spec.Instances[i]
		block, _, _ := strings.Cut(string(in.Address), "[")
		m := spec.Moved{From: spec.Address(block), To: spec.Address(block + "_renamed")}
		in.Address = m.Now(in.Address)
		if !slices.Contains(f.spec.Moved, m) {
			f.spec.Moved = append(f.spec.Moved, m)
		}
	}
}

// oneWithAVolume declares one instance with a volume in a shared pool.
func (f *fleet) oneWithAVolume() {
	f.wantInstances(1)
	f.volumes(1024, 0)
	f.spec.Volumes[0].Pool = "pool.store"
}

// requireResizeConfirmation makes resizes wait for manual confirmation.
func (f *fleet) requireResizeConfirmation() {
	for i := range f.spec.Instances {
		f.spec.Instances[i].Resize = &spec.Resize{
			Confirm: spec.ConfirmManual, Window: 1000 * time.Hour, OnExpiry: spec.ConfirmResize,
		}
	}
}

func (f *fleet) setNICs(nics ...spec.NIC) {
	for i := range f.spec.Instances {
		f.spec.Instances[i].NICs = nics
	}
}

// twoNICs sets two instances with a NIC on each of two networks, and adds a third network.
func (f *fleet) twoNICs() {
	f.spec.Networks = append(f.spec.Networks,
		spec.Network{Address: "network.back", Name: "back", Bridge: "br1", CIDR: "10.1.0.0/24"},
		spec.Network{Address: "network.dual", Name: "dual", Bridge: "br2", CIDR: "10.2.0.0/24", IPv6CIDR: "fd00::/64"})
	f.wantInstances(2)
	f.setNICs(spec.NIC{Name: "front", Network: "network.lan"}, spec.NIC{Name: "back", Network: "network.back"})
}

// otherNICs moves one of twoNICs to another network, removes the other, and adds one.
func (f *fleet) otherNICs() {
	f.setNICs(spec.NIC{Name: "front", Network: "network.dual"}, spec.NIC{Name: "new", Network: "network.lan"})
}

// secure opens one port on all instances.
func (f *fleet) secure(port int) {
	group := spec.SecurityGroup{Address: "security_group.web", Name: "web", Rules: []spec.SecurityRule{
		{Direction: spec.Ingress, Protocol: "tcp", FirstPort: port, LastPort: port},
	}}
	f.spec.SecurityGroups = []spec.SecurityGroup{group}
	for i := range f.spec.Instances {
		f.spec.Instances[i].SecurityGroups = []spec.Address{group.Address}
	}
}

func (f *fleet) tpm() { f.spec.Images[0].Properties = map[string]string{"hw_tpm_version": "2.0"} }

// importVolumes gives the first two instances a volume each that is filled from the image.
func (f *fleet) importVolumes() {
	f.volumes(1024, 0, 1)
	for i := range f.spec.Volumes {
		f.spec.Volumes[i].Image = f.spec.Images[0].Address
	}
}

// bootFromVolumes declares two instances that boot from volumes.
func (f *fleet) bootFromVolumes() {
	f.wantInstances(2)
	f.importVolumes()
	for i := range f.spec.Instances {
		f.spec.Instances[i].Image, f.spec.Instances[i].Attach[0].Boot = "", true
	}
}

// keepOnlyFirst gives all instances but the first to the trash, where they expire after a retention.
func (f *fleet) keepOnlyFirst(retention time.Duration) {
	for i := range f.spec.Instances {
		f.spec.Instances[i].TrashRetention = retention
	}
	f.apply()
	f.spec.Instances = f.spec.Instances[:1:1]
	f.apply()
}

// addCopy declares a volume in the last pool.
func (f *fleet) addCopy(name string, v spec.Volume) {
	v.Address, v.Name, v.Pool = spec.NewAddress("volume", name), name, f.spec.Pools[len(f.spec.Pools)-1].Address
	v.Size = f.spec.Volumes[0].Size + 6
	f.spec.Volumes = append(f.spec.Volumes, v)
}

// wantRestart kills the first guest, and expects the drift controller to start it within a minute.
func (f *fleet) wantRestart() {
	f.t.Helper()
	in, host := f.vm(0)
	f.must(f.openHost(host).DestroyDomain(f.t.Context(), in.UUID))
	if time.Sleep(time.Minute); f.powerOf(in.UUID) != hypervisor.PowerRunning {
		f.t.Fatalf("the guest stays off\n%s", f.dump())
	}
}

// growRevertibly is like grow, but keeps copies of the disks until the resize is confirmed.
func (f *fleet) growRevertibly() {
	f.grow()
	f.requireResizeConfirmation()
}

// migrateRevertibly takes the only guest from the first host to the second, where it waits to be confirmed.
func (f *fleet) migrateRevertibly() {
	f.requireResizeConfirmation()
	f.applyOnFirst()
	f.apply()
	f.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true, Host: "host.kvm2"})
}

func (f *fleet) runningGuest() *state.Instance {
	f.wantInstances(1)
	f.applyOnFirst()
	f.writeAll(1)
	return f.only()
}

// stoppedGuest returns a guest on kvm1 that is off, and what it has written.
func (f *fleet) stoppedGuest() (*state.Instance, sim.Data) {
	f.spec.Pools = append(f.spec.Pools, spec.Pool{Address: "pool.b", Name: "b", Type: spec.PoolDir, Path: "/srv/b"})
	f.wantInstances(1)
	f.setPower(spec.Stopped)
	f.applyOnFirst()
	in, _ := f.vm(0)
	return in, f.workAndStop(in, 7)
}

func drainFirst(f *fleet) { f.setMode(1, spec.ModeDrain) }

// withOtherPool gives one guest on kvm1 a volume in pool.other, which is shared if the guest's own pool is not.
func withOtherPool(power spec.Power) func(*fleet) {
	return func(f *fleet) {
		f.spec.Pools = append(f.spec.Pools, spec.Pool{
			Address: "pool.other", Name: "other", Type: spec.PoolDir, Path: "/srv/other",
			Shared: !f.spec.Pools[0].Shared,
		})
		f.wantInstances(1)
		f.setPower(power)
		f.volumes(1024, 0)
		f.spec.Volumes[0].Pool = "pool.other"
		f.applyOnFirst()
	}
}

// withFencing runs a test on five hosts with a BMC and a guest each, once the quiet time is over.
func withFencing(t *testing.T, prepare, test func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 5, true)
		f.spec.Fencing.Enabled, f.opts.Switches = true, f.world
		f.opts.Unseal = func(s spec.Secret) (string, error) { return string(s.Sealed), nil }
		for i := range f.spec.Hosts {
			f.spec.Hosts[i].Fence = &spec.Fence{Agent: "fence_ipmilan"}
		}
		f.wantInstances(5)
		if prepare != nil {
			prepare(f)
		}
		f.startController()
		defer f.kill()
		f.apply()
		defer f.startDriftController(driftcontrol.Options{})()
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- f.c.RunFencing(ctx) }()
		defer func() { stop(); <-ended }()
		time.Sleep(3 * time.Minute)
		test(f)
		if violations := f.world.Truth().Violations; len(violations) > 0 {
			t.Errorf("%+v", violations)
		}
	})
}
