//go:build lab

package libvirt_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func TestInspectDomain(t *testing.T) {
	tier.Of(t, tier.All)
	lab := shared.Get(t)
	kvm := lab.Hosts[0]
	host, ctx, id := openHost(t, kvm.Name, kvm.URI), t.Context(), uuid.NewString()
	dir, outside := kvm.Local.Inside+"/found", kvm.Local.Outside+"/found"
	lab.Exec(kvm.Name, "sh", "-ec", "mkdir -p "+dir+"/pool; cd "+dir+`
		qemu-img create -f raw pool/base.img 8M; qemu-img create -f qcow2 -b pool/base.img -F raw mid.qcow2
		qemu-img create -f qcow2 -b mid.qcow2 -F qcow2 top.qcow2 16M; qemu-img create -f qcow2 pool/vol.qcow2 3M
		qemu-img create -f raw pool/raw.img 2M; qemu-img create -f raw data.img 1M`)
	disk := func(dev, kind, format, source string) string {
		return fmt.Sprintf("<disk type='%s'><driver type='%s'/><source %s/><target dev='%s'/></disk>",
			kind, format, source, dev)
	}
	must(t, os.WriteFile(filepath.Join(outside, "found.xml"), []byte("<domain type='qemu'><name>found</name><uuid>"+id+
		"</uuid><memory unit='MiB'>32</memory><os><type arch='x86_64'>hvm</type></os><devices>"+
		disk("vda", "file", "qcow2", "file='"+dir+"/top.qcow2'")+
		disk("vdb", "volume", "qcow2", "pool='found' volume='vol.qcow2'")+
		disk("vdc", "volume", "raw", "pool='found' volume='raw.img'")+
		disk("vdd", "file", "raw", "file='"+dir+"/data.img'")+"</devices></domain>"), 0o644))
	lab.Virsh(kvm.Name, "pool-create-as", "found", "dir", "--target", dir+"/pool")
	lab.Virsh(kvm.Name, "define", outside+"/found.xml")
	t.Cleanup(func() {
		_, _ = lab.TryVirsh(kvm.Name, "destroy found; undefine found --snapshots-metadata; pool-destroy found")
	})
	pools := lab.Virsh(kvm.Name, "pool-list", "--all")
	inspect := func(when, wantDisks, wantObstacles string) hypervisor.Found {
		t.Helper()
		found, err := host.InspectDomain(ctx, id)
		must(t, err)
		var disks, obstacles string
		for _, d := range found.Disks {
			disks += strings.ReplaceAll(fmt.Sprint(d.Path, " ", d.Bytes>>20, d.Backing, ";"), dir+"/", "")
		}
		for _, o := range found.Obstacles {
			obstacles += string(o.Prevents) + ";"
		}
		if disks != wantDisks || obstacles != wantObstacles {
			t.Errorf("%s: disks are %s, obstacles %v", when, disks, found.Obstacles)
		}
		return found
	}
	const disks = "top.qcow2 16 [mid.qcow2 pool/base.img];pool/vol.qcow2 3 [];pool/raw.img 2 [];data.img 1 [];"
	off := inspect("off", disks, "")
	lab.Virsh(kvm.Name, "start", "found")
	must(t, host.SetStamp(ctx, id, hypervisor.Stamp{Cluster: "c", Generation: 1}))
	if inspect("running", disks, "").Digest != off.Digest {
		t.Error("the start or the stamp changed the digest")
	}
	if d, err := host.GetDomain(ctx, id); err != nil || !slices.Contains(d.Disks, dir+"/pool/vol.qcow2") {
		t.Errorf("the domain's disks lack its volume: %v, %v", d.Disks, err)
	}
	// libvirt refuses to migrate a domain that has a block job, which only the dry run sees.
	lab.Virsh(kvm.Name, "blockcopy", "found", "vdd", dir+"/copy.img", "--transient-job")
	inspect("in a block job", disks, "migrate live;")
	lab.Virsh(kvm.Name, "destroy", "found")
	lab.Virsh(kvm.Name, "snapshot-create-as", "found", "before", "--disk-only", "--diskspec", "vda,snapshot=no",
		"--diskspec", "vdb,snapshot=no", "--diskspec", "vdc,snapshot=no", "--diskspec", "vdd,file="+dir+"/over.qcow2")
	inspect("with a snapshot", strings.Replace(disks, "data.img 1 []", "over.qcow2 1 [data.img]", 1),
		"move;change pools;")
	lab.Virsh(kvm.Name, "snapshot-delete", "found", "before", "--metadata")
	must(t, os.Remove(outside+"/over.qcow2"))
	must(t, os.Remove(outside+"/pool/base.img"))
	broken := inspect("broken", strings.Replace(disks, "data.img 1 []", "over.qcow2 0 []", 1),
		"move;snapshot;move;snapshot;")
	if broken.Disks[0].Missing || !broken.Disks[3].Missing {
		t.Errorf("only vdd is missing: %+v", broken.Disks)
	}
	files, err := host.(hypervisor.StorageSurveyor).SurveyFolder(ctx, dir+"/pool")
	if err != nil || len(files) != 2 || files[0].Path != dir+"/pool/raw.img" || files[0].Changed.IsZero() {
		t.Errorf("the folder has %+v, %v", files, err)
	}
	if now := lab.Virsh(kvm.Name, "pool-list", "--all"); now != pools {
		t.Errorf("pools were left behind:\n%s", now)
	}
	_, err = host.InspectDomain(ctx, uuid.NewString())
	wantError(t, "inspect nothing", err, hypervisor.ErrNotFound)
}
