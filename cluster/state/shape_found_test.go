package state

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"testing"
)

const foundDomain = `<domain><vcpu>4</vcpu><features><hyperv/></features><clock offset='utc'/>
<cputune><shares>200</shares><vcpupin vcpu='0' cpuset='1'/></cputune>
<cpu mode='host-passthrough'><topology sockets='1' cores='2' threads='2'/><feature policy='disable' name='hle'/></cpu>
<devices><controller type='scsi' index='0' model='vmpvscsi'/>
<disk><source file='/old/data'/><target bus='sata'/><serial>WD-1</serial></disk>
<disk><source pool='p' volume='root'/><target bus='scsi'/><address controller='0'/></disk>
<interface><mac address='52:54:00:00:00:01'/><driver queues='4'/>
<bandwidth><inbound average='9'/></bandwidth></interface>
<interface><mac address='52:54:00:00:00:02'/></interface><hostdev/></devices></domain>`

func shapeOfDomain(text string) BackupGuest {
	var document bytes.Buffer
	packed := gzip.NewWriter(&document)
	_, _ = packed.Write([]byte(text))
	_ = packed.Close()
	g := BackupGuest{Shape: &Shape{ExtraSpecs: map[string]string{}}}
	g.readFound(&Instance{NICs: []NIC{{MAC: "52:54:00:00:00:01"}}, Disks: []Disk{
		{Role: "root", Path: "/p/root"}, {Role: DiskData, Path: "/p/new", FirstPath: "/old/data"},
		{Role: DiskData, Path: "/dev/sdb", Borrowed: true},
	}}, document.Bytes())
	return g
}

func TestShapeOfAnAdoptedGuest(t *testing.T) {
	g := shapeOfDomain(foundDomain)
	for want, got := range map[string]any{
		"map[hw_disk_bus:scsi hw_scsi_model:vmpvscsi hw_vif_multiqueue_enabled:true os_type:windows]": g.Properties,
		"map[hw:cpu_cores:2 hw:cpu_mode:host-passthrough hw:cpu_model_extra_flags:-hle hw:cpu_sockets:1 " +
			"hw:cpu_threads:2 quota:cpu_shares:200 quota:vif_inbound_average:9]": g.Shape.ExtraSpecs,
		"utc": g.Shape.Clock, "[{data1 WD-1 sata}]": g.Shape.Disks,
		"[<vcpupin> of its CPUs a name that the disk root had in /dev/disk/by-id the disk or medium /dev/sdb " +
			"the NIC 52:54:00:00:00:02, which had no nic block its <hostdev>]": g.Shape.LeftOut,
	} {
		if fmt.Sprint(got) != want {
			t.Errorf("got  %v\nwant %s", got, want)
		}
	}
}

func FuzzShapeOfAnAdoptedGuest(f *testing.F) {
	f.Add(foundDomain)
	f.Add("<domain/>")
	f.Fuzz(func(_ *testing.T, text string) { shapeOfDomain(text) })
}
