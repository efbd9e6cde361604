//go:build lab

package libvirt_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/distro"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/capsxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/dial"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

func TestInspectSystem(t *testing.T) {
	tier.Of(t, tier.All)
	lab := labtest.Up(t, 3, labtest.Traits("kvm1", "clock=+10m", "user=libvirt-qemu", "lang=de"),
		labtest.Traits("kvm2", "release=trixie", "user=libvirt-qemu", "without=secret"),
		labtest.Traits("kvm3", "release=bullseye", "user=libvirt-qemu"))
	for i, ahead := range []time.Duration{10 * time.Minute, 0, 0} {
		name := lab.Hosts[i].Name
		host := openHost(t, name, lab.Hosts[i].URI)
		info, err := host.HostInfo(t.Context())
		must(t, err)
		if s := info.System; s.Family != hypervisor.FamilyDebian || s.Security != hypervisor.SecurityNone ||
			distro.Of(info).QEMUOwner() != "64055:64055" {
			t.Errorf("%s is %+v", name, s)
		}
		inspector := host.(hypervisor.Inspector)
		if daemons, err := inspector.ReadDaemons(t.Context()); daemons != hypervisor.DaemonsMonolithic {
			t.Errorf("%s has the daemons %q: %v", name, daemons, err)
		}
		clock, err := inspector.ReadClock(t.Context())
		if err != nil || (clock.Ahead-ahead).Abs() > clock.Uncertainty+time.Second {
			t.Errorf("%s has the clock %+v: %v", name, clock, err)
		}
		_, err = inspector.ReadLabel(t.Context(), lab.Hosts[i].Local.Inside+"/not/yet")
		must(t, err)
		if left := lab.Virsh(name, "list --all --name; pool-list --all --name"); strings.Contains(left, "np-") {
			t.Errorf("%s keeps %s", name, left)
		}
	}
}

// The lab has no AppArmor, so the source's answers get the label that it would add. The destination is unaltered.
func TestConfinedGuestMovesToAnotherSecurityModel(t *testing.T) {
	tier.Of(t, tier.All)
	lab := shared.Get(t)
	source, err := libvirt.New(libvirt.Options{Dial: dialAsConfined}).
		Open(t.Context(), hypervisor.Target{Name: "kvm1", URI: lab.Hosts[0].URI})
	must(t, err)
	defer source.Close()
	dest := openHost(t, "kvm2", lab.Hosts[1].URI)
	def := smallDefinition(t, dest)
	must(t, source.DefineDomain(t.Context(), def))
	must(t, source.StartDomain(t.Context(), def.UUID))
	target := hypervisor.Target{Name: "kvm2", URI: lab.Hosts[1].URI}
	route, err := source.FindRoute(t.Context(), hypervisor.RouteRequest{Dest: target})
	if err != nil {
		t.Errorf("the probe found %+v: %v", route, err)
	}
	must(t, source.Migrate(t.Context(), def.UUID, hypervisor.MigrateRequest{Dest: target, Stamp: def.Stamp}, nil))
	wantRunningOnlyAt(t, def.UUID, dest, source)
}

// dialAsConfined adds an AppArmor label to a domain's XML, unless the persistent definition is asked for.
func dialAsConfined(ctx context.Context, e dial.Endpoint) (net.Conn, error) {
	const procDomainXML, procBeginMigration, flagInactive = 14, 302, 2
	const label = "<seclabel type='dynamic' model='apparmor' relabel='yes'><label>libvirt-1</label></seclabel>"
	var live atomic.Bool
	return dialAltering(ctx, e, []uint32{procDomainXML, procBeginMigration},
		func(call []byte) { live.Store(call[len(call)-1]&flagInactive == 0) },
		func(answer []byte) []byte {
			if !live.Load() {
				return answer
			}
			return replaceInXML(answer, "<domain ", "</domain>", label+"</domain>")
		})
}

// dialAsAppArmorHost names AppArmor in a host's capabilities.
func dialAsAppArmorHost(ctx context.Context, e dial.Endpoint) (net.Conn, error) {
	const procCapabilities = 7
	return dialAltering(ctx, e, []uint32{procCapabilities}, func([]byte) {}, func(answer []byte) []byte {
		return replaceInXML(answer, "<capabilities>", "<model>none</model>", "<model>apparmor</model>")
	})
}

// replaceInXML replaces a text by a longer one in the document of an answer, which begins with root.
func replaceInXML(answer []byte, root, old, longer string) []byte {
	if !bytes.Contains(answer, []byte(old)) {
		return answer
	}
	longer = strings.Repeat(" ", (len(old)-len(longer))&3) + longer
	length := answer[bytes.Index(answer, []byte(root))-4:]
	binary.BigEndian.PutUint32(length, binary.BigEndian.Uint32(length)+uint32(len(longer)-len(old)))
	return bytes.Replace(answer, []byte(old), []byte(longer), 1)
}

// dialAltering shows see the calls of some procedures, and has alter change their answers.
func dialAltering(
	ctx context.Context, e dial.Endpoint, procedures []uint32, see func(call []byte), alter func(answer []byte) []byte,
) (net.Conn, error) {
	daemon, err := dial.Libvirtd(ctx, e)
	if err != nil {
		return nil, err
	}
	ours, theirs := net.Pipe()
	order := binary.BigEndian
	relay := func(from, to net.Conn, alter func(packet []byte) []byte) {
		defer to.Close()
		for size := uint32(0); binary.Read(from, order, &size) == nil; {
			packet := make([]byte, size-4)
			if _, err := io.ReadFull(from, packet); err != nil {
				return
			}
			if slices.Contains(procedures, order.Uint32(packet[8:])) {
				packet = alter(packet)
			}
			_, _ = to.Write(append(order.AppendUint32(nil, uint32(len(packet)+4)), packet...))
		}
	}
	go relay(theirs, daemon, func(call []byte) []byte {
		see(call)
		return call
	})
	go relay(daemon, theirs, alter)
	return ours, nil
}

// virt-aa-helper writes a guest's AppArmor profile. A dry run needs no AppArmor in the kernel, and changes nothing.
func TestAppArmorHelperAgreesWithAdvice(t *testing.T) {
	tier.Of(t, tier.All)
	advice := distro.Of(hypervisor.HostInfo{System: hypervisor.System{Security: hypervisor.SecurityAppArmor}})
	for _, dir := range []string{
		"/var/lib/libvirt/images", "/srv/my vms", "/data", "/usr/local/vms", "/etcetera",
		"/libvirt", "/etc/vms", "/boot/vms", "/usr/share/vms", "/usr/local/libvirt", `/srv/"vms"`,
	} {
		def := hypervisor.Definition{
			UUID: uuid.NewString(), Name: "np-1-web", VirtType: "qemu", Arch: "x86_64", Machine: "q35", VCPUs: 1,
			MemoryMiB: 32, Disks: []hypervisor.Disk{
				{Path: dir + "/root.qcow2", Format: "qcow2", Role: hypervisor.DiskRoot},
				{Path: dir + "/config.img", Format: "raw", Role: hypervisor.DiskConfig},
			},
		}
		text, err := domainxml.Encode(def, capsxml.Platform{})
		must(t, err)
		helper := exec.Command("/usr/lib/libvirt/virt-aa-helper", "--dryrun", "--create", "--uuid", "libvirt-"+def.UUID)
		helper.Stdin = strings.NewReader(text)
		rules, err := helper.CombinedOutput()
		granted := err == nil && bytes.Contains(rules, []byte(`/root.qcow2" rwk`)) &&
			bytes.Contains(rules, []byte(`/config.img" rk`))
		if obstacle := advice.FindObstacle(dir, ""); granted != obstacle.Unverified {
			t.Errorf("%s: the advice is %+v, and the helper says %v:\n%s", dir, obstacle, err, rules)
		}
	}
}
