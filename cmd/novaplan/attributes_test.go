package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attribute"
	"github.com/novaplan/novaplan/internal/server/api/export"
	"github.com/novaplan/novaplan/internal/server/api/status"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
	"github.com/novaplan/novaplan/spec/stack"
)

// shapingExample writes something that shapes a guest. Its text has a %s for either of two values.
type shapingExample struct {
	attribute  string // its row in the table of attributes, or "" for an extra spec of the flavor or a volume
	field      string // its field of state.Setup, if it has one
	text       string
	one, other string

	// These are the reasons why it is exempt from a check. The test fails if a reason isn't needed.
	notInDigest, notInExport string
	// leftOutAs is how a restore names it, if a restored guest must not get it. A restore loses nothing in silence.
	leftOutAs string
}

const onlyForTheHostStack = "only a tenant's stack is exported, and that can't have one"

var shapingExamples = []shapingExample{
	{attribute: "boot_order", field: "Boot", text: `boot_order = [%s]`, one: `"cdrom", "disk"`, other: `"disk"`,
		leftOutAs: "the boot_order [cdrom disk]"},
	{attribute: "cdrom", field: "Drives", text: `cdrom { image = image.%s }`, one: "dvd", other: "tools",
		leftOutAs:   "the cdrom with image.dvd",
		notInExport: "the images of the media may be in no stack any more"},
	{attribute: "device", field: "Devices", text: `device "stick" { usb = "%s" }`, one: "10c4:ea60", other: "10c4:ea61",
		leftOutAs:   "the USB device 10c4:ea60",
		notInExport: onlyForTheHostStack},
	{attribute: "display", text: `display = "%s"`, one: "spice", other: "vnc",
		notInDigest: "it is a setting, which needs no operation and applies from the next start",
		notInExport: "only the spec has it, so a takeover can't find it"},
	{attribute: "nic", text: "nic {\nnetwork = network.lan\nmodel = \"%s\"\nslot = 9\n}", one: "e1000", other: "rtl8139"},
	{attribute: "properties", field: "Properties", text: `properties = { hw_video_model = "%s" }`,
		one: "vga", other: "cirrus"},
	{attribute: "smbios_uuid", field: "SMBIOSUUID", text: `smbios_uuid = "564d1c2a-7b1e-4f0a-9c3d-00000000000%s"`,
		one: "1", other: "2"},
	{attribute: "xml_patch", field: "Patch", text: "xml_patch {\nadd = \"/domain/devices\"\nxml = \"%s\"\n}",
		one: "<sound model='ich9'/>", other: "<sound model='ac97'/>",
		leftOutAs:   "the xml_patch of /domain/devices",
		notInExport: onlyForTheHostStack},
	{field: "IO", text: `"quota:disk_total_iops_sec" = "%s"`, one: "100", other: "200"},
	{field: "VolumeIO", text: "volume \"data\" {\nsize = 1\niotune { total_iops_sec = %s }\n}\n", one: "100", other: "200",
		leftOutAs: "the iotune of volume.data"},
	{field: "Tuning", text: `"quota:cpu_shares" = "%s"`, one: "100", other: "200"},
	{field: "Security", text: `"hw:tpm_version" = "%s"`, one: "2.0", other: "1.2"},
}

// An attribute can't be half added. Each field of state.Setup, and each attribute with the effect Hardware, needs an
// example. That must change the plan, its digest and the record, and must survive an export.
// A restore must bring it back, or name it as left out.
// TestEveryFieldOfASetupCounts in planner/internal/finish checks the parts of the fields.
func TestAttributesGoAllTheWay(t *testing.T) {
	for field := range reflect.TypeFor[state.Setup]().Fields() {
		if !slices.ContainsFunc(shapingExamples, func(e shapingExample) bool { return e.field == field.Name }) {
			t.Errorf("Setup.%s: add an example to shapingExamples", field.Name)
		}
	}
	for _, name := range attribute.Names(attribute.Hardware) {
		if !slices.ContainsFunc(shapingExamples, func(e shapingExample) bool { return e.attribute == name }) {
			t.Errorf("%s: add an example to shapingExamples", name)
		}
	}
	for _, e := range shapingExamples {
		t.Run(cmp.Or(e.attribute, e.field), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e.checkEdit(newShapedFleet(t))
				e.checkBackup(newShapedFleet(t))
				e.checkExport(newShapedFleet(t))
			})
		})
	}
}

const shapedHosts = `
host "a" { uri = "sim://a" }
quota "*" {}
pool "vms" { path = "/srv/vms" }
image "os" { source = "https://images.example.org/os.qcow2" }
image "dvd" { source = "https://images.example.org/dvd.iso" }
image "tools" { source = "https://images.example.org/tools.iso" }
network "lan" {
  bridge = "br0"
  cidr   = "10.20.0.0/16"
}
`

// blocks returns a flavor and a guest with a value of the example, or without any for "". more goes into the guest.
func (e shapingExample) blocks(value, more string) (flavor, guest string) {
	var extraSpec, volume string
	if value != "" && e.field == "VolumeIO" {
		volume, more = fmt.Sprintf(e.text, value), more+"attach { volume = volume.data }"
	} else if value != "" && e.attribute == "" {
		extraSpec = fmt.Sprintf(e.text, value)
	} else if value != "" {
		more += fmt.Sprintf(e.text, value)
	}
	return "flavor \"s\" {\nvcpus = 1\nram = 512\ndisk = 1\nextra_specs = {" + extraSpec + "}\n}\n" + volume,
		"instance \"x\" {\nflavor = flavor.s\nimage = image.os\nstate = \"stopped\"\n" + more + "\n}\n"
}

func (e shapingExample) folder(f *shapedFleet, value, more string) *spec.Spec {
	flavor, guest := e.blocks(value, more)
	return f.load(shapedHosts + flavor + guest)
}

func (e shapingExample) checkEdit(f *shapedFleet) {
	f.apply(e.folder(f, "", ""))
	one, other := f.plan(e.folder(f, e.one, "")), f.plan(e.folder(f, e.other, ""))
	if len(one.Changes) == 0 {
		f.t.Error("the plan doesn't show the edit: see Instance.HasSetup, images.WantedSetup and Updater.updateSetup")
	}
	f.require(one.Digest != other.Digest, e.notInDigest, "two values give one digest: see finish.hasher")
	edited := e.folder(f, e.one, "")
	f.apply(edited)
	if again := f.plan(edited); len(again.Changes) > 0 {
		f.t.Errorf("the edit doesn't take effect: the next plan has %+v", again.Changes)
	}
	if in, _ := f.rec.State().Instances.Get("instance.x"); e.field != "" && e.fieldOf(in).IsZero() {
		f.t.Errorf("the record lacks Setup.%s", e.field)
	}
}

func (e shapingExample) checkBackup(f *shapedFleet) {
	original := e.folder(f, e.one, "backup {\ninterval = \"24h\"\npool = pool.vms\n}\n")
	built := f.build(original)
	f.apply(original)
	f.apply(original, plan.Ask{Action: plan.AskBackup, Instance: "instance.x"})
	backups := status.BackupsIn(f.rec.State(), "instance.x")
	if len(backups) == 0 {
		f.t.Fatal("no backup was made")
	}
	f = newShapedFleet(f.t)
	text, err := declareInstance(backups[0],
		restoreTarget{Spec: f.load(shapedHosts), Status: &wire.Status{}, Address: "instance.x"})
	f.must(err)
	declared := f.load(shapedHosts + text)
	f.require(e.survives(original, declared, built, f.build(declared)), e.leftOutAs,
		"a restore loses it: see State.Shaped, BackupShape in wire, status.describeGuest and likeness, which wrote\n"+text)
	if !strings.Contains(text, e.leftOutAs) {
		f.t.Errorf("a restore doesn't name %q as left out: see State.Shaped\n%s", e.leftOutAs, text)
	}
}

func (e shapingExample) checkExport(f *shapedFleet) {
	if e.notInExport == onlyForTheHostStack {
		return
	}
	flavor, guest := e.blocks(e.one, "")
	hosts := f.load(shapedHosts)
	f.apply(hosts)
	original := f.load("novaplan { stack = \"shop\" }\n" + flavor + guest)
	built := f.build(original)
	f.apply(original)

	f.loseRecord()
	f.must(f.ctl.Takeover(f.t.Context(), hosts, nil, "test"))
	f.apply(hosts)
	seen, err := f.ctl.Observe(f.t.Context(), nil)
	f.must(err)
	folder, err := export.Build(f.rec.State(), seen, "shop", nil)
	f.must(err)
	var text string
	for _, file := range folder.Files {
		text += string(file.Content)
	}
	f = newShapedFleet(f.t)
	f.apply(hosts)
	exported := f.load(text)
	f.require(e.survives(original, exported, built, f.build(exported)), e.notInExport,
		"an export after a takeover loses it: see Folder.addGuest, which wrote\n"+text)
}

// survives reports whether a later spec, and the guest that it builds, still have what the example wrote.
func (e shapingExample) survives(original, later *spec.Spec, was, now *state.Instance) bool {
	if e.field != "" {
		return reflect.DeepEqual(e.fieldOf(was).Interface(), e.fieldOf(now).Interface())
	}
	before, after := original.Instances[0], later.Instances[0]
	after.NICs = slices.Clone(after.NICs)
	for i := range after.NICs {
		after.NICs[i].MAC = "" // The original leaves it to novaplan.
	}
	return !slices.Contains(attribute.Edited(attribute.Hardware, &before, &after), e.attribute)
}

func (e shapingExample) fieldOf(in *state.Instance) reflect.Value {
	return reflect.ValueOf(in.Setup.OrNone()).FieldByName(e.field)
}

// shapedFleet is a record with a controller on simulated hosts. It runs in a bubble of testing/synctest.
type shapedFleet struct {
	t     *testing.T
	world *sim.World
	key   *seal.Key
	rec   *cluster.Memory
	ctl   *reconcile.Controller
	stop  func()
}

func newShapedFleet(t *testing.T) *shapedFleet {
	f := &shapedFleet{t: t, world: sim.New(sim.Options{}), key: seal.NewKey(), stop: func() {}}
	f.loseRecord()
	t.Cleanup(func() { f.stop() })
	return f
}

// loseRecord begins with an empty record and a new controller. The hosts stay as they are.
func (f *shapedFleet) loseRecord() {
	f.stop()
	f.rec = cluster.NewMemory(state.Sim)
	images := &disk.Images{Source: disk.Simulated{}, Cache: disk.NewCache(disk.CacheOptions{})}
	ctl := reconcile.New(f.rec, f.world, reconcile.Options{
		Images: reconcile.Images{Open: f.key.Open, Images: images},
		Seal:   func(plain string) (spec.Secret, error) { return f.key.Seal(plain), nil }, Unseal: f.key.Open,
	})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = ctl.Run(ctx) })
	f.ctl, f.stop = ctl, func() { cancel(); running.Wait(); _ = ctl.Close() }
}

func (f *shapedFleet) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// require fails unless a check either holds or has an exemption.
func (f *shapedFleet) require(holds bool, exemption, failure string) {
	f.t.Helper()
	if !holds && exemption == "" {
		f.t.Error(failure)
	} else if holds && exemption != "" {
		f.t.Errorf("this exemption isn't needed: %s", exemption)
	}
}

func (f *shapedFleet) load(text string) *spec.Spec {
	f.t.Helper()
	dir := f.t.TempDir()
	f.must(os.WriteFile(filepath.Join(dir, "main.np.hcl"), []byte(text), 0o600))
	folder, diags := lang.Load(f.t.Context(), dir, lang.Options{
		Catalog: func() (*spec.Spec, error) { return stack.Catalog(f.rec.State().Whole()), nil },
	})
	if diags.HasErrors() {
		f.t.Fatalf("%v\n%s", diags.Errs(), text)
	}
	seal.Spec(f.key, folder.Spec)
	return folder.Spec
}

func (f *shapedFleet) plan(s *spec.Spec, asks ...plan.Ask) *plan.Plan {
	f.t.Helper()
	p, _, err := f.ctl.Plan(f.t.Context(), s, plan.Options{Asks: asks})
	if f.must(err); len(p.Errors)+len(p.Unplaced) > 0 {
		f.t.Fatalf("the plan has %+v and %+v", p.Errors, p.Unplaced)
	}
	return p
}

// build returns the guest that a spec would create.
func (f *shapedFleet) build(s *spec.Spec) *state.Instance {
	f.t.Helper()
	operations := f.plan(s).Operations
	at := slices.IndexFunc(operations, func(op state.Operation) bool { return op.Action == state.Create })
	if at < 0 {
		f.t.Fatal("the plan creates no guest")
	}
	return operations[at].Build
}

func (f *shapedFleet) apply(s *spec.Spec, asks ...plan.Ask) {
	f.t.Helper()
	p := f.plan(s, asks...)
	_, err := f.ctl.Approve(f.t.Context(), planner.Approval{
		Spec: s, Options: plan.Options{Asks: asks}, Base: p.Base, Digest: p.Digest,
		Request: fmt.Sprint("r", f.rec.State().Index),
	})
	f.must(err)
	for deadline := time.Now().Add(10 * time.Minute); f.rec.State().OpenOperations() > 0; time.Sleep(time.Second) {
		if time.Now().After(deadline) {
			f.t.Fatal("the work doesn't end")
		}
	}
	for _, op := range f.rec.State().Operations.All() {
		if op.Phase != state.Done {
			f.t.Fatalf("%s is %s: %s", op.Action, op.Phase, op.Error)
		}
	}
}
