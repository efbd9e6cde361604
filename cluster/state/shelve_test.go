package state

import (
	"fmt"
	"testing"

	"github.com/novaplan/novaplan/spec"
)

// TestShelving: an instance leaves its host only once images of it exist. The images follow a rename, and their
// checksums are valid until a guest may write to them.
func TestShelving(t *testing.T) {
	s := fleet(2, 1)
	m := machineWithSpec(t, s)
	approve := func(s *spec.Spec, ops ...Operation) {
		t.Helper()
		c := m.approval(s, ops...)
		c.Approve.Request = fmt.Sprint("r", m.st.Index) // a repeated request ID would be a no-op
		m.must(c)
	}
	approve(nil, createOp("1", web0, h0))
	m.must(start("1"))
	m.must(finish("1", ""))
	approve(nil, actionOp("2", Shelve, web0))
	m.must(start("2"))
	m.mustRefuse(Invalid, finish("2", ""))
	image := DiskImage{
		Disk: Disk{Role: "root", Path: "/p/image", Format: "qcow2", Bytes: 1 << 30}, Digest: "sha256:1", FileBytes: 7,
	}
	m.must(Command{Finish: &Finish{Operation: "2", Epoch: 1, Images: []DiskImage{image}}})
	if h, _ := m.st.Hosts.Get(string(h0)); h.Used != (Usage{}) || m.st.Instances.Len() != 0 || m.st.Trash.Len() != 1 {
		t.Errorf("%+v is used, %d instances, %d in the trash", h.Used, m.st.Instances.Len(), m.st.Trash.Len())
	}

	s.Moved = []spec.Moved{{From: web0, To: "instance.db"}}
	s.Instances[0].Address = "instance.db"
	approve(s)
	had, ok := m.st.Shelved.Get("instance.db")
	if !ok || had.Instance.Address != "instance.db" || had.Images[0] != image {
		t.Fatalf("it is %+v", had)
	}

	back := Operation{ID: "3", Action: Create, Kind: Unshelve, Instance: "instance.db", To: h1, Build: &had.Instance}
	approve(nil, back)
	m.must(start("3"))
	m.must(Command{Step: &Step{Operation: "3", Epoch: 1, Step: StepTaken}})
	m.must(finish("3", "no host took it"))
	if had, _ = m.st.Shelved.Get("instance.db"); had.Images[0].Digest != "" || m.st.Instances.Len() != 0 {
		t.Errorf("after a try that failed it is %+v, beside %d instances", had, m.st.Instances.Len())
	}
	back.ID = "4"
	approve(nil, back)
	m.must(start("4"))
	m.must(finish("4", ""))
	if in, ok := m.st.Instances.Get("instance.db"); !ok || in.UUID != had.Instance.UUID ||
		in.Generation <= had.Instance.Generation || m.st.Shelved.Len() != 0 {
		t.Errorf("it is %+v, and %d are shelved", in, m.st.Shelved.Len())
	}
}
