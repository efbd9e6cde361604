package export_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/export"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
	"github.com/novaplan/novaplan/spec/stack"
)

const hostStack = `
zone "east" {}
host "kvm" {
  for_each = toset(["a", "b"])
  uri      = "sim://${each.key}"
  zone     = zone.east

  bridge_mappings = { trunk = "br0" }
  capabilities    = { libvirt_version = each.key == "b" ? "11000000" : "9000000" }
  capacity {
    vcpus = 256
    ram   = "1TiB"
    disk  = "16TiB"
  }
}
quota "*" { network_vlan_ranges = ["trunk:100:109"] }
pool "vms" {
  path   = "/srv/vms"
  shared = true
}
flavor "m1.tiny" {
  vcpus = 1
  ram   = 512
  disk  = 1
}
flavor "web" {
  vcpus = 1
  ram   = "2TiB"
}
image "debian" {
  source   = "https://images.example.org/debian.qcow2"
  checksum = "sha256:1111111111111111111111111111111111111111111111111111111111111111"
}
network "lan" {
  bridge = "br0"
  cidr   = "10.20.0.0/16"
}
`

// The shared blocks of hostStack. No host has room for huge.
const (
	tiny   spec.Address = `flavor["m1.tiny"]`
	huge   spec.Address = "flavor.web"
	debian spec.Address = "image.debian"
)

// fleet is a record with a controller on simulated hosts. It runs in a bubble of testing/synctest.
type fleet struct {
	t     *testing.T
	world *sim.World
	key   *seal.Key
	rec   *cluster.Memory
	ctl   *reconcile.Controller
	stop  func()
	made  int
}

func newFleet(t *testing.T) *fleet {
	f := &fleet{t: t, world: sim.New(sim.Options{}), key: seal.NewKey()}
	f.start()
	t.Cleanup(func() { f.stop() })
	f.apply(f.hosts())
	return f
}

// start begins with an empty record.
func (f *fleet) start() {
	f.rec = cluster.NewMemory(state.Sim)
	images := &disk.Images{Source: disk.Simulated{}, Cache: disk.NewCache(disk.CacheOptions{})}
	ctl := reconcile.New(f.rec, f.world, reconcile.Options{Images: reconcile.Images{Open: f.key.Open, Images: images}})
	ctx, cancel := context.WithCancel(context.Background())
	var loops sync.WaitGroup
	loops.Go(func() { _ = ctl.Run(ctx) })
	loops.Go(func() { _ = ctl.RunOwnedStacks(ctx) })
	f.ctl, f.stop = ctl, sync.OnceFunc(func() { cancel(); loops.Wait(); _ = ctl.Close() })
}

func (f *fleet) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fleet) Open(s spec.Secret) (string, error)     { return f.key.Open(s) }
func (f *fleet) Seal(plain string) (spec.Secret, error) { return f.key.Seal(plain), nil }

func (f *fleet) propose(ctx context.Context, c state.Command) error {
	result, err := f.rec.Propose(ctx, c)
	if err == nil && result.Refused != nil {
		return result.Refused
	}
	return err
}

func (f *fleet) hosts() *spec.Spec {
	return f.load([]wire.ExportFile{{Path: "main.np.hcl", Content: []byte(hostStack)}})
}

// load evaluates files as the command line does.
func (f *fleet) load(files []wire.ExportFile) *spec.Spec {
	f.t.Helper()
	dir := f.t.TempDir()
	f.must(os.Mkdir(filepath.Join(dir, "user-data"), 0o700))
	for _, file := range files {
		f.must(os.WriteFile(filepath.Join(dir, file.Path), file.Content, 0o600))
	}
	folder, diags := lang.Load(f.t.Context(), dir, lang.Options{
		Catalog: func() (*spec.Spec, error) { return stack.Catalog(f.rec.State().Whole()), nil },
	})
	if diags.HasErrors() {
		f.t.Fatalf("%v\n%s", diags.Errs(), text(files))
	}
	seal.Spec(f.key, folder.Spec)
	return folder.Spec
}

func text(files []wire.ExportFile) (all string) {
	for _, file := range files {
		all += "--- " + file.Path + "\n" + string(file.Content)
	}
	return all
}

func (f *fleet) plan(s *spec.Spec) *plan.Plan {
	f.t.Helper()
	p, _, err := f.ctl.Plan(f.t.Context(), s, plan.Options{})
	f.must(err)
	if len(p.Errors)+len(p.Unplaced) > 0 {
		f.t.Fatalf("the plan has %+v and %+v", p.Errors, p.Unplaced)
	}
	return p
}

func (f *fleet) apply(s *spec.Spec) *plan.Plan {
	f.t.Helper()
	p := f.plan(s)
	approved, err := f.ctl.Approve(f.t.Context(), planner.Approval{
		Spec: s, Base: p.Base, Digest: p.Digest, Request: fmt.Sprint("r", f.rec.State().Index),
	})
	if f.must(err); approved.Stale {
		f.t.Fatal("the plan is stale")
	}
	f.rest()
	return p
}

// rest waits until no work is outstanding.
func (f *fleet) rest() {
	f.t.Helper()
	for range 600 {
		time.Sleep(time.Second)
		st := f.rec.State()
		busy := st.OpenOperations() > 0
		for _, o := range st.Objects.All() {
			busy = busy || o.Change != nil
		}
		if !busy {
			return
		}
	}
	f.t.Fatal("the work doesn't end")
}

// put returns a new object of the stack shop, as a client would make it.
func (f *fleet) put(kind, name string) state.Put {
	f.made++
	a := spec.NewAddress(kind, fmt.Sprintf("x-%08x", f.made)).In("shop")
	return state.Put{Address: a, ID: state.InstanceUUID(f.rec.State().ClusterID, a, 1), Name: name}
}

func (f *fleet) server(name string) state.Put {
	p := f.put("instance", name)
	host := strings.ToLower(spec.GuestName(strings.ReplaceAll(name[:min(len(name), 63)], ".", "-")))
	p.Task, p.Block.Instance = "scheduling", &spec.Instance{
		Address: p.Address, Name: host,
		Flavor: tiny, Image: debian, Pool: "pool.vms", State: spec.Running, OnPoweroff: spec.OffStop,
		NICs:            []spec.NIC{{Name: "nic0", Network: "network.lan"}},
		ConfigDrive:     spec.ConfigDrive{Type: spec.ConfigDrive2},
		ShutdownTimeout: spec.DefaultShutdownTimeout, TrashRetention: spec.DefaultTrashRetention,
		Resize: &spec.Resize{Confirm: spec.ConfirmManual, Window: time.Hour, OnExpiry: spec.ConfirmResize},
	}
	return p
}

func (f *fleet) commit(puts ...state.Put) error {
	return f.propose(f.t.Context(), state.Command{Want: &state.PutObjects{Stack: "shop", Puts: puts}})
}

func (f *fleet) want(puts ...state.Put) {
	f.t.Helper()
	f.must(f.commit(puts...))
	f.rest()
}

func (f *fleet) edit(a spec.Address) state.Put {
	o, _ := f.rec.State().Objects.Get(string(a))
	return o.Edit()
}

func (f *fleet) delete(a spec.Address) {
	p := f.edit(a)
	p.Delete = true
	if a.Kind() == "instance" {
		p.Task = "deleting"
	}
	f.want(p)
}

func (f *fleet) export() *export.Folder {
	f.t.Helper()
	seen, err := f.ctl.Observe(f.t.Context(), nil)
	f.must(err)
	folder, err := export.Build(f.rec.State(), seen, "shop", f)
	f.must(err)
	return folder
}

// handOver gives the stack to its export. It checks that the first plan only renames, and that the second is empty.
func (f *fleet) handOver() (*export.Folder, *spec.Spec) {
	f.t.Helper()
	folder := f.export()
	read := f.load(folder.Files)
	if err := f.export().HandOver(f.t.Context(), f.propose, folder.Version, read, state.HandOver{}); err != nil {
		f.t.Fatalf("%v\n%s", err, text(folder.Files))
	}
	for _, ch := range f.apply(read).Changes {
		if ch.Action != plan.ActMove {
			f.t.Fatalf("the first plan has %+v\n%s", ch, text(folder.Files))
		}
	}
	if p := f.plan(read); len(p.Changes)+len(p.Operations)+len(p.Discard) > 0 {
		f.t.Fatalf("the second plan has %+v\n%s", p.Changes, text(folder.Files))
	}
	return folder, read
}

// names returns the names of the stack's objects by their ids.
func (f *fleet) names() map[string]string {
	all := map[string]string{}
	for o := range f.rec.State().ObjectsOf("shop", "") {
		if !o.Dormant {
			all[o.ID] = o.Name
		}
	}
	return all
}
