package disk

import (
	"errors"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

const labelledImage = "np-6f1c9a52-3f8e-4d7a-9c11-5a7b8c9d0e1f-snapshot-abcdefghij.qcow2"

// TestLabels: a label round-trips, a changed label replaces it, and a partly written one is rewritten on the next
// check.
func TestLabels(t *testing.T) {
	world := sim.New(sim.Options{})
	host, err := world.Open(t.Context(), hypervisor.Target{Name: "a", URI: "sim://a", DiskMiB: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	pool := hypervisor.Pool{Path: "/p", Shared: true}
	labels := func() []string {
		t.Helper()
		names, err := listLabels(t.Context(), host, pool, labelledImage)
		if err != nil {
			t.Fatal(err)
		}
		return names
	}
	write := func(text string) (name string, err error) {
		name = LabelName(labelledImage, []byte(text))
		return name, WriteLabel(t.Context(), host, pool, labelledImage, name, []byte(text))
	}
	// breaksOff writes a label and fails in the middle, then goes on.
	breaksOff := func(text string) {
		t.Helper()
		remove := world.Inject(sim.Fault{Kind: sim.Fail, Method: "UploadVolume"})
		name, err := write(text)
		if remove(); err == nil || len(labels()) != 2 {
			t.Errorf("%v, and nothing beside the half label says so: %v", err, labels())
		}
		if _, err := ReadLabel(t.Context(), host, pool, name); !errors.Is(err, ErrImage) {
			t.Errorf("half a label is read: %v", err)
		}
		if _, err := write(text); err != nil {
			t.Fatal(err)
		}
		got, err := ReadLabel(t.Context(), host, pool, name)
		if has := labels(); err != nil || string(got) != text || len(has) != 1 || has[0] != name {
			t.Errorf("wrote %q, read %q, %v, there are %v", text, got, err, has)
		}
	}
	breaksOff("of instance.db\n")
	breaksOff("of instance.other\n")
	if err := DropLabels(t.Context(), host, pool, labelledImage); err != nil || len(labels()) != 0 {
		t.Errorf("%v, there are %v", err, labels())
	}
}

func TestNamesOfLabels(t *testing.T) {
	for name, image := range map[string]string{
		"np-x-snapshot-abc.0123456789.label": "np-x-snapshot-abc", "np-x.unfinished.label": "np-x",
		"np-x-snapshot-abc.qcow2": "", "x.label": "", ".0123456789.label": "", "np-x0123456789.label": "",
	} {
		if got, ok := ImageOfLabel(name); got != image || ok != (image != "") {
			t.Errorf("%s is of %q (%t)", name, got, ok)
		}
	}
	const id = "6f1c9a52-3f8e-4d7a-9c11-5a7b8c9d0e1f"
	for name, may := range map[string]bool{
		SnapshotName(id, "abcdefghij"): true, MovedName(id, hypervisor.DiskRoot, 3, "abcdefghij", "qcow2"): true,
		"np-" + id + "-volume.qcow2":                    true,
		VolumeName(id, hypervisor.DiskRoot, 0, "qcow2"): false, VolumeName(id, hypervisor.DiskConfig, 0, "raw"): false,
	} {
		if MayBeLabelled(name) != may {
			t.Errorf("%s may be labelled: %t", name, !may)
		}
	}
}
