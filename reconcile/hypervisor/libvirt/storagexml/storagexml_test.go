package storagexml

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func TestCheckVolume(t *testing.T) {
	for want, spec := range map[string]hypervisor.VolumeSpec{
		"want qcow2 or raw":   {Format: "vmdk"},
		"-1 bytes":            {Format: "raw", Bytes: -1},
		"only a qcow2 volume": {Format: "raw", BackingPath: "/a", BackingFormat: "raw"},
		"format is not given": {Format: "qcow2", BackingPath: "/a"},
	} {
		if err := CheckVolume(spec); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got error %v, want one with %q", spec, err, want)
		}
	}
}

func TestSquashedPermissions(t *testing.T) {
	type p = Permissions
	qemu, anon := &hypervisor.User{UID: 107, GID: 36}, &p{0o600, nobody, nobody}
	for name, tc := range map[string]struct {
		kind      string
		folder    p
		anonymous *p
		qemu      *hypervisor.User
		want      *p
		exposed   bool
	}{
		"QEMU is root":     {"dir", p{0o777, 0, 0}, anon, &hypervisor.User{}, anon, false},
		"QEMU is unknown":  {"netfs", p{0o777, 0, 0}, anon, nil, anon, false},
		"anonuid":          {"dir", p{0o777, 0, 0}, &p{0o600, 107, 5}, qemu, &p{0o600, 107, 5}, false},
		"anongid":          {"dir", p{0o777, 0, 0}, &p{0o600, 5, 36}, qemu, &p{0o660, 5, 36}, false},
		"open to all":      {"dir", p{0o777, 0, 0}, anon, qemu, &p{0o666, nobody, nobody}, true},
		"closed to others": {"dir", p{0o770, nobody, 36}, anon, qemu, &p{0o666, nobody, nobody}, false},
		"others may look":  {"dir", p{0o775, nobody, 36}, anon, qemu, anon, false},
		"nobody's":         {"netfs", p{0o755, nobody, nobody}, anon, qemu, anon, false},
		"netfs, open":      {"netfs", p{0o777, 0, 0}, anon, qemu, &p{0o660, 107, nobody}, false},
		"netfs, QEMU's":    {"netfs", p{0o755, 107, 36}, nil, qemu, &p{0o660, 107, nobody}, false},
		"QEMU's":           {"dir", p{0o755, 107, 36}, nil, qemu, nil, false},
		"netfs, root's":    {"netfs", p{0o755, 0, 0}, nil, qemu, nil, false},
	} {
		pool := Pool{Type: tc.kind, Folder: &tc.folder}
		got := SquashedPermissions(pool, tc.anonymous, tc.qemu)
		if !cmp.Equal(got, tc.want) || pool.Exposes(got) != tc.exposed {
			t.Errorf("%s: got %+v, exposed %v; want %+v", name, got, pool.Exposes(got), tc.want)
		}
	}
}

func TestMayExpose(t *testing.T) {
	type p = Permissions
	qemu := &hypervisor.User{UID: 107, GID: 36}
	for name, tc := range map[string]struct {
		kind   string
		folder p
		qemu   *hypervisor.User
		want   bool
	}{
		"open to all":      {"dir", p{0o777, 0, 0}, qemu, true},
		"all_squash":       {"dir", p{0o755, nobody, nogroup}, qemu, true},
		"QEMU is root":     {"dir", p{0o777, 0, 0}, &hypervisor.User{}, false},
		"closed to others": {"dir", p{0o770, nobody, 36}, qemu, false},
		"QEMU's":           {"dir", p{0o750, 107, 36}, qemu, false},
		"root's":           {"dir", p{0o755, 0, 0}, qemu, false},
		"netfs, open":      {"netfs", p{0o777, 0, 0}, qemu, false},
	} {
		if got := (Pool{Type: tc.kind, Folder: &tc.folder}).MayExpose(tc.qemu); got != tc.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestIsAbandoned(t *testing.T) {
	now := time.Now()
	for name, want := range map[string]bool{
		TemporaryName(now.Add(-time.Hour)): true, TemporaryName(now.Add(-time.Minute)): false,
		TemporaryName(now.Add(time.Hour)): false, "np-look-1-mine.qcow2": false, "np-look-12345678": false, "a": false,
	} {
		if IsAbandoned(name, now) != want {
			t.Errorf("%s: want %v", name, want)
		}
	}
}

func TestMirroredDisksAreOurs(t *testing.T) {
	got, err := MirroredDisks(`<domain><devices><disk><target dev="vda"/></disk>
		<disk><mirror file="/srv/np-copy.qcow2"/><target dev="vdb"/></disk>
		<disk><mirror file="/srv/theirs.qcow2"/><target dev="vdc"/></disk></devices></domain>`)
	if err != nil || !cmp.Equal(got, []string{"vdb"}) {
		t.Errorf("got %v, %v", got, err)
	}
}
