//go:build lab

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
)

const strangerImages = "/var/lib/libvirt/images"

// stranger is a domain that virt-install makes. In args, @ is its own disk, and % the host's folder of images.
type stranger struct {
	host, name string
	runs       bool
	args       string
}

// Only web and db have something to boot.
var strangers = []stranger{
	{"kvm1", "web", true, "--osinfo debian11 --memory 128 --disk /srv/shared/web.qcow2 --autostart --graphics vnc " +
		"--serial pty,log.file=/var/log/libvirt/qemu/web-serial0.log,log.append=on"},
	{"kvm1", "db", true, "--osinfo almalinux9 --cpu qemu64 --memory 128 --disk %/db-root.qcow2 --disk @ --graphics none " +
		"--disk /var/lib/libvirt/data/db.img,size=0.01,format=raw " +
		"--serial pty,log.file=/var/log/libvirt/qemu/db-serial0.log,log.append=on"},
	{"kvm1", "win10", true, "--osinfo win10 --machine pc --disk @,bus=sata --disk %/win.iso,device=cdrom " +
		"--network bridge=br0,model=e1000 --graphics vnc,password=secret --input tablet,bus=usb"},
	{"kvm1", "desktop", false, "--osinfo ubuntu22.04 --disk @ --graphics spice,password=secret --sound ich9"},
	{"kvm1", "uefi", false, "--osinfo debian11 --boot uefi --tpm none --disk @"},
	{"kvm1", "nat", true, "--osinfo debian11 --disk @ --network network=default"},
	{"kvm1", "tpm", false, "--osinfo win11 --boot uefi --tpm model=tpm-crb,type=emulator --disk @,bus=sata"},
	{"kvm1", "kernel", false, "--osinfo debian11 --disk @ --boot kernel=%/win.iso,kernel_args=quiet"},
	{"kvm2", "plain", true, "--osinfo generic --disk @ --graphics vnc,listen=0.0.0.0,password=secret"},
	{"kvm2", "saved", true, "--osinfo debian11 --disk /srv/shared/saved.qcow2,size=0.01"},
	{"kvm2", "raw", false, "--osinfo fedora36 --disk %/raw.img,size=0.01,format=raw"},
	{"kvm2", "scsi", false, "--osinfo rhel9.0 --cpu qemu64 --controller scsi,model=virtio-scsi --disk @,bus=scsi,serial=A1"},
	{"kvm2", "router", false, "--osinfo debian11 --disk @ --network bridge=br0 --network type=direct,source=eth0"},
	{"kvm2", "win2022", false, "--osinfo win2k22 --disk @,bus=sata --disk %/win.iso,device=cdrom --graphics spice"},
	{"kvm3", "freebsd", true, "--osinfo freebsd13.0 --disk @"},
	{"kvm3", "diskless", false, "--osinfo debian11 --disk none --boot network"},
	{"kvm3", "usernet", false, "--osinfo alpinelinux3.15 --disk @ --network user"},
	{"kvm3", "topology", false, "--osinfo debian11 --disk @ --vcpus 2,sockets=1,cores=2"},
	{"kvm3", "ide", false, "--osinfo winxp --machine pc --disk @,bus=ide --network bridge=br0,model=rtl8139"},
	{"kvm3", "watchdog", false, "--osinfo debian11 --disk @ --watchdog i6300esb,action=reset --rng /dev/urandom"},
}

// handMade are domains that somebody has edited: the name, and what replaces DISK and MORE in handMadeXML.
var handMade = [][3]string{
	{"terraform", `<disk type='volume'><driver type='qcow2'/><source pool='images' volume='terraform.qcow2'/>`, ""},
	{"notes", "", `<description>Ask &lt;Ann&gt; first</description><metadata><x:n xmlns:x="urn:x" a="1"/></metadata>`},
	{"pinned", "", `<cputune><vcpupin vcpu='0' cpuset='0'/></cputune><on_crash>restart</on_crash>`},
	{"balloon", "", `<currentMemory unit='KiB'>49152</currentMemory>`},
	{"smbios", "", `<sysinfo type='smbios'><system><entry name='serial'>S-1</entry></system></sysinfo>`},
}

const handMadeXML = `<domain type='qemu'><name>NAME</name><memory unit='MiB'>64</memory><vcpu>1</vcpu>MORE
<os><type arch='x86_64' machine='pc'>hvm</type></os><devices>DISK<target dev='vda' bus='virtio'/></disk>
<interface type='bridge'><source bridge='br0'/><link state='down'/></interface></devices></domain>`

// makeStrangers fills the lab with domains as people make them.
func (f *fleet) makeStrangers() {
	f.t.Helper()
	base := filepath.Join(f.lab.Shared.Outside, "base.qcow2")
	if image, err := os.ReadFile(f.lab.CounterImage()); err != nil || os.WriteFile(base, image, 0o644) != nil {
		f.t.Fatalf("the guests' image can't be copied to %s: %v", base, err)
	}
	for _, h := range f.lab.Hosts {
		f.lab.Exec(h.Name, "sh", "-ec", `cd `+strangerImages+`; mkdir ../data; truncate -s 1M win.iso
			echo "<network><name>default</name><bridge name='virbr0'/></network>" | virsh net-define /dev/stdin
			virsh 'net-start default; net-autostart default
				pool-define-as images dir --target `+strangerImages+`; pool-start images'`)
	}
	f.lab.Exec("kvm1", "sh", "-ec", `cd `+strangerImages+`; cp /srv/shared/base.qcow2 .
		qemu-img create -f qcow2 -F qcow2 -b $PWD/base.qcow2 db-root.qcow2 128M
		cp base.qcow2 /srv/shared/web.qcow2; qemu-img resize /srv/shared/web.qcow2 128M`)
	var making sync.WaitGroup
	for _, h := range f.lab.Hosts {
		making.Go(func() { f.installOn(h.Name) })
	}
	if making.Wait(); f.t.Failed() {
		f.t.FailNow()
	}
	for _, d := range handMade {
		disk := strangerImages + "/" + d[0] + ".qcow2"
		if d[1] == "" {
			d[1] = `<disk type='file'><driver type='qcow2'/><source file='` + disk + `'/>`
		}
		text := strings.NewReplacer("NAME", d[0], "DISK", d[1], "MORE", d[2]).Replace(handMadeXML)
		f.lab.Exec("kvm1", "sh", "-ec", `qemu-img create -f qcow2 "$1" 8M; virsh pool-refresh images
			echo "$2" | virsh define /dev/stdin`, "-", disk, text)
	}
	f.lab.Virsh("kvm1", "start terraform; start notes")
	f.lab.Virsh("kvm2", "managedsave", "saved")
}

func (f *fleet) installOn(host string) {
	for _, s := range strangers {
		if s.host != host {
			continue
		}
		args := strings.NewReplacer("@", strangerImages+"/"+s.name+".qcow2,size=0.01", "%", strangerImages).Replace(s.args)
		for _, usual := range []string{"--memory 64", "--network bridge=br0", "--vcpus 1"} {
			if !strings.Contains(args, strings.Fields(usual)[0]) {
				args += " " + usual
			}
		}
		if !s.runs {
			args += " --noreboot"
		}
		command := "virt-install --connect qemu:///system --virt-type qemu --import --noautoconsole --name " + s.name
		if _, err := f.lab.Do(f.t.Context(), "exec", append([]string{host}, strings.Fields(command+" "+args)...)...); err != nil {
			f.t.Errorf("%s: %v", s.name, err)
		}
	}
}
